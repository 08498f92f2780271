// Only the active controller reports metrics derived from cluster metadata, because the others may lag.
import type { ControllerNode } from '../../controller/controller-node.ts'
import {
  type ClusterImage,
  nonObserverReplicas,
  ordinaryBrokers,
  partitionsOf,
} from '../../core/metadata/cluster-image.ts'
import { NON_VOTER_STATES } from '../../model/non-voter-states.ts'
import { countWhere } from './hosted-partitions.ts'
import { type MetricDefinition, optionalGauge, type ValueOf } from './metric-row.ts'

function controllerMetric(name: string, help: string, value: ValueOf<ControllerNode>): MetricDefinition {
  return optionalGauge(name, help, ({ controller }) => (controller === null ? undefined : value(controller)))
}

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
