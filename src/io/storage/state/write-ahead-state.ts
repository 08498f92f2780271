// The three files that LogWriter makes durable before it writes the records that depend on them: the leader epochs, the arrival marks, and
// the flag for transactions. So no crash separates an acknowledged record from any of them.

import type { Log } from '../../../base/log.ts'
import { type EpochEntry, EpochHistory, type ReadonlyEpochHistory } from '../../../core/log/epoch-history.ts'
import { type ArrivalMark, needsMark, withMark } from '../../../core/log/retention.ts'
import {
  batchSizeOf,
  isControl,
  isTransactional,
  maxTimestampOf,
} from '../../../formats/record/batch-format.ts'
import type { LeaderEpoch, Offset } from '../../../model/ids.ts'
import { ARRIVAL_MARKS_MAX } from '../../../model/limits.ts'
import { type AtomicFile, isNonNegativeInteger } from '../files/atomic-file.ts'
import { joinPath } from '../files/file-system.ts'
import type { SegmentContext } from '../segment/segment.ts'

/**
 * The leader epochs of one log and their file (Kafka: LeaderEpochFileCache). An epoch is durable before its first record is written, so two
 * replicas can always find where their logs diverge (KIP-101). An epoch without records need not be durable: recovery drops it.
 */
export class LeaderEpochsFile {
  readonly #file: AtomicFile
  readonly #history: EpochHistory
  /** The epochs as last written to the file; the same array as `#history.entries` unless there are unsaved changes. */
  #savedEpochs: readonly EpochEntry[]

  constructor(file: AtomicFile, entries: readonly EpochEntry[]) {
    this.#file = file
    this.#history = new EpochHistory(entries)
    this.#savedEpochs = this.#history.entries
  }

  get view(): ReadonlyEpochHistory {
    return this.#history
  }

  /** Whether the file has all epochs. This must be true before a record of the latest epoch is written. */
  get isSaved(): boolean {
    return this.#savedEpochs === this.#history.entries
  }

  /**
   * Starts an epoch at the log end offset, in memory only: a broker that becomes leader of a thousand partitions would otherwise
   * have to write a thousand files before it could serve any.
   */
  begin(entry: EpochEntry): void {
    this.#history.assign(entry.epoch, entry.startOffset)
  }

  async save(): Promise<void> {
    if (!this.isSaved) await this.#write(this.#history.entries)
  }

  /** Adds epochs durably. Writes nothing if all of them are known. */
  assign(entries: readonly EpochEntry[]): Promise<void> {
    return this.#changeHistoryDurably((history) => {
      let changed = false
      for (const { epoch, startOffset } of entries) {
        if (epoch !== history.latestEpoch) changed = history.assign(epoch, startOffset) || changed
      }
      return changed
    })
  }

  /** As `EpochHistory.prepend`, durably. */
  prepend(older: readonly EpochEntry[], olderEndOffset: Offset, logEndOffset: Offset): Promise<void> {
    return this.#changeHistoryDurably((history) => history.prepend(older, olderEndOffset, logEndOffset))
  }

  /** Call after a failed write. The change is in memory only: the next `save`, or recovery, drops the epochs from the file. */
  discardBeyond(endOffset: Offset): void {
    this.#history.truncateFromEnd(endOffset + 1)
  }

  /** Durably drops the epochs that start at or beyond the new log end offset. */
  truncateFromEnd(endOffset: Offset): Promise<void> {
    return this.#changeHistoryDurably((history) => history.truncateFromEnd(endOffset))
  }

  /**
   * Drops the epochs entirely below the new log start offset. If only the start of the first epoch moves, the file is not
   * rewritten, because recovery repeats that change.
   */
  async truncateFromStart(startOffset: Offset): Promise<void> {
    const copy = new EpochHistory(this.#history.entries)
    if (!copy.truncateFromStart(startOffset)) return
    const { isSaved } = this
    const mustWrite = copy.entries.length < this.#history.entries.length
    if (mustWrite) await this.#file.write(encodeEpochs(copy.entries))
    this.#history.truncateFromStart(startOffset)
    if (mustWrite || isSaved) this.#savedEpochs = this.#history.entries
  }

  /** Applies the change to a copy and persists that first, so that a failed write leaves memory as it was. */
  async #changeHistoryDurably(change: (history: EpochHistory) => boolean): Promise<void> {
    const copy = new EpochHistory(this.#history.entries)
    if (!change(copy)) return
    await this.#write(copy.entries)
    change(this.#history)
    this.#savedEpochs = this.#history.entries
  }

  async #write(entries: readonly EpochEntry[]): Promise<void> {
    await this.#file.write(encodeEpochs(entries))
    this.#savedEpochs = entries
  }
}

export function encodeEpochs(entries: readonly EpochEntry[]): unknown {
  return entries.map(({ epoch, startOffset }) => [epoch, startOffset])
}

/** @returns null if the data is not a list of ascending [epoch, start offset] pairs. */
export function decodeEpochs(data: unknown): EpochEntry[] | null {
  if (!Array.isArray(data)) return null
  const entries: EpochEntry[] = []
  let epochBefore: LeaderEpoch = -1
  let startBefore: Offset = -1
  for (const pair of data as unknown[]) {
    if (!Array.isArray(pair)) return null
    const [epoch, startOffset] = pair as unknown[]
    if (!isNonNegativeInteger(epoch) || !isNonNegativeInteger(startOffset)) return null
    if (epoch <= epochBefore || startOffset <= startBefore) return null
    entries.push({ epoch, startOffset })
    epochBefore = epoch
    startBefore = startOffset
  }
  return entries
}

export const ARRIVALS_FILE = 'arrivals'
export const ARRIVALS_VERSION = 1

interface MarkedLog {
  readonly logStartOffset: Offset
  readonly endOffsetWithQueued: Offset
  readonly settings: { readonly cleanupDeletes: boolean; readonly retentionMs: number | null }
}

/**
 * The arrival marks of one log, and the file that stores them. A mark says at which offset the leader's log ended at some time. Retention
 * uses the marks where timestamps are old or in the future. The leader makes them, and its followers copy them.
 */
export class ArrivalsFile {
  readonly #file: AtomicFile
  #marks: readonly ArrivalMark[]
  #savedMarks: readonly ArrivalMark[]

  constructor(file: AtomicFile, marks: readonly ArrivalMark[] = []) {
    this.#file = file
    this.#marks = marks
    this.#savedMarks = marks
  }

  /** A corrupt file is replaced by a mark that has all records arrive now, so that none is deleted early. */
  static async load(file: AtomicFile, log: Log, wallMs: number): Promise<ArrivalsFile> {
    const content = await file.read()
    if (content.status === 'newer') throw file.unsupportedVersionError(content.version)
    if (content.status === 'absent') return new ArrivalsFile(file)
    const marks = content.status === 'ok' ? decodeArrivals(content.data) : null
    if (marks !== null) return new ArrivalsFile(file, marks)
    log.warn('checkpoint-damaged', { path: file.path })
    const arrivals = new ArrivalsFile(file)
    arrivals.markAllAsNew(wallMs)
    return arrivals
  }

  /** In the order of their offsets. A follower's may reach beyond its log. */
  get marks(): readonly ArrivalMark[] {
    return this.#marks
  }

  get isSaved(): boolean {
    return this.#marks === this.#savedMarks
  }

  /** Call on the leader, before the batches are queued. The first batch stands for all, because retention deletes in order. */
  beforeLeaderAppend(log: MarkedLog, batches: Uint8Array, wallMs: number): void {
    const endOffset = log.endOffsetWithQueued
    // Marks beyond the end belong to records that were truncated, or that this replica never got.
    if (this.#marks.length > 0 && this.#marks.at(-1)!.offset > endOffset)
      this.#marks = this.#marks.filter(({ offset }) => offset <= endOffset)
    const { cleanupDeletes, retentionMs } = log.settings
    if (!cleanupDeletes || isControl(batches, 0)) return
    if (needsMark(this.#marks, maxTimestampOf(batches, 0), wallMs, retentionMs)) this.markEnd(log, wallMs)
  }

  /** Call only on the leader, because a follower may copy records long after their arrival. */
  markEnd(log: MarkedLog, wallMs: number): void {
    const mark = { offset: log.endOffsetWithQueued, timeMs: Math.floor(wallMs) }
    this.#marks = withMark(this.#marks, mark, log.logStartOffset)
  }

  markAllAsNew(wallMs: number): void {
    this.#marks = [{ offset: 0, timeMs: Math.floor(wallMs) }]
  }

  copyFromLeader(marks: readonly ArrivalMark[]): void {
    const isSame =
      marks.length === this.#marks.length &&
      this.#marks.every(({ offset, timeMs }, i) => offset === marks[i]!.offset && timeMs === marks[i]!.timeMs)
    if (!isSame) this.#marks = marks
  }

  /** Calls must not overlap. */
  async save(): Promise<void> {
    if (this.isSaved) return
    const marks = this.#marks
    await this.#file.write(marks.map(({ offset, timeMs }) => [offset, timeMs]))
    this.#savedMarks = marks
  }
}

/** Returns null if the data is invalid. */
export function decodeArrivals(data: unknown): ArrivalMark[] | null {
  if (!Array.isArray(data) || data.length > ARRIVAL_MARKS_MAX) return null
  const marks: ArrivalMark[] = []
  for (const pair of data as unknown[]) {
    const [offset, timeMs] = Array.isArray(pair) ? (pair as unknown[]) : []
    if (!isNonNegativeInteger(offset) || !isNonNegativeInteger(timeMs)) return null
    marks.push({ offset, timeMs })
  }
  return marks
}

export const TRANSACTIONS_FLAG_FILE = 'has-transactions'

/**
 * The empty file `has-transactions` in a log's directory. It is made durable before the log's first transactional batch is written. Startup
 * does not read old or corrupt batches. If the file is absent, startup knows that none of those batches belongs to an open transaction,
 * which would hold back the last stable offset.
 */
export class TransactionsFlag {
  readonly #context: SegmentContext
  #isSet: boolean

  constructor(context: SegmentContext, isSet: boolean) {
    this.#context = context
    this.#isSet = isSet
  }

  get isSet(): boolean {
    return this.#isSet
  }

  mustSetBefore(batches: Uint8Array): boolean {
    if (this.#isSet) return false
    for (let at = 0; at < batches.length; at += batchSizeOf(batches, at))
      if (isTransactional(batches, at)) return true
    return false
  }

  async set(): Promise<void> {
    if (this.#isSet) return
    const { fileSystem, directory } = this.#context
    const handle = await fileSystem.open(joinPath(directory, TRANSACTIONS_FLAG_FILE), 'create')
    await handle.close()
    await fileSystem.syncDirectory(directory)
    this.#isSet = true
  }
}
