// Remembers what became of the jobs of a share partition, so that the status of a finished job can be looked up (ADR 107).
//
// It mostly records exceptions, in two bounded lists: how jobs failed or were cancelled, and the attempts of retried jobs. A full list
// evicts its oldest entry, so each list knows the offset from which it is complete. From that offset on, a finished job without an entry
// has succeeded. Below it, successes get entries too, and the outcome of a job without an entry is unknown.
import type { Offset } from '../../model/ids.ts'
import type { FailureReason } from '../../model/queues/dead-letter-format.ts'
import { JOB_ERROR_MAX_CHARACTERS, JOB_HISTORY_ENTRIES } from '../../model/queues/jobs.ts'
import type { OffsetRange, RecordRange } from './record-ranges.ts'

export const JOB_OUTCOMES = ['succeeded', 'failed', 'cancelled'] as const
type JobOutcome = (typeof JOB_OUTCOMES)[number]

export interface HistoryEntry extends OffsetRange {
  readonly outcome: JobOutcome
  readonly attempt: number
  readonly error: string | null
}

export interface HistoryList {
  /** No entry about this offset or a later one is missing. */
  readonly completeFrom: Offset
  /** Oldest first. */
  readonly entries: readonly HistoryEntry[]
}

export interface JobHistoryState {
  /** How jobs have ended. */
  readonly outcomes: HistoryList
  /** The attempts of retried jobs. They have their own list, so that a wave of retries evicts no outcome. */
  readonly attempts: HistoryList
  /** The stored form, cached because the history changes much less often than it is stored. */
  encoded?: Uint8Array
}

interface MutableList {
  completeFrom: Offset
  readonly entries: HistoryEntry[]
}

export class JobHistory {
  /** The limit of each list. The broker lowers it to `plain` for a topic without a key index, and while it is short of memory. */
  entriesMax: number = JOB_HISTORY_ENTRIES.indexed
  readonly #outcomes: MutableList
  readonly #attempts: MutableList
  #state: JobHistoryState | null = null

  /** Without a stored history, nothing is known below `endOffset`. */
  constructor(stored: JobHistoryState | undefined, endOffset: Offset) {
    const empty = { completeFrom: endOffset, entries: [] }
    this.#outcomes = copyOf(stored?.outcomes ?? empty)
    this.#attempts = copyOf(stored?.attempts ?? empty)
  }

  /** The same object until the history changes. */
  get state(): JobHistoryState {
    this.#state ??= { outcomes: copyOf(this.#outcomes), attempts: copyOf(this.#attempts) }
    return this.#state
  }

  get size(): number {
    return this.#outcomes.entries.length + this.#attempts.entries.length
  }

  onSucceeded(range: RecordRange): void {
    if (range.firstOffset < this.#outcomes.completeFrom) this.#add(this.#outcomes, range, 'succeeded', null)
    else if (range.deliveryCount > 1) this.#add(this.#attempts, range, 'succeeded', null)
  }

  onFailed(range: RecordRange, error: string, isFinal: boolean): void {
    // A slice would keep the whole error in memory, and could end within a character.
    const text =
      error.length <= JOB_ERROR_MAX_CHARACTERS
        ? error
        : Array.from(error).slice(0, JOB_ERROR_MAX_CHARACTERS).join('')
    this.#add(isFinal ? this.#outcomes : this.#attempts, range, 'failed', text)
  }

  onCancelled(range: RecordRange): void {
    this.#add(this.#outcomes, range, 'cancelled', null)
  }

  /** Forgets the errors of the entries that lie within the offsets. */
  forgetErrors(offsets: OffsetRange): void {
    for (const { entries } of [this.#outcomes, this.#attempts])
      for (const [i, entry] of entries.entries())
        if (entry.error !== null && isWithin(entry, offsets)) entries[i] = { ...entry, error: null }
    this.#state = null
  }

  /** Forgets the jobs below the log start offset, and all but the latest attempts below `startOffset`, the oldest unfinished record. */
  trim(logStartOffset: Offset, startOffset: Offset): void {
    this.#evict(this.#outcomes, 0, logStartOffset)
    this.#evict(this.#attempts, 0, logStartOffset)
    this.#evict(this.#attempts, JOB_HISTORY_ENTRIES.plain, startOffset)
  }

  #add(list: MutableList, range: RecordRange, outcome: JobOutcome, error: string | null): void {
    const { firstOffset, lastOffset, deliveryCount: attempt } = range
    const { entries } = list
    const last = entries.at(-1)
    if (
      last?.lastOffset === firstOffset - 1 &&
      last.outcome === outcome &&
      last.attempt === attempt &&
      last.error === error
    )
      entries[entries.length - 1] = { ...last, lastOffset }
    else entries.push({ firstOffset, lastOffset, outcome, attempt, error })
    this.#state = null
    this.#evict(list, this.entriesMax, Number.POSITIVE_INFINITY)
  }

  /** Drops the oldest entries while there are more than `keptCount`, and stops at the first that reaches `belowOffset`. */
  #evict(list: MutableList, keptCount: number, belowOffset: Offset): void {
    const { entries } = list
    while (entries.length > keptCount && entries[0]!.lastOffset < belowOffset) {
      list.completeFrom = Math.max(list.completeFrom, entries.shift()!.lastOffset + 1)
      this.#state = null
    }
  }
}

/** The outcome of a job that has ended, and its last attempt, which is null if it is forgotten. */
export function outcomeAt(
  history: JobHistoryState | undefined,
  offset: Offset,
): { readonly state: JobOutcome | 'unknown'; readonly attempt: number | null } {
  const [entry] = entriesAt(history?.outcomes, offset)
  if (entry !== undefined) return { state: entry.outcome, attempt: entry.attempt }
  if (history === undefined || offset < history.outcomes.completeFrom)
    return { state: 'unknown', attempt: null }
  const attempt = entriesAt(history.attempts, offset).at(-1)?.attempt
  return { state: 'succeeded', attempt: attempt ?? (offset < history.attempts.completeFrom ? null : 1) }
}

/** null if no attempt has failed, or if the error is forgotten. */
export function lastErrorAt(history: JobHistoryState | undefined, offset: Offset): string | null {
  const entries = [...entriesAt(history?.attempts, offset), ...entriesAt(history?.outcomes, offset)]
  return entries.findLast(({ outcome }) => outcome === 'failed')?.error ?? null
}

/** The history without the jobs from `endOffset` on. It is for a log that has other records there, as after an unclean election. */
export function historyBelow({ outcomes, attempts }: JobHistoryState, endOffset: Offset): JobHistoryState {
  const cut = ({ completeFrom, entries }: HistoryList): HistoryList => ({
    completeFrom: Math.min(completeFrom, endOffset),
    entries: entries
      .filter(({ firstOffset }) => firstOffset < endOffset)
      .map((entry) => (entry.lastOffset < endOffset ? entry : { ...entry, lastOffset: endOffset - 1 })),
  })
  return { outcomes: cut(outcomes), attempts: cut(attempts) }
}

function isWithin(inner: OffsetRange, outer: OffsetRange): boolean {
  return outer.firstOffset <= inner.firstOffset && inner.lastOffset <= outer.lastOffset
}

function entriesAt(list: HistoryList | undefined, offset: Offset): HistoryEntry[] {
  return (
    list?.entries.filter(({ firstOffset, lastOffset }) => firstOffset <= offset && offset <= lastOffset) ?? []
  )
}

function copyOf({ completeFrom, entries }: HistoryList): MutableList {
  return { completeFrom, entries: [...entries] }
}

export const REASON_FORGOTTEN: FailureReason = {
  error: 'The error was removed, because the record is gone and keys of its partition were erased.',
  cause: null,
}

/**
 * The ranges of offsets for which a share partition keeps an error text, either for a pending dead letter or in its history. Such a text
 * may quote the job's record, so it must be removed when that record is erased. The jobs of a range share one text. Ranges may overlap, and
 * are in no order.
 */
export function offsetsWithErrors({
  ranges,
  history,
}: {
  readonly ranges: readonly RecordRange[]
  readonly history?: JobHistoryState | undefined
}): OffsetRange[] {
  const entries = [...(history?.outcomes.entries ?? []), ...(history?.attempts.entries ?? [])]
  return [
    ...entries.filter(({ error }) => error !== null),
    ...ranges.filter(({ reason }) => reason !== null && reason.error !== REASON_FORGOTTEN.error),
  ].map(({ firstOffset, lastOffset }) => ({ firstOffset, lastOffset }))
}
