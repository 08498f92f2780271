// Verifies whole objects of a partition's log in the object store, and copies the objects of a restored partition from the backup (its
// source) to its own directory. Both bypass the cache: the cache would hide a lost object, and these reads would evict everything else.
//
// A *range* is a tree of manifests. Its leaves, at level 0, are the *data objects* with the batches. Each has an `.index` object, which
// divides it into checksummed blocks.
import { forEachConcurrently } from '../../../base/async/for-each-concurrently.ts'
import {
  decodeManifest,
  type ManifestEntry,
  type ManifestReference,
  rootOf,
} from '../../../core/object-storage/manifest.ts'
import { damagedObjectError, unseal } from '../../../core/object-storage/object-encoding.ts'
import { decodeIndex, endBlockFor } from '../../../core/object-storage/object-index.ts'
import { indexNameOf } from '../../../core/object-storage/object-names.ts'
import { REMOTE_CHUNK_BYTES } from '../../../model/object-storage/object-limits.ts'
import type { RemoteRange } from '../../../model/object-storage/remote-log.ts'
import type { StreamedBody } from '../store/object-store.ts'
import { type IndexedObject, loadChunk, type ReadContext, verifyChunk } from './object-loads.ts'

/** How many data objects are copied at once. Each copy has one chunk in memory. */
const CONCURRENT_OBJECTS = 4

export interface CopyOptions {
  /** Called for each finished data object, not necessarily in order. It may throw to cancel. */
  onObject?(entry: ManifestEntry): void
  /** Called for the bytes that are sent. It may throw to cancel. */
  throttle?(bytes: number): void | Promise<void>
}

/**
 * Checks the size of a data object and both sections of its `.index` object (the blocks and the producer state). Unless `readsRecords` is
 * false, it then checks the records too.
 * @throws VltavaError REMOTE_OBJECT_DAMAGED, and the errors of the store.
 */
export async function verifyObject(
  context: ReadContext,
  entry: ManifestEntry,
  { readsRecords = true } = {},
): Promise<void> {
  const { store, key } = context.objects.locate(entry.name)
  const sizeBytes = (await store.head(key))?.sizeBytes
  if (sizeBytes !== entry.sizeBytes) {
    const reason =
      sizeBytes === undefined ? 'is missing' : `has ${sizeBytes} bytes instead of ${entry.sizeBytes}`
    throw damagedObjectError(context.objects.identify(entry.name), reason)
  }
  const { object } = await loadIndexObject(context, entry)
  if (!readsRecords) return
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
    for (const entry of entries) if (entry.level > 0) await visit(entry)
    const dataObjects = entries.filter(({ level }) => level === 0)
    await forEachConcurrently(dataObjects, CONCURRENT_OBJECTS, async (entry) => {
      await copyDataObject(context, entry, options)
      options.onObject?.(entry)
    })
    if (await needsCopy(context, name, bytes.length)) await putOwn(context, name, bytes)
  }
  const root = rootOf(range)
  if (root !== null) await visit(root)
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
  // The store may read the body twice, to checksum it and to send it. An object that fits in one chunk is fetched only once.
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

/** Fetches and verifies both sections of an `.index` object. */
export async function loadIndexObject(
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
