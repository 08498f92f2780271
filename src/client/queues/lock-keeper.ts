// Keeps the record locks that a queue consumer holds on one connection. A lock covers the records that one fetch acquired in one partition,
// and a *delivery* is one of those records. A lock expires unless it is renewed, and the broker then delivers its records again. The keeper
// renews each lock until its records are acknowledged, and aborts the handlers of a lock that is lost.
//
// A lock that may have expired is *in doubt*: no handler starts on its records until a renewal has settled that.
import type { CancelledJobs } from '../../formats/protocol/queues/jobs-cancelled.ts'
import { toVltavaError, type VltavaError } from '../../model/errors.ts'
import type { NodeId } from '../../model/ids.ts'
import { SHARE_LOCKS_MAX } from '../../model/limits.ts'
import {
  type Delivery,
  type DeliveryRange,
  type RecordLock,
  toRanges,
  toWireAcknowledgement,
  type WireAcknowledgement,
} from './delivery.ts'
import { cancelDeliveries } from './early-cancellations.ts'
import { endedLockError, type LockLosses, lockLostError } from './lock-losses.ts'
import type { QueueContext } from './queue-context.ts'

/** A lock is renewed after a third of its duration, so that it survives one failed renewal. */
export const RENEWALS_PER_LOCK = 3

const RENEW = { type: 'renew', error: null, cause: null } as const

/** A renewal that fails with one of these errors shows that the lock is gone. After others, it may last until it expires. */
const LOCK_ENDING_ERRORS: ReadonlySet<string> = new Set([
  'INVALID_RECORD_STATE',
  'NOT_LEADER_OR_FOLLOWER',
  'UNKNOWN_TOPIC_ID',
])

/** Sends a share-acknowledge request, and returns the error of each entry. */
export type SendAcknowledgements = (
  acknowledgements: readonly WireAcknowledgement[],
  timeoutMs: number,
  mayWait?: boolean,
) => Promise<readonly (VltavaError | null)[]>

export class LockKeeper {
  readonly #context: QueueContext
  readonly #losses: LockLosses
  readonly #send: SendAcknowledgements
  readonly #locks = new Set<RecordLock>()
  /** No lock needs attention before this time. */
  #dueMs = Number.POSITIVE_INFINITY
  /** The responses that arrived before this time have been read. */
  #polledAtMs = Number.NEGATIVE_INFINITY
  #isPolling = false

  constructor(context: QueueContext, losses: LockLosses, send: SendAcknowledgements) {
    this.#context = context
    this.#losses = losses
    this.#send = send
  }

  get dueMs(): number {
    return this.#dueMs
  }

  add(lock: RecordLock): void {
    lock.heldCount = lock.deliveries.length
    this.#locks.add(lock)
    this.#dueMs = Math.min(this.#dueMs, lock.renewAtMs)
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

  renewOrExpire(nowMs: number): void {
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
  checkLeaders(brokerId: NodeId, nowMs: number): void {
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

  loseAll(reason: string): void {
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
    const errors = await this.#send(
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
      this.#losses.report(delivery, error)
    }
  }
}
