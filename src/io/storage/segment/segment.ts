// One local segment: a log file with its two indexes (Kafka: LogSegment). This class manages when the files are open; OpenSegment
// has the operations on them. Only LocalLog may call the methods beyond the LogSegment interface.
import { AssertionError } from '../../../base/assert.ts'
import { type Deferred, deferred } from '../../../base/async/deferred.ts'
import type { ChecksumsAndCodecs } from '../../../base/cpu.ts'
import type { Log } from '../../../base/log.ts'
import type { Offset } from '../../../model/ids.ts'
import { BATCH_ABSOLUTE_MAX_BYTES } from '../../../model/limits.ts'
import { removeIfPresent } from '../files/file-io.ts'
import { scanBatches } from './batch-scan.ts'
import type { LogSegment, SegmentView } from './log-segment.ts'
import type { OffsetPosition } from './offset-index.ts'
import { OpenSegment } from './open-segment.ts'
import { type FileOwner, SegmentRemovedError } from './pooled-file.ts'
import type { PooledFileSystem } from './pooled-files.ts'
import type { CachedSegment, SegmentCache } from './segment-cache.ts'
import { removeIndexFiles, type SegmentFilePaths, segmentFiles } from './segment-files.ts'
import { UNKNOWN_MAX_TIMESTAMP } from './time-index.ts'
import type { WriteBufferUsage } from './write-buffer.ts'

export interface SegmentContext {
  readonly fileSystem: PooledFileSystem
  readonly directory: string
  readonly cache: SegmentCache
  readonly cpu: ChecksumsAndCodecs
  readonly log: Log
  readonly indexIntervalBytes: number
  /** Absent for a log that does not use the journal. */
  readonly writeBuffers?: WriteBufferUsage | undefined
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
export class Segment implements LogSegment, CachedSegment, FileOwner {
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

  constructor(context: SegmentContext, offsets: { readonly baseOffset: Offset; readonly endOffset: Offset }) {
    this.#context = context
    this.baseOffset = offsets.baseOffset
    this.endOffset = offsets.endOffset
    this.files = segmentFiles(context.directory, offsets.baseOffset)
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

  /** Whether the active segment must be rolled because its indexes use too much memory. */
  get isIndexFull(): boolean {
    return this.#context.cache.indexBudget.mustRoll(this.writableSegment)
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

  /** Indexes the batches from `start` on, up to the first invalid header or until the segment is removed. */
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
      const openSegment = new OpenSegment({
        ...this.#openSegmentOptions(),
        file: handle,
        sizeBytes: await handle.size(),
      })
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
      const openSegment = new OpenSegment({
        ...this.#openSegmentOptions(),
        file: handle,
        sizeBytes: await handle.size(),
      })
      const { indexBudget } = this.#context.cache
      await indexBudget.runIndexLoad(openSegment, () => openSegment.loadIndexes(this.endOffset))
      const unindexedBytes = openSegment.sizeBytes - openSegment.offsetIndex.last.position
      const gapMaxBytes = BATCH_ABSOLUTE_MAX_BYTES + this.#context.indexIntervalBytes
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

  #openSegmentOptions() {
    const { fileSystem, indexIntervalBytes, writeBuffers } = this.#context
    return { fileSystem, files: this.files, baseOffset: this.baseOffset, indexIntervalBytes, writeBuffers }
  }
}
