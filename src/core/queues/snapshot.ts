// Encodes and decodes a snapshot, the state of a share partition as its coordinator stores it. docs/reference/storage-format.md describes
// the bytes. A snapshot lists the unfinished records as ranges of offsets. Each range is available for delivery, in backoff before a retry,
// or archiving: it has failed for good, and waits for its dead letter. The job history follows, which has the outcomes and attempts of past
// jobs. `SnapshotPatcher` may send only the difference from the last snapshot, and `withinLog` fits a loaded one to a new leader's log.
//
// Locks are not stored: a record that a member has acquired is written as it was before its delivery, or as finished if it was cancelled.
//
// A share partition is the state of one share group (a *queue*) in one partition, and a *job* is one of its records. A record below
// `endOffset` that is in no range is finished.
import { assert } from '../../base/assert.ts'
import { createPatch } from '../../base/byte-patch.ts'
import type { ChecksumsAndCodecs } from '../../base/cpu.ts'
import { readVarlong, VARLONG_MAX_BYTES, writeVarlong } from '../../formats/record/batch-format.ts'
import { VltavaError } from '../../model/errors.ts'
import type { LeaderEpoch, Offset } from '../../model/ids.ts'
import { SHARE_SNAPSHOT_MAX_BYTES } from '../../model/limits.ts'
import type { FailureReason } from '../../model/queues/dead-letter-format.ts'
import type { ShareState, ShareStateChange } from '../../model/queues/share-state.ts'
import { type EpochEntry, startOfLaterEpochs } from '../log/epoch-history.ts'
import { returned } from './deliveries.ts'
import {
  type HistoryEntry,
  type HistoryList,
  historyBelow,
  JOB_OUTCOMES,
  type JobHistoryState,
} from './job-history.ts'
import { appendMerged, lengthOf, type RecordRange } from './record-ranges.ts'
import type { SharePartitionState } from './share-partition.ts'

const VERSION = 0
const STORED_STATES = ['available', 'backoff', 'archiving'] as const
/** Set beside the state if the last delivery ended without an acknowledgement, as when the worker died. */
const ABANDONED_BIT = 4
/**
 * A snapshot has this number of the log's latest leader epochs. That is enough to find where the log diverges after as many unclean
 * elections without a stored change.
 */
const EPOCHS_MAX = 8
/**
 * The reasons why archiving records have failed are stored up to this size. The rest is kept only in memory, so that long messages do not
 * make every write large.
 */
const REASONS_MAX_BYTES = 64 * 1024
const REASON_NOT_STORED: FailureReason = {
  error: "The worker's reason was lost in a leader change, because too many dead letters were pending.",
  cause: null,
}

/** Limits the distinct error texts that are stored for each list of the job history. Older texts are kept only in memory. */
const HISTORY_ERRORS_MAX_BYTES = 1024
/** In place of an entry's index into the errors of its list. */
const NO_ERROR = -1

interface ShareSnapshot extends SharePartitionState {
  /** The partition's leader epoch when the snapshot was written; -1 if unknown. */
  readonly leaderEpoch: LeaderEpoch
  /** The leader epochs of the log from which the records were delivered. */
  readonly epochs: readonly EpochEntry[]
}

export interface SnapshotContext {
  readonly cpu: Pick<ChecksumsAndCodecs, 'encodeUtf8' | 'decodeUtf8'>
  /** Monotonic clock. */
  readonly nowMs: number
  readonly wallMs: number
}

export function encodeShareState(
  snapshot: ShareSnapshot,
  { cpu, nowMs, wallMs }: SnapshotContext,
): ShareState {
  const { endOffset, leaderEpoch } = snapshot
  const ranges: RecordRange[] = []
  for (const range of snapshot.ranges)
    if (!range.lock?.isCancelled) appendMerged(ranges, range.state === 'acquired' ? returned(range) : range)
  const epochs = snapshot.epochs.filter(({ startOffset }) => startOffset < endOffset).slice(-EPOCHS_MAX)
  const writer = new SnapshotWriter()
  for (const value of [VERSION, leaderEpoch, Math.floor(wallMs), epochs.length]) writer.integer(value)
  for (const { epoch, startOffset } of epochs) writer.integer(epoch).integer(startOffset)
  writer.integer(ranges.length)
  const counts = { available: 0, acquired: 0, backoff: 0, archiving: 0 }
  let nextOffset = 0
  let reasonBytes = 0
  for (const range of ranges) {
    const { state, reason } = range
    const flags =
      (STORED_STATES as readonly string[]).indexOf(state) | (range.wasAbandoned ? ABANDONED_BIT : 0)
    writer.integer(range.firstOffset - nextOffset).integer(lengthOf(range))
    writer.integer(flags).integer(range.deliveryCount)
    nextOffset = range.lastOffset + 1
    counts[state] += lengthOf(range)
    if (state === 'backoff') writer.integer(Math.max(0, Math.ceil(range.dueMs - nowMs)))
    // Only an archiving range has a reason, so the decoder knows from the state whether the two texts follow.
    if (reason === null) continue
    for (const text of reasonBytes < REASONS_MAX_BYTES ? [reason.error, reason.cause] : [null, null]) {
      const bytes = text === null ? null : cpu.encodeUtf8(text)
      reasonBytes += bytes?.length ?? 0
      writer.bytes(bytes)
    }
  }
  if (snapshot.history !== undefined) writer.bytes(encodeHistory(snapshot.history, cpu))
  return {
    startOffset: ranges[0]?.firstOffset ?? endOffset,
    endOffset,
    availableCount: counts.available,
    acquiredCount: 0,
    backoffCount: counts.backoff,
    archivingCount: counts.archiving,
    snapshot: writer.finish(),
  }
}

/** @throws VltavaError INVALID_RECORD if the snapshot is malformed, or from a newer release */
export function decodeShareState(
  { endOffset, snapshot }: ShareState,
  { cpu, nowMs, wallMs }: SnapshotContext,
): ShareSnapshot {
  if (snapshot.length === 0) return { endOffset, ranges: [], leaderEpoch: -1, epochs: [] }
  const reader = new SnapshotReader(snapshot)
  const version = reader.integer()
  if (version !== VERSION) {
    const detail = `The state of a share partition has version ${version}; this release reads ${VERSION}. Upgrade the broker.`
    throw new VltavaError('INVALID_RECORD', detail)
  }
  const leaderEpoch = reader.integer()
  // A clock that went backwards must not prolong a backoff.
  const elapsedMs = Math.max(0, wallMs - reader.integer())
  const epochs: EpochEntry[] = []
  for (let left = reader.integer(); left > 0; left--)
    epochs.push({ epoch: reader.integer(), startOffset: reader.integer() })
  const text = (): string | null => {
    const bytes = reader.bytes()
    return bytes === null ? null : cpu.decodeUtf8(bytes)
  }
  const ranges: RecordRange[] = []
  let nextOffset = 0
  for (let left = reader.integer(); left > 0; left--) {
    const firstOffset = nextOffset + reader.integer()
    const lastOffset = firstOffset + reader.integer() - 1
    const flags = reader.integer()
    const deliveryCount = reader.integer()
    const stored = STORED_STATES[flags & ~ABANDONED_BIT]
    if (
      stored === undefined ||
      firstOffset < nextOffset ||
      lastOffset < firstOffset ||
      lastOffset >= endOffset
    )
      throw malformedError()
    nextOffset = lastOffset + 1
    const waitMs = stored === 'backoff' ? reader.integer() - elapsedMs : 0
    const [error, cause] = stored === 'archiving' ? [text(), text()] : [null, null]
    const reason = error === null ? REASON_NOT_STORED : { error, cause }
    ranges.push({
      firstOffset,
      lastOffset,
      state: stored === 'backoff' && waitMs <= 0 ? 'available' : stored,
      deliveryCount,
      wasAbandoned: (flags & ABANDONED_BIT) !== 0,
      dueMs: waitMs > 0 ? nowMs + waitMs : 0,
      lock: null,
      reason: stored === 'archiving' ? reason : null,
    })
  }
  // Releases up to 0.4.0 stored no history.
  const history = reader.isAtEnd ? null : reader.bytes()
  return { endOffset, ranges, leaderEpoch, epochs, ...(history && { history: decodeHistory(history, cpu) }) }
}

/**
 * The history has two lists: how jobs ended, and their attempts. In each, no entry is missing from the offset `completeFrom` on. Entries
 * are written newest first. Each has an index into the error texts of its list, and the next unused index is followed by a new text.
 * `encoded` caches the result.
 */
function encodeHistory(history: JobHistoryState, cpu: SnapshotContext['cpu']): Uint8Array {
  if (history.encoded !== undefined) return history.encoded
  const writer = new SnapshotWriter()
  for (const { completeFrom, entries } of [history.outcomes, history.attempts]) {
    writer.integer(completeFrom).integer(entries.length)
    const errors = new Map<string | null, number>([[null, NO_ERROR]])
    let errorBytes = 0
    let previousOffset = 0
    for (const entry of entries.toReversed()) {
      const { firstOffset, outcome, attempt, error } = entry
      writer.integer(firstOffset - previousOffset).integer(lengthOf(entry))
      writer.integer(attempt * JOB_OUTCOMES.length + JOB_OUTCOMES.indexOf(outcome))
      previousOffset = firstOffset
      if (errors.has(error) || errorBytes >= HISTORY_ERRORS_MAX_BYTES) {
        writer.integer(errors.get(error) ?? NO_ERROR)
        continue
      }
      const bytes = cpu.encodeUtf8(error!)
      errorBytes += bytes.length
      writer.integer(errors.size - 1).bytes(bytes)
      errors.set(error, errors.size - 1)
    }
  }
  history.encoded = writer.finish()
  return history.encoded
}

function decodeHistory(bytes: Uint8Array, cpu: SnapshotContext['cpu']): JobHistoryState {
  const reader = new SnapshotReader(bytes)
  const readList = (): HistoryList => {
    const completeFrom = reader.integer()
    const entries: HistoryEntry[] = []
    const errors: string[] = []
    for (let left = reader.integer(); left > 0; left--) {
      const firstOffset = (entries.at(-1)?.firstOffset ?? 0) + reader.integer()
      const lastOffset = firstOffset + reader.integer() - 1
      const packed = reader.integer()
      if (packed < 0 || lastOffset < firstOffset) throw malformedError()
      const errorIndex = reader.integer()
      if (errorIndex === errors.length) errors.push(cpu.decodeUtf8(reader.bytes() ?? new Uint8Array(0)))
      const outcome = JOB_OUTCOMES[packed % JOB_OUTCOMES.length]!
      const attempt = Math.floor(packed / JOB_OUTCOMES.length)
      entries.push({ firstOffset, lastOffset, outcome, attempt, error: errors[errorIndex] ?? null })
    }
    return { completeFrom, entries: entries.reverse() }
  }
  return { outcomes: readList(), attempts: readList() }
}

/** A snapshot below this size is written whole. That costs less than the second record that a patch needs later: its tombstone. */
const SNAPSHOT_MIN_BYTES = 256
/** The most edits in a patch. It is enough for dozens of cancellations in one write, and bounds the search to a few milliseconds. */
const EDITS_MAX = 1_024
/**
 * A snapshot stores each backoff as the wait from a base time. The base time is kept for this long, so that those bytes do not change with
 * every write. The price is that a leader whose clock is behind can prolong a backoff by as much.
 */
const TIME_BASE_MAX_AGE_MS = 10_000

interface Written {
  readonly snapshot: Uint8Array
  /** The ranges and history entries that have an error text. They are immutable, so their identity stands for their content. */
  readonly failures: readonly object[]
  /** Monotonic clock. */
  readonly timeBaseMs: number
}

/**
 * Encodes the state of a share partition for its next write to the coordinator, either as a whole snapshot or as a patch: the difference in
 * bytes from the last confirmed snapshot (ADR 118). Each job that is cancelled inside a backlog adds a range to the snapshot, so with whole
 * snapshots, the bytes written would grow with the square of the cancellations. Only a partition with cancellations writes patches.
 *
 * A patch never adds or removes an error text. When a text goes, the state is written whole, and so replaces every stored record that had
 * the text. Compaction can then remove it from the disks, as an erasure requires.
 */
export class SnapshotPatcher {
  #sent: Written | null = null
  #isConfirmed = false

  /** The size of the snapshot that is kept as the base of the next patch. */
  get sizeBytes(): number {
    return this.#sent?.snapshot.length ?? 0
  }

  next(snapshot: ShareSnapshot, context: SnapshotContext): ShareStateChange {
    // After a write without a confirmation, it is unknown which snapshot the coordinator has.
    const base = this.#isConfirmed ? this.#sent : null
    this.#sent = null
    this.#isConfirmed = false
    if (!snapshot.history?.outcomes.entries.some(({ outcome }) => outcome === 'cancelled'))
      return encodeShareState(snapshot, context)
    const { cpu, nowMs, wallMs } = context
    const timeBaseMs =
      base !== null && nowMs - base.timeBaseMs < TIME_BASE_MAX_AGE_MS ? base.timeBaseMs : nowMs
    const atTimeBase = { cpu, nowMs: timeBaseMs, wallMs: wallMs - Math.floor(nowMs - timeBaseMs) }
    const state = encodeShareState(snapshot, atTimeBase)
    const { length } = state.snapshot
    if (length < SNAPSHOT_MIN_BYTES) return state
    const failures = failuresOf(snapshot)
    this.#sent = { snapshot: state.snapshot, failures, timeBaseMs }
    if (base?.failures.length !== failures.length || failures.some((one, i) => one !== base.failures[i]))
      return state
    const patch = createPatch(base.snapshot, state.snapshot, Math.min(EDITS_MAX, length / 2))
    return patch === null || patch.length >= length ? state : { ...state, snapshot: patch, isPatch: true }
  }

  /** The coordinator has stored the last result of `next`. */
  onConfirmed(): void {
    this.#isConfirmed = true
  }
}

function failuresOf({ ranges, history }: ShareSnapshot): object[] {
  const entries = [...(history?.outcomes.entries ?? []), ...(history?.attempts.entries ?? [])]
  return [...ranges.filter(({ reason }) => reason !== null), ...entries.filter(({ error }) => error !== null)]
}

export interface LogShape {
  readonly logStartOffset: Offset
  readonly logEndOffset: Offset
  readonly epochs: readonly EpochEntry[]
}

/**
 * Fits the stored state of a share partition to the log of the leader that loads it. After an unclean election, the log may have other
 * records at offsets that the queue has finished, and those must be delivered. The state has the leader epochs of the log that it
 * was written for, so comparing the epochs shows where the two logs diverge. The result ends there.
 */
export function withinLog(snapshot: ShareSnapshot, log: LogShape): SharePartitionState {
  // Records of later epochs than the state's are new to it. This also covers a state without a list of epochs, as after a reset, and a log
  // that has lost more epochs than the state lists.
  const newRecordsOffset = startOfLaterEpochs(log.epochs, snapshot.leaderEpoch) ?? log.logEndOffset
  const endOffset = Math.min(snapshot.endOffset, newRecordsOffset, commonEndOffset(snapshot, log))
  const ranges = snapshot.ranges
    .filter(({ firstOffset }) => firstOffset < endOffset)
    .map((range) => ({ ...range, lastOffset: Math.min(range.lastOffset, endOffset - 1) }))
  return {
    endOffset,
    ranges,
    ...(snapshot.history && { history: historyBelow(snapshot.history, endOffset) }),
  }
}

/** Two logs agree up to where the newest epoch that both have ends in either of them. */
function commonEndOffset({ epochs, endOffset }: ShareSnapshot, log: LogShape): Offset {
  for (let i = epochs.length - 1; i >= 0; i--) {
    const at = log.epochs.findLastIndex(({ epoch }) => epoch === epochs[i]!.epoch)
    if (at < 0) continue
    return Math.min(
      epochs[i + 1]?.startOffset ?? endOffset,
      log.epochs[at + 1]?.startOffset ?? log.logEndOffset,
    )
  }
  // The two have no epoch in common. Offsets below the state's first epoch cannot be compared, and those below the log start offset were
  // deleted together with their epochs. Neither is a divergence, so the logs count as equal up to the higher of the two.
  return Math.max(epochs[0]?.startOffset ?? endOffset, log.logStartOffset)
}

class SnapshotWriter {
  #bytes = new Uint8Array(64)
  #position = 0

  integer(value: number): this {
    this.#reserve(VARLONG_MAX_BYTES)
    this.#position = writeVarlong(this.#bytes, this.#position, value)
    return this
  }

  bytes(value: Uint8Array | null): void {
    this.integer(value?.length ?? -1)
    if (value === null) return
    this.#reserve(value.length)
    this.#bytes.set(value, this.#position)
    this.#position += value.length
  }

  finish(): Uint8Array {
    assert(this.#position <= SHARE_SNAPSHOT_MAX_BYTES, 'the limit of ranges keeps a snapshot small enough')
    return this.#bytes.subarray(0, this.#position)
  }

  #reserve(sizeBytes: number): void {
    if (this.#position + sizeBytes <= this.#bytes.length) return
    const larger = new Uint8Array(2 * (this.#position + sizeBytes))
    larger.set(this.#bytes)
    this.#bytes = larger
  }
}

class SnapshotReader {
  readonly #bytes: Uint8Array
  readonly #cursor = { position: 0, value: 0 }

  constructor(bytes: Uint8Array) {
    this.#bytes = bytes
  }

  get isAtEnd(): boolean {
    return this.#cursor.position === this.#bytes.length
  }

  integer(): number {
    if (!readVarlong(this.#bytes, this.#cursor, this.#bytes.length)) throw malformedError()
    return this.#cursor.value
  }

  bytes(): Uint8Array | null {
    const length = this.integer()
    if (length < 0) return null
    const { position } = this.#cursor
    if (position + length > this.#bytes.length) throw malformedError()
    this.#cursor.position += length
    return this.#bytes.subarray(position, position + length)
  }
}

function malformedError(): VltavaError {
  const detail =
    'The stored state of a share partition is malformed. Reset the queue with "vltava queue reset".'
  return new VltavaError('INVALID_RECORD', detail)
}
