// The Prometheus metrics of the cluster as a whole: its brokers and topics, its problems, its controllers and its standbys. A standby is a
// node that copies the whole cluster for disaster recovery. Its *point* is the latest consistent state that such a recovery would restore.
import type { BrokerNode } from '../../broker/broker-node.ts'
import type { ControllerNode } from '../../controller/controller-node.ts'
import {
  type ClusterImage,
  isBrokerUnfenced,
  nonObserverReplicas,
  ordinaryBrokers,
  partitionsOf,
} from '../../core/metadata/cluster-image.ts'
import { PROBLEMS } from '../../model/problems.ts'
import { NON_VOTER_STATES } from '../../model/quorum-texts.ts'
import type { StandbyStatus } from '../../model/standby/standby-status.ts'
import { countWhere } from './hosted-partitions.ts'
import {
  brokerGauge,
  type MetricDefinition,
  type MetricsSource,
  optionalGauge,
  type Sample,
  type ValueOf,
} from './metric-definition.ts'

/**
 * Cluster-wide metrics have kafka_exporter's names. Dashboards sum them over all targets, so only the unfenced broker with the lowest id
 * reports them, and never a standby. The active controller does not, because some setups scrape only brokers.
 */
export function isClusterReporter({ image, nodeId }: BrokerNode): boolean {
  const unfenced = ordinaryBrokers(image)
    .filter(isBrokerUnfenced)
    .map(({ brokerId }) => brokerId)
  return Math.min(...unfenced) === nodeId
}

function clusterMetric(
  name: string,
  help: string,
  labels: readonly string[],
  samples: (image: ClusterImage) => readonly Sample[],
): MetricDefinition {
  return {
    name,
    help,
    labels,
    type: 'gauge',
    // Omit the metric on stale metadata: this broker may have been fenced, and another may be reporting it.
    needsCurrentMetadata: true,
    samples: ({ broker }) => (broker !== null && isClusterReporter(broker) ? samples(broker.image) : []),
  }
}

export const CLUSTER_METRICS: readonly MetricDefinition[] = [
  brokerGauge(
    'vltava_metadata_stale',
    '1 when this broker has not heard from an active controller for 3 s: writes that need a missing broker have stopped.',
    (broker) => Number(broker.isMetadataStale),
  ),
  brokerGauge(
    'vltava_replicas_cut_off',
    'Replicas on this broker that refuse clients, because their partition may have a leader that the broker has not heard of.',
    (broker) => broker.cutOffCheck.cutOffCount,
  ),
  clusterMetric(
    'kafka_brokers',
    'Brokers that are registered and not fenced, without standbys.',
    [],
    (image) => [{ value: countWhere(ordinaryBrokers(image), isBrokerUnfenced) }],
  ),
  clusterMetric('kafka_topic_partitions', 'Partitions of the topic.', ['topic'], ({ topics }) =>
    [...topics.values()].map(({ name, partitions }) => ({
      labels: { topic: name },
      value: partitions.length,
    })),
  ),
]

export const PROBLEM_METRICS: readonly MetricDefinition[] = [
  {
    name: 'vltava_problems',
    help: 'The problems and notices that `vltava cluster health` lists now; 0 for the other codes. The unfenced broker with the lowest id reports it, and so does each broker without a controller. A standby never does.',
    type: 'gauge',
    labels: ['code', 'severity'],
    async samples(_node, scrape) {
      const health = await scrape.health()
      if (health === null) return []
      // Samples with the same labels are added up.
      return [
        ...Object.entries(PROBLEMS).map(([code, { severity }]) => ({ labels: { code, severity }, value: 0 })),
        ...[...health.problems, ...health.notices].map(({ code, severity }) => ({
          labels: { code, severity },
          value: 1,
        })),
      ]
    },
  },
]

function controllerMetric(name: string, help: string, value: ValueOf<ControllerNode>): MetricDefinition {
  return optionalGauge(name, help, ({ controller }) => (controller === null ? undefined : value(controller)))
}

/** Only the active controller reports metrics derived from cluster metadata, because the others may lag. */
function imageMetric(name: string, help: string, value: ValueOf<ClusterImage>): MetricDefinition {
  return optionalGauge(`kafka_controller_kafkacontroller_${name}`, help, ({ controller }) =>
    controller?.isActive === true ? value(controller.image) : undefined,
  )
}

export const CONTROLLER_METRICS: readonly MetricDefinition[] = [
  controllerMetric(
    'kafka_controller_kafkacontroller_activecontrollercount',
    '1 on the active controller, 0 on the others.',
    ({ isActive }) => (isActive ? 1 : 0),
  ),
  controllerMetric(
    'kafka_server_raft_metrics_current_epoch',
    'Raft term, as far as this voter knows.',
    ({ voter }) => voter?.driver.term ?? 0,
  ),
  controllerMetric(
    'kafka_server_raft_metrics_current_leader',
    'Node that leads the quorum; -1 while none is known.',
    ({ controllerId }) => controllerId ?? -1,
  ),
  controllerMetric(
    'kafka_server_raft_metrics_high_watermark',
    'Metadata offset up to which this voter has applied.',
    ({ image }) => image.metadataOffset,
  ),
  controllerMetric(
    'kafka_server_raft_metrics_number_of_voters',
    'Voters of the quorum, by the committed metadata of this controller.',
    ({ image }) => image.voters.length,
  ),
  {
    name: 'vltava_quorum_non_voters',
    help: 'Controllers without a vote, by the reason. Only the active controller reports it.',
    type: 'gauge',
    labels: ['state'],
    *samples({ controller }) {
      if (controller?.isActive !== true) return
      const nonVoters = controller.voter!.autoJoiner.nonVoters()
      for (const state of NON_VOTER_STATES)
        yield { labels: { state }, value: countWhere(nonVoters, (nonVoter) => nonVoter.state === state) }
    },
  },
  {
    ...controllerMetric(
      'kafka_controller_controllerstats_uncleanleaderelections_total',
      'Unclean elections by this node as the active controller. Each may have lost acknowledged records.',
      ({ voter }) => voter?.controller.uncleanElectionCount ?? 0,
    ),
    type: 'counter',
  },
  imageMetric('activebrokercount', 'Brokers that are not fenced, without standbys.', (image) =>
    countWhere(ordinaryBrokers(image), ({ fenced }) => !fenced),
  ),
  imageMetric('fencedbrokercount', 'Registered brokers that are fenced, without standbys.', (image) =>
    countWhere(ordinaryBrokers(image), ({ fenced }) => fenced),
  ),
  imageMetric('globaltopiccount', 'Topics of the cluster.', ({ topics }) => topics.size),
  imageMetric('globalpartitioncount', 'Partitions of the cluster.', (image) =>
    countWhere(partitionsOf(image), () => true),
  ),
  imageMetric('offlinepartitionscount', 'Partitions without a leader.', (image) =>
    countWhere(partitionsOf(image), ({ partition }) => partition.leader === null),
  ),
  imageMetric(
    'preferredreplicaimbalancecount',
    'Partitions whose leader is not their first replica.',
    (image) =>
      countWhere(
        partitionsOf(image),
        ({ partition }) => partition.leader !== nonObserverReplicas(partition)[0],
      ),
  ),
]

type ReportedStandby = Pick<StandbyStatus, 'nodeId' | 'state' | 'pointAgeMs'>

/** The standbys that this node reports. Only a standby has a `report` of its own. */
function statusesOn({ broker, controller }: MetricsSource): readonly ReportedStandby[] {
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
  value: (status: ReportedStandby) => number | null,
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

/**
 * Whether each standby is connected, and how old its point is. Each standby is reported twice. It reports itself, which goes on after the
 * loss of the cluster. The active controller reports it too, which goes on after the loss of the standby.
 */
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
