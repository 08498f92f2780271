// Tracks which of a consumer's partitions need a new request, so that planning the next fetches does not scan all of them. In a fetch
// session, most partitions have a request in flight for as long as they get no records. They need no planning until that request ends or
// the metadata changes.
import type { NodeId } from '../../model/ids.ts'
import type { PartitionState } from './partition-state.ts'

export class PlanQueue {
  /** The partitions that wait for a request, and those that changed since the last `due`. */
  readonly #queued = new Set<PartitionState>()
  /** The other partitions with a request in flight, and the broker that has it. */
  readonly #brokerByPartition = new Map<PartitionState, NodeId>()
  readonly #countByBroker = new Map<NodeId, number>()

  /** The brokers with requests in flight, as of the last `due`. */
  get busyBrokers(): Iterable<NodeId> {
    return this.#countByBroker.keys()
  }

  /** Call when the partition is new, its request has ended, or `needsRequests` may have changed. */
  add(state: PartitionState): void {
    this.#forgetRequest(state)
    this.#queued.add(state)
  }

  remove(state: PartitionState): void {
    this.#forgetRequest(state)
    this.#queued.delete(state)
  }

  /** The partitions that wait for a request, in fetch order. They stay queued until they have one. */
  due(): readonly PartitionState[] {
    const due: PartitionState[] = []
    for (const state of this.#queued) {
      const request = state.fetch.inFlightRequest
      if (state.needsRequests && request === null) {
        due.push(state)
        continue
      }
      this.#queued.delete(state)
      if (!state.needsRequests || request === null) continue
      this.#brokerByPartition.set(state, request.brokerId)
      this.#countByBroker.set(request.brokerId, (this.#countByBroker.get(request.brokerId) ?? 0) + 1)
    }
    return due.sort((a, b) => a.fetchOrder - b.fetchOrder)
  }

  #forgetRequest(state: PartitionState): void {
    const brokerId = this.#brokerByPartition.get(state)
    if (brokerId === undefined) return
    this.#brokerByPartition.delete(state)
    const count = this.#countByBroker.get(brokerId)! - 1
    if (count === 0) this.#countByBroker.delete(brokerId)
    else this.#countByBroker.set(brokerId, count)
  }
}
