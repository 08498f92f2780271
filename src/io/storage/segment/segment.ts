// One segment of a log: a log file with its two indexes (Kafka: LogSegment). Segment manages when its files are open, and OpenSegment has
// the operations on them. SegmentCache and IndexBudget limit the open segments of a data directory and the memory of their indexes.

import { AssertionError } from '../../../base/assert.ts'
import { type Deferred, deferred } from '../../../base/async/promises.ts'
import type { ChecksumsAndCodecs } from '../../../base/cpu.ts'
import type { Log } from '../../../base/log.ts'
import type { Offset } from '../../../model/ids.ts'
import { BATCH_ABSOLUTE_MAX_BYTES } from '../../../model/limits.ts'
import type { DelayedRemovals } from '../files/delayed-removals.ts'
import type { StorageFailure } from '../files/disk-health.ts'
import { type FileOwner, SegmentRemovedError } from '../files/file-pool.ts'
import { removeIfPresent } from '../files/file-system.ts'
import { scanBatches } from './batch-scan.ts'
import { OpenSegment, type OpenSegmentContext, type SegmentView } from './open-segment.ts'
import { removeIndexFiles, type SegmentFilePaths, segmentFiles } from './segment-files.ts'
import { type OffsetPosition, UNKNOWN_MAX_TIMESTAMP } from './segment-indexes.ts'

/** What a LocalLog and its segments share. */
export interface SegmentContext extends OpenSegmentContext {
  readonly cache: SegmentCache
  readonly cpu: ChecksumsAndCodecs
  readonly log: Log
  /** Records that the storage has failed, when an error leaves memory and files inconsistent. */
  readonly failure: StorageFailure
  readonly removals: DelayedRemovals
}

/** What readers may use of a segment. Only LocalLog changes segments. */
export interface LogSegment {
  readonly baseOffset: Offset
  /** Exclusive: the log end offset while the segment is active, then the base offset of the next segment. */
  readonly endOffset: Offset
  /** Identifies the segment in errors and log events. */
  readonly path: string
  readonly isActive: boolean
  /** Synchronous access to the active segment, which is always open; null for a sealed one. */
  readonly activeView: SegmentView | null
  /**
   * No record of the segment has a later timestamp. It is known once the sealed segment has been open, and outlasts its closing. Until then,
   * and while the segment is active, it is UNKNOWN_MAX_TIMESTAMP.
   */
  readonly timestampBoundMs: number
  lowerTimestampBound(boundMs: number): void
  /**
   * Opens the segment if necessary and keeps it open until `work` settles.
   * @throws SegmentRemovedError if the segment was removed from the log and is already closed.
   */
  use<T>(work: (view: SegmentView) => Promise<T>): Promise<T>
}

interface ActivationOptions {
  /** Truncates a file that an earlier attempt left behind. */
  readonly discardContent: boolean
  /** If false, the caller must fsync the directory before it writes a record. Default true. */
  readonly syncsDirectory?: boolean
}

/**
 * A segment is in one of three states:
 *
 * - active: the last segment of the log, open for writing until `seal`
 * - sealed: immutable. The first read opens it and the SegmentCache closes it, which bounds open files and index memory
 * - removed from the log: reads in flight continue, but the files are not opened again
 */
export class Segment implements LogSegment, FileOwner {
  readonly baseOffset: Offset
  readonly files: SegmentFilePaths
  endOffset: Offset
  readonly #context: SegmentContext
  #openSegment: OpenSegment | null = null
  #pendingOpen: Promise<OpenSegment> | null = null
  #isActive = false
  #readsInFlight = 0
  /** Resolves when the last read has ended; `close` waits for it. */
  #readsDone: Deferred<void> | null = null
  /** While set, reads wait for it to settle. */
  #readBarrier: Promise<unknown> | null = null
  #isRemovedFromLog = false
  #timestampBoundMs = UNKNOWN_MAX_TIMESTAMP

  constructor(context: SegmentContext, baseOffset: Offset, endOffset: Offset) {
    this.#context = context
    this.baseOffset = baseOffset
    this.endOffset = endOffset
    this.files = segmentFiles(context.directory, baseOffset)
  }

  get path(): string {
    return this.files.log
  }

  get isUnused(): boolean {
    return this.#readsInFlight === 0
  }

  get timestampBoundMs(): number {
    return this.#timestampBoundMs
  }

  lowerTimestampBound(boundMs: number): void {
    if (!this.#isActive) this.#timestampBoundMs = Math.min(this.#timestampBoundMs, boundMs)
  }

  /** Call when the segment may gain records. */
  forgetTimestampBound(): void {
    this.#timestampBoundMs = UNKNOWN_MAX_TIMESTAMP
  }

  /** Opens or creates the log file for writing. */
  activate(options: ActivationOptions): Promise<OpenSegment> {
    return this.#blockReads(this.#activate(options))
  }

  /** Blocks reads until the promise settles, while the segment's files are being put in place. */
  blockReadsUntil(ready: Promise<void>): void {
    this.#readBarrier = this.#blockReads(ready)
  }

  /**
   * Prevents the segment from being reopened. Call before its files change, because another segment may reuse their names.
   * @returns resolves when no read is opening the files any more.
   */
  async markRemovedFromLog(): Promise<void> {
    this.#isRemovedFromLog = true
    try {
      await this.#pendingOpen
    } catch {
      // Ignore a failed open: the read that started it reports the error.
    }
    // A pool of file descriptors may close the file of an open segment, and reopen it by its path. This segment is the file's `FileOwner`,
    // so no reopening starts once `isRemovedFromLog` is set, but one may be in progress.
    await this.#openSegment?.file.waitForOpenOrClose()
  }

  get isRemovedFromLog(): boolean {
    return this.#isRemovedFromLog
  }

  undoRemovalFromLog(): void {
    this.#isRemovedFromLog = false
  }

  get isActive(): boolean {
    return this.#isActive
  }

  get activeView(): SegmentView | null {
    return this.#isActive ? this.#openSegment : null
  }

  get writableSegment(): OpenSegment {
    // Each append gets here several times, so the message is built only on failure.
    if (!this.#isActive || this.#openSegment === null)
      throw new AssertionError(`the segment at ${this.baseOffset} is not open for writing`)
    return this.#openSegment
  }

  /** Ends writing. From now on the cache may close the file while no read uses it. */
  seal(endOffset: Offset): void {
    this.endOffset = endOffset
    this.#isActive = false
    if (this.#openSegment !== null) {
      this.lowerTimestampBound(this.#openSegment.maxTimestampMs)
      this.#context.cache.indexBudget.addSealed(this.#openSegment)
    }
    this.#context.cache.touch(this)
  }

  async use<T>(work: (open: OpenSegment) => Promise<T>): Promise<T> {
    // Wait while the segment's files are being opened for writing or replaced, so that a read does not open them too.
    while (this.#readBarrier !== null) await this.#readBarrier
    this.#readsInFlight++
    try {
      const open = this.#openSegment ?? (await this.#load())
      if (!this.#isActive) this.#context.cache.touch(this)
      return await work(open)
    } finally {
      this.#readsInFlight--
      if (this.#readsInFlight === 0) {
        this.#readsDone?.resolve()
        this.#readsDone = null
        this.#context.cache.evictIfNeeded()
      }
    }
  }

  /** Closes the file once the reads in flight have ended. Does nothing if it is not open. */
  async close(): Promise<void> {
    this.#context.cache.untrack(this)
    while (this.#readsInFlight > 0) {
      this.#readsDone ??= deferred()
      await this.#readsDone.promise
    }
    const open = this.#openSegment
    this.#openSegment = null
    this.#isActive = false
    if (open === null) return
    this.#context.cache.indexBudget.remove(open)
    await open.file.close()
  }

  /** Removes the files, the log file last: recovery ignores indexes without one. The caller syncs the directory. */
  async remove(): Promise<void> {
    await this.markRemovedFromLog()
    await this.close()
    const { fileSystem } = this.#context
    await removeIndexFiles(fileSystem, this.files)
    await removeIfPresent(fileSystem, this.files.log)
  }

  /**
   * Indexes the batches from `start` on, up to the first invalid header or until the segment is removed. If that is before `endOffset`, the
   * timestamps from there on count as unknown.
   */
  async indexBatches(open: OpenSegment, start: OffsetPosition, endOffset: Offset): Promise<void> {
    const { end } = await scanBatches({
      handle: open.handle,
      start: { ...start, leaderEpoch: -1 },
      endPosition: open.sizeBytes,
      readsWholeBatches: true,
      visit: (batch) => {
        open.indexUnverifiedBatch(batch, this.#context.cpu)
        return this.#isRemovedFromLog ? 'stop' : undefined
      },
    })
    if (end.offset < endOffset) open.markTimestampsUnknownFrom(end.offset)
  }

  #blockReads<T>(until: Promise<T>): Promise<T> {
    const activation = until.finally(() => {
      if (this.#readBarrier === activation) this.#readBarrier = null
    })
    this.#readBarrier = activation
    return activation
  }

  async #activate({ discardContent, syncsDirectory = true }: ActivationOptions): Promise<OpenSegment> {
    await this.close()
    const { fileSystem, directory } = this.#context
    const handle = await fileSystem.open(this.files.log, 'create', this)
    try {
      if (discardContent) await handle.truncate(0)
      const openSegment = new OpenSegment(this.#context, this.baseOffset, handle, await handle.size())
      if (discardContent) await openSegment.removeIndexFiles()
      if (syncsDirectory) await fileSystem.syncDirectory(directory)
      this.#openSegment = openSegment
      this.#isActive = true
      this.forgetTimestampBound()
      this.#context.cache.indexBudget.addActive(openSegment)
      return openSegment
    } catch (error) {
      await handle.close()
      throw error
    }
  }

  #load(): Promise<OpenSegment> {
    if (this.#isRemovedFromLog) return Promise.reject(new SegmentRemovedError(this.path))
    this.#pendingOpen ??= this.#loadSealed().finally(() => {
      this.#pendingOpen = null
    })
    return this.#pendingOpen
  }

  async #loadSealed(): Promise<OpenSegment> {
    const handle = await this.#context.fileSystem.open(this.files.log, 'read', this)
    try {
      const openSegment = new OpenSegment(this.#context, this.baseOffset, handle, await handle.size())
      const { indexBudget } = this.#context.cache
      await indexBudget.runIndexLoad(openSegment, () => openSegment.loadIndexes(this.endOffset))
      // A complete offset index ends less than one index interval and one batch before the end of the file.
      const unindexedBytes = openSegment.sizeBytes - openSegment.offsetIndex.last.position
      const gapMaxBytes = BATCH_ABSOLUTE_MAX_BYTES + this.#context.indexIntervalBytes
      // `isSealed` checks the time index, which is complete if it has the final entry that `sealIndexes` writes for `endOffset`.
      if (!openSegment.isSealed(this.endOffset) || unindexedBytes > gapMaxBytes)
        await this.#rebuildIndexes(openSegment)
      this.#openSegment = openSegment
      this.lowerTimestampBound(openSegment.maxTimestampMs)
      indexBudget.addSealed(openSegment)
      return openSegment
    } catch (error) {
      await handle.close()
      throw error
    }
  }

  /** Rebuilds the indexes from the batches. Corruption is left for the reads that reach it to report. */
  async #rebuildIndexes(open: OpenSegment): Promise<void> {
    const start = open.truncateIndexes(this.baseOffset)
    await this.indexBatches(open, start, this.endOffset)
    // Skip the index files of a removed segment: `markRemovedFromLog` is waiting, and another segment may reuse their names.
    if (this.#isRemovedFromLog) throw new SegmentRemovedError(this.path)
    // Warn only if the rebuilt index has entries: a segment too small for an entry never had an offset index file.
    const entries = open.offsetIndex.count
    if (entries > 0) this.#context.log.warn('index-rebuilt', { path: this.files.offsetIndex, entries })
    try {
      await open.sealIndexes(this.endOffset)
    } catch (error) {
      // Only warn: reads use the in-memory indexes, and a full disk must not prevent reads.
      this.#context.log.warn('index-not-written', { path: this.files.offsetIndex, error })
    }
  }
}

/** An LRU cache of open sealed segments. */
export class SegmentCache {
  readonly indexBudget: IndexBudget
  readonly #openSegmentsMax: number
  readonly #log: Log
  readonly #openSegments = new Set<Segment>()

  /** `openSegmentsMax` limits the unused sealed segments that stay open; `indexMaxBytes` covers active segments' indexes too. */
  constructor(openSegmentsMax: number, log: Log, indexMaxBytes: number = Number.POSITIVE_INFINITY) {
    this.indexBudget = new IndexBudget(indexMaxBytes)
    this.#openSegmentsMax = openSegmentsMax
    this.#log = log
  }

  touch(segment: Segment): void {
    this.#openSegments.delete(segment)
    this.#openSegments.add(segment)
    this.#evict(segment)
  }

  /** Call when the last read of a segment ends, which may allow an eviction. */
  evictIfNeeded(): void {
    this.#evict(null)
  }

  /** Call when the segment is closed or becomes active. */
  untrack(segment: Segment): void {
    this.#openSegments.delete(segment)
  }

  #evict(kept: Segment | null): void {
    for (const oldest of this.#openSegments) {
      if (this.#openSegments.size <= this.#openSegmentsMax) break
      if (!oldest.isUnused || oldest === kept) continue
      oldest.close().catch((error: unknown) => {
        this.#log.warn('segment-close-failed', { path: oldest.path, error })
      })
    }
  }
}

/** An active segment's indexes may always use this much: enough for 4 MiB of batches at the default index interval. */
const ACTIVE_INDEX_MIN_BYTES = 32 * 1024
const SEALED_INDEX_MIN_BYTES = 1024
/** Segments from this size on load their indexes one at a time, since a load needs memory for the complete files. */
const LARGE_SEGMENT_BYTES = 64 * 1024 * 1024

/**
 * Limits the memory of the indexes of all open segments of a data directory. With small batches the indexes take 20 bytes per 4
 * KiB of segment: 5 MiB for a full one.
 *
 * Active segments get half of the budget. Their indexes are the source of the index files and must stay complete, so a segment
 * with too large an index is rolled early, as Kafka does at segment.index.bytes. Sealed segments get the other half; their
 * indexes are downsampled in memory, so reads scan more of the file. Closing them instead would reload a whole index per read.
 */
class IndexBudget {
  readonly limitBytes: number
  readonly #activeSegments = new Set<OpenSegment>()
  readonly #sealedSegments = new Set<OpenSegment>()
  /** The active segments with indexes above ACTIVE_INDEX_MIN_BYTES, and their index bytes when last measured. */
  readonly #largeIndexBytesBySegment = new Map<OpenSegment, number>()
  #largeIndexesTotalBytes = 0
  #lastQueuedIndexLoad: Promise<unknown> = Promise.resolve()

  constructor(maxBytes: number) {
    this.limitBytes = maxBytes
  }

  get usedBytes(): number {
    return totalIndexBytes(this.#activeSegments) + totalIndexBytes(this.#sealedSegments)
  }

  addActive(segment: OpenSegment): void {
    this.#activeSegments.add(segment)
  }

  /** Accounts for a sealed segment. Its indexes may be downsampled, so they must never be written again. */
  addSealed(segment: OpenSegment): void {
    this.remove(segment)
    this.#sealedSegments.add(segment)
    while (totalIndexBytes(this.#sealedSegments) > this.limitBytes / 2) {
      const largest = [...this.#sealedSegments].reduce((a, b) => (b.indexBytes > a.indexBytes ? b : a))
      if (largest.indexBytes <= SEALED_INDEX_MIN_BYTES) return
      largest.downsampleIndexes()
    }
  }

  remove(segment: OpenSegment): void {
    this.#activeSegments.delete(segment)
    this.#sealedSegments.delete(segment)
    this.#largeIndexesTotalBytes -= this.#largeIndexBytesBySegment.get(segment) ?? 0
    this.#largeIndexBytesBySegment.delete(segment)
  }

  /**
   * Whether an active segment must be rolled: the indexes above ACTIVE_INDEX_MIN_BYTES together exceed half the budget, and this
   * segment's exceed an equal share of that half.
   */
  mustRoll(segment: OpenSegment): boolean {
    const { indexBytes } = segment
    if (indexBytes <= ACTIVE_INDEX_MIN_BYTES) return false
    if (this.#largeIndexBytesBySegment.get(segment) !== indexBytes) this.#measureActiveSegmentIndexes()
    const halfBytes = this.limitBytes / 2
    return (
      this.#largeIndexesTotalBytes > halfBytes && indexBytes > halfBytes / this.#largeIndexBytesBySegment.size
    )
  }

  runIndexLoad(segment: OpenSegment, load: () => Promise<void>): Promise<void> {
    if (segment.sizeBytes < LARGE_SEGMENT_BYTES) return load()
    const loaded = this.#lastQueuedIndexLoad.then(load)
    // The caller gets the error through `loaded`; swallow it here so that the next queued load still runs.
    this.#lastQueuedIndexLoad = loaded.catch(() => {})
    return loaded
  }

  /** Indexes grow by doubling, so they rarely need to be measured again. */
  #measureActiveSegmentIndexes(): void {
    this.#largeIndexBytesBySegment.clear()
    for (const segment of this.#activeSegments)
      if (segment.indexBytes > ACTIVE_INDEX_MIN_BYTES)
        this.#largeIndexBytesBySegment.set(segment, segment.indexBytes)
    this.#largeIndexesTotalBytes = totalIndexBytes(this.#largeIndexBytesBySegment.keys())
  }
}

function totalIndexBytes(segments: Iterable<OpenSegment>): number {
  let bytes = 0
  for (const segment of segments) bytes += segment.indexBytes
  return bytes
}
