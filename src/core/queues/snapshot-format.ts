// Encodes and decodes a snapshot, the state of a share partition as its coordinator stores it. docs/reference/storage-format.md describes
// the bytes. A snapshot lists the unfinished records as ranges of offsets. Each range is available for delivery, in backoff before a retry,
// or archiving: it has failed for good, and waits for its dead letter. The job history follows, which has the outcomes and attempts of past
// jobs.
//
// Locks are not stored: a record that a member has acquired is written as it was before its delivery.
import { assert } from '../../base/assert.ts'
import type { ChecksumsAndCodecs } from '../../base/cpu.ts'
import { readVarlong, VARLONG_MAX_BYTES, writeVarlong } from '../../formats/record/varint.ts'
import { VltavaError } from '../../model/errors.ts'
import type { LeaderEpoch } from '../../model/ids.ts'
import { SHARE_SNAPSHOT_MAX_BYTES } from '../../model/limits.ts'
import type { FailureReason } from '../../model/queues/dead-letter-format.ts'
import type { ShareState } from '../../model/queues/share-state.ts'
import type { EpochEntry } from '../log/epoch-history.ts'
import { type HistoryEntry, type HistoryList, JOB_OUTCOMES, type JobHistoryState } from './job-history.ts'
import { appendMerged, lengthOf, type RecordRange } from './record-ranges.ts'
import { returned } from './record-transitions.ts'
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

export interface ShareSnapshot extends SharePartitionState {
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
 * The history has two lists: how jobs ended, and their attempts. In each, no entry is missing from the offset `completeFrom` on. Each error
 * text of a list is written once, at its first use. Later entries refer to it by its index. `encoded` caches the result.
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
