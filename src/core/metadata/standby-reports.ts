// The last report of each standby, in the active controller's memory. Only ages cross the link, so no two clocks are compared, and a
// point grows older while its standby is silent.
import type { BrokerEpoch, NodeId } from '../../model/ids.ts'
import type { StandbyReport, StandbyStatus } from '../../model/standby/standby-status.ts'
import type { BrokerImage, ClusterImage } from './cluster-image.ts'

interface ReceivedReport extends StandbyReport {
  readonly brokerEpoch: BrokerEpoch
  readonly atMs: number
}

export class StandbyReports {
  readonly #reports = new Map<NodeId, ReceivedReport>()

  record({ brokerId, brokerEpoch }: BrokerImage, report: StandbyReport, nowMs: number): void {
    this.#reports.set(brokerId, { ...report, brokerEpoch, atMs: nowMs })
  }

  describe({ standbys, brokers }: ClusterImage, nowMs: number): StandbyStatus[] {
    return (standbys?.nodeIds ?? []).map((nodeId) => {
      const broker = brokers.get(nodeId)
      const report = this.#reports.get(nodeId)
      const state = broker === undefined ? 'not-started' : broker.fenced ? 'silent' : 'running'
      // A restarted standby may have another disk.
      if (report === undefined || report.brokerEpoch !== broker?.brokerEpoch)
        return { nodeId, state, reportAgeMs: null, pointAgeMs: null, obstacle: null }
      const reportAgeMs = Math.ceil(nowMs - report.atMs)
      const pointAgeMs = report.pointAgeMs === null ? null : report.pointAgeMs + reportAgeMs
      return { nodeId, state, reportAgeMs, pointAgeMs, obstacle: report.obstacle }
    })
  }
}
