// A queue consumer's share session at one broker. It turns the records that a fetch has acquired into *deliveries*, one for each record
// that a handler is to run on. It renews their locks (`LockKeeper`), and sends their acknowledgements (`Acknowledger`). The locks belong to
// one connection, so the session ends with that connection.

import { fromWireError } from '../../formats/protocol/error-schema.ts'
import type { CancelledJobs } from '../../formats/protocol/queues/jobs-cancelled.ts'
import { closeShareSession, shareAcknowledge } from '../../formats/protocol/queues/share-fetch.ts'
import type { Connection } from '../../io/net/connection.ts'
import { VltavaError } from '../../model/errors.ts'
import type { NodeId } from '../../model/ids.ts'
import { LEAVE_TIMEOUT_MS } from '../cluster/heartbeat-loop.ts'
import { Acknowledger } from './acknowledger.ts'
import { type PartitionResponse, readDeliveries } from './acquired-records.ts'
import type { Delivery, RecordLock, WireAcknowledgement } from './delivery.ts'
import type { EarlyCancellations } from './early-cancellations.ts'
import { LockKeeper, RENEWALS_PER_LOCK } from './lock-keeper.ts'
import type { LockLosses } from './lock-losses.ts'
import type { QueueContext, QueueMember } from './queue-context.ts'
import type { QueuePartition } from './queue-partitions.ts'

export interface ShareSessionParts {
  readonly brokerId: NodeId
  readonly connection: Connection
  readonly member: QueueMember
  readonly losses: LockLosses
  /** The cancellations of jobs that have arrived before the fetch response with the job. */
  readonly earlyCancellations: EarlyCancellations
}

interface Fetched {
  readonly batches: Uint8Array
  readonly sentAtMs: number
  readonly nowMs: number
  /** Whether the consumer has learned of a new leader epoch of the partition since it sent the fetch. */
  readonly isOvertaken: boolean
}

export class ShareSession {
  readonly brokerId: NodeId
  readonly connection: Connection
  readonly acknowledger: Acknowledger
  readonly #context: QueueContext
  readonly #member: QueueMember
  readonly #locks: LockKeeper
  readonly #earlyCancellations: EarlyCancellations
  readonly #stopWatching: () => void
  readonly #acknowledge = (delivery: Delivery): void => this.acknowledger.add(delivery)

  constructor(context: QueueContext, parts: ShareSessionParts) {
    const { brokerId, connection, member, losses } = parts
    const send = this.#sendAcknowledgements.bind(this)
    this.brokerId = brokerId
    this.connection = connection
    this.#context = context
    this.#member = member
    this.#earlyCancellations = parts.earlyCancellations
    this.#locks = new LockKeeper(context, losses, send)
    this.acknowledger = new Acknowledger(context, { locks: this.#locks, losses, send })
    this.#stopWatching = connection.onClose(context.wake)
  }

  /**
   * Takes over the records that a fetch has acquired.
   * @throws VltavaError CORRUPT_MESSAGE, INVALID_RECORD; their locks are then left to expire
   */
  hold(
    partition: QueuePartition,
    response: PartitionResponse,
    { batches, sentAtMs, nowMs, isOvertaken }: Fetched,
  ): readonly Delivery[] {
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
    readDeliveries(lock, { acquired, batches }, this.#context.cpu)
    if (lock.deliveries.length > 0) this.#locks.add(lock)
    this.#earlyCancellations.applyTo(lock)
    return lock.deliveries
  }

  /** Cancels the deliveries of these jobs. Returns whether the session holds any of them. */
  cancel(jobs: CancelledJobs): boolean {
    return this.#locks.cancel(jobs)
  }

  checkLeaders(nowMs: number): void {
    this.#locks.checkLeaders(this.brokerId, nowMs)
  }

  /** Sends the acknowledgements and renewals that are due. They are separate requests, because only a renewal needs no write. */
  maintain(nowMs: number): void {
    this.acknowledger.flush(nowMs)
    this.#locks.renewOrExpire(nowMs)
  }

  maintainIfDue(nowMs: number): void {
    if (nowMs >= this.#locks.dueMs && this.connection.isOpen) this.maintain(nowMs)
  }

  /** Ends the session after its connection has closed. */
  disconnected(): void {
    const reason = `the connection to broker ${this.brokerId} was lost`
    this.#stopWatching()
    this.#locks.loseAll(reason)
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

  async #sendAcknowledgements(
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
}
