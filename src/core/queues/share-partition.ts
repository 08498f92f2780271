// The state of one share group in one partition (KIP-932), at its leader: which records are delivered to whom, how often, and which are
// finished. The unfinished records below `endOffset` are kept as ranges; each is available, acquired (locked by a member), in backoff, or
// archiving (waiting for its dead letter). A delivery is abandoned if it ends with an expired lock or a lost connection.
// Start at `acquire` and `acknowledge`. A function that changes a range returns null for records that are finished.
//
// Unlike in Kafka, the distance between the oldest unfinished record and the newest delivered one has no limit. Acquired records, records
// in backoff, ranges and pending dead letters each have a limit of their own, so a slow record stops nothing.
//
// The broker stores snapshots of this state at the group's coordinator. The state runs ahead of what is stored, and is never rolled back.
// An acknowledgement is confirmed once a snapshot of its `revision` or a later one is stored. Deliveries are stored only with
// `persistsDeliveries`, which counts an attempt even if the job crashes the broker's own process (ADR 104).
//
// The transitions come from deliveries.ts. `returned` makes records available at once and `postponed` after a delay, and neither counts the
// attempt. `released` makes them available after a backoff and `abandoned` at once; at the delivery count limit, both lead to `failed`.
// `failed` makes them archiving, or finishes them if the group has no dead-letter topic. `newRecords(offset)` is the endless range of
// undelivered records from that offset on.
import type { Random } from '../../base/random.ts'
import { VltavaError } from '../../model/errors.ts'
import type { Offset } from '../../model/ids.ts'
import {
  SHARE_DEAD_LETTER_RANGES_MAX,
  SHARE_LOCKS_MAX,
  SHARE_ORDERED_RECORDS_MAX,
  SHARE_STATE_RANGES_MAX,
} from '../../model/limits.ts'
import type { FailureReason } from '../../model/queues/dead-letter-format.ts'
import type { QueuePolicy } from '../../model/queues/queue-policy.ts'
import type {
  AbandonedFilter,
  AttemptCounts,
  ShareHold,
  SharePauseReason,
  ShareSummary,
} from '../../model/queues/share-state.ts'
import {
  abandoned,
  checkAcknowledgements,
  failed,
  MEMBER_WEIGHT_MAX,
  passesFilter,
  postponed,
  released,
  returned,
  type ShareAcknowledgement,
  unlocked,
  weightOf,
} from './deliveries.ts'
import { JobHistory, type JobHistoryState, REASON_FORGOTTEN } from './job-history.ts'
import { KeyOrder, NO_KEY } from './key-order.ts'
import {
  lengthOf,
  newRecords,
  type OffsetRange,
  type RangeChange,
  type RecordRange,
  RecordRanges,
  type RecordState,
} from './record-ranges.ts'

export interface AcquiredRecords extends OffsetRange {
  readonly deliveryCount: number
}

/** Consecutive offsets that all have a record to deliver, or that all have none. */
export interface OffsetRun {
  readonly lastOffset: Offset
  readonly hasRecords: boolean
}

export interface KeyRun {
  readonly lastOffset: Offset
  /** One for each offset; null if these offsets have no record to deliver. */
  readonly keyHashes: Int32Array | null
}

/** The log, as far as one response can hold it. */
export interface RecordSource {
  /**
   * Returns the run that begins at the offset, and adds its records to the response. It has `wanted` records at most, or `max`
   * where a response holds whole batches. Returns null if the offset is not readable now, or the response is full.
   */
  take(offset: Offset, count: { readonly wanted: number; readonly max: number }): OffsetRun | null
  /** Like `take`, but only reads the keys. */
  keysAt(offset: Offset, maxRecords: number): KeyRun | null
}

export interface AcquireRequest {
  readonly memberId: string
  /** Never used before for this share partition. */
  readonly lockId: number
  readonly maxRecords: number
  /** Which of the records whose last delivery was abandoned the member takes. Default: all. */
  readonly abandoned?: AbandonedFilter | undefined
  readonly nowMs: number
}

/** Numbers of records. */
export interface RecordCounts {
  delivered: number
  accepted: number
  released: number
  rejected: number
  cancelled: number
  /** Released because their lock expired, or their member's session ended. */
  locksLost: number
  deadLetters: number
  /** Failed for good in a group without a dead-letter topic. */
  discarded: number
  /** Deleted from the log before they were finished. */
  lostToRetention: number
}

export interface SharePartitionState {
  readonly endOffset: Offset
  readonly ranges: readonly RecordRange[]
  /** Absent if the stored snapshot has none, as after a reset. */
  readonly history?: JobHistoryState | undefined
}

/**
 * Records that a member could acquire next. A record whose last delivery was abandoned may have killed its worker, so it has a weight,
 * which grows as its attempts run out. The weights that a member holds may not exceed MEMBER_WEIGHT_MAX, the weight of a last attempt.
 */
interface Candidate {
  readonly range: RecordRange
  readonly weight: number
  /** How many of its records the member may get. */
  readonly max: number
}

const KEYS_PER_SCAN_MIN = 64
const LOCK_EXPIRED: FailureReason = {
  error: 'The lock of the last delivery expired. The worker hung, or needs a longer lock duration.',
  cause: null,
}
const SESSION_ENDED: FailureReason = {
  error: 'The worker closed or lost its connection during the last delivery. The record may have crashed it.',
  cause: null,
}
const BROKER_ENDED: FailureReason = {
  error: 'The broker crashed or stalled during the last delivery. The record may have caused that.',
  cause: null,
}
const RELEASED_ERROR = 'The consumer released the record at the delivery count limit.'
const REJECTED_ERROR = 'The consumer rejected the record.'

export class SharePartition {
  /** How many more records the queue's concurrency limit and rate limit allow, at one permit each. `acquire` counts it down. */
  permitCount = Number.POSITIVE_INFINITY
  /** With order by key, the most records whose keys are kept. */
  lookaheadMax = SHARE_ORDERED_RECORDS_MAX
  /** Set in a test cluster, where a skip of exactly the backoff must end it. Due times are otherwise rounded up. */
  hasExactBackoffs = false
  /** What became of past jobs, so that the status of a finished job can be looked up. */
  readonly history: JobHistory
  /** The attempts that have ended since this leader loaded the state. */
  readonly attempts: AttemptCounts = { succeeded: 0, failed: 0 }
  readonly #ranges = new RecordRanges()
  readonly #counts: RecordCounts
  readonly #random: Random
  #policy!: QueuePolicy
  #order: KeyOrder | null = null
  #logStartOffset: Offset = 0
  #endOffset: Offset
  #revision = 0
  #persistsDeliveries = false
  #nextDueMs = Number.POSITIVE_INFINITY

  constructor(
    { endOffset, ranges, history }: SharePartitionState,
    policy: QueuePolicy,
    counts: RecordCounts,
    random: Random,
  ) {
    this.#random = random
    this.history = new JobHistory(history, endOffset)
    this.policy = policy
    this.#counts = counts
    this.#endOffset = endOffset
    for (const range of ranges) this.#ranges.append(this.#scheduled(range)!)
  }

  get policy(): QueuePolicy {
    return this.#policy
  }

  set policy(policy: QueuePolicy) {
    this.#policy = policy
    this.#order = policy.ordersByKey ? (this.#order ?? new KeyOrder()) : null
    // The key order follows the changes of the ranges, to learn when a record becomes available or is finished.
    this.#ranges.observer = this.#order
  }

  /**
   * With order by key, only the oldest unfinished record of each key is ready for delivery. To know which those are, the leader scans the
   * keys ahead of the deliveries. Ready records go out by offset, except in a turn, when the one that has waited longest goes first. The
   * broker reports each write of the state to this object. null unless the policy orders by key.
   */
  get order(): KeyOrder | null {
    return this.#order
  }

  get state(): SharePartitionState {
    return { endOffset: this.#endOffset, ranges: this.#ranges.all }
  }

  /** Like `state`, but with `persistsDeliveries` a delivery in progress appears as abandoned, which is what a crash would make of it. */
  get stateToStore(): SharePartitionState {
    if (!this.#persistsDeliveries) return this.state
    const ranges = this.#ranges.all.map((range) =>
      range.state === 'acquired' && !range.lock!.isCancelled
        ? { ...unlocked(range), wasAbandoned: true }
        : range,
    )
    return { endOffset: this.#endOffset, ranges }
  }

  /** Whether deliveries are stored. Each acquisition must then be stored and passed to `settleDelivery`, which starts its lock. */
  get persistsDeliveries(): boolean {
    return this.#persistsDeliveries
  }

  /** Grows with every change that must be stored. Renewing is not stored, and acquiring only with `persistsDeliveries`. */
  get revision(): number {
    return this.#revision
  }

  /** No lock expires and no backoff ends before this time. */
  get nextDueMs(): number {
    return this.#nextDueMs
  }

  get reasonCharacters(): number {
    return this.#ranges.reasonCharacters
  }

  get hasDeadLetters(): boolean {
    return this.#ranges.rangeCounts.archiving > 0
  }

  /** Whether an abandoned record could be acquired for its last attempt. */
  get hasLastAttempts(): boolean {
    const { all, rangeCounts } = this.#ranges
    if (rangeCounts.available === 0 || this.#freeLocks === 0 || this.permitCount === 0) return false
    const { deliveryCountLimit } = this.policy
    return all.some(
      (range) =>
        range.state === 'available' &&
        weightOf(range, deliveryCountLimit) === MEMBER_WEIGHT_MAX &&
        (this.#order === null ||
          (this.#order.nextReady(range.firstOffset) ?? Number.POSITIVE_INFINITY) <= range.lastOffset),
    )
  }

  get summary(): ShareSummary {
    const { available, acquired, backoff, archiving } = this.#ranges.recordCounts
    return {
      startOffset: this.#startOffset,
      endOffset: this.#endOffset,
      availableCount: available,
      acquiredCount: acquired,
      backoffCount: backoff,
      archivingCount: archiving,
    }
  }

  /** The limit that stops the delivery of new records; null if none does. `locks` and `dead-letters` also stop redeliveries. */
  get pauseReason(): SharePauseReason | null {
    const { recordCounts, rangeCounts, all } = this.#ranges
    if (rangeCounts.archiving >= SHARE_DEAD_LETTER_RANGES_MAX) return 'dead-letters'
    if (recordCounts.acquired >= this.policy.locksMax) return 'locks'
    if (recordCounts.backoff >= this.policy.backoffRecordsMax) return 'backoff-records'
    return all.length - rangeCounts.acquired >= this.policy.rangesMax ? 'state-ranges' : null
  }

  /** Whether records wait, whatever the limits. */
  hasBacklog(logEndOffset: Offset): boolean {
    return this.#endOffset < logEndOffset || this.#ranges.rangeCounts.available > 0
  }

  /** An upper bound of the records that members could acquire now. */
  deliverableCount(readableEndOffset: Offset): number {
    return Math.min(this.permitCount, this.readyCount(readableEndOffset))
  }

  /** Like `deliverableCount`, if there were enough permits. */
  readyCount(readableEndOffset: Offset): number {
    const newCount = this.pauseReason === null ? Math.max(0, readableEndOffset - this.#endOffset) : 0
    if (this.#order === null) return Math.min(this.#freeLocks, this.#ranges.recordCounts.available + newCount)
    const unscannedCount = readableEndOffset - (this.#nextToScan()?.firstOffset ?? readableEndOffset)
    const scannableCount = Math.min(unscannedCount, this.lookaheadMax - this.#order.size)
    return Math.min(this.#freeLocks, this.#order.readyCount + Math.max(0, scannableCount))
  }

  /** Describes the records that wait for their keys; null if none does, or if others are ready. */
  keyOrderHold(readableEndOffset: Offset): ShareHold | null {
    const order = this.#order
    if (order === null || order.readyCount > 0) return null
    const isLookaheadFull = order.size >= this.lookaheadMax && order.scanOffset < readableEndOffset
    const longest = order.longestWait()
    return longest !== null || isLookaheadFull ? { reason: 'key-order', ...longest, isLookaheadFull } : null
  }

  /** Where the member's next acquisition would begin, whether or not the log has that offset yet; null if it can get nothing. */
  nextOffsetFor(memberId: string, filter?: AbandonedFilter): Offset | null {
    const freeCount = this.#freeCountFor(filter)
    if (freeCount === 0) return null
    const range =
      this.#nextCandidate({ memberId, abandoned: filter }, 0, freeCount, 1)?.range ?? this.#nextToScan()
    return range === null ? null : range.firstOffset
  }

  /**
   * Locks records for the member: those that were delivered before, and then new ones. Offsets without a record are finished on the way,
   * and the last attempt of an abandoned record is acquired alone. `wanted` is what the request still asks for, and `freeCount` what the
   * limits on locks and permits still allow. Only `freeCount` is strict: a response of whole batches may have more than `wanted`.
   */
  acquire(request: AcquireRequest, source: RecordSource): AcquiredRecords[] {
    const { memberId, lockId, maxRecords, nowMs } = request
    const acquired: AcquiredRecords[] = []
    // A lock with the due time 0 does not run yet. `settleDelivery` starts it.
    const dueMs = this.#persistsDeliveries ? 0 : nowMs + this.policy.lockDurationMs
    let offset = this.#firstOffsetFor(request)
    let freeCount = this.#freeCountFor(request.abandoned)
    for (let wanted = maxRecords; wanted > 0 && freeCount > 0; ) {
      const candidate = this.#nextCandidate(request, offset, freeCount, wanted)
      if (candidate === null) {
        if (this.#scanKeys(source, wanted)) continue
        break
      }
      const { range, weight, max } = candidate
      const isLastAttempt = weight === MEMBER_WEIGHT_MAX
      if (isLastAttempt && acquired.length > 0) break
      const { firstOffset } = range
      const run = source.take(firstOffset, { wanted: Math.min(wanted, max), max })
      if (run === null) break
      const lastOffset = Math.min(run.lastOffset, range.lastOffset)
      offset = lastOffset + 1
      if (!run.hasRecords) {
        this.#setRange(firstOffset, lastOffset, null)
        this.#revision++
        continue
      }
      const deliveryCount = range.deliveryCount + 1
      const lock = { memberId, lockId, durationMs: this.policy.lockDurationMs, weight }
      const locked: RecordRange = { ...range, lastOffset, state: 'acquired', deliveryCount, dueMs, lock }
      this.#setRange(firstOffset, lastOffset, this.#scheduled(locked))
      appendAcquired(acquired, { firstOffset, lastOffset, deliveryCount })
      this.#counts.delivered += lengthOf(locked)
      this.permitCount -= lengthOf(locked)
      this.#order?.turns.onDelivered(lengthOf(locked))
      freeCount -= lengthOf(locked)
      wanted = isLastAttempt ? 0 : wanted - lengthOf(locked)
    }
    if (this.#persistsDeliveries && acquired.length > 0) this.#revision++
    return acquired
  }

  /** Reads keys up to the lookahead, although records are ready, so that later keys get their turns. */
  scanAhead(source: RecordSource): void {
    let hasProgressed = true
    while (hasProgressed) hasProgressed = this.#scanKeys(source, this.lookaheadMax)
  }

  /** Call right after the load. It fails the records whose last attempt was in progress when the state was stored. */
  startPersistingDeliveries(): void {
    this.#persistsDeliveries = true
    this.#ranges.updateAll((range) =>
      range.state === 'available' &&
      range.wasAbandoned &&
      range.deliveryCount >= this.policy.deliveryCountLimit
        ? this.#abandon(range, BROKER_ENDED)
        : range,
    )
  }

  /** From the next snapshot on, the deliveries in progress do not count. */
  stopPersistingDeliveries(): void {
    if (this.#persistsDeliveries && this.#ranges.rangeCounts.acquired > 0) this.#revision++
    this.#persistsDeliveries = false
  }

  /** Starts the lock of a stored acquisition, or undoes one that was not stored. Returns whether its member may get the records. */
  settleDelivery(lockId: number, isStored: boolean, nowMs: number): boolean {
    let isHeld = false
    this.#ranges.updateAll((range) => {
      if (range.lock?.lockId !== lockId) return range
      isHeld = true
      return isStored
        ? this.#scheduled({ ...range, dueMs: nowMs + range.lock.durationMs })
        : this.#return(range)
    })
    return isHeld && isStored
  }

  /** Applies all of the acknowledgements, or none and returns the reason. */
  acknowledge(
    memberId: string,
    acknowledgements: readonly ShareAcknowledgement[],
    nowMs: number,
  ): VltavaError | null {
    const renewal = this.policy.allowsRenewal
      ? undefined
      : acknowledgements.find(({ type }) => type === 'renew')
    // A native member would take Kafka's code for this to mean that it has lost the lock.
    if (renewal !== undefined)
      return new VltavaError(
        renewal.lockId === undefined ? 'INVALID_RECORD_STATE' : 'INVALID_REQUEST',
        'The group does not allow renewing locks. Set its config share.renew.acknowledge.enable to true.',
      )
    const error = checkAcknowledgements(this.#ranges, this.#startOffset, memberId, acknowledgements)
    if (error !== null) return error
    for (const acknowledgement of acknowledgements) {
      const change = this.#changeFor(acknowledgement, nowMs)
      const { firstOffset, lastOffset, type } = acknowledgement
      const apply: RangeChange = (range) =>
        range.lock!.isCancelled && type !== 'renew' ? null : this.#scheduled(change(range))
      // With jitter, each record draws its own backoff, so the records are released one by one.
      if (type === 'release' && this.policy.backoffJitterPercent !== undefined)
        for (let offset = Math.max(firstOffset, this.#startOffset); offset <= lastOffset; offset++)
          this.#ranges.update(offset, offset, apply)
      else this.#ranges.update(firstOffset, lastOffset, apply)
      if (type !== 'renew') this.#revision++
    }
    return null
  }

  /** Ends the locks of a member whose session is over. With `return`, the deliveries do not count. */
  releaseMember(memberId: string, how: 'release' | 'return'): void {
    if (this.#ranges.rangeCounts.acquired === 0) return
    this.#ranges.updateAll((range) => {
      if (range.lock?.memberId !== memberId) return range
      // A lock without a due time has not reached its member yet.
      return how === 'return' || range.dueMs === 0 ? this.#return(range) : this.#abandon(range, SESSION_ENDED)
    })
  }

  /** Expires locks and ends backoffs. */
  onTime(nowMs: number): void {
    if (nowMs < this.#nextDueMs) return
    this.#nextDueMs = Number.POSITIVE_INFINITY
    this.#ranges.updateAll((range) => {
      if (range.dueMs === 0 || range.dueMs > nowMs) return this.#scheduled(range)
      return range.state === 'backoff' ? unlocked(range) : this.#abandon(range, LOCK_EXPIRED)
    })
  }

  /** Shortens the backoffs, but not the locks. A stored backoff counts from a wall time, so it needs no update. */
  skipBackoffs(skippedMs: number, nowMs: number): void {
    this.#order?.turns.skipTime(skippedMs)
    this.#ranges.updateAll((range) => {
      if (range.state !== 'backoff') return range
      const dueMs = range.dueMs - skippedMs
      return dueMs <= nowMs ? unlocked(range) : this.#scheduled({ ...range, dueMs })
    })
  }

  /** Makes the records in backoff between the offsets, both inclusive, available now. Returns their number. */
  endBackoffs(firstOffset: Offset, lastOffset: Offset): number {
    const before = this.#ranges.recordCounts.backoff
    this.#ranges.update(firstOffset, lastOffset, (range) =>
      range.state === 'backoff' ? unlocked(range) : range,
    )
    const count = before - this.#ranges.recordCounts.backoff
    if (count > 0) this.#revision++
    return count
  }

  /**
   * Cancels the records between the offsets, both inclusive and committed, that are in one of the states. Returns their number. A record
   * that a member holds keeps its range, with a cancelled lock, until that lock ends. Any other is finished at once.
   * @throws VltavaError POLICY_VIOLATION if that needs a range beyond the limit
   */
  cancel(firstOffset: Offset, lastOffset: Offset, states: readonly RecordState[]): number {
    const { all, rangeCounts } = this.#ranges
    const around = all[this.#ranges.indexAt(firstOffset)] ?? newRecords(this.#endOffset)
    const splits =
      around.state !== 'acquired' && around.firstOffset < firstOffset && lastOffset < around.lastOffset
    if (splits && all.length - rangeCounts.acquired >= SHARE_STATE_RANGES_MAX)
      throw new VltavaError(
        'POLICY_VIOLATION',
        `The unfinished jobs of the partition are split into ${SHARE_STATE_RANGES_MAX} ranges, the most allowed. Let the workers catch up, or purge the queue.`,
      )
    if (lastOffset >= this.#endOffset)
      this.#setRange(this.#endOffset, lastOffset, { ...newRecords(this.#endOffset), lastOffset })
    let count = 0
    this.#ranges.update(firstOffset, lastOffset, (range) => {
      if (!states.includes(range.state) || range.lock?.isCancelled) return range
      count += lengthOf(range)
      this.history.onCancelled(range)
      return range.lock && { ...range, lock: { ...range.lock, isCancelled: true } }
    })
    this.#counts.cancelled += count
    if (count > 0) this.#revision++
    return count
  }

  /** Replaces the errors of jobs whose records are gone, because an error may quote its record. */
  forgetErrors(firstOffset: Offset, lastOffset: Offset): void {
    this.history.forgetErrors({ firstOffset, lastOffset })
    this.#ranges.update(firstOffset, lastOffset, (range) =>
      range.reason === null ? range : { ...range, reason: REASON_FORGOTTEN },
    )
    // The stored state may have an error that the history has dropped since.
    this.#revision++
  }

  /** The cancelled records between the offsets that a member still holds. */
  *cancelledLocks(firstOffset: Offset, lastOffset: Offset): Iterable<RecordRange> {
    const { all } = this.#ranges
    for (let i = this.#ranges.indexAt(firstOffset); i < all.length && all[i]!.firstOffset <= lastOffset; i++)
      if (all[i]!.lock?.isCancelled) yield all[i]!
  }

  /** Gives up the records that the log has lost. Members keep what they hold, and pending dead letters are still written. */
  onLogStart(logStartOffset: Offset): void {
    this.history.trim(logStartOffset, this.#startOffset)
    if (logStartOffset <= this.#startOffset) return
    this.#logStartOffset = logStartOffset
    let lostCount = Math.max(0, logStartOffset - this.#endOffset)
    // The keys of the lost records are unknown, so later records wait until the loss is stored, as in `#scanKeys`.
    if (lostCount > 0) this.#order?.holdUnscanned()
    this.#endOffset = Math.max(this.#endOffset, logStartOffset)
    this.#ranges.update(0, logStartOffset - 1, (range) => {
      if (range.state === 'acquired' || range.state === 'archiving') return range
      lostCount += lengthOf(range)
      return null
    })
    this.#counts.lostToRetention += lostCount
    if (lostCount > 0) this.#revision++
  }

  /** The records that wait for a dead letter, oldest first. */
  pendingDeadLetters(): readonly RecordRange[] {
    return this.#ranges.all.filter(({ state }) => state === 'archiving')
  }

  onDeadLettersWritten(firstOffset: Offset, lastOffset: Offset): void {
    this.#ranges.update(firstOffset, lastOffset, (range) => {
      if (range.state !== 'archiving') return range
      this.#counts.deadLetters += lengthOf(range)
      return null
    })
    this.#revision++
  }

  get #startOffset(): Offset {
    return this.#ranges.all[0]?.firstOffset ?? this.#endOffset
  }

  get #freeLocks(): number {
    const { recordCounts, rangeCounts } = this.#ranges
    if (this.policy.isPaused || rangeCounts.archiving >= SHARE_DEAD_LETTER_RANGES_MAX) return 0
    return Math.max(0, this.policy.locksMax - recordCounts.acquired)
  }

  /**
   * How many records a fetch may acquire. If its filter excludes last attempts of abandoned records, it leaves a permit for such an
   * attempt, which a backlog would otherwise keep waiting.
   */
  #freeCountFor(filter: AbandonedFilter = 'all'): number {
    const freeLocks = this.#freeLocks
    if (this.permitCount > freeLocks) return freeLocks
    return this.permitCount - (!passesFilter(MEMBER_WEIGHT_MAX, filter) && this.hasLastAttempts ? 1 : 0)
  }

  /**
   * Where an acquisition begins. That is the lowest offset, unless order by key gives a turn to the ready record that has waited longest,
   * and the member may get that record.
   */
  #firstOffsetFor(request: AcquireRequest): Offset {
    const offset = this.#order?.beginTurn(request.nowMs) ?? null
    return offset !== null && this.#nextCandidate(request, offset, 1, 1) !== null ? offset : 0
  }

  /**
   * The first records at or after the offset that the member may get: an available range, or else the new records from `endOffset` on. With
   * order by key, only ready records qualify, and new ones must first pass `#scanKeys`. `freeCount` and `wanted` are as in `acquire`.
   */
  #nextCandidate(
    { memberId, abandoned: filter = 'all' }: Pick<AcquireRequest, 'memberId' | 'abandoned'>,
    offset: Offset,
    freeCount: number,
    wanted: number,
  ): Candidate | null {
    const { all, recordCounts, rangeCounts } = this.#ranges
    // Each acquired record may end up as a range of its own, and a snapshot must hold them all. A range of one record cannot
    // split, so those always go out, which frees room again.
    const freeRanges =
      SHARE_STATE_RANGES_MAX + SHARE_LOCKS_MAX - (all.length - rangeCounts.acquired) - recordCounts.acquired
    const freeWeight = MEMBER_WEIGHT_MAX - this.#ranges.weightHeldBy(memberId)
    const order = this.#order
    const end = rangeCounts.available === 0 ? 0 : all.length
    for (let i = this.#ranges.indexAt(offset); i < end; i++) {
      const firstOffset =
        order === null ? all[i]!.firstOffset : order.nextReady(Math.max(offset, all[i]!.firstOffset))
      if (firstOffset === null) break
      if (order !== null) i = this.#ranges.indexAt(firstOffset)
      const range = all[i]!
      if (range.state !== 'available') continue
      const weight = weightOf(range, this.policy.deliveryCountLimit)
      if (!passesFilter(weight, filter)) continue
      const length = lengthOf(range)
      const max = Math.min(
        freeCount,
        length,
        // Taking records from the middle of a range leaves one more.
        length === 1 ? 1 : freeRanges - (firstOffset > range.firstOffset ? 1 : 0),
        weight === 0 ? length : Math.floor(freeWeight / weight),
      )
      if (max <= 0) continue
      if (order === null) return { range, weight, max }
      const maxOffset = Math.min(range.lastOffset, firstOffset + Math.min(max, wanted) - 1)
      const ready = { ...range, firstOffset, lastOffset: order.lastReadyInRun(firstOffset, maxOffset) }
      return { range: ready, weight, max: lengthOf(ready) }
    }
    const max = Math.min(freeCount, freeRanges)
    return order === null && this.pauseReason === null && max > 0 && passesFilter(0, filter)
      ? { range: newRecords(this.#endOffset), weight: 0, max }
      : null
  }

  /** The next unfinished records whose keys may be read, whether or not the log has them yet. */
  #nextToScan(): RecordRange | null {
    const order = this.#order
    if (order === null || order.size >= this.lookaheadMax) return null
    const range = this.#ranges.all[this.#ranges.indexAt(order.scanOffset)]
    if (range !== undefined) return { ...range, firstOffset: Math.max(range.firstOffset, order.scanOffset) }
    return this.pauseReason === null ? newRecords(this.#endOffset) : null
  }

  /** Reads more keys. New records become available ranges without a delivery. Returns whether it made progress. */
  #scanKeys(source: RecordSource, wanted: number): boolean {
    const range = this.#nextToScan()
    if (range === null) return false
    const order = this.#order!
    const { firstOffset, state } = range
    const maxRecords = Math.min(
      Math.max(wanted, KEYS_PER_SCAN_MIN),
      this.lookaheadMax - order.size,
      lengthOf(range),
    )
    const run: KeyRun | null =
      firstOffset < this.#logStartOffset
        ? { lastOffset: firstOffset, keyHashes: null }
        : source.keysAt(firstOffset, maxRecords)
    if (run === null) return false
    const lastOffset = Math.min(run.lastOffset, range.lastOffset)
    if (run.keyHashes !== null) {
      if (firstOffset >= this.#endOffset) this.#setRange(firstOffset, lastOffset, { ...range, lastOffset })
      order.add(firstOffset, run.keyHashes, state === 'available')
    } else if (state === 'acquired' || state === 'archiving')
      // The record is gone from the log, but its job goes on. Its key is unknown, so it blocks no other.
      order.add(firstOffset, Int32Array.of(NO_KEY), false)
    else {
      // These offsets have no record here, but a replica that is compacted less may still have some, and deliver them as the next leader.
      // Their keys are unknown, so later records wait until it is stored that these offsets are finished.
      order.holdUnscanned()
      this.#setRange(firstOffset, lastOffset, null)
      this.#revision++
    }
    return true
  }

  /** Replaces unfinished offsets, or the first new ones, by the range. null finishes them. */
  #setRange(firstOffset: Offset, lastOffset: Offset, next: RecordRange | null): void {
    if (firstOffset < this.#endOffset) this.#ranges.update(firstOffset, lastOffset, () => next)
    else {
      this.#endOffset = lastOffset + 1
      if (next !== null) this.#ranges.append(next)
    }
  }

  /**
   * How an acknowledgement changes a range; a result of null finishes its records. `release` retries them after a backoff, `reject` fails
   * them for good, and `return` gives them back without counting the delivery. `gap` says that the offsets have no record.
   */
  #changeFor(acknowledgement: ShareAcknowledgement, nowMs: number): RangeChange {
    const { type, error, cause = null, delayMs } = acknowledgement
    const { policy } = this
    switch (type) {
      case 'gap':
        return () => null
      case 'renew':
        return (range) => ({
          ...range,
          dueMs: nowMs + Math.max(range.lock!.durationMs, policy.lockDurationMs),
        })
      case 'return':
        return returned
      case 'accept':
        return (range) => {
          this.#counts.accepted += lengthOf(range)
          this.attempts.succeeded += lengthOf(range)
          this.history.onSucceeded(range)
          return null
        }
      case 'release': {
        const reason = { error: error ?? RELEASED_ERROR, cause }
        const release = { reason, nowMs, isExact: this.hasExactBackoffs, overrides: acknowledgement }
        if (delayMs !== undefined)
          return (range) => this.#countFailure('released', range, postponed(range, delayMs, release), null)
        return (range) =>
          this.#countFailure(
            'released',
            range,
            released(range, { ...release, jitter: this.#nextJitter() }, policy),
            error ?? 'The consumer released the record.',
          )
      }
      case 'reject': {
        const reason = { error: error ?? REJECTED_ERROR, cause }
        return (range) => this.#countFailure('rejected', range, failed(range, reason, policy), reason.error)
      }
    }
  }

  #nextJitter(): number {
    return this.policy.backoffJitterPercent === undefined ? 0 : this.#random.u32() / 2 ** 32
  }

  #return(range: RecordRange): RecordRange | null {
    const isCancelled = range.lock?.isCancelled
    if (this.#persistsDeliveries || isCancelled) this.#revision++
    return isCancelled ? null : returned(range)
  }

  #abandon(range: RecordRange, reason: FailureReason): RecordRange | null {
    this.#revision++
    if (range.lock?.isCancelled) return null
    return this.#countFailure('locksLost', range, abandoned(range, reason, this.policy), reason.error)
  }

  /** Counts a delivery that has ended without success, and returns `next`. `error` is null if the attempt does not count. */
  #countFailure(
    count: keyof RecordCounts,
    range: RecordRange,
    next: RecordRange | null,
    error: string | null,
  ): RecordRange | null {
    this.#counts[count] += lengthOf(range)
    if (error !== null) {
      this.attempts.failed += lengthOf(range)
      this.history.onFailed(range, error, next === null || next.state === 'archiving')
    }
    if (next === null) this.#counts.discarded += lengthOf(range)
    return next
  }

  /** Notes the range's due time in `#nextDueMs`, and returns the range. */
  #scheduled(range: RecordRange | null): RecordRange | null {
    if (range !== null && range.dueMs > 0) this.#nextDueMs = Math.min(this.#nextDueMs, range.dueMs)
    return range
  }
}

function appendAcquired(acquired: AcquiredRecords[], next: AcquiredRecords): void {
  const last = acquired.at(-1)
  if (last?.lastOffset === next.firstOffset - 1 && last.deliveryCount === next.deliveryCount)
    acquired[acquired.length - 1] = { ...last, lastOffset: next.lastOffset }
  else acquired.push(next)
}
