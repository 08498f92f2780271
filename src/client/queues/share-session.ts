// A queue consumer's share session at one broker. It turns the records that a fetch has acquired into *deliveries*, one for each record
// that a handler is to run on. It renews their locks until the `Acknowledger` has sent their *verdicts* (accept, release, reject or
// return), and aborts the handlers of a lock that is lost.
//
// A lock covers the records that one fetch acquired in one partition. It expires unless it is renewed, and the broker then delivers its
// records again, unless that was their last attempt. A lock that may have expired is *in doubt*: no handler starts on its records until a
// renewal has settled that. The locks belong to one connection, so the session ends with that connection.
//
// A delivery's `status` is `open` until `Delivery.decide` gives it a verdict, which it queues through `lock.acknowledge`. It is then
// `decided`, and it is `ended` once the verdict is sent or the lock is lost. A release counts as an attempt unless it has a `delayMs`, and
// a return never does. The consumer's loop calls `maintain`, and the context's `wake` and `wakeAt` schedule a run of that loop.

import type { ChecksumsAndCodecs } from '../../base/cpu.ts'
import { fromWireError, type RequestOf, type ResponseOf } from '../../formats/protocol/api.ts'
import {
  type CancelledJobs,
  closeShareSession,
  shareAcknowledge,
  type shareFetch,
} from '../../formats/protocol/queues.ts'
import { leaderEpochOf } from '../../formats/record/batch-format.ts'
import { RecordCursor } from '../../formats/record/batch-reader.ts'
import { validateBatch } from '../../formats/record/batch-validation.ts'
import type { Connection } from '../../io/net/connection.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import type { NodeId, Offset } from '../../model/ids.ts'
import { BATCH_ABSOLUTE_MAX_BYTES, SHARE_LOCKS_MAX } from '../../model/limits.ts'
import { LEAVE_TIMEOUT_MS } from '../cluster/heartbeat-loop.ts'
import { stripPeriod } from '../common/options.ts'
import { cancelDeliveries, Delivery, type RecordLock, type Verdict } from './delivery.ts'
import type { AcknowledgementResult, QueueContext, QueueMember } from './queue-context.ts'
import type { QueuePartition } from './queue-partitions.ts'

/** A lock is renewed after a third of its duration, so that it survives one failed renewal. */
export const RENEWALS_PER_LOCK = 3

const RENEW = { type: 'renew', error: null, cause: null } as const

/** A renewal that fails with one of these errors shows that the lock is gone. After others, it may last until it expires. */
const LOCK_ENDING_ERRORS: ReadonlySet<string> = new Set([
  'INVALID_RECORD_STATE',
  'NOT_LEADER_OR_FOLLOWER',
  'UNKNOWN_TOPIC_ID',
])

type PartitionResponse = ResponseOf<typeof shareFetch>['partitions'][number]

export class ShareSession {
  readonly brokerId: NodeId
  readonly connection: Connection
  readonly acknowledger: Acknowledger
  readonly losses: LockLosses
  readonly #context: QueueContext
  readonly #member: QueueMember
  readonly #locks = new Set<RecordLock>()
  readonly #stopWatching: () => void
  readonly #acknowledge = (delivery: Delivery): void => this.acknowledger.add(delivery)
  /** No lock needs attention before this time. */
  #dueMs = Number.POSITIVE_INFINITY
  /** The responses that arrived before this time have been read. */
  #polledAtMs = Number.NEGATIVE_INFINITY
  #isPolling = false

  constructor(
    context: QueueContext,
    brokerId: NodeId,
    connection: Connection,
    member: QueueMember,
    losses: LockLosses,
  ) {
    this.brokerId = brokerId
    this.connection = connection
    this.losses = losses
    this.#context = context
    this.#member = member
    this.acknowledger = new Acknowledger(context, this)
    this.#stopWatching = connection.onClose(context.wake)
  }

  /**
   * Takes over the records that a fetch has acquired. `isOvertaken` says that the consumer has learned of a new leader epoch of the
   * partition since it sent the fetch.
   * @throws VltavaError CORRUPT_MESSAGE, INVALID_RECORD; their locks are then left to expire
   */
  hold(
    partition: QueuePartition,
    response: PartitionResponse,
    {
      batches,
      sentAtMs,
      nowMs,
      isOvertaken,
    }: {
      readonly batches: Uint8Array
      readonly sentAtMs: number
      readonly nowMs: number
      readonly isOvertaken: boolean
    },
  ): RecordLock {
    const { lockId, lockDurationMs: durationMs, deliveryCountLimit, hasDeadLetterTopic, acquired } = response
    // The lock began at some time between the fetch and now. After a long poll or a blocked event loop, it may have expired already.
    const isLate = nowMs - sentAtMs > durationMs / 2
    const lock: RecordLock = {
      partition,
      lockId,
      durationMs,
      deliveryCountLimit,
      hasDeadLetterTopic,
      acknowledge: this.#acknowledge,
      deliveries: [],
      heldCount: 0,
      unconfirmedCount: 0,
      leaderEpoch: partition.leaderEpoch,
      // While a lock is in doubt, no handler starts until a renewal has succeeded. A lock of an earlier leader epoch has ended, and the
      // leader would not report a cancellation to its member.
      isInDoubt: isLate || isOvertaken,
      expiresAtMs: (isLate ? nowMs : sentAtMs) + durationMs,
      renewAtMs: isOvertaken ? nowMs : Math.max(nowMs, sentAtMs + durationMs / RENEWALS_PER_LOCK),
      lateMs: 0,
      renewalError: null,
    }
    readDeliveries(lock, acquired, batches, this.#context.client.environment.cpu)
    if (lock.deliveries.length === 0) return lock
    lock.heldCount = lock.deliveries.length
    this.#locks.add(lock)
    this.#dueMs = Math.min(this.#dueMs, lock.renewAtMs)
    return lock
  }

  /** Sends the acknowledgements and renewals that are due. They are separate requests, because only a renewal needs no write. */
  maintain(nowMs: number): void {
    this.acknowledger.flush(nowMs)
    this.#renewOrExpire(nowMs)
  }

  maintainIfDue(nowMs: number): void {
    if (nowMs >= this.#dueMs && this.connection.isOpen) this.maintain(nowMs)
  }

  /** Ends the session after its connection has closed. */
  disconnected(): void {
    const reason = `the connection to broker ${this.brokerId} was lost`
    this.#stopWatching()
    this.#loseAll(reason)
    this.acknowledger.close(
      new VltavaError('CONNECTION_LOST', `The connection to broker ${this.brokerId} was lost.`),
    )
  }

  /** Returns the records that the broker still has locked for this member, without counting an attempt. Never rejects. */
  async close(): Promise<void> {
    this.#stopWatching()
    const detail = `The worker closed before broker ${this.brokerId} responded.`
    this.acknowledger.close(new VltavaError('REQUEST_TIMED_OUT', detail))
    // If this fails, the locks end with the connection or expire.
    await this.connection
      .request(closeShareSession, this.#member, { timeoutMs: LEAVE_TIMEOUT_MS, limitMs: LEAVE_TIMEOUT_MS })
      .catch(() => {})
  }

  /** Sends a share-acknowledge request, and returns the error of each entry. */
  async sendAcknowledgements(
    acknowledgements: readonly WireAcknowledgement[],
    timeoutMs: number,
    mayWait = false,
  ): Promise<readonly (VltavaError | null)[]> {
    const { groupId, memberId } = this.#member
    const { body } = await this.connection.request(
      shareAcknowledge,
      { groupId, memberId, acknowledgements, mayWait },
      { timeoutMs },
    )
    if (body.errors.length === acknowledgements.length)
      return body.errors.map((error) => error && fromWireError(error))
    const detail = `The response is about ${body.errors.length} acknowledgements, not ${acknowledgements.length}.`
    throw new VltavaError('PROTOCOL_VIOLATION', detail, { definite: false })
  }

  /** Stops renewing the delivery. */
  end(delivery: Delivery): void {
    delivery.status = 'ended'
    if (--delivery.lock.heldCount === 0) this.#locks.delete(delivery.lock)
  }

  /** Cancels the deliveries of these jobs. Returns whether one of the locks has any of them. */
  cancel(jobs: CancelledJobs): boolean {
    for (const lock of this.#locks) if (cancelDeliveries(lock, jobs)) return true
    return false
  }

  /**
   * Visits all locks once one is due. A lock past its expiry is lost, or only in doubt if the response to a renewal may still be unread.
   * Each remaining lock is renewed if that is due.
   */
  #renewOrExpire(nowMs: number): void {
    if (nowMs >= this.#dueMs) {
      this.#dueMs = Number.POSITIVE_INFINITY
      const due: RecordLock[] = []
      for (const lock of this.#locks) {
        lock.lateMs = Math.max(lock.lateMs, nowMs - lock.renewAtMs)
        if (nowMs < lock.expiresAtMs) this.#dueMs = Math.min(this.#dueMs, lock.expiresAtMs)
        else if (this.#mayBeRenewed(lock, nowMs)) {
          lock.isInDoubt = true
          this.#checkAfterIo(nowMs)
        } else {
          this.#loseLock(lock, endedLockError(lock, null))
          continue
        }
        const intervalMs = lock.durationMs / RENEWALS_PER_LOCK
        // Locks that are due soon are renewed now too, so that the number of requests does not grow with the number of locks.
        if (lock.renewAtMs - nowMs <= intervalMs / 2) {
          lock.renewAtMs = nowMs + intervalMs
          due.push(lock)
        }
        this.#dueMs = Math.min(this.#dueMs, lock.renewAtMs)
      }
      const held = due.flatMap(({ deliveries }) => deliveries.filter(({ status }) => status !== 'ended'))
      const ranges = toRanges(held, () => true)
      for (let i = 0; i < ranges.length; i += SHARE_LOCKS_MAX)
        this.#renew(ranges.slice(i, i + SHARE_LOCKS_MAX), nowMs).catch(this.#context.fail)
    }
    if (this.#locks.size > 0) this.#context.wakeAt(this.#dueMs)
  }

  /**
   * Gives up the locks in partitions that the broker no longer leads. Those in a partition with a new leader epoch become due for renewal.
   */
  checkLeaders(nowMs: number): void {
    const { brokerId } = this
    for (const lock of this.#locks) {
      const { topic, partition, leader, leaderEpoch } = lock.partition
      if (leader !== brokerId) {
        const reason = `broker ${brokerId} no longer leads partition ${partition} of "${topic}"`
        this.#loseLock(lock, lockLostError(reason))
      } else if (leaderEpoch > lock.leaderEpoch) {
        // The lock may be from the new epoch, which the client had not heard of. A renewal shows it.
        lock.leaderEpoch = leaderEpoch
        lock.renewAtMs = Math.min(lock.renewAtMs, nowMs)
        this.#dueMs = nowMs
      }
    }
  }

  #loseAll(reason: string): void {
    const nowMs = this.#context.clock.monotonicMs()
    const error = lockLostError(reason)
    for (const lock of this.#locks) {
      lock.lateMs = Math.max(lock.lateMs, nowMs - lock.renewAtMs)
      // A broker also closes the connection of a process that is blocked for long.
      this.#loseLock(lock, nowMs >= lock.expiresAtMs ? endedLockError(lock, null) : error)
    }
  }

  /**
   * Whether a lock that looks expired may in fact have been renewed. A renewal can go out between two handlers, but its response stays
   * unread until the event loop gets its turn.
   */
  #mayBeRenewed({ expiresAtMs, renewAtMs, durationMs }: RecordLock, nowMs: number): boolean {
    // Each renewal sets `renewAtMs` one interval ahead, so this estimates when the last one was sent. The lock may be alive if that renewal
    // would still cover now, and the responses have not been read since the lock seemed to expire.
    const lastSentAtMs = renewAtMs - durationMs / RENEWALS_PER_LOCK
    return this.#polledAtMs < expiresAtMs && nowMs < lastSentAtMs + durationMs
  }

  /** Lets the event loop read the pending responses, and then has the locks checked again. */
  #checkAfterIo(nowMs: number): void {
    if (this.#isPolling) return
    this.#isPolling = true
    const { clock, wake } = this.#context
    const check = (): void => {
      this.#isPolling = false
      this.#polledAtMs = nowMs
      this.#dueMs = nowMs
      wake()
    }
    // Twice, because a broker in this process needs a turn of its own to respond.
    clock.afterPendingIo(() => clock.afterPendingIo(check))
  }

  async #renew(ranges: readonly DeliveryRange[], sentAtMs: number): Promise<void> {
    const timeoutMs = ranges.reduce((max, { lock }) => Math.max(max, lock.durationMs), 0)
    const errors = await this.sendAcknowledgements(
      ranges.map((range) => toWireAcknowledgement(range, RENEW)),
      timeoutMs,
    ).catch((thrown: unknown) => ranges.map(() => toVltavaError(thrown)))
    const notRenewed = new Set<RecordLock>()
    for (const [i, { lock, deliveries }] of ranges.entries()) {
      const error = errors[i] ?? null
      if (error === null) continue
      lock.renewalError = error
      // The group forbids renewals, so there is no way to find out whether the lock has expired.
      if (error.code === 'INVALID_REQUEST') lock.isInDoubt = false
      if (LOCK_ENDING_ERRORS.has(error.code)) this.#lose(deliveries, endedLockError(lock, error))
      else notRenewed.add(lock)
    }
    for (const [i, { lock }] of ranges.entries()) {
      if (errors[i] !== null || notRenewed.has(lock)) continue
      lock.expiresAtMs = Math.max(lock.expiresAtMs, sentAtMs + lock.durationMs)
      this.#dueMs = Math.min(this.#dueMs, lock.expiresAtMs)
      lock.isInDoubt = false
      lock.lateMs = 0
      lock.renewalError = null
    }
    this.#context.wake()
  }

  #loseLock(lock: RecordLock, error: VltavaError): void {
    this.#locks.delete(lock)
    this.#lose(lock.deliveries, error)
  }

  /**
   * Aborts and reports the deliveries that have no outcome yet. An outcome that was reached in time is still sent: the broker decides
   * whether it counts.
   */
  #lose(deliveries: readonly Delivery[], error: VltavaError): void {
    for (const delivery of deliveries) {
      if (delivery.status !== 'open') continue
      this.end(delivery)
      if (delivery.startedAtMs !== null) delivery.abort(error)
      this.losses.report(delivery, error)
    }
  }
}

/**
 * Fills `lock.deliveries`.
 * @throws VltavaError CORRUPT_MESSAGE or INVALID_RECORD unless the batches are intact and hold exactly the acquired records
 */
function readDeliveries(
  lock: RecordLock,
  acquired: PartitionResponse['acquired'],
  batches: Uint8Array,
  cpu: ChecksumsAndCodecs,
): void {
  const { topic, partition } = lock.partition
  // `acquired` lists the ranges of offsets that the broker has locked for this worker. The records must match them one by one.
  let rangeIndex = 0
  let expectedOffset = acquired[0]?.firstOffset
  for (let position = 0; position < batches.length; ) {
    const sizeBytes = validateBatch(batches, position, {
      cpu,
      maxBytes: BATCH_ABSOLUTE_MAX_BYTES,
      origin: 'log',
    })
    const leaderEpoch = leaderEpochOf(batches, position)
    const cursor = new RecordCursor(batches.subarray(position, position + sizeBytes))
    while (cursor.next()) {
      const { offset, timestampMs } = cursor
      if (offset !== expectedOffset) throw mismatchError(lock)
      const range = acquired[rangeIndex]!
      const key = cursor.key()
      const value = cursor.value()
      const record = {
        topic,
        partition,
        offset,
        leaderEpoch,
        timestampMs,
        key,
        value,
        headers: cursor.headers(cpu),
      }
      lock.deliveries.push(new Delivery(record, range.deliveryCount, lock))
      expectedOffset = offset < range.lastOffset ? offset + 1 : acquired[++rangeIndex]?.firstOffset
    }
    position += sizeBytes
  }
  if (expectedOffset !== undefined) throw mismatchError(lock)
}

function mismatchError({ partition: { topic, partition } }: RecordLock): VltavaError {
  const detail = `The broker sent other records of partition ${partition} of "${topic}" than it locked.`
  return new VltavaError('CORRUPT_MESSAGE', detail)
}

/** Verdicts beyond this many requests wait and share a later one. */
const REQUESTS_IN_FLIGHT_MAX = 64
/** With the longest error texts, this many ranges still fit into a request. */
const RANGES_PER_REQUEST_MAX = 1_000
/**
 * A request may allow the broker to delay storing its accepts, but only while at most this many records are unconfirmed. That bounds how
 * many jobs run again after a crash of the broker, and keeps a backlog flowing.
 */
const DELAYED_RECORDS_MAX = 16

type Outcome = Omit<AcknowledgementResult, 'type'>

const CONFIRMED: Outcome = { outcome: 'confirmed', error: null }

/**
 * Sends the acknowledgements of a session, and reports whether the broker stored them. Consecutive records with the same verdict are sent
 * as one range.
 *
 * A request is repeated only after SERVER_BUSY, and never if it may have been stored. The broker would refuse the repetition of a stored
 * acknowledgement, so the outcome would stay unknown.
 */
class Acknowledger {
  readonly #context: QueueContext
  readonly #session: ShareSession
  readonly #requestsInFlight = new Set<readonly DeliveryRange[]>()
  /** The records with a verdict that are in no range yet. */
  #decided: Delivery[] = []
  /** The ranges that wait for a request, including those that a busy broker has turned away. */
  #unsent: DeliveryRange[] = []
  #notBeforeMs = 0
  unconfirmedCount = 0
  #allowsDelays: boolean

  constructor(context: QueueContext, session: ShareSession) {
    this.#context = context
    this.#session = session
    // The application may be waiting for `onAcknowledged`, so the broker must then not delay its writes.
    this.#allowsDelays = context.options.onAcknowledged === null
  }

  /** Whether the broker is so far behind that no more records should be fetched from it. */
  get isBacklogged(): boolean {
    return this.unconfirmedCount >= SHARE_LOCKS_MAX || this.#decided.length + this.#unsent.length > 0
  }

  add(delivery: Delivery): void {
    this.#decided.push(delivery)
    this.unconfirmedCount++
    delivery.lock.unconfirmedCount++
  }

  flush(nowMs: number): void {
    if (nowMs < this.#notBeforeMs) {
      this.#context.wakeAt(this.#notBeforeMs)
      return
    }
    while (this.#requestsInFlight.size < REQUESTS_IN_FLIGHT_MAX) {
      if (this.#unsent.length === 0) this.#unsent = this.#takeDecided()
      if (this.#unsent.length === 0) return
      this.#send(this.#unsent.splice(0, RANGES_PER_REQUEST_MAX), nowMs)
    }
  }

  /** Asks the broker to store the delayed accepts now. If that fails, it stores them when the delay is over. */
  endDelays(): void {
    if (this.#allowsDelays && this.#requestsInFlight.size > 0)
      this.#session.sendAcknowledgements([], this.#context.client.settings.requestTimeoutMs).catch(() => {})
    this.#allowsDelays = false
  }

  /** Reports all acknowledgements that have no response yet. */
  close(reason: VltavaError): void {
    for (const range of [...this.#unsent.splice(0), ...this.#takeDecided()]) this.#refuse(range, reason)
    for (const ranges of this.#requestsInFlight) this.#reportUnknown(ranges, reason)
    this.#requestsInFlight.clear()
  }

  #takeDecided(): DeliveryRange[] {
    const decided = this.#decided
    if (decided.length === 0) return []
    this.#decided = []
    decided.sort(
      ({ lock: a, record: x }, { lock: b, record: y }) =>
        a.lockId - b.lockId || a.partition.partition - b.partition.partition || x.offset - y.offset,
    )
    return toRanges(decided, haveSameVerdict)
  }

  #send(ranges: readonly DeliveryRange[], nowMs: number): void {
    for (const { lock, deliveries } of ranges) {
      // Record by how much the consumer has missed the time to renew this lock, as when a handler blocks the event loop.
      lock.lateMs = Math.max(lock.lateMs, nowMs - lock.renewAtMs)
      for (const delivery of deliveries) if (delivery.status === 'decided') this.#session.end(delivery)
    }
    this.#requestsInFlight.add(ranges)
    const entries = ranges.map((range) => toWireAcknowledgement(range, range.deliveries[0]!.verdict))
    this.#session
      .sendAcknowledgements(entries, this.#context.client.settings.requestTimeoutMs, this.#mayWait(ranges))
      .then(
        (errors) => this.#handleResponse(ranges, errors),
        (thrown: unknown) => this.#handleFailure(ranges, toVltavaError(thrown)),
      )
      .then(this.#context.wake, this.#context.fail)
  }

  /**
   * Whether the broker may delay storing these verdicts. It may not for a redelivered record. That may be the record's last allowed
   * attempt, during which the worker pauses its other jobs until the verdict is confirmed.
   */
  #mayWait(ranges: readonly DeliveryRange[]): boolean {
    return (
      this.#allowsDelays &&
      this.unconfirmedCount <= DELAYED_RECORDS_MAX &&
      ranges.every(({ deliveries }) => deliveries.every(({ attempt }) => attempt === 1))
    )
  }

  #handleResponse(ranges: readonly DeliveryRange[], errors: readonly (VltavaError | null)[]): void {
    if (!this.#requestsInFlight.delete(ranges)) return
    const unknown: DeliveryRange[] = []
    let unknownReason: VltavaError | null = null
    for (const [i, range] of ranges.entries()) {
      const error = errors[i] ?? null
      if (error === null) this.#settle(range, CONFIRMED)
      else if (error.code === 'INVALID_RECORD_STATE') this.#refuse(range, error)
      else {
        unknown.push(range)
        unknownReason ??= error
      }
    }
    if (unknownReason !== null) this.#reportUnknown(unknown, unknownReason)
  }

  #handleFailure(ranges: readonly DeliveryRange[], error: VltavaError): void {
    const { client, clock } = this.#context
    if (!this.#requestsInFlight.delete(ranges)) return
    if (error.code === 'SERVER_BUSY') {
      this.#unsent.push(...ranges)
      this.#notBeforeMs = clock.monotonicMs() + client.settings.retryBackoffMs
    } else if (error.definite) {
      for (const range of ranges) this.#refuse(range, error)
    } else {
      this.#reportUnknown(ranges, error)
    }
  }

  /** Settles a range that the broker has certainly not stored. */
  #refuse(range: DeliveryRange, refusal: VltavaError): void {
    const error = endedLockError(range.lock, refusal)
    // Tell the application that the lock was lost if the handler had succeeded, or had asked for a delay. If the handler had failed, the
    // application has heard of that attempt already.
    for (const delivery of range.deliveries)
      if (delivery.verdict.type === 'accept' || delivery.verdict.delayMs !== undefined)
        this.#session.losses.report(delivery, error)
    this.#settle(range, { outcome: 'refused', error })
  }

  #reportUnknown(ranges: readonly DeliveryRange[], cause: VltavaError): void {
    const { log, options } = this.#context
    const detail = `The broker did not confirm an acknowledgement, so the record may be delivered again. ${cause.message}`
    const error = new VltavaError(cause.code, detail, { cause, definite: false })
    const records = ranges
      .flatMap(({ deliveries }) => deliveries)
      .filter(({ verdict }) => verdict.type !== 'return').length
    if (records > 0) log.warn('acknowledgement-unknown', { group: options.group, records, detail })
    for (const range of ranges) this.#settle(range, { outcome: 'unknown', error })
  }

  #settle({ lock, deliveries }: DeliveryRange, { outcome, error }: Outcome): void {
    const { onAcknowledged } = this.#context.options
    const { type } = deliveries[0]!.verdict
    this.unconfirmedCount -= deliveries.length
    lock.unconfirmedCount -= deliveries.length
    if (onAcknowledged === null || type === 'return') return
    const result = { type, outcome, error }
    for (const delivery of deliveries) onAcknowledged(delivery, result)
  }
}

function haveSameVerdict({ verdict: a }: Delivery, { verdict: b }: Delivery): boolean {
  return (
    a === b ||
    (a.type === b.type &&
      a.error === b.error &&
      a.cause === b.cause &&
      a.delayMs === b.delayMs &&
      a.backoffMs === b.backoffMs &&
      a.backoffMaxMs === b.backoffMaxMs &&
      a.retryAfterMs === b.retryAfterMs)
  )
}

/** Deliveries of one lock at consecutive offsets, which one entry of a request acknowledges or renews. */
interface DeliveryRange {
  readonly lock: RecordLock
  readonly firstOffset: Offset
  lastOffset: Offset
  readonly deliveries: Delivery[]
}

/** @param deliveries ascending within each lock. */
function toRanges(
  deliveries: readonly Delivery[],
  canShareRange: (a: Delivery, b: Delivery) => boolean,
): DeliveryRange[] {
  const ranges: DeliveryRange[] = []
  for (const delivery of deliveries) {
    const range = ranges.at(-1)
    const { lock } = delivery
    const { offset } = delivery.record
    if (
      range?.lock === lock &&
      range.lastOffset + 1 === offset &&
      canShareRange(range.deliveries[0]!, delivery)
    ) {
      range.lastOffset = offset
      range.deliveries.push(delivery)
    } else {
      ranges.push({ lock, firstOffset: offset, lastOffset: offset, deliveries: [delivery] })
    }
  }
  return ranges
}

type WireAcknowledgement = RequestOf<typeof shareAcknowledge>['acknowledgements'][number]

function toWireAcknowledgement(
  { lock, firstOffset, lastOffset }: DeliveryRange,
  {
    type,
    error,
    cause,
    delayMs,
    backoffMs,
    backoffMaxMs,
    retryAfterMs,
  }: Pick<WireAcknowledgement, keyof Verdict>,
): WireAcknowledgement {
  const { topicId, partition } = lock.partition
  return {
    topicId,
    partition,
    lockId: lock.lockId,
    firstOffset,
    lastOffset,
    type,
    error,
    cause,
    delayMs,
    backoffMs,
    backoffMaxMs,
    retryAfterMs,
  }
}

/** One incident ends many locks, at slightly different times. It is logged once. */
const LOG_INTERVAL_MS = 1_000

const REDELIVERY_NOTE = 'The record is delivered again, unless that was its last attempt.'

/** Reports lost locks to `onFailure` and to the log. The sessions of a consumer share one. */
export class LockLosses {
  readonly #context: QueueContext
  #loggedAtMs = Number.NEGATIVE_INFINITY

  constructor(context: QueueContext) {
    this.#context = context
  }

  /**
   * Reports a delivery whose lock is lost. `onFailure` is called only if the handler had started, because only then has an attempt failed.
   */
  report(delivery: Delivery, error: VltavaError): void {
    if (delivery.isCancelled) return
    const { clock, log, options } = this.#context
    const nowMs = clock.monotonicMs()
    if (nowMs - this.#loggedAtMs >= LOG_INTERVAL_MS) {
      this.#loggedAtMs = nowMs
      const { topic, partition, offset } = delivery.record
      log.warn('lock-lost', { group: options.group, topic, partition, offset, detail: error.message })
    }
    if (delivery.startedAtMs !== null)
      options.onFailure(delivery, error, 'lock-lost').catch(this.#context.fail)
  }
}

/** @param refusal the broker's error; null if the lock ran out by the consumer's own clock. */
function endedLockError(lock: RecordLock, refusal: VltavaError | null): VltavaError {
  const { durationMs, lateMs, renewalError } = lock
  // `lateMs` is how late this process was for a renewal. Such a delay is the likely cause, whatever the broker has responded.
  if (lateMs >= durationMs / 3) {
    return lockLostError(
      `the event loop was blocked or the process was suspended for at least ${Math.round(lateMs)} ms, so the lock of ${durationMs} ms ` +
        'was not renewed in time. Handlers that compute one after another add up. Move long synchronous work to a worker thread, ' +
        'lower the option concurrency, or raise the option lockDuration',
    )
  }
  if (refusal !== null) return lockLostError(refusal.message, refusal)
  const why = renewalError === null ? 'the broker did not respond' : renewalError.message
  return lockLostError(
    `it expired after ${durationMs} ms without a renewal: ${why}`,
    renewalError ?? undefined,
  )
}

function lockLostError(reason: string, cause?: VltavaError): VltavaError {
  return new VltavaError(
    'LOCK_LOST',
    `The worker lost a record's lock: ${stripPeriod(reason)}. ${REDELIVERY_NOTE}`,
    {
      cause,
    },
  )
}
