// The last report of each standby, in the active controller's memory. No two clocks are compared: a report carries the age of the
// point, and an earlier reading of this controller's clock. So a point grows older while its report is on the way, and afterwards.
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
    // It may have waited on a stalled link for any time.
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
