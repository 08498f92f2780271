// The arrival marks of one log, and the file that stores them. The leader makes the marks, and its followers copy them. LogWriter saves a
// change before it writes further records, so no crash separates an acknowledged record from its mark.
import type { Log } from '../../../base/log.ts'
import { type ArrivalMark, needsMark, withMark } from '../../../core/log/retention.ts'
import { isControl, maxTimestampOf } from '../../../formats/record/batch-format.ts'
import type { Offset } from '../../../model/ids.ts'
import { ARRIVAL_MARKS_MAX } from '../../../model/limits.ts'
import { type AtomicFile, isNonNegativeInteger } from '../files/atomic-file.ts'
import type { LogSettings } from './log-settings.ts'

export const ARRIVALS_FILE = 'arrivals'
export const ARRIVALS_VERSION = 1

interface MarkedLog {
  readonly logStartOffset: Offset
  readonly endOffsetWithQueued: Offset
  readonly settings: Pick<LogSettings, 'cleanupDeletes' | 'retentionMs'>
}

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
