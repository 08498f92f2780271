// Writes a partition's log to the object store: uploads data objects, derives new manifests, and copies the objects of a restore.
//
// Manifests form a tree whose leaves (level 0) are the data objects, and a *range* (`RemoteRange`) names the root of such a tree and the
// offsets that it covers. Appending, trimming or repairing derives a new range from an old one. No manifest is ever changed: the new root
// shares all unchanged subtrees with the old root, which stays valid for readers and backups.

import { assert } from '../../../base/assert.ts'
import { forEachConcurrently } from '../../../base/async/concurrency.ts'
import { concatBytes, totalBytes } from '../../../base/bytes.ts'
import type { Clock } from '../../../base/clock.ts'
import type { ChecksumsAndCodecs } from '../../../base/cpu.ts'
import type { Random } from '../../../base/random.ts'
import type { AbortedTransaction } from '../../../core/log/aborted-transactions.ts'
import { type EpochEntry, EpochHistory } from '../../../core/log/epoch-history.ts'
import {
  abortedOverlapping,
  BatchSelector,
  type Block,
  encodeIndex,
  IndexBuilder,
  type ObjectBounds,
} from '../../../core/object-storage/data-object.ts'
import {
  decodeManifest,
  encodeManifest,
  endsWithFullLevel,
  firstEndingAfter,
  type Manifest,
  type ManifestEntry,
  type ManifestReference,
  rootOf,
  summarize,
} from '../../../core/object-storage/manifest.ts'
import { seal } from '../../../core/object-storage/object-encoding.ts'
import {
  indexNameOf,
  newObjectName,
  parseObjectName,
  type WriterTag,
} from '../../../core/object-storage/object-names.ts'
import { batchSizeOf } from '../../../formats/record/batch-format.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { Offset } from '../../../model/ids.ts'
import { MANIFEST_FAN_OUT, OBJECT_BUFFER_MAX_BYTES } from '../../../model/object-storage/object-limits.ts'
import { emptyRange, type RemoteRange } from '../../../model/object-storage/remote-log.ts'
import { type BodyChecksum, isRefusal, type StreamedBody } from '../store/object-store.ts'
import {
  type IndexedObject,
  loadIndexObject,
  loadManifest,
  type PartitionObjects,
  type ReadContext,
  verifiedChunks,
} from './partition-objects.ts'
import type { RemoteLogReader } from './remote-log-reader.ts'

export interface WriteContext {
  /** Where the partition's objects are in the store. */
  readonly objects: PartitionObjects
  /** What each object's name says about its writer: the leader epoch, and the version of the remote log that will include the object. */
  readonly tag: WriterTag
  readonly environment: { readonly cpu: ChecksumsAndCodecs; readonly clock: Clock; readonly random: Random }
}

/** Why the source is read: to build the index, for a checksum that the store needs before the PUT, or to send the bytes. */
export type UploadPass = 'scan' | 'checksum' | 'send'

/** Supplies the batches to upload, and what the index says about them. Any of the functions may throw to cancel the upload. */
export interface ObjectSource extends ObjectBounds {
  /** Whole batches, from the one that contains the offset. Their size determines how long the event loop is blocked. */
  read(offset: Offset): readonly Uint8Array[] | Promise<readonly Uint8Array[]>
  /** Called when the result of a `read` is no longer used. A pass may end without releasing its last one. */
  release?(batches: readonly Uint8Array[]): void
  /** Called once for each batch of the object, in order. */
  onBatch?(bytes: Uint8Array, position: number): void
  /** Called after the last `onBatch`, as is `producerState`. */
  abortedIn(
    baseOffset: Offset,
    endOffset: Offset,
  ): readonly AbortedTransaction[] | Promise<readonly AbortedTransaction[]>
  producerState?(endOffset: Offset): Uint8Array | Promise<Uint8Array>
  throttle?(bytes: number, pass: UploadPass): void | Promise<void>
  /** Default: now. */
  readonly writtenAtMs?: number
}

type BatchSource = Omit<ObjectSource, 'abortedIn'>

export interface WrittenObject {
  readonly entry: ManifestEntry
  readonly epochs: readonly EpochEntry[]
}

/**
 * Uploads a stretch of the log as one data object and its index. A first pass over the source verifies the batches and finds the size and
 * the checksum, which a PUT must know in advance. A small object is kept in memory during that pass. For a large one, the PUT reads the
 * source again, so that the object is never in memory as a whole.
 * @throws VltavaError CORRUPT_MESSAGE if the source is damaged, OFFSET_NOT_AVAILABLE if it ends early or changes between the passes, and
 * the errors of the store. Whatever was stored by then is left to the garbage collection of unreferenced objects.
 */
export async function writeObject(context: WriteContext, source: ObjectSource): Promise<WrittenObject> {
  const { objects, tag } = context
  const { cpu, clock, random } = context.environment
  const { builder, buffered, checksum } = await scanSource(context, source)
  const { blocks, epochs, sizeBytes } = builder
  const last = blocks.at(-1)
  if (last === undefined) throw noBatchError(source.baseOffset)
  const baseOffset = epochs[0]!.startOffset
  const { endOffset } = last
  const name = newObjectName('log', { ...tag, baseOffset }, random)
  const indexName = indexNameOf(name)

  const aborted = abortedOverlapping(await source.abortedIn(baseOffset, endOffset), baseOffset, endOffset)
  aborted.sort((a, b) => a.lastOffset - b.lastOffset)
  const index = encodeIndex(indexName, { baseOffset, blocks, aborted }, cpu)
  const state = await source.producerState?.(endOffset)
  const sealedState = state === undefined ? new Uint8Array(0) : seal(indexName, state, cpu)

  const { store, key } = objects.locateOwn(name)
  if (buffered !== null) await source.throttle?.(sizeBytes, 'send')
  await store.put(key, buffered ?? { ...streamedBody(context, source, last), checksum })
  await objects.put(indexName, concatBytes([index, sealedState]))
  const entry: ManifestEntry = {
    name,
    level: 0,
    baseOffset,
    endOffset,
    sizeBytes,
    objectCount: 1,
    maxTimestampMs: blocks.reduce((max, block) => Math.max(max, block.maxTimestampMs), -1),
    writtenAtMs: Math.floor(source.writtenAtMs ?? clock.wallMs()),
    indexBytes: index.length,
    producerStateBytes: sealedState.length,
  }
  return { entry, epochs }
}

/**
 * Writes a lost data object again under its own key. Its index has the checksum of the original, so the key never gets other bytes.
 * @returns false if the index is damaged too, the source has other bytes, or the store refuses them
 * @throws VltavaError REMOTE_STORAGE_UNAVAILABLE if another attempt may succeed
 */
export async function putBackObject(
  context: Omit<WriteContext, 'tag'>,
  entry: ManifestEntry,
  source: Pick<ObjectSource, 'read' | 'throttle'>,
): Promise<boolean> {
  const { objects, environment } = context
  const { baseOffset, endOffset } = entry
  try {
    const { object } = await loadIndexObject({ objects, cpu: environment.cpu }, entry)
    const whole = { ...source, baseOffset, endOffset, maxBytes: Number.POSITIVE_INFINITY }
    await objects.put(entry.name, streamedBody(context, whole, object.index.blocks.at(-1)!))
    return true
  } catch (error) {
    if (!(error instanceof VltavaError)) throw error
    if (error.code === 'REMOTE_STORAGE_UNAVAILABLE' && !isRefusal(error)) throw error
    return false
  }
}

/** The first pass. A small object comes back as `buffered`. A large one has a `checksum` instead, if the store computes one. */
async function scanSource(
  context: WriteContext,
  source: ObjectSource,
): Promise<{ builder: IndexBuilder; buffered: Uint8Array | null; checksum: string | null }> {
  const builder = new IndexBuilder(context.environment.cpu)
  let kept: Uint8Array[] | null = []
  let hash: BodyChecksum | null = null
  let checksum: string | null
  try {
    for await (const run of readRuns(context, source, 'scan')) {
      builder.add(run)
      for (let at = 0; at < run.length; at += batchSizeOf(run, at)) source.onBatch?.(run, at)
      if (kept !== null && builder.sizeBytes > OBJECT_BUFFER_MAX_BYTES) {
        hash = context.objects.locateOwn('').store.startChecksum?.() ?? null
        if (hash !== null) for (const earlier of kept) await hash.update(earlier)
        kept = null
      }
      // The source may overwrite the run after its release.
      kept?.push(new Uint8Array(run))
      if (hash !== null) await hash.update(run)
    }
  } finally {
    checksum = hash === null ? null : await hash.finish()
  }
  return { builder, buffered: kept === null ? null : concatBytes(kept), checksum }
}

function streamedBody(
  context: Pick<WriteContext, 'environment'>,
  source: BatchSource,
  last: Block,
): StreamedBody {
  return {
    sizeBytes: last.endPosition,
    async *pieces(purpose) {
      let position = 0
      let checksum = 0
      for await (const run of readRuns(context, source, purpose)) {
        position += run.length
        checksum = context.environment.cpu.crc32c(run, checksum)
        const isLast = position >= last.endPosition
        // If the source has changed since the first pass, withhold the last piece, so that the store cannot complete the PUT.
        if (isLast && (position !== last.endPosition || checksum !== last.checksum)) break
        yield run
        if (isLast) return
      }
      throw new VltavaError(
        'OFFSET_NOT_AVAILABLE',
        `The batches from offset ${source.baseOffset} changed during their upload; try again.`,
      )
    },
  }
}

/** Reads the object's batches from the source, and yields them as *runs*: buffers of consecutive whole batches. */
async function* readRuns(
  { environment }: Pick<WriteContext, 'environment'>,
  source: BatchSource,
  pass: UploadPass,
): AsyncGenerator<Uint8Array> {
  const selector = new BatchSelector(source, environment.cpu)
  while (!selector.isComplete) {
    const batches = await source.read(selector.nextOffset)
    const runs = batches.flatMap((bytes) => selector.select(bytes))
    if (runs.length === 0 && !selector.isComplete) throw noBatchError(selector.nextOffset)
    await source.throttle?.(totalBytes(runs), pass)
    yield* runs
    source.release?.(batches)
    // Yield to the event loop. A source in memory would otherwise keep producers waiting for the whole object (OBJ-27).
    if (!selector.isComplete) await new Promise<void>((resolve) => environment.clock.afterPendingIo(resolve))
  }
}

function noBatchError(offset: Offset): VltavaError {
  return new VltavaError(
    'OFFSET_NOT_AVAILABLE',
    `The log has no whole batch to upload at offset ${offset}; try again.`,
  )
}

export interface ManifestContext extends WriteContext {
  readonly reader: RemoteLogReader
  /** Default: MANIFEST_FAN_OUT. */
  readonly fanOut?: number
}

export interface RangeChange {
  readonly append?: readonly WrittenObject[]
  /** The new start. Objects that end at or below it are dropped. The start of a range never moves back. */
  readonly startOffset?: Offset
}

/**
 * Appends objects to a range and moves its start. Whenever the root ends with `fanOut` entries of one level, they move into a new manifest.
 * @throws VltavaError INVALID_REQUEST if the objects do not continue the range, and the errors of the store.
 */
export async function updateRange(
  context: ManifestContext,
  range: RemoteRange,
  change: RangeChange,
): Promise<RemoteRange> {
  const { objects, reader, fanOut = MANIFEST_FAN_OUT } = context
  const { append = [] } = change
  requireContinuation(context, range, append)
  const startOffset = Math.max(range.startOffset, change.startOffset ?? 0)
  const endOffset = append.at(-1)?.entry.endOffset ?? range.endOffset
  if (startOffset >= endOffset) return emptyRange(startOffset)
  if (append.length === 0 && startOffset === range.startOffset) return range

  const root = rootOf(range)
  const old = root === null ? { entries: [], epochs: [] } : await reader.manifest(objects, root)
  const epochs = extendEpochs(old, append)
  const entries =
    startOffset > range.startOffset ? await trim(context, old.entries, startOffset) : [...old.entries]
  // The start has moved within the first object, so the old root still serves.
  if (append.length === 0 && entries[0] === old.entries[0]) return { ...range, startOffset }
  for (const { entry } of append) {
    if (entry.endOffset > startOffset) entries.push(entry)
    while (endsWithFullLevel(entries, fanOut))
      entries.push(await putManifest(context, { entries: entries.splice(-fanOut), epochs: [] }))
  }
  epochs.truncateFromStart(entries[0]!.baseOffset)
  const { name, baseOffset, sizeBytes, objectCount } = await putManifest(context, {
    entries,
    epochs: epochs.entries,
  })
  return {
    manifest: name,
    startOffset: Math.max(startOffset, baseOffset),
    endOffset,
    sizeBytes,
    objectCount,
    lastEpoch: epochs.latestEpoch,
  }
}

/**
 * Puts new objects in the place of damaged ones, and drops what lies before the start of the range. It reads only the manifests above the
 * damaged objects. It bypasses the cache, which may still have a manifest that the store has lost.
 * @param replacements maps the name of a damaged data object or manifest to the new objects that cover its retained offsets
 */
export async function replaceObjects(
  context: ManifestContext,
  range: RemoteRange,
  replacements: ReadonlyMap<string, readonly WrittenObject[]>,
): Promise<RemoteRange> {
  const source = { objects: context.objects, cpu: context.environment.cpu }
  const damagedOffsets = [...replacements.values()].map((written) => written.at(-1)!.entry.endOffset - 1)
  const rebuild = async (entries: readonly ManifestEntry[]): Promise<ManifestEntry[]> => {
    const rebuilt: ManifestEntry[] = []
    for (const entry of entries.filter(({ endOffset }) => endOffset > range.startOffset)) {
      const written = replacements.get(entry.name)
      if (written !== undefined) rebuilt.push(await packObjects(context, written))
      else if (
        entry.level > 0 &&
        damagedOffsets.some((at) => entry.baseOffset <= at && at < entry.endOffset)
      ) {
        const children = await rebuild((await loadManifest(source, entry)).entries)
        rebuilt.push(await putManifest(context, { entries: children, epochs: [] }))
      } else rebuilt.push(entry)
    }
    return rebuilt
  }
  // If the root itself is damaged, the new objects cover the whole range.
  const whole = replacements.get(range.manifest!)
  const old = whole === undefined ? await loadManifest(source, rootOf(range)!) : { entries: [], epochs: [] }
  const entries = whole === undefined ? await rebuild(old.entries) : [await packObjects(context, whole)]
  const epochs = extendEpochs(old, whole ?? [])
  epochs.truncateFromStart(entries[0]!.baseOffset)
  const root = await putManifest(context, { entries, epochs: epochs.entries })
  assert(root.endOffset === range.endOffset, 'a repair keeps the end of the range')
  return { ...range, manifest: root.name, sizeBytes: root.sizeBytes, objectCount: root.objectCount }
}

/** Resolves to one entry for all the objects. */
async function packObjects(
  context: ManifestContext,
  written: readonly WrittenObject[],
): Promise<ManifestEntry> {
  const { fanOut = MANIFEST_FAN_OUT } = context
  let entries = written.map(({ entry }) => entry)
  while (entries.length > 1) {
    const packed: ManifestEntry[] = []
    for (let i = 0; i < entries.length; i += fanOut)
      packed.push(await putManifest(context, { entries: entries.slice(i, i + fanOut), epochs: [] }))
    entries = packed
  }
  return entries[0]!
}

function requireContinuation(
  { tag }: ManifestContext,
  range: RemoteRange,
  append: readonly WrittenObject[],
): void {
  let endOffset = range.manifest === null ? null : range.endOffset
  for (const { entry } of append) {
    const writer = parseObjectName(entry.name)
    assert(
      tag.version === 'backup' || (writer?.version === tag.version && writer.leaderEpoch === tag.leaderEpoch),
      'an object is committed only with the version and leader epoch in its name, or the collector may delete it',
    )
    if (endOffset !== null && entry.baseOffset !== endOffset)
      throw new VltavaError(
        'INVALID_REQUEST',
        `An object that starts at offset ${entry.baseOffset} cannot continue a remote log that ends at ${endOffset}.`,
      )
    endOffset = entry.endOffset
  }
}

function extendEpochs(old: Manifest, append: readonly WrittenObject[]): EpochHistory {
  const history = new EpochHistory(old.epochs)
  for (const { epoch, startOffset } of append.flatMap(({ epochs }) => epochs)) {
    if (epoch < history.latestEpoch)
      throw new VltavaError(
        'INVALID_REQUEST',
        `A batch of leader epoch ${epoch} at offset ${startOffset} cannot continue a remote log that has reached epoch ${history.latestEpoch}.`,
      )
    history.assign(epoch, startOffset)
  }
  return history
}

/** Rewrites the manifests on the path to the new first object. An entry that loses no object is returned itself. */
async function trim(
  context: ManifestContext,
  entries: readonly ManifestEntry[],
  startOffset: Offset,
): Promise<ManifestEntry[]> {
  const kept = entries.slice(firstEndingAfter(entries, startOffset))
  const [first] = kept
  if (first === undefined || first.level === 0 || first.baseOffset >= startOffset) return kept
  const child = await context.reader.manifest(context.objects, first)
  const trimmed = await trim(context, child.entries, startOffset)
  if (trimmed[0] !== child.entries[0]) kept[0] = await putManifest(context, { entries: trimmed, epochs: [] })
  return kept
}

async function putManifest(
  { objects, tag, environment }: ManifestContext,
  manifest: Manifest,
): Promise<ManifestEntry> {
  const name = newObjectName(
    'manifest',
    { ...tag, baseOffset: manifest.entries[0]!.baseOffset },
    environment.random,
  )
  await objects.put(name, encodeManifest(name, manifest, environment.cpu))
  return summarize(name, manifest.entries)
}

/** How many data objects are copied at once. Each copy has one chunk in memory. */
const CONCURRENT_COPIES = 4

interface CopyOptions {
  /** Called for each finished data object, not necessarily in order. It may throw to cancel. */
  onObject?(entry: ManifestEntry): void
  /** Called for the bytes that are sent. It may throw to cancel. */
  throttle?(bytes: number): void | Promise<void>
}

/**
 * Copies the objects of a restored partition from the backup (its source) to its own directory. It skips those of an earlier attempt. It
 * bypasses the cache, which would hide a lost object, and from which these reads would evict everything else.
 */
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
    await forEachConcurrently(dataObjects, CONCURRENT_COPIES, async (entry) => {
      await copyDataObject(context, entry, options)
      options.onObject?.(entry)
    })
    if (await needsCopy(context, name, bytes.length)) await context.objects.put(name, bytes)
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
  if (lacksData) await context.objects.put(name, copiedBody(context, object, options))
  await context.objects.put(indexNameOf(name), bytes)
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
