// The Prometheus metrics of standbys: whether each is connected, and how old its point is. Each standby is reported twice. It reports
// itself, which goes on after the loss of the cluster. The active controller reports it too, which goes on after the loss of the standby.
import type { StandbyStatus } from '../../model/standby/standby-status.ts'
import { brokerGauge } from './broker-metrics.ts'
import type { MetricDefinition, MetricsSource } from './metric-row.ts'

type Status = Pick<StandbyStatus, 'nodeId' | 'state' | 'pointAgeMs'>

/** The standbys that this node reports. Only a standby has a `report` of its own. */
function statusesOn({ broker, controller }: MetricsSource): readonly Status[] {
  const report = broker?.standby.keeper.report
  if (broker && report) {
    const state = broker.isReady && !broker.isMetadataStale ? 'running' : 'silent'
    return [{ nodeId: broker.nodeId, state, pointAgeMs: report.pointAgeMs }]
  }
  if (controller?.isActive !== true) return []
  const reports = controller.voter?.controller.sessions?.standbyReports
  return reports?.describe(controller.image, controller.tasks.clock.monotonicMs()) ?? []
}

function standbyMetric(
  name: string,
  help: string,
  value: (status: Status) => number | null,
): MetricDefinition {
  return {
    name,
    help,
    type: 'gauge',
    labels: ['standby'],
    *samples(node) {
      for (const status of statusesOn(node)) {
        const measured = value(status)
        if (measured !== null) yield { labels: { standby: status.nodeId }, value: measured }
      }
    },
  }
}

export const STANDBY_METRICS: readonly MetricDefinition[] = [
  standbyMetric(
    'vltava_standby_point_age_seconds',
    'How much a recovery on the standby would lose. It grows while the standby is silent, and is absent if no point is known.',
    ({ pointAgeMs }) => (pointAgeMs === null ? null : pointAgeMs / 1_000),
  ),
  standbyMetric(
    'vltava_standby_has_point',
    '1 if the standby is known to have a consistent point; 0 if it has none, or has not reported to this controller.',
    ({ pointAgeMs }) => Number(pointAgeMs !== null),
  ),
  standbyMetric(
    'vltava_standby_connected',
    '1 while the standby is in contact with the active controller; 0 if it is down, cut off or has never started.',
    ({ state }) => Number(state === 'running'),
  ),
  brokerGauge('vltava_node_is_standby', '1 on a standby, 0 on the other brokers.', (broker) =>
    Number(broker.standby.keeper.report !== undefined),
  ),
]
