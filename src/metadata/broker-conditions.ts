// Conditions that brokers report in heartbeats and the metadata does not hold: lost links to other brokers, and full disks. They
// last while a controller is active; the next one learns them from the first heartbeats.
import type { NodeId } from '../model/ids.ts'

export interface BrokerCondition {
  /** Brokers that do not answer this one. */
  readonly unreachable: readonly NodeId[]
  /** Its disk takes no records. */
  readonly diskFull: boolean
  /** The replicas that fit into its memory. */
  readonly replicasMax?: number | undefined
}

export class BrokerConditions {
  readonly #conditions = new Map<NodeId, BrokerCondition>()
  readonly #impaired = new Set<NodeId>()
  /** Kept while a broker is fenced, because it can get replicas then too. */
  readonly #replicasMax = new Map<NodeId, number>()
  #revision = 0

  /** Whether no broker reports a lost link or a full disk. */
  get areAllWell(): boolean {
    return this.#impaired.size === 0
  }

  /** Grows with each change of the conditions. */
  get revision(): number {
    return this.#revision
  }

  get replicasMax(): ReadonlyMap<NodeId, number> {
    return this.#replicasMax
  }

  /** Takes over what a broker reports. */
  report(brokerId: NodeId, { unreachable, diskFull, replicasMax }: BrokerCondition): void {
    if (replicasMax !== undefined) this.#replicasMax.set(brokerId, replicasMax)
    const before = this.#conditions.get(brokerId)
    if (before?.diskFull === diskFull && isSameList(before.unreachable, unreachable)) return
    this.#revision++
    this.#conditions.set(brokerId, { unreachable, diskFull })
    if (unreachable.length > 0 || diskFull) this.#impaired.add(brokerId)
    else this.#impaired.delete(brokerId)
  }

  /** To be called when a broker is fenced or registers a new run. */
  forget(brokerId: NodeId): void {
    if (this.#conditions.delete(brokerId)) this.#revision++
    this.#impaired.delete(brokerId)
  }

  isKnown(brokerId: NodeId): boolean {
    return this.#conditions.has(brokerId)
  }

  isFull(brokerId: NodeId): boolean {
    return this.#conditions.get(brokerId)?.diskFull ?? false
  }

  /** Whether both ends report the link as lost. If only one does, that broker itself may have stalled. */
  isLinkLost(a: NodeId, b: NodeId): boolean {
    return this.#misses(a, b) && this.#misses(b, a)
  }

  /** Whether at least one end reports the link as lost. */
  isLinkDoubtful(a: NodeId, b: NodeId): boolean {
    return this.#misses(a, b) || this.#misses(b, a)
  }

  #misses(a: NodeId, b: NodeId): boolean {
    return this.#conditions.get(a)?.unreachable.includes(b) ?? false
  }
}

function isSameList(a: readonly NodeId[], b: readonly NodeId[]): boolean {
  return a.length === b.length && a.every((brokerId, i) => brokerId === b[i])
}
