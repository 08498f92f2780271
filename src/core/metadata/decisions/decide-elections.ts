// The elections that an operator orders, and the return of leadership to the preferred replicas.
//
// An unclean election must be requested explicitly, and is recorded as possible data loss (ADR 67). It usually takes two requests, and each
// begins with a *survey*, in which the replicas describe their logs. The first request returns a plan: the replica to elect, and what each
// other replica would lose. The second carries out the plan that the operator has accepted, unless the loss has grown meanwhile.
//
// Those two are `planUncleanElection` and `decidePlannedElections`. `decideElectLeaders` takes a single request, for a clean election or
// for an unclean one without a plan. Every unclean election picks its leader through `planUncleanElection` and `chooseLeader`, which
// returns either a replica or an error (the one with a `code`).
//
// After a survey, each replica has a `state`. It has `reported` its log, found it `unreadable`, is `down`, is `starting` (running but
// fenced), or is `silent` (active, but without a current report). Only `reported` and `silent` replicas pass `canLead`. A log is *more
// recent* if its last leader epoch is higher, or else if it is longer; replica-logs.ts has the exception for tiered logs.
//
// An *observer* is a replica that never joins the ISR, and the other replicas are *synchronous*. A *standby* is a node that copies every
// partition, but is no replica and has no vote.

import { plural, withOptions } from '../../../base/display.ts'
import { type ErrorName, VltavaError } from '../../../model/errors.ts'
import {
  type LeaderEpoch,
  type MetadataOffset,
  type NodeId,
  type PartitionIndex,
  partitionKey,
} from '../../../model/ids.ts'
import { electionCommand, promotionAdvice } from '../../../model/offline-cause.ts'
import { checkExistingTopicName } from '../../../model/topic-name.ts'
import type { ElectionPlan, LogReport, ReplicaOutcome } from '../../../model/unclean-election.ts'
import type { BrokerHealth } from '../broker-health.ts'
import {
  type ClusterImage,
  isBrokerActive,
  nonObserverReplicas,
  noSuchPartitionMessage,
  type PartitionImage,
  type TopicAndPartitionImage,
  topicNamed,
} from '../cluster-image.ts'
import { elrMembersAwaitedAsLeader } from '../eligible-replicas.ts'
import type { MetadataRecord } from '../metadata-records.ts'
import { changeRecordIfDifferent, electUnclean, type PartitionChanged } from '../partition-change.ts'
import { isBeingAdded } from '../reassignment.ts'
import {
  canLead,
  compareLogs,
  describeLogEnds,
  isReported,
  type LogSurvey,
  lastEpochOf,
  lostAtStart,
  mostRecentLog,
  predatesAcceptedLoss,
  type ReplicaLog,
  type ReportedLog,
  recordsLost,
  replicaLogs,
  standbyLogs,
} from '../replica-logs.ts'
import { awaitsComparison } from './decide-unclean-recovery.ts'
import {
  causeOf,
  type Decision,
  type DecisionContext,
  decisionOf,
  invalidRequest,
  type PartitionError,
} from './decision.ts'

export interface ElectLeaders {
  readonly topic: string
  /** Null means all partitions of the topic. */
  readonly partitions: readonly PartitionIndex[] | null
  /** `preferred`: the first replica. `replica`: a specific replica. `unclean`: a replica that may lack committed records. */
  readonly election: 'preferred' | 'replica' | 'unclean'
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
  const lacksReplica = request.election === 'replica' && request.replica === null
  const hasNeedlessReplica = request.election === 'preferred' && request.replica !== null
  if (lacksReplica || hasNeedlessReplica) {
    throw invalidRequest(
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
        : elect(context, target, request),
    )
  })
  return electionsDecision(context, results)
}

function elect(
  context: DecisionContext,
  target: TopicAndPartitionImage,
  request: ElectLeaders,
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

/** Elects each preferred replica that is active, in the ISR, and as healthy as the leader. */
export function decidePreferredLeaders(context: DecisionContext, health: BrokerHealth): Decision<null> {
  const records: MetadataRecord[] = []
  const cause = causeOf(context, 'preferred-leader', 'the preferred replica is in sync again')
  for (const topic of context.image.topics.values()) {
    for (const partition of topic.partitions) {
      const preferred = nonObserverReplicas(partition)[0]!
      if (partition.leader === null) continue
      if (reasonReplicaIsUnelectable(context.image, partition, preferred) !== null) continue
      if (wouldLoseLeadership(preferred, partition, health)) continue
      const record = changeRecordIfDifferent({ topic, partition, cause }, { ...partition, leader: preferred })
      if (record !== null) records.push(record)
    }
  }
  return { records, response: null }
}

/** Leadership would move again if the preferred replica has a bad disk, or if a replica that reaches the leader does not reach it. */
function wouldLoseLeadership(preferred: NodeId, partition: PartitionImage, health: BrokerHealth): boolean {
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

interface ElectionSelection {
  /** null: all topics. */
  readonly topic: string | null
  /** null: all partitions of the topic, as in every election. Without a topic, all that have no leader. */
  readonly partitions: readonly PartitionIndex[] | null
  /** The last partition of the previous page. Only the partitions after it, by topic name and index, are selected. */
  readonly after: { readonly topic: string; readonly partition: PartitionIndex } | null
}

interface UncleanElection {
  readonly target: TopicAndPartitionImage
  /** null chooses the most recent log. */
  readonly wanted: NodeId | null
  readonly survey: LogSurvey
}

/** Ordered by topic name and partition. */
export function* selectPartitions(
  image: ClusterImage,
  { topic: name, partitions, after }: ElectionSelection,
): Generator<TopicAndPartitionImage> {
  if (name === null && partitions !== null)
    throw invalidRequest('Partitions can be named only together with their topic.')
  const topics =
    name === null ? [...image.topics.values()] : [topicNamed(image, checkExistingTopicName(name))]
  const named = partitions && new Set(partitions)
  for (const topic of topics.sort((a, b) => (a.name < b.name ? -1 : 1))) {
    const missing = partitions?.find((index) => index >= topic.partitions.length)
    if (missing !== undefined)
      throw new VltavaError('UNKNOWN_TOPIC_OR_PARTITION', noSuchPartitionMessage(topic, missing))
    if (after !== null && topic.name < after.topic) continue
    const firstIndex = topic.name === after?.topic ? after.partition + 1 : 0
    for (const partition of topic.partitions.slice(firstIndex)) {
      const isSelected = named ? named.has(partition.partition) : name !== null || partition.leader === null
      if (isSelected) yield { topic, partition }
    }
  }
}

/**
 * Chooses the leader, and lists what each replica and standby would lose. A replica `isEligible` if it is known to have every acknowledged
 * record: it is in the ELR, and crash recovery has not truncated its log (`droppedTails`).
 */
export function planUncleanElection(
  image: ClusterImage,
  { target, wanted, survey }: UncleanElection,
): ElectionPlan & { readonly error: PartitionError | null } {
  const { topic, partition } = target
  const logs = partition.leader === null ? replicaLogs(image, target, survey) : []
  const standbys = partition.leader === null ? standbyLogs(image, target, survey) : []
  const choice =
    // An ELR member with an intact log runs, so a clean election is still possible. The controller compares the logs before it makes one.
    wanted === null && awaitsComparison(image, partition)
      ? refusal(
          target,
          'an eligible replica runs, and the controller is comparing the logs. Try again if it elects none, or name the replica to elect.',
          'ELECTION_NOT_NEEDED',
        )
      : chooseLeader(target, { logs, standbys }, wanted)
  const leader = 'code' in choice ? null : choice
  const outcomeOf = ({ log, ...replica }: ReplicaLog): ReplicaOutcome => ({
    ...replica,
    isEligible:
      partition.elr.includes(replica.brokerId) &&
      !partition.droppedTails.some(({ brokerId }) => brokerId === replica.brokerId),
    lastLeaderEpoch: log && lastEpochOf(log),
    logEndOffset: log?.logEndOffset ?? null,
    damagedRecords: log?.damagedRecords ?? null,
    lostRecords: log && leader?.log ? recordsLost(log, leader.log, partition) : null,
    lostAtStart: log && leader?.log ? lostAtStart(log, leader.log, partition) : undefined,
  })
  return {
    topic: topic.name,
    topicId: topic.topicId,
    partition: partition.partition,
    leaderEpoch: partition.leaderEpoch,
    leader: leader?.brokerId ?? null,
    replicas: logs.map(outcomeOf),
    standbys: standbys.length === 0 ? undefined : standbys.map(outcomeOf),
    error: 'code' in choice ? choice : null,
  }
}

/** Carries out each plan that the operator has seen, unless the new survey shows a worse outcome. */
export function decidePlannedElections(
  context: DecisionContext,
  plans: readonly ElectionPlan[],
  survey: LogSurvey,
): Decision<ElectLeadersResult> {
  const { image } = context
  if (new Set(plans.map(({ topicId, partition }) => partitionKey(topicId, partition))).size < plans.length)
    throw invalidRequest('The plans name a partition twice.')
  if (plans.some(({ leader }) => leader === null))
    throw invalidRequest('A plan without a leader cannot be carried out.')
  const results = plans.map((shown) => {
    const topic = image.topics.get(shown.topicId)
    const partition = topic?.partitions[shown.partition]
    if (topic === undefined || partition === undefined)
      return unknownPartitionResult(shown.partition, `${shown.topic}/${shown.partition} no longer exists.`)
    const target = { topic, partition }
    const plan = planUncleanElection(image, { target, wanted: shown.leader, survey })
    const change = plan.error === null ? changeForTheWorse(shown, plan) : null
    const problem = change && `${change} since the plan was made, so nothing was elected. Make a new plan.`
    const error = problem === null ? plan.error : refusal(target, problem)
    return electionResult(
      partition,
      error === null ? { record: electAsPlanned(context, target, plan) } : { error },
    )
  })
  return electionsDecision(context, results)
}

/**
 * Elects in a single request. The caller has seen no plan, so a named replica is refused if a running one has more, or may soon report
 * more.
 */
export function electWithoutPlan(context: DecisionContext, election: UncleanElection): ElectionOutcome {
  const { target, survey } = election
  const plan = planUncleanElection(context.image, election)
  if (plan.error !== null) return { error: plan.error }
  const logs = replicaLogs(context.image, target, survey)
  const { log } = logs.find(({ brokerId }) => brokerId === plan.leader)!
  const running = logs.filter(({ state }) => state !== 'down' && state !== 'unreadable')
  const awaited = running.find(({ state }) => state === 'starting' || state === 'silent')
  const copies = [...logs, ...standbyLogs(context.image, target, survey)]
  const longer = log && betterCopy(copies, log, target)
  const risk = longer
    ? `broker ${plan.leader} lacks the last ${recordsLost(longer.log, log, target.partition)} records of broker ${longer.brokerId}`
    : awaited !== undefined && running.length > 1 && `the log of broker ${awaited.brokerId} is not known yet`
  if (risk === false) return { record: electAsPlanned(context, target, plan) }
  const command = withOptions(electionCommand(plan.topic, plan.partition), ` --to ${plan.leader}`)
  const remedy = `To accept the loss, use admin.planUncleanElections, or "vltava ${command}".`
  return { error: refusal(target, `${risk}. ${remedy}`) }
}

/** The most recent of the logs that are more recent than this one, and have records that it lacks. */
function betterCopy(
  copies: readonly ReplicaLog[],
  log: LogReport,
  { partition }: TopicAndPartitionImage,
): ReportedLog | undefined {
  const better = copies
    .filter(isReported)
    .filter((other) => compareLogs(other.log, log) > 0 && recordsLost(other.log, log, partition) > 0)
  return mostRecentLog(better, partition)
}

/**
 * Finds a copy that has committed records which this log lacks. That can happen even if this log is the more recent one: a disk that was
 * rolled back to an old copy may have taken new writes since. A copy does not count if an earlier unclean election or forced recovery has
 * given up its records.
 *
 * The comparison asks whether the part that the two logs share ends below the copy's high watermark.
 */
function committedRival(
  copies: readonly ReplicaLog[],
  log: LogReport,
  { partition }: TopicAndPartitionImage,
): ReportedLog | undefined {
  return copies
    .filter(isReported)
    .filter((other) => !predatesAcceptedLoss(other, partition))
    .find(
      (other) =>
        other.log.logEndOffset - recordsLost(other.log, log, partition) <
        Math.min(other.log.highWatermark, other.log.logEndOffset),
    )
}

/**
 * Like `chooseReplica`, but refuses to give up records that a standby has, unless the operator names the replica to elect. The same holds
 * for the committed records of a replica that a reassignment is still adding, such as a standby that was just promoted.
 */
function chooseLeader(
  target: TopicAndPartitionImage,
  { logs, standbys }: Record<'logs' | 'standbys', readonly ReplicaLog[]>,
  wanted: NodeId | null,
): ReplicaLog | PartitionError {
  const choice = chooseReplica(target, logs, wanted)
  if (wanted !== null) return choice
  if ('code' in choice) {
    const standby = mostRecentLog(standbys.filter(isReported), target.partition)
    if (standby === undefined || lastEpochOf(standby.log) < 0 || logs.some(canLead)) return choice
    const { brokerId, log } = standby
    const offer = `Standby ${brokerId} has the records below offset ${log.logEndOffset}. If no replica can return, ${promotionAdvice(brokerId)}.`
    return { ...choice, detail: `${choice.detail} ${offer}` }
  }
  if (choice.log === null) return choice
  const added = logs.filter((one) => one !== choice && isBeingAdded(target.partition, one.brokerId))
  const better =
    betterCopy(standbys, choice.log, target) ?? committedRival([...standbys, ...added], choice.log, target)
  if (better === undefined) return choice
  const records = plural(recordsLost(better.log, choice.log, target.partition), 'record')
  const conflict = standbys.includes(better)
    ? `standby ${better.brokerId} has ${records} that broker ${choice.brokerId}, the best live replica, lacks. To keep them, ${promotionAdvice(better.brokerId)}${compareLogs(better.log, choice.log) > 0 ? '' : ` with --to ${better.brokerId}`}.`
    : `broker ${better.brokerId} has ${records} that broker ${choice.brokerId} lacks, although that has later writes. To keep them, name it (--to ${better.brokerId}).`
  return refusal(target, `${conflict} To give them up, name the replica to elect (--to ${choice.brokerId}).`)
}

/** Chooses the named replica if it can lead, or else the one with the most recent log. It refuses to choose among observers alone. */
function chooseReplica(
  target: TopicAndPartitionImage,
  logs: readonly ReplicaLog[],
  wanted: NodeId | null,
): ReplicaLog | PartitionError {
  const { leader } = target.partition
  if (leader !== null) {
    const problem = `broker ${leader} leads; an unclean election is only for a partition without a leader.`
    return refusal(target, problem, 'ELECTION_NOT_NEEDED')
  }
  if (wanted !== null) {
    const named = logs.find(({ brokerId }) => brokerId === wanted)
    if (named === undefined)
      return refusal(target, `broker ${wanted} is none of its replicas.`, 'INVALID_REQUEST')
    if (canLead(named)) return named
    const problem =
      named.state === 'unreadable'
        ? 'cannot open its log; name another replica'
        : 'is not alive; start it first'
    return refusal(target, `broker ${wanted} ${problem}.`)
  }
  const candidates = logs.filter(canLead)
  if (candidates.every(({ isObserver }) => isObserver)) return refusal(target, onlyObserversProblem(logs))
  // A running broker whose log is unknown may have the most records, so refuse instead of guessing.
  const unknown = logs.find(({ state }) => state === 'starting' || state === 'silent')
  if (unknown === undefined) return mostRecentLog(logs.filter(isReported), target.partition) ?? candidates[0]!
  const problem = unknown.state === 'starting' ? 'is starting' : 'has not reported its log'
  return refusal(
    target,
    `broker ${unknown.brokerId} ${problem}, and may have the most. Try again, or name the replica to elect.`,
  )
}

function onlyObserversProblem(logs: readonly ReplicaLog[]): string {
  const observers = logs.filter(canLead).map(({ brokerId }) => brokerId)
  if (observers.length > 0)
    return `none of its replicas that vote is alive; start one first, or name one of the observers [${observers.join(', ')}], which lag behind.`
  return logs.some(({ state }) => state === 'unreadable')
    ? 'none of its live replicas can open its log; start another one, or repair the log (vltava log verify).'
    : 'none of its replicas is alive; start one first.'
}

/**
 * Describes how the election has become worse than the plan that the operator accepted (`shown`); null if it has not. Besides a change of
 * the leader epoch or of the replicas, that is so if:
 * - the log of the chosen leader was known, and has changed or become unknown;
 * - another replica or a standby would lose more records than was shown, or a newly reported replica would lose some at its start;
 * - a replica that was down has returned, and has not reported its log yet.
 */
function changeForTheWorse(shown: ElectionPlan, now: ElectionPlan): string | null {
  if (now.leaderEpoch !== shown.leaderEpoch) return 'its leader or its replicas have changed'
  for (const replica of now.replicas) {
    const { brokerId, state, lostRecords } = replica
    const before = shown.replicas.find((other) => other.brokerId === brokerId)
    if (before === undefined) return `broker ${brokerId} has become a replica`
    if (brokerId === now.leader) {
      const isSame =
        replica.logEndOffset === before.logEndOffset &&
        replica.lastLeaderEpoch === before.lastLeaderEpoch &&
        (replica.damagedRecords ?? 0) <= (before.damagedRecords ?? 0)
      if (!isSame && before.state === 'reported')
        return `the log of broker ${brokerId} has changed or become unknown`
    } else if (lostRecords !== null) {
      if (lostRecords > (before.lostRecords ?? 0))
        return `broker ${brokerId} has reported ${lostRecords} records that broker ${now.leader} lacks`
      if (replica.lostAtStart !== undefined && before.state !== 'reported')
        return `broker ${brokerId} has reported records before the start of the log of broker ${now.leader}`
    } else if (before.state === 'down' && state !== 'down' && state !== 'unreadable') {
      return `broker ${brokerId} has returned`
    }
  }
  for (const { brokerId, lostRecords } of now.standbys ?? []) {
    const before = shown.standbys?.find((other) => other.brokerId === brokerId)
    if ((lostRecords ?? 0) > (before?.lostRecords ?? 0))
      return `standby ${brokerId} has reported ${lostRecords} records that broker ${now.leader} lacks`
  }
  return null
}

function electAsPlanned(
  context: DecisionContext,
  target: TopicAndPartitionImage,
  { leader, replicas }: ElectionPlan,
): PartitionChanged | null {
  const cause = causeOf(context, 'operator', `an operator ordered it; ${describeLogEnds(replicas)}`)
  return electUnclean({ ...target, cause }, leader!)
}

function refusal(
  target: TopicAndPartitionImage,
  problem: string,
  code: ErrorName = 'ELIGIBLE_LEADERS_NOT_AVAILABLE',
): PartitionError {
  return { code, detail: `${describePartition(target)}: ${problem}` }
}

/** Each partition gets either an error, or a record that changes its leader. A null record means that nothing has to change. */
type ElectionOutcome = { readonly error: PartitionError } | { readonly record: PartitionChanged | null }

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

interface ResultWithRecord {
  readonly result: PartitionElectionResult
  readonly record: PartitionChanged | null
}

function electionResult(partition: PartitionImage, outcome: ElectionOutcome): ResultWithRecord {
  const record = 'error' in outcome ? null : outcome.record
  const result = {
    partition: partition.partition,
    error: 'error' in outcome ? outcome.error : null,
    leader: (record ?? partition).leader,
    leaderEpoch: (record ?? partition).leaderEpoch,
    unclean: record?.cause.kind === 'unclean-election',
  }
  return { result, record }
}

function unknownPartitionResult(partition: PartitionIndex, detail: string): ResultWithRecord {
  const error = { code: 'UNKNOWN_TOPIC_OR_PARTITION', detail } as const
  return { result: { partition, error, leader: null, leaderEpoch: 0, unclean: false }, record: null }
}

function electionsDecision(
  context: DecisionContext,
  results: readonly ResultWithRecord[],
): Decision<ElectLeadersResult> {
  const { records, response } = decisionOf(
    context,
    results.flatMap(({ record }) => record ?? []),
  )
  return { records, response: { ...response, partitions: results.map(({ result }) => result) } }
}

function describePartition({ topic, partition }: TopicAndPartitionImage): string {
  const { isr, elr } = partition
  return `${topic.name}/${partition.partition} (ISR [${isr.join(', ')}], ELR [${elr.join(', ')}])`
}
