// Manual and preferred leader elections. An unclean one must be requested explicitly, and is recorded as possible data loss.
import type { ErrorName } from '../../model/error-codes.ts'
import { VltavaError } from '../../model/errors.ts'
import type { LeaderEpoch, MetadataOffset, NodeId, PartitionIndex } from '../../model/ids.ts'
import { checkExistingTopicName } from '../../model/topic-name.ts'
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
import {
  changeRecordIfDifferent,
  electUnclean,
  type PartitionChanged,
  type TopicAndPartitionImage,
} from '../partition-change.ts'
import { electableReplicaWithLongestLog, elrMembersAwaitedAsLeader } from '../truncated-log-ends.ts'
import { causeOf, type Decision, type DecisionContext, type PartitionError } from './decision.ts'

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

interface PartitionElectionResult {
  readonly partition: PartitionIndex
  /** Null if the requested replica is now the leader. */
  readonly error: PartitionError | null
  readonly leader: NodeId | null
  readonly leaderEpoch: LeaderEpoch
  readonly unclean: boolean
}

export interface ElectLeadersResult {
  readonly metadataOffset: MetadataOffset
  readonly partitions: readonly PartitionElectionResult[]
}

export function decideElectLeaders(
  context: DecisionContext,
  request: ElectLeaders,
): Decision<ElectLeadersResult> {
  const { image } = context
  const topic = topicNamed(image, checkExistingTopicName(request.topic))
  if ((request.election === 'replica') !== (request.replica !== null) && request.election !== 'unclean') {
    throw new VltavaError(
      'INVALID_REQUEST',
      'A replica must be named to elect it, and must not be named to elect the preferred one.',
    )
  }
  const records: MetadataRecord[] = []
  // Deduplicate the partitions, or two records would claim the same partition epoch.
  const wanted = new Set(request.partitions ?? topic.partitions.map(({ partition }) => partition))
  const partitions = [...wanted].map((index) => {
    const partition = topic.partitions[index]
    if (partition === undefined) {
      const error = {
        code: 'UNKNOWN_TOPIC_OR_PARTITION',
        detail: noSuchPartitionMessage(topic, index),
      } as const
      return { partition: index, error, leader: null, leaderEpoch: 0, unclean: false }
    }
    const outcome = elect(context, { target: { topic, partition }, request })
    const record = 'error' in outcome ? null : outcome.record
    if (record !== null) records.push(record)
    return {
      partition: index,
      error: 'error' in outcome ? outcome.error : null,
      leader: (record ?? partition).leader,
      leaderEpoch: (record ?? partition).leaderEpoch,
      unclean: record?.cause.kind === 'unclean-election',
    }
  })
  const metadataOffset = records.length === 0 ? image.metadataOffset : context.nextOffset
  return { records, response: { metadataOffset, partitions } }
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

/** Leadership would move again if the preferred replica's disk is full, or if it cannot reach a replica that the leader can. */
function wouldLoseLeadership(
  preferred: NodeId,
  { partition, health }: { readonly partition: PartitionImage; readonly health: BrokerHealth },
): boolean {
  const isCutOffFrom = (voter: NodeId): boolean =>
    health.bothReportUnreachable(preferred, voter) && !health.bothReportUnreachable(partition.leader!, voter)
  return health.isDiskFull(preferred) || nonObserverReplicas(partition).some(isCutOffFrom)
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

type ElectionOutcome = { readonly error: PartitionError } | { readonly record: PartitionChanged | null }

function elect(
  context: DecisionContext,
  { target, request }: { readonly target: TopicAndPartitionImage; readonly request: ElectLeaders },
): ElectionOutcome {
  if (request.election === 'unclean') return electUncleanly(context, { target, wanted: request.replica })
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

/**
 * Elects a leader that may lack committed records; a replica known to have them all would already be leader. Among replicas whose
 * logs were truncated by crash recovery, prefers the longest log.
 */
function electUncleanly(
  context: DecisionContext,
  { target, wanted }: { readonly target: TopicAndPartitionImage; readonly wanted: NodeId | null },
): ElectionOutcome {
  const { partition } = target
  const reject = (code: ErrorName, problem: string): ElectionOutcome => ({
    error: { code, detail: `${describePartition(target)}: ${problem}` },
  })
  if (partition.leader !== null) {
    const problem = `broker ${partition.leader} leads; an unclean election is only for a partition without a leader.`
    return reject('ELECTION_NOT_NEEDED', problem)
  }
  if (wanted !== null && !partition.replicas.includes(wanted)) {
    return reject('INVALID_REQUEST', `broker ${wanted} is none of its replicas.`)
  }
  const isActive = (brokerId: NodeId): boolean => isBrokerActive(context.image.brokers.get(brokerId))
  const { elr, droppedTails: tails } = partition
  const replicas = nonObserverReplicas(partition)
  const leader =
    wanted ??
    electableReplicaWithLongestLog({ replicas, elr, tails, mayLead: isActive }) ??
    replicas.find(isActive) ??
    null
  if (leader === null || !isActive(leader)) {
    const observers = partition.observers.filter(isActive)
    const orObserver =
      observers.length === 0
        ? ''
        : `, or name one of the observers [${observers.join(', ')}], which lag behind`
    const what =
      wanted === null
        ? `none of its replicas${observers.length === 0 ? '' : ' that vote'} is alive; start one first${orObserver}.`
        : `broker ${wanted} is not alive; start it first.`
    return reject('ELIGIBLE_LEADERS_NOT_AVAILABLE', what)
  }
  const cause = causeOf(context, 'operator', 'an operator ordered it')
  return { record: electUnclean({ ...target, cause }, leader) }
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
  return partition.leader === null
    ? `lacks acknowledged records, or may lack some. Start one of the brokers [${eligible.join(', ')}], which have them all; ` +
        'only when none of them can come back, order an unclean election.'
    : 'is not in the ISR; wait until it has caught up.'
}

function describePartition({ topic, partition }: TopicAndPartitionImage): string {
  const { isr, elr } = partition
  return `${topic.name}/${partition.partition} (ISR [${isr.join(', ')}], ELR [${elr.join(', ')}])`
}
