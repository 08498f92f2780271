// When a job is cancelled, the partition's leader notifies the worker that holds it. That notification can overtake the fetch response that
// delivers the job, so this file keeps it until the job arrives.
//
// It overtakes in two ways. The leader can send it while the response still waits for a write. And if both arrive in one read from the
// socket, the notification is handled at once, but the response only after its promise has resolved.
import type { CancelledJobs } from '../../formats/protocol/queues/jobs-cancelled.ts'
import { SHARE_LOCKS_MAX } from '../../model/limits.ts'
import type { RecordLock } from './delivery.ts'

/**
 * Beyond this many cancellations, the oldest are dropped. A cancellation that arrives after its job has ended looks like an early one, and
 * so stays until it is the oldest. If a dropped cancellation was still needed, the leader repeats it at the next renewal of the lock.
 */
const CANCELLATIONS_MAX = SHARE_LOCKS_MAX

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
