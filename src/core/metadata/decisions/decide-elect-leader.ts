// Manual and preferred leader elections. An unclean one must be requested explicitly, and is recorded as possible data loss.
import { VltavaError } from '../../../model/errors.ts'
import type { NodeId, PartitionIndex } from '../../../model/ids.ts'
import { checkExistingTopicName } from '../../../model/topic-name.ts'
import type { BrokerHealth } from '../broker-health.ts'
import {
  type ClusterImage,
  isBrokerActive,
  nonObserverReplicas,
  noSuchPartitionMessage,
  type PartitionImage,
  topicNamed,
} from '../cluster-image.ts'
import type { MetadataRecord } from '../metadata-records.ts'
import { changeRecordIfDifferent, type TopicAndPartitionImage } from '../partition-change.ts'
import type { LogSurvey } from '../replica-logs.ts'
import { elrMembersAwaitedAsLeader } from '../truncated-log-ends.ts'
import { electWithoutPlan } from './decide-unclean-election.ts'
import { causeOf, type Decision, type DecisionContext } from './decision.ts'
import {
  describePartition,
  type ElectionOutcome,
  type ElectLeadersResult,
  electionResult,
  electionsDecision,
  unknownPartitionResult,
} from './election-results.ts'

/** `preferred`: the first replica. `replica`: a specific replica. `unclean`: a replica that may lack committed records. */
type ElectionKind = 'preferred' | 'replica' | 'unclean'

export interface ElectLeaders {
  readonly topic: string
  /** Null means all partitions of the topic. */
  readonly partitions: readonly PartitionIndex[] | null
  readonly election: ElectionKind
  /** The broker to elect; null with `preferred`. With `unclean`, null chooses the best live replica. */
  readonly replica: NodeId | null
}

const NO_SURVEY: LogSurvey = { reports: new Map(), isRunning: () => false }

/**
 * Decides an operator's election for each of the partitions.
 * @param survey the logs as the replicas have reported them, without which an unclean election finds no leader
 */
export function decideElectLeaders(
  context: DecisionContext,
  request: ElectLeaders,
  survey: LogSurvey = NO_SURVEY,
): Decision<ElectLeadersResult> {
  const { image } = context
  const topic = topicNamed(image, checkExistingTopicName(request.topic))
  if ((request.election === 'replica') !== (request.replica !== null) && request.election !== 'unclean') {
    throw new VltavaError(
      'INVALID_REQUEST',
      'A replica must be named to elect it, and must not be named to elect the preferred one.',
    )
  }
  // Deduplicate the partitions, or two records would claim the same partition epoch.
  const wanted = new Set(request.partitions ?? topic.partitions.map(({ partition }) => partition))
  const results = [...wanted].map((index) => {
    const partition = topic.partitions[index]
    if (partition === undefined) return unknownPartitionResult(index, noSuchPartitionMessage(topic, index))
    const target = { topic, partition }
    return electionResult(
      partition,
      request.election === 'unclean'
        ? electWithoutPlan(context, { target, wanted: request.replica, survey })
        : elect(context, { target, request }),
    )
  })
  return electionsDecision(context, results)
}

/** Elects each preferred replica that is active, in the ISR, and as healthy as the leader. */
export function decidePreferredLeaders(context: DecisionContext, health: BrokerHealth): Decision<null> {
  const records: MetadataRecord[] = []
  const cause = causeOf(context, 'preferred-leader', 'the preferred replica is in sync again')
  for (const topic of context.image.topics.values()) {
    for (const partition of topic.partitions) {
      const preferred = nonObserverReplicas(partition)[0]!
      if (partition.leader === null) continue
      if (reasonReplicaIsUnelectable(context.image, partition, preferred) !== null) continue
      if (wouldLoseLeadership(preferred, { partition, health })) continue
      const record = changeRecordIfDifferent({ topic, partition, cause }, { ...partition, leader: preferred })
      if (record !== null) records.push(record)
    }
  }
  return { records, response: null }
}

/** Leadership would move again if the preferred replica has a bad disk, or if a replica that reaches the leader does not reach it. */
function wouldLoseLeadership(
  preferred: NodeId,
  { partition, health }: { readonly partition: PartitionImage; readonly health: BrokerHealth },
): boolean {
  const wouldBeLost = (replica: NodeId): boolean =>
    health.isCutOffFrom(replica, preferred) && !health.isCutOffFrom(replica, partition.leader!)
  const hasBadDisk = health.isDiskFull(preferred) || health.sidelined(preferred) !== null
  return hasBadDisk || nonObserverReplicas(partition).some(wouldBeLost)
}

/** Whether some partition is led by another broker although its preferred replica is active (but possibly not in sync). */
export function hasLeaderImbalance(image: ClusterImage): boolean {
  for (const { partitions } of image.topics.values()) {
    for (const partition of partitions) {
      const preferred = nonObserverReplicas(partition)[0]!
      const { leader } = partition
      if (leader !== null && leader !== preferred && isBrokerActive(image.brokers.get(preferred))) return true
    }
  }
  return false
}

function elect(
  context: DecisionContext,
  { target, request }: { readonly target: TopicAndPartitionImage; readonly request: ElectLeaders },
): ElectionOutcome {
  const { partition } = target
  const isPreferred = request.election === 'preferred'
  const wanted = isPreferred ? nonObserverReplicas(partition)[0]! : request.replica!
  if (partition.leader === wanted) return { record: null }
  const problem = reasonReplicaIsUnelectable(context.image, partition, wanted)
  if (problem !== null) {
    const code = isPreferred ? 'PREFERRED_LEADER_NOT_AVAILABLE' : 'ELIGIBLE_LEADERS_NOT_AVAILABLE'
    return { error: { code, detail: `${describePartition(target)}: broker ${wanted} ${problem}` } }
  }
  const cause = causeOf(
    context,
    isPreferred ? 'preferred-leader' : 'operator',
    `an operator had ${isPreferred ? 'the preferred replica' : `broker ${wanted}`} elected`,
  )
  return { record: changeRecordIfDifferent({ ...target, cause }, { ...partition, leader: wanted }) }
}

function reasonReplicaIsUnelectable(
  image: ClusterImage,
  partition: PartitionImage,
  brokerId: NodeId,
): string | null {
  if (!partition.replicas.includes(brokerId)) {
    return `is none of its replicas [${partition.replicas.join(', ')}].`
  }
  if (partition.observers.includes(brokerId)) {
    return 'is an observer; promote it first (vltava partition promote), and wait until it has joined the ISR.'
  }
  const broker = image.brokers.get(brokerId)
  if (broker === undefined || broker.fenced) return 'is not alive; start it first.'
  if (broker.shuttingDown) return 'is stopping.'
  if (partition.isr.includes(brokerId)) return null
  const eligible = [
    ...partition.isr,
    ...elrMembersAwaitedAsLeader({ elr: partition.elr, tails: partition.droppedTails }),
  ]
  if (partition.leader === null && eligible.length === 0)
    return 'may lack acknowledged records, as may every replica. See what an unclean election would lose (vltava partition elect --all --unclean).'
  return partition.leader === null
    ? `lacks acknowledged records, or may lack some. Start one of the brokers [${eligible.join(', ')}], which have them all; ` +
        'only when none of them can come back, order an unclean election.'
    : 'is not in the ISR; wait until it has caught up.'
}
