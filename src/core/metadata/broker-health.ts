// Broker health reported in heartbeats: unreachable peers and full disks. It is kept only in the active controller's memory; a
// new controller rebuilds it from the first heartbeats.
import type { NodeId } from '../../model/ids.ts'
import { sameOrder } from './partition-change.ts'

export interface HealthReport {
  readonly unreachable: readonly NodeId[]
  readonly diskFull: boolean
  /** The maximum number of replicas that fit into the broker's memory. */
  readonly replicasMax?: number | undefined
}

export class BrokerHealth {
  readonly #reports = new Map<NodeId, HealthReport>()
  readonly #unhealthyBrokers = new Set<NodeId>()
  /** Each broker's replica limit. Kept for fenced brokers too, since they can still be assigned replicas. */
  readonly #replicaLimitByBroker = new Map<NodeId, number>()
  #reportChangeCount = 0

  get allHealthy(): boolean {
    return this.#unhealthyBrokers.size === 0
  }

  /** Grows whenever a broker's unreachable peers or its disk state change, or its report is forgotten. */
  get reportChangeCount(): number {
    return this.#reportChangeCount
  }

  get replicasMax(): ReadonlyMap<NodeId, number> {
    return this.#replicaLimitByBroker
  }

  report(brokerId: NodeId, { unreachable, diskFull, replicasMax }: HealthReport): void {
    if (replicasMax !== undefined) this.#replicaLimitByBroker.set(brokerId, replicasMax)
    const before = this.#reports.get(brokerId)
    if (before?.diskFull === diskFull && sameOrder(before.unreachable, unreachable)) return
    this.#reportChangeCount++
    this.#reports.set(brokerId, { unreachable, diskFull })
    if (unreachable.length > 0 || diskFull) this.#unhealthyBrokers.add(brokerId)
    else this.#unhealthyBrokers.delete(brokerId)
  }

  forget(brokerId: NodeId): void {
    if (this.#reports.delete(brokerId)) this.#reportChangeCount++
    this.#unhealthyBrokers.delete(brokerId)
  }

  hasReported(brokerId: NodeId): boolean {
    return this.#reports.has(brokerId)
  }

  isDiskFull(brokerId: NodeId): boolean {
    return this.#reports.get(brokerId)?.diskFull ?? false
  }

  /** Whether both brokers report each other as unreachable. A one-sided report may just mean that the reporter stalled. */
  bothReportUnreachable(a: NodeId, b: NodeId): boolean {
    return this.#cannotReach(a, b) && this.#cannotReach(b, a)
  }

  eitherReportsUnreachable(a: NodeId, b: NodeId): boolean {
    return this.#cannotReach(a, b) || this.#cannotReach(b, a)
  }

  #cannotReach(a: NodeId, b: NodeId): boolean {
    return this.#reports.get(a)?.unreachable.includes(b) ?? false
  }
}
