// Verifies or copies all objects of a range. Both bypass the cache: it would hide a loss, and they would flush it.
import { forEachConcurrently } from '../../base/async/for-each-concurrently.ts'
import type { Offset } from '../../model/ids.ts'
import { REMOTE_CHUNK_BYTES } from '../../model/tiering/object-limits.ts'
import type { RemoteRange } from '../../model/tiering/remote-log.ts'
import { decodeManifest, type ManifestEntry, type ManifestReference, rootOf } from '../../tiering/manifest.ts'
import { damagedObjectError, unseal } from '../../tiering/object-encoding.ts'
import { decodeIndex, endBlockFor } from '../../tiering/object-index.ts'
import { indexNameOf } from '../../tiering/object-names.ts'
import type { StreamedBody } from '../store/object-store.ts'
import { type IndexedObject, loadChunk, loadManifest, type ReadContext, verifyChunk } from './object-loads.ts'

/** Each has one chunk in memory. */
const CONCURRENT_OBJECTS = 4

interface ProgressOptions {
  /** Called for each finished data object, not necessarily in order. It may throw to cancel. */
  onObject?(entry: ManifestEntry): void
}

export interface VerifyOptions extends ProgressOptions {
  /** Whether the data objects are read too. If not, only their sizes are checked. */
  readonly deep: boolean
  readonly fromOffset?: Offset
}

export interface CopyOptions extends ProgressOptions {
  /** Called for the bytes that are sent. It may throw to cancel. */
  throttle?(bytes: number): void | Promise<void>
}

/** @throws VltavaError REMOTE_OBJECT_DAMAGED for the first object that is missing or damaged, and the errors of the store. */
export async function verifyRange(
  context: ReadContext,
  range: RemoteRange,
  options: VerifyOptions,
): Promise<void> {
  const { deep, fromOffset = 0 } = options
  const visit = async (reference: ManifestReference): Promise<void> => {
    const entries = (await loadManifest(context, reference)).entries.filter(
      ({ endOffset }) => endOffset > fromOffset,
    )
    await visitEntries(entries, visit, async (entry) => {
      const { object } = await loadIndexObject(context, entry)
      await requireSize(context, entry)
      if (deep) for await (const _chunk of verifiedChunks(context, object));
      options.onObject?.(entry)
    })
  }
  const root = rootOf(range)
  if (root !== null) await visit(root)
}

/**
 * Reads a data object and both sections of its index.
 * @throws VltavaError REMOTE_OBJECT_DAMAGED, and the errors of the store.
 */
export async function verifyObject(context: ReadContext, entry: ManifestEntry): Promise<void> {
  const { object } = await loadIndexObject(context, entry)
  for await (const _chunk of verifiedChunks(context, object));
}

/** Copies the objects that are in the source to the partition's own directory. It skips those of an earlier attempt. */
export async function copyRange(
  context: ReadContext,
  range: RemoteRange,
  options: CopyOptions = {},
): Promise<void> {
  const { objects, cpu } = context
  const visit = async (expected: ManifestReference): Promise<void> => {
    const { name } = expected
    const bytes = await objects.get(name)
    const { entries } = decodeManifest(objects.identify(name), bytes, { expected, cpu })
    await visitEntries(entries, visit, async (entry) => {
      await copyDataObject(context, entry, options)
      options.onObject?.(entry)
    })
    if (await needsCopy(context, name, bytes.length)) await putOwn(context, name, bytes)
  }
  const root = rootOf(range)
  if (root !== null) await visit(root)
}

async function visitEntries(
  entries: readonly ManifestEntry[],
  visitManifest: (entry: ManifestEntry) => Promise<void>,
  visitDataObject: (entry: ManifestEntry) => Promise<void>,
): Promise<void> {
  for (const entry of entries) if (entry.level > 0) await visitManifest(entry)
  await forEachConcurrently(
    entries.filter(({ level }) => level === 0),
    CONCURRENT_OBJECTS,
    visitDataObject,
  )
}

async function copyDataObject(
  context: ReadContext,
  entry: ManifestEntry,
  options: CopyOptions,
): Promise<void> {
  const { name, sizeBytes } = entry
  const lacksData = await needsCopy(context, name, sizeBytes)
  if (
    !lacksData &&
    !(await needsCopy(context, indexNameOf(name), entry.indexBytes + entry.producerStateBytes))
  )
    return
  const { object, bytes } = await loadIndexObject(context, entry)
  if (lacksData) await putOwn(context, name, copiedBody(context, object, options))
  await putOwn(context, indexNameOf(name), bytes)
}

function copiedBody(context: ReadContext, object: IndexedObject, options: CopyOptions): StreamedBody {
  const { sizeBytes } = object.entry
  // An object of one chunk is fetched only once for all passes.
  let whole: Uint8Array[] | null = null
  return {
    sizeBytes,
    async *pieces(purpose) {
      for await (const piece of whole ?? verifiedChunks(context, object)) {
        if (piece.length === sizeBytes) whole = [piece]
        if (purpose === 'send') await options.throttle?.(piece.length)
        yield piece
      }
    },
  }
}

async function needsCopy({ objects }: ReadContext, name: string, sizeBytes: number): Promise<boolean> {
  if (!objects.isInSource(name)) return false
  const { store, key } = objects.locateOwn(name)
  return (await store.head(key))?.sizeBytes !== sizeBytes
}

function putOwn({ objects }: ReadContext, name: string, body: Uint8Array | StreamedBody): Promise<void> {
  const { store, key } = objects.locateOwn(name)
  return store.put(key, body)
}

async function requireSize({ objects }: ReadContext, { name, sizeBytes }: ManifestEntry): Promise<void> {
  const { store, key } = objects.locate(name)
  const found = await store.head(key)
  if (found?.sizeBytes === sizeBytes) return
  throw damagedObjectError(
    objects.identify(name),
    found === null ? 'is missing' : `has ${found.sizeBytes} bytes instead of ${sizeBytes}`,
  )
}

/** Fetches and verifies both sections of an `.index` object. */
async function loadIndexObject(
  { objects, cpu }: ReadContext,
  entry: ManifestEntry,
): Promise<{ object: IndexedObject; bytes: Uint8Array }> {
  const { indexBytes, producerStateBytes } = entry
  const identity = objects.identify(indexNameOf(entry.name))
  const bytes = await objects.get(identity.name, { position: 0, length: indexBytes + producerStateBytes })
  const index = decodeIndex(identity, bytes.subarray(0, indexBytes), { entry, cpu })
  if (producerStateBytes > 0) unseal(identity, bytes.subarray(indexBytes), cpu)
  return { object: { entry, index }, bytes }
}

async function* verifiedChunks(context: ReadContext, object: IndexedObject): AsyncGenerator<Uint8Array> {
  for (let firstBlock = 0; firstBlock < object.index.blocks.length; ) {
    const endBlock = endBlockFor(object.index, firstBlock, REMOTE_CHUNK_BYTES)
    const chunk = await loadChunk(context, object, { firstBlock, endBlock })
    verifyChunk(context, object, chunk)
    yield chunk.bytes
    firstBlock = endBlock
  }
}
