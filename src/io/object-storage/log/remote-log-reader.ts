// Reads records from object stores. A partition's log in the store is a range: a tree of manifests with data objects as its leaves. A data
// object is divided into checksummed blocks, and one GET fetches a chunk of consecutive blocks.
// A broker has one reader, so all its partitions share one cache. A failure is REMOTE_STORAGE_UNAVAILABLE or REMOTE_OBJECT_DAMAGED, and
// never an empty result. Failures are not cached, so callers must back off.
//
// `PartitionObjects` says where one partition's objects are stored. `CachedObjects` reads them through the cache: `objectAt` finds the data
// object that has an offset, and `open` loads its index of blocks. `withChunk` passes the chunk that has a block to a callback. If that
// chunk is not cached, it first fetches about `sizeBytes` from the block on, and at least the whole block.
import { andThen } from '../../../base/async/promises.ts'
import { totalBytes } from '../../../base/bytes.ts'
import type { Clock } from '../../../base/clock.ts'
import type { ChecksumsAndCodecs } from '../../../base/cpu.ts'
import type { AbortedTransaction } from '../../../core/log/aborted-transactions.ts'
import { type EpochEntry, EpochHistory } from '../../../core/log/epoch-history.ts'
import { abortedOverlapping, blockOffset, blockPosition } from '../../../core/object-storage/data-object.ts'
import {
  firstEndingAfter,
  type Manifest,
  type ManifestEntry,
  type ManifestReference,
  rootOf,
} from '../../../core/object-storage/manifest.ts'
import { type ReadStream, ReadStreams } from '../../../core/object-storage/read-streams.ts'
import {
  baseOffsetOf,
  batchSizeOf,
  isEmptyBatch,
  maxTimestampOf,
  nextOffsetOf,
} from '../../../formats/record/batch-format.ts'
import { RecordCursor } from '../../../formats/record/batch-reader.ts'
import { decompressStoredBatch } from '../../../formats/record/batch-validation.ts'
import { clipEmptyBatch } from '../../../formats/record/special-batches.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { Offset } from '../../../model/ids.ts'
import {
  REMOTE_CHUNK_BYTES,
  REMOTE_READ_AHEAD_MAX_OBJECTS,
} from '../../../model/object-storage/object-limits.ts'
import type { RemoteRange } from '../../../model/object-storage/remote-log.ts'
import { firstMatchingRecord, type TimestampAndOffset } from '../../storage/partition-log/timestamp-lookup.ts'
import { ReadBuffers } from '../../storage/segment/read-buffers.ts'
import { TailCacheBudget } from '../../storage/segment/tail-cache.ts'
import { type CachedChunk, CachedObjects, ObjectCache } from './object-cache.ts'
import { type IndexedObject, loadProducerState, type PartitionObjects } from './partition-objects.ts'

const SCAN_READ_BYTES = 1024 * 1024

export interface RemoteReadRequest {
  readonly offset: Offset
  /** A batch that extends beyond it is left out, or clipped if it is empty. */
  readonly endOffset?: Offset
  readonly maxBytes: number
  /** Whether to return the first batch even if it exceeds `maxBytes`. 'after-load' does so only if the read waited for the store. */
  readonly atLeastOneBatch: boolean | 'after-load'
}

export interface RemoteRead {
  /** Runs of whole batches. The caller owns them, and may recycle them. */
  readonly batches: readonly Uint8Array[]
  /** The offset after the last batch; the requested one if no batch fits the limits. */
  readonly nextOffset: Offset
  /** The aborted transactions that overlap the batches. */
  readonly aborted: readonly AbortedTransaction[]
}

interface RemoteReadStats {
  readonly cachedBytes: number
  /** Reads that did not wait for the store, and those that did. */
  readonly hits: number
  readonly misses: number
  /** The bytes fetched from data objects, including read-ahead. */
  readonly fetchedBytes: number
}

export class RemoteLogReader {
  readonly buffers: ReadBuffers
  readonly #cpu: ChecksumsAndCodecs
  readonly #clock: Clock
  readonly #cache: ObjectCache
  /** Recognizes consecutive reads of a partition as one *stream*, and decides how many bytes to fetch ahead of it (its window). */
  readonly #streams: ReadStreams
  readonly #counters = { hits: 0, misses: 0, fetchedBytes: 0 }

  /** @param buffers for the cache and for the results of reads. By default no buffer is used twice. */
  constructor(
    cpu: ChecksumsAndCodecs,
    clock: Clock,
    cacheBytes: number,
    buffers = new ReadBuffers(new TailCacheBudget(0)),
  ) {
    this.buffers = buffers
    this.#cpu = cpu
    this.#clock = clock
    this.#cache = new ObjectCache(clock, cacheBytes)
    // Read-ahead windows get half of the cache. The other half is for chunks that reach beyond a window at either end, and for indexes and
    // manifests.
    this.#streams = new ReadStreams(cacheBytes / 2)
  }

  get stats(): RemoteReadStats {
    return { ...this.#counters, cachedBytes: this.#cache.sizeBytes }
  }

  /** Reads whole batches of one object, from the one that contains the offset. Returns or throws synchronously if it is cached. */
  read(
    objects: PartitionObjects,
    range: RemoteRange,
    request: RemoteReadRequest,
  ): RemoteRead | Promise<RemoteRead> {
    const { offset, maxBytes } = request
    const cached = this.#cached(objects)
    const opened = andThen(cached.objectAt(range, offset), (entry) => cached.open(entry))
    const stream = this.#streams.onRead(objects.directory, offset, this.#clock.monotonicMs())
    let atLeastOneBatch = request.atLeastOneBatch === true
    const result = andThen(opened, (object) => {
      const block = firstEndingAfter(object.index.blocks, offset)
      // `demandBytes` is the size of a full chunk, or less if too many streams share the cache for that.
      const sizeBytes = Math.min(maxBytes, this.#streams.demandBytes)
      const reading = cached.withChunk(object, { block, sizeBytes }, (chunk) => {
        const read = collectBatches(cached, object, chunk, block, { ...request, atLeastOneBatch })
        this.#advance(stream, read, cached.blockKey(object, chunk.firstBlock))
        return read
      })
      const windowBytes = this.#streams.readAheadBytes(stream)
      if (windowBytes > 0) new RemoteReadAhead(cached, stream, windowBytes).start(range, object, offset)
      return reading
    })
    // A cached read has ended by now, so this assignment affects only a read that waits for the store.
    atLeastOneBatch = request.atLeastOneBatch !== false
    this.#counters[result instanceof Promise ? 'misses' : 'hits']++
    return result
  }

  async *scan(
    objects: PartitionObjects,
    range: RemoteRange,
    fromOffset: Offset = 0,
  ): AsyncGenerator<RemoteRead> {
    for (let offset = Math.max(fromOffset, range.startOffset); offset < range.endOffset; ) {
      const read = await this.read(objects, range, {
        offset,
        maxBytes: SCAN_READ_BYTES,
        atLeastOneBatch: true,
      })
      offset = read.nextOffset
      yield read
    }
  }

  /** The first record with at least this timestamp. */
  findTimestamp(
    objects: PartitionObjects,
    range: RemoteRange,
    search: OffsetBounds & { readonly timestampMs: number },
  ): Promise<TimestampAndOffset | null> {
    return findRemoteTimestamp(this.#cached(objects), range, search)
  }

  /** -1 if there is no record. */
  maxTimestamp(objects: PartitionObjects, range: RemoteRange, bounds: OffsetBounds = {}): Promise<number> {
    return findRemoteMaxTimestamp(this.#cached(objects), range, bounds)
  }

  /** The leader epochs that have batches in the range. The first one starts at its start offset. */
  async epochs(objects: PartitionObjects, range: RemoteRange): Promise<readonly EpochEntry[]> {
    const root = rootOf(range)
    if (root === null) return []
    const history = new EpochHistory((await this.manifest(objects, root)).epochs)
    history.truncateFromStart(range.startOffset)
    return history.entries
  }

  async manifest(objects: PartitionObjects, reference: ManifestReference): Promise<Manifest> {
    return this.#cached(objects).manifest(reference)
  }

  /**
   * Drops the range's root manifest from the cache. Every upload replaces the root, and the old roots would otherwise fill the cache even
   * of a broker that serves no old records.
   */
  forgetRoot(objects: PartitionObjects, { manifest }: RemoteRange): void {
    if (manifest !== null) this.#cache.delete(objects.directory + manifest)
  }

  async objectAt(objects: PartitionObjects, range: RemoteRange, offset: Offset): Promise<ManifestEntry> {
    return this.#cached(objects).objectAt(range, offset)
  }

  /** Oldest first. Manifests are fetched as the iteration reaches them. */
  dataObjects(objects: PartitionObjects, range: RemoteRange): AsyncGenerator<ManifestEntry> {
    return this.#cached(objects).dataObjects(range, () => true)
  }

  /** The state at the end of a data object; null if it was written without one. */
  producerState(objects: PartitionObjects, entry: ManifestEntry): Promise<Uint8Array | null> {
    return loadProducerState({ objects, cpu: this.#cpu }, entry)
  }

  #cached(objects: PartitionObjects): CachedObjects {
    const context = { objects, cpu: this.#cpu, buffers: this.buffers }
    return new CachedObjects(context, this.#cache, this.#counters)
  }

  /**
   * Moves the stream past a read, and tells the cache that its previous chunk is consumed. A chunk counts as consumed only once a read
   * starts after it, because a fetch may repeat its read.
   */
  #advance(stream: ReadStream, { batches, nextOffset }: RemoteRead, chunkKey: string): void {
    if (stream.chunkKey !== null && stream.chunkKey !== chunkKey) this.#cache.markConsumed(stream.chunkKey)
    stream.chunkKey = chunkKey
    stream.nextOffset = nextOffset
    stream.readBytes = totalBytes(batches)
  }
}

/**
 * Copies the requested batches out of one chunk. It stops before a damaged block without an error; the read that starts there reports it.
 */
function collectBatches(
  cached: CachedObjects,
  object: IndexedObject,
  chunk: CachedChunk,
  block: number,
  { offset, endOffset = Number.POSITIVE_INFINITY, maxBytes, atLeastOneBatch }: RemoteReadRequest,
): RemoteRead {
  const { bytes } = chunk
  const first = cached.requireBlock(object, chunk, block)
  // `start`, `end` and `verifiedEnd` are positions in the chunk. The copy ends within the blocks whose checksums have been verified.
  let start = first.byteOffset - bytes.byteOffset
  let verifiedEnd = start + first.length
  while (nextOffsetOf(bytes, start) <= offset) start += batchSizeOf(bytes, start)
  if (offset >= endOffset || (!atLeastOneBatch && batchSizeOf(bytes, start) > maxBytes))
    return { batches: [], nextOffset: offset, aborted: [] }
  // An empty batch has no records to split, so one that crosses `endOffset` is shortened.
  if (isEmptyBatch(bytes, start) && nextOffsetOf(bytes, start) > endOffset) {
    const batch = bytes.subarray(start, start + batchSizeOf(bytes, start))
    return {
      batches: [clipEmptyBatch(batch, { fromOffset: 0, endOffset }, cached.context.cpu)],
      nextOffset: endOffset,
      aborted: [],
    }
  }
  // Extend the copy batch by batch. On reaching `verifiedEnd`, verify the next block; a damaged one adds nothing, which ends the loop.
  let end = start
  let nextOffset = offset
  for (let nextBlock = block + 1; end < verifiedEnd && nextOffsetOf(bytes, end) <= endOffset; ) {
    if (end > start && end + batchSizeOf(bytes, end) - start > maxBytes) break
    nextOffset = nextOffsetOf(bytes, end)
    end += batchSizeOf(bytes, end)
    if (end === verifiedEnd && nextBlock < chunk.endBlock)
      verifiedEnd += cached.intactBlock(object, chunk, nextBlock++)?.length ?? 0
  }
  if (end === start) return { batches: [], nextOffset, aborted: [] }
  const aborted = abortedOverlapping(object.index.aborted, baseOffsetOf(bytes, start), nextOffset)
  return { batches: [cached.context.buffers.copy(bytes.subarray(start, end))], nextOffset, aborted }
}

/** A small window is still fetched in this many chunks, so that some are in flight while one is consumed. */
const CHUNKS_PER_WINDOW_MIN = 4

/**
 * Read-ahead for a consumer that reads a partition sequentially from the object store. It starts the GETs for the window, which is the next
 * `windowBytes` after the reader's position, in parallel and across the borders of objects. Nothing waits for these GETs, and their errors
 * are dropped: the read that needs the data fetches it again, and reports its own error.
 *
 * The index of an object divides it into blocks. A chunk is a run of blocks that one GET fetches, and the cache has one key for each block.
 */
class RemoteReadAhead {
  readonly #objects: CachedObjects
  readonly #stream: ReadStream
  readonly #windowBytes: number

  constructor(objects: CachedObjects, stream: ReadStream, windowBytes: number) {
    this.#objects = objects
    this.#stream = stream
    this.#windowBytes = windowBytes
  }

  /** @param current the object that is being read at `offset` */
  start(range: RemoteRange, current: IndexedObject, offset: Offset): void {
    const objects = this.#objects
    const block = firstEndingAfter(current.index.blocks, offset)
    // This is a position relative to the start of the object at hand. It is negative for an object beyond the window.
    let windowEnd = blockPosition(current.index, block) + this.#windowBytes
    this.#fetchBlocks(current, block, windowEnd)
    let { entry } = current
    for (let count = 0; count < REMOTE_READ_AHEAD_MAX_OBJECTS; count++) {
      windowEnd -= entry.sizeBytes
      // Indexes are fetched half a window early, or the pipeline would drain for a round trip at every border.
      if (
        windowEnd <= -this.#windowBytes / 2 ||
        entry.endOffset >= range.endOffset ||
        !objects.cache.mayReadAhead(0)
      )
        return
      const next = objects.objectAt(range, entry.endOffset)
      this.#watch(next)
      if (next instanceof Promise) return
      entry = next
      const endPosition = windowEnd
      this.#watch(andThen(objects.open(entry), (object) => this.#fetchBlocks(object, 0, endPosition)))
    }
  }

  #fetchBlocks(object: IndexedObject, firstBlock: number, endPosition: number): void {
    const objects = this.#objects
    const { blocks } = object.index
    const chunkBytes = Math.min(REMOTE_CHUNK_BYTES, this.#windowBytes / CHUNKS_PER_WINDOW_MIN)
    for (let block = firstBlock; block < blocks.length && blocks[block]!.endPosition <= endPosition; ) {
      const key = objects.blockKey(object, block)
      // Unlike `has`, this counts as a use. The window of a slow reader would otherwise look abandoned.
      if (objects.cache.get(key) === undefined) {
        if (!objects.cache.mayReadAhead(chunkBytes)) return
        this.#watch(objects.withChunk(object, { block, sizeBytes: chunkBytes }, () => {}))
      }
      // These are the keys of all blocks in this block's chunk, so the loop goes on after that chunk.
      const keys = objects.cache.keysOfEntry(key)
      block += keys.length - keys.indexOf(key)
    }
  }

  /**
   * If a GET fails, this resets the bytes that the reader has consumed, from which the size of its window follows. That closes the window,
   * so that a store in trouble does not get a burst of requests for each read.
   */
  #watch(result: unknown): void {
    if (!(result instanceof Promise)) return
    result.catch(() => {
      this.#stream.consumedBytes = 0
    })
  }
}

interface OffsetBounds {
  readonly startOffset?: Offset
  /** A batch that extends beyond it is ignored. */
  readonly endOffset?: Offset
}

type Summary = Pick<ManifestEntry, 'baseOffset' | 'endOffset' | 'maxTimestampMs'>

/**
 * The first record within the bounds whose timestamp is at least `timestampMs`; null if there is none. Manifests and blocks carry their max
 * timestamps, so a lookup follows one path down the tree.
 */
async function findRemoteTimestamp(
  objects: CachedObjects,
  range: RemoteRange,
  search: OffsetBounds & { readonly timestampMs: number },
): Promise<TimestampAndOffset | null> {
  const { timestampMs } = search
  const bounds = clampBounds(range, search)
  const mayMatch = (part: Summary): boolean => overlaps(part, bounds) && part.maxTimestampMs >= timestampMs
  for await (const bytes of blocksWhere(objects, range, mayMatch)) {
    for (const batch of batchesWithin(bytes, bounds)) {
      if (maxTimestampOf(batch, 0) < timestampMs) continue
      const found = firstMatchingRecord(batch, { ...bounds, timestampMs }, objects.context.cpu)
      if (found !== null) return found
    }
  }
  return null
}

/**
 * The largest timestamp within the bounds, or -1. It reads records only at the two bounds, where the max timestamp of a manifest or a block
 * may come from a record outside them.
 */
async function findRemoteMaxTimestamp(
  objects: CachedObjects,
  range: RemoteRange,
  within: OffsetBounds,
): Promise<number> {
  const bounds = clampBounds(range, within)
  let maxMs = -1
  // A part that lies wholly within the bounds raises `maxMs` right here, and is therefore not opened.
  const needsDetail = (part: Summary): boolean => {
    if (part.baseOffset >= bounds.startOffset && part.endOffset <= bounds.endOffset)
      maxMs = Math.max(maxMs, part.maxTimestampMs)
    return overlaps(part, bounds) && part.maxTimestampMs > maxMs
  }
  for await (const bytes of blocksWhere(objects, range, needsDetail)) {
    for (const batch of batchesWithin(bytes, bounds))
      maxMs = Math.max(maxMs, maxTimestampFrom(batch, bounds.startOffset, objects.context.cpu))
  }
  return maxMs
}

function maxTimestampFrom(batch: Uint8Array, startOffset: Offset, cpu: ChecksumsAndCodecs): number {
  if (baseOffsetOf(batch, 0) >= startOffset) return maxTimestampOf(batch, 0)
  const decompressed = decompressStoredBatch(batch, cpu)
  if (decompressed instanceof VltavaError) return maxTimestampOf(batch, 0)
  let maxMs = -1
  for (const cursor = new RecordCursor(batch, decompressed); cursor.next(); )
    if (cursor.offset >= startOffset) maxMs = Math.max(maxMs, cursor.timestampMs)
  return maxMs
}

function clampBounds(
  range: RemoteRange,
  { startOffset = 0, endOffset = range.endOffset }: OffsetBounds,
): Required<OffsetBounds> {
  return { startOffset: Math.max(startOffset, range.startOffset), endOffset }
}

function overlaps(part: Summary, { startOffset, endOffset }: Required<OffsetBounds>): boolean {
  return part.endOffset > startOffset && part.baseOffset < endOffset
}

/** Yields the bytes of the wanted blocks in offset order. It opens only the manifests and data objects that `isWanted` accepts too. */
async function* blocksWhere(
  objects: CachedObjects,
  range: RemoteRange,
  isWanted: (part: Summary) => boolean,
): AsyncGenerator<Uint8Array> {
  for await (const entry of objects.dataObjects(range, isWanted)) {
    const object = await objects.open(entry)
    for (const [block, { endOffset, maxTimestampMs }] of object.index.blocks.entries()) {
      if (isWanted({ baseOffset: blockOffset(object.index, block), endOffset, maxTimestampMs }))
        yield await objects.withChunk(
          object,
          { block, sizeBytes: 1 },
          (chunk) => new Uint8Array(objects.requireBlock(object, chunk, block)),
        )
    }
  }
}

function* batchesWithin(
  bytes: Uint8Array,
  { startOffset, endOffset }: Required<OffsetBounds>,
): Generator<Uint8Array> {
  for (let at = 0; at < bytes.length && nextOffsetOf(bytes, at) <= endOffset; at += batchSizeOf(bytes, at))
    if (nextOffsetOf(bytes, at) > startOffset) yield bytes.subarray(at, at + batchSizeOf(bytes, at))
}
