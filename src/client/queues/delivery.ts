// One delivery of a queue's record to this consumer, and the lock that it shares with the other records of its fetch. While the lock lasts,
// no other member gets the record. The consumer renews the lock until it sends its verdict: `accept` (done), `release` (deliver it again),
// `reject` (failed for good) or `return` (given back without counting as an attempt). A delivery can also be cancelled, even before it has
// arrived.
//
// A queue is a Kafka share group. A *job* is one of its records, and a *worker* is a member that runs a handler for each job. A *dead
// letter* is the copy of a job that has failed for good, in another topic. The `Delivery` is also the context that the handler gets.
import { QueueNode } from '../../base/collections.ts'
import type { CancelledJobs } from '../../formats/protocol/queues.ts'
import { VltavaError } from '../../model/errors.ts'
import type { LeaderEpoch } from '../../model/ids.ts'
import { SHARE_LOCKS_MAX } from '../../model/limits.ts'
import type { BackoffOverrides } from '../../model/queues/jobs.ts'
import type { ConsumerRecord } from '../common/records.ts'
import type { HandlerContext } from '../groups/run-options.ts'
import type { Attempt } from './queue-context.ts'
import type { QueuePartition } from './queue-partitions.ts'

/** What the consumer tells the broker about a record. `error` and `cause` become headers of its dead letter. */
export interface Verdict extends BackoffOverrides {
  readonly type: 'accept' | 'release' | 'reject' | 'return'
  readonly error: string | null
  readonly cause: string | null
  /** Makes a release wait this long, and cost no attempt. */
  readonly delayMs?: number
}

export const ACCEPT: Verdict = { type: 'accept', error: null, cause: null }
export const RETURN: Verdict = { type: 'return', error: null, cause: null }

/** The records that one fetch acquired in one partition. They are renewed together, so that a record needs no timer. */
export interface RecordLock {
  readonly partition: QueuePartition
  readonly lockId: number
  readonly durationMs: number
  readonly deliveryCountLimit: number
  readonly hasDeadLetterTopic: boolean
  /** Queues the delivery's acknowledgement at the broker that holds the lock. */
  readonly acknowledge: (delivery: Delivery) => void
  /** Ascending by offset. */
  readonly deliveries: Delivery[]
  /** The number of deliveries whose acknowledgement is not sent yet. */
  heldCount: number
  /** The number of deliveries with a verdict that the broker has not responded to. */
  unconfirmedCount: number
  /** The newest leader epoch that the lock was granted or checked in. */
  leaderEpoch: LeaderEpoch
  /** Whether the lock may have expired, for example before the response arrived. No handler starts until a renewal has settled that. */
  isInDoubt: boolean
  expiresAtMs: number
  renewAtMs: number
  /** How late the consumer was for a renewal, since the last successful one. */
  lateMs: number
  /** Why the last renewal failed; null if it succeeded. */
  renewalError: VltavaError | null
}

export class Delivery implements Attempt, HandlerContext {
  readonly record: ConsumerRecord
  readonly attempt: number
  readonly lock: RecordLock
  /** The delivery's place among the waiting or the running ones. */
  readonly node: QueueNode<Delivery> = new QueueNode<Delivery>(this)
  /** `open`: the handler's outcome counts. `decided`: the verdict waits to be sent. `ended`: it is sent, or the lock is lost. */
  status: 'open' | 'decided' | 'ended' = 'open'
  verdict: Verdict = RETURN
  /**
   * Whether the job's previous delivery may have been *abandoned*, which means that it ended with an expired lock or a lost connection. The
   * job may then have crashed its worker.
   */
  mayBeAbandoned = false
  /** Whether the job was cancelled. The broker has then finished the record, and only waits for the handler to end. */
  isCancelled = false
  /** The key and the value, which a typed worker sets once it has decoded the record. */
  decoded: Attempt['decoded']
  /** null until the handler is called. */
  startedAtMs: number | null = null
  /** Created on first use, because it costs more than the rest of a delivery. */
  #controller: AbortController | null = null

  constructor(record: ConsumerRecord, attempt: number, lock: RecordLock) {
    this.record = record
    this.attempt = attempt
    this.lock = lock
  }

  get signal(): AbortSignal {
    this.#controller ??= new AbortController()
    return this.#controller.signal
  }

  abort(reason: VltavaError): void {
    this.#controller ??= new AbortController()
    this.#controller.abort(reason)
  }

  get isAborted(): boolean {
    return this.#controller?.signal.aborted === true
  }

  /**
   * Cancels the job: one that has not started is returned, and a running one has its signal aborted. A running job keeps its slot and its
   * lock until its handler ends, so that the next job of its key does not overlap it.
   */
  cancel(): void {
    if (this.status !== 'open') return
    this.isCancelled = true
    if (this.startedAtMs === null) this.decide(RETURN)
    else this.abort(new VltavaError('JOB_CANCELLED'))
  }

  /** Sets the verdict, and queues its acknowledgement. Only the first verdict counts, and none after the lock is lost. */
  decide(verdict: Verdict): void {
    if (this.status !== 'open') return
    this.status = 'decided'
    this.verdict = this.isCancelled ? RETURN : verdict
    this.lock.acknowledge(this)
  }
}

/**
 * Beyond this many cancellations, the oldest are dropped. A cancellation that arrives after its job has ended looks like an early one, and
 * so stays until it is the oldest. If a dropped cancellation was still needed, the leader repeats it at the next renewal of the lock.
 */
const CANCELLATIONS_MAX = SHARE_LOCKS_MAX

/**
 * When a job is cancelled, the partition's leader notifies the worker that holds it. That notification can overtake the fetch response that
 * delivers the job, so this class keeps it until the job arrives.
 *
 * It overtakes in two ways. The leader can send it while the response still waits for a write. And if both arrive in one read from the
 * socket, the notification is handled at once, but the response only after its promise has resolved.
 */
export class EarlyCancellations {
  /** By lock id, oldest first. Each broker numbers its own locks, so an id can stand for several. */
  readonly #byLockId = new Map<number, readonly CancelledJobs[]>()
  #count = 0

  add(jobs: CancelledJobs): void {
    this.#byLockId.set(jobs.lockId, [...(this.#byLockId.get(jobs.lockId) ?? []), jobs])
    if (++this.#count <= CANCELLATIONS_MAX) return
    const [lockId, oldest] = this.#byLockId.entries().next().value!
    this.#byLockId.delete(lockId)
    this.#count -= oldest.length
  }

  /** Call before any delivery of the lock can start. */
  applyTo(lock: RecordLock): void {
    const known = this.#byLockId.get(lock.lockId)
    if (known === undefined) return
    const others = known.filter((jobs) => !cancelDeliveries(lock, jobs))
    this.#count -= known.length - others.length
    if (others.length === 0) this.#byLockId.delete(lock.lockId)
    else this.#byLockId.set(lock.lockId, others)
  }
}

/** Returns whether the lock has any of the jobs. */
export function cancelDeliveries(
  { lockId, partition, deliveries }: RecordLock,
  jobs: CancelledJobs,
): boolean {
  if (lockId !== jobs.lockId || partition.topicId !== jobs.topicId || partition.partition !== jobs.partition)
    return false
  const named = deliveries.filter(
    ({ record: { offset } }) => jobs.firstOffset <= offset && offset <= jobs.lastOffset,
  )
  for (const delivery of named) delivery.cancel()
  return named.length > 0
}
