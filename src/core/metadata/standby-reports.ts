// Tells how old each standby's point is, which is how much a disaster would lose. Standbys report that age in their heartbeats, and the
// active controller keeps the last report of each in memory.
//
// A report may be delayed, and the clocks of two nodes cannot be compared. So each heartbeat response has a reading of the controller's
// clock, and the standby echoes it in its next report as `sentAfter`. The controller adds all the time since that reading to the reported
// age.
import type { BrokerEpoch, NodeId } from '../../model/ids.ts'
import {
  type ControllerTime,
  type StandbyReport,
  type StandbyStatus,
  unreportedStatus,
} from '../../model/standby/standby-status.ts'
import type { BrokerImage, ClusterImage } from './cluster-image.ts'

interface ReceivedReport extends StandbyReport {
  readonly brokerEpoch: BrokerEpoch
  readonly atMs: number
  readonly sentAfterMs: number
}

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
