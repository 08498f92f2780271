// What brokers report in their heartbeats: unreachable peers, full disks, their vitals, and the points of standbys. It is kept only in the
// active controller's memory; a new controller rebuilds it from the first heartbeats.
//
// A *witness* against a broker is another broker that cannot reach it. A broker's *vitals* say whether it was paused, is starved of CPU
// time, or is *sidelined*, which means that it leaves its work to others because of a bad disk. A *standby* is a node that copies every
// partition, and its *point* is the latest consistent state that a recovery on it would keep.
import type { BrokerEpoch, NodeId } from '../../model/ids.ts'
import {
  type ControllerTime,
  type StandbyReport,
  type StandbyStatus,
  unreportedStatus,
} from '../../model/standby/standby-status.ts'
import type { Vitals } from '../../model/vitals.ts'
import { type BrokerImage, type ClusterImage, sameOrder } from './cluster-image.ts'

/**
 * A broker counts as missed once it has sent heartbeats for this long while it had witnesses. That outlasts the pause between two of their
 * probes, so their reports are not left over from a fault that has ended.
 */
const MISSED_AFTER_MS = 400

export interface HealthReport {
  readonly unreachable: readonly NodeId[]
  readonly diskFull: boolean
  /** The maximum number of replicas that fit into the broker's memory. */
  readonly replicasMax?: number | undefined
  /** Absent from a broker that does not measure them. Nothing moves because of what such a broker's witnesses say. */
  readonly vitals?: Vitals | undefined
}

interface BrokerState extends Omit<HealthReport, 'replicasMax'> {
  /** Since when every heartbeat of the broker was punctual, and found witnesses against it; null if the last one did not. */
  readonly witnessedSinceMs: number | null
  /** Whether that has lasted for MISSED_AFTER_MS. Only then does `witnessesAgainst` name the witnesses. */
  readonly isMissed: boolean
  /** Whether the broker was missed, and two of its witnesses reach each other, which shows that the fault is its own. */
  readonly takesNoConnections: boolean
}

export class BrokerHealth {
  readonly #states = new Map<NodeId, BrokerState>()
  /** The brokers that have a full disk, are sidelined, or cannot reach another broker. So every witness is among them. */
  readonly #unhealthyBrokers = new Set<NodeId>()
  /** Each broker's replica limit. Kept for fenced brokers too, since they can still be assigned replicas. */
  readonly #replicaLimitByBroker = new Map<NodeId, number>()
  #reportChangeCount = 0

  get allHealthy(): boolean {
    return this.#unhealthyBrokers.size === 0
  }

  /** Grows whenever something changes on which the hand-over of a leadership depends. */
  get reportChangeCount(): number {
    return this.#reportChangeCount
  }

  get replicasMax(): ReadonlyMap<NodeId, number> {
    return this.#replicaLimitByBroker
  }

  /** Whether a broker has only one witness. The others may have no reason to call that broker, and are then asked to. */
  get needsMoreWitnesses(): boolean {
    return [...this.#unhealthyBrokers].some((witness) =>
      this.#states
        .get(witness)!
        .unreachable.some((brokerId) => this.hasReported(brokerId) && this.#witnesses(brokerId).length === 1),
    )
  }

  report(
    brokerId: NodeId,
    { unreachable, diskFull, replicasMax, vitals }: HealthReport,
    nowMs: number,
  ): void {
    if (replicasMax !== undefined) this.#replicaLimitByBroker.set(brokerId, replicasMax)
    const before = this.#states.get(brokerId)
    // Nobody can reach a broker while it is paused, so its witnesses do not count then. It is fenced if the pause lasts.
    const witnesses = vitals?.wasPaused === false ? this.#witnesses(brokerId) : []
    const witnessedSinceMs = witnesses.length === 0 ? null : (before?.witnessedSinceMs ?? nowMs)
    const isMissed = witnessedSinceMs !== null && nowMs - witnessedSinceMs >= MISSED_AFTER_MS
    // Once found, it holds while the witnesses say so. A pause of the broker must not give it its leaderships back.
    const takesNoConnections =
      (isMissed || before?.takesNoConnections === true) && this.#hasConnectedWitnesses(brokerId)
    const state = { unreachable, diskFull, vitals, witnessedSinceMs, isMissed, takesNoConnections }
    this.#states.set(brokerId, state)
    if (before !== undefined && leadsToSameHandOvers(before, state)) return
    this.#reportChangeCount++
    if (unreachable.length > 0 || diskFull || vitals?.sidelined) this.#unhealthyBrokers.add(brokerId)
    else this.#unhealthyBrokers.delete(brokerId)
  }

  forget(brokerId: NodeId): void {
    if (this.#states.delete(brokerId)) this.#reportChangeCount++
    this.#unhealthyBrokers.delete(brokerId)
  }

  hasReported(brokerId: NodeId): boolean {
    return this.#states.has(brokerId)
  }

  isDiskFull(brokerId: NodeId): boolean {
    return this.#states.get(brokerId)?.diskFull ?? false
  }

  sidelined(brokerId: NodeId): Vitals['sidelined'] {
    return this.#states.get(brokerId)?.vitals?.sidelined ?? null
  }

  isStarved(brokerId: NodeId): boolean {
    return this.#states.get(brokerId)?.vitals?.isStarved ?? false
  }

  /** The brokers that cannot reach this one, although its own heartbeats are punctual. */
  witnessesAgainst(brokerId: NodeId): readonly NodeId[] {
    return this.#states.get(brokerId)?.isMissed === true ? this.#witnesses(brokerId) : []
  }

  /** Whether the broker runs, but two brokers that reach each other cannot reach it. Its port may be closed. */
  takesNoConnections(brokerId: NodeId): boolean {
    return this.#states.get(brokerId)?.takesNoConnections ?? false
  }

  /**
   * Whether the follower is known to be unable to fetch from the leader. Its own report is not enough, because either of the two may just
   * have stalled. The leader or another witness must confirm it.
   */
  isCutOffFrom(follower: NodeId, leader: NodeId): boolean {
    return (
      this.cannotReach(follower, leader) &&
      (this.cannotReach(leader, follower) || this.takesNoConnections(leader))
    )
  }

  eitherReportsUnreachable(a: NodeId, b: NodeId): boolean {
    return this.cannotReach(a, b) || this.cannotReach(b, a)
  }

  cannotReach(a: NodeId, b: NodeId): boolean {
    return this.#states.get(a)?.unreachable.includes(b) ?? false
  }

  #witnesses(brokerId: NodeId): readonly NodeId[] {
    return [...this.#unhealthyBrokers].filter((id) => this.cannotReach(id, brokerId)).sort((a, b) => a - b)
  }

  #hasConnectedWitnesses(brokerId: NodeId): boolean {
    const witnesses = this.#witnesses(brokerId)
    return witnesses.some((a) => witnesses.some((b) => a < b && !this.eitherReportsUnreachable(a, b)))
  }
}

function leadsToSameHandOvers(a: BrokerState, b: BrokerState): boolean {
  return (
    a.diskFull === b.diskFull &&
    a.takesNoConnections === b.takesNoConnections &&
    a.vitals?.sidelined?.fault === b.vitals?.sidelined?.fault &&
    sameOrder(a.unreachable, b.unreachable)
  )
}

interface ReceivedReport extends StandbyReport {
  readonly brokerEpoch: BrokerEpoch
  readonly atMs: number
  readonly sentAfterMs: number
}

/**
 * Tells how old each standby's point is, which is how much a disaster would lose. Standbys report that age in their heartbeats, and the
 * active controller keeps the last report of each in memory.
 *
 * A report may be delayed, and the clocks of two nodes cannot be compared. So each heartbeat response has a reading of the controller's
 * clock, and the standby echoes it in its next report as `sentAfter`. The controller adds all the time since that reading to the reported
 * age.
 */
export class StandbyReports {
  readonly #reports = new Map<NodeId, ReceivedReport>()
  readonly #term: number
  readonly #activeSinceMs: number

  constructor(term: number, nowMs: number) {
    this.#term = term
    this.#activeSinceMs = nowMs
  }

  timeAt(nowMs: number): ControllerTime {
    return { term: this.#term, elapsedMs: Math.floor(nowMs - this.#activeSinceMs) }
  }

  record(
    { brokerId, brokerEpoch }: BrokerImage,
    report: StandbyReport,
    sentAfter: ControllerTime | undefined,
    nowMs: number,
  ): void {
    const isDated = sentAfter?.term === this.#term
    // Without a clock reading from this term, the report may have been delayed for any time, so the age of its point means nothing.
    if (!isDated && report.pointAgeMs !== null) return
    const sentAfterMs = isDated ? Math.min(nowMs, this.#activeSinceMs + sentAfter.elapsedMs) : nowMs
    this.#reports.set(brokerId, { ...report, brokerEpoch, atMs: nowMs, sentAfterMs })
  }

  /** A promoted node removes its point, so its last report must not count if it becomes a standby again. */
  onImage({ standbys }: ClusterImage): void {
    for (const nodeId of this.#reports.keys())
      if (!standbys?.nodeIds.includes(nodeId)) this.#reports.delete(nodeId)
  }

  describe({ standbys, brokers }: ClusterImage, nowMs: number): StandbyStatus[] {
    return (standbys?.nodeIds ?? []).map((nodeId) => {
      const broker = brokers.get(nodeId)
      const report = this.#reports.get(nodeId)
      const state = broker === undefined ? 'not-started' : broker.fenced ? 'silent' : 'running'
      // A restarted standby may have another disk.
      if (report === undefined || report.brokerEpoch !== broker?.brokerEpoch)
        return unreportedStatus(nodeId, state)
      const reportAgeMs = Math.ceil(nowMs - report.atMs)
      const pointAgeMs =
        report.pointAgeMs === null ? null : report.pointAgeMs + Math.ceil(nowMs - report.sentAfterMs)
      return { nodeId, state, reportAgeMs, pointAgeMs, obstacle: report.obstacle }
    })
  }
}
