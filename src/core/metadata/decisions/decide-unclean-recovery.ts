// Decides the elections that the controller starts by itself although no live replica is known to be complete (ADR 67). It first asks the
// brokers for their logs, which is the survey, and waits a while for those that have not reported. There are three cases:
// - A partition awaits a comparison: an ELR member could lead, but its disk may be an old copy. `electByComparison` elects its leader.
// - Crash recovery has truncated the logs of all ELR members, which `droppedTails` lists. The longest log wins.
// - The topic has unclean.leader.election.enable. The most recent log wins, even if it lacks committed records.
//
// A disk that was restored from an old snapshot looks like one that crashed. So the controller compares the logs when a broker returns from
// an unclean stop, and when a broker reports a *conflict*: a leader lacks records that another replica has (ADR 92). Such an election
// accepts no loss, so it permits no replica to discard a committed record. A pending comparison needs no record of its own: a partition
// awaits one while it has no leader although an ELR member could lead.
//
// An *observer* is a replica that never joins the ISR, and becomes a *synchronous* one if it is elected. A *standby* is a node that copies
// every partition, but is no replica and has no vote.
//
// The *most recent* log has the latest last leader epoch, and then the highest end offset. But a log that ends before the partition's
// records in the object store, or contradicts them (`isBehindObjects`), loses to any other. `recordsLost(a, b)` bounds the offsets at the
// end of log a that neither log b nor the object store has, so 0 means that b contains a.
import { valuesWhere } from '../../../base/layered-map.ts'
import { type LeaderEpoch, type NodeId, type Offset, partitionKey } from '../../../model/ids.ts'
import type { LogConflict, LogReport } from '../../../model/unclean-election.ts'
import {
  type ClusterImage,
  nonObserverReplicas,
  type PartitionImage,
  partitionOf,
  type TopicAndPartitionImage,
  type TopicImage,
  type TruncatedLogEnd,
} from '../cluster-image.ts'
import { electableReplicaWithLongestLog, electFromElr } from '../eligible-replicas.ts'
import type { MetadataRecord } from '../metadata-records.ts'
import {
  type BrokerEligibility,
  brokerEligibility,
  changePartition,
  electAsOnlyIsrMember,
  electLongestLog,
  electUnclean,
  type PartitionChanged,
} from '../partition-change.ts'
import {
  canLead,
  compareLogs,
  describeLogEnds,
  isReported,
  type LogSurvey,
  lastEpochOf,
  mostRecentLog,
  predatesAcceptedLoss,
  type ReplicaLog,
  type ReportedLog,
  recordsLost,
  replicaLogs,
  standbyLogs,
} from '../replica-logs.ts'
import { topicConfigOf } from '../settings/topic-configs.ts'
import { causeOf, type DecisionContext } from './decision.ts'

/** How long a broker that runs may take to open and report its logs. */
export const RUNNING_REPLICA_WAIT_MS = 300_000
/**
 * How long a comparison of the logs waits for running brokers while an ELR member could lead. If a replica misses the comparison and has
 * more records, it causes another comparison.
 */
const COMPARISON_WAIT_MS = 1_000

export interface RecoveryWait {
  /** The time since the partition first had a replica to elect. */
  readonly waitedMs: number
  /** unclean.leader.election.wait.ms */
  readonly downWaitMs: number
}

/** The leaderless partitions for which the controller may choose a leader once it has compared their logs. */
export function* recoverablePartitions(image: ClusterImage): Generator<TopicAndPartitionImage> {
  const { mayLead } = brokerEligibility(image)
  for (const topic of valuesWhere(image.topics, lacksLeader)) {
    let allowsUnclean: boolean | null = null
    for (const partition of topic.partitions) {
      if (partition.leader !== null) continue
      allowsUnclean ??= topicConfigOf(topic.configs).uncleanLeaderElection
      if (
        awaitsComparison(image, partition) ||
        (allowsUnclean ? nonObserverReplicas(partition).some(mayLead) : longestInElr(image, partition))
      )
        yield { topic, partition }
    }
  }
}

function lacksLeader({ partitions }: TopicImage): boolean {
  return partitions.some(({ leader }) => leader === null)
}

/** Whether a replica whose log is unknown may still report it in time. A `silent` replica's broker runs, but has not reported yet. */
export function waitsFor({ state }: ReplicaLog, { waitedMs, downWaitMs }: RecoveryWait): boolean {
  if (state === 'down') return waitedMs < downWaitMs
  const isRunning = state === 'starting' || state === 'silent'
  return isRunning && waitedMs < Math.max(downWaitMs, RUNNING_REPLICA_WAIT_MS)
}

/** Elects the leader of one of the `recoverablePartitions`; null while it must wait. */
export function recoverPartition(
  context: DecisionContext,
  target: TopicAndPartitionImage,
  { survey, ...wait }: RecoveryWait & { readonly survey: LogSurvey },
): PartitionChanged | null {
  const { image } = context
  const { partition } = target
  const logs = replicaLogs(image, target, survey)
  const mayGrow = logs.some((replica) => waitsFor(replica, wait))
  if (awaitsComparison(image, partition)) {
    const isEarly = wait.waitedMs < COMPARISON_WAIT_MS
    if (isEarly && logs.some(({ state }) => state === 'starting' || state === 'silent')) return null
    return electByComparison(context, target, { logs, standbys: standbyLogs(image, target, survey), mayGrow })
  }
  if (mayGrow) return null
  const ends = describeLogEnds(logs.map((one) => ({ ...one, logEndOffset: one.log?.logEndOffset ?? null })))
  const longest = longestInElr(image, partition)
  if (longest !== null) {
    const change = {
      ...target,
      brokers: brokerEligibility(image),
      cause: causeOf(context, 'longest-log', ends),
    }
    return electLongestLog(change, longerReplica(partition, logs, longest.brokerId) ?? longest)
  }
  const leader = chooseUncleanLeader(partition, logs)
  const cause = causeOf(context, 'unclean-election', `unclean.leader.election.enable is set; ${ends}`)
  return leader === undefined ? null : electUnclean({ ...target, cause }, leader)
}

/** The ELR member with the longest log, if it could only be elected as a last resort because crash recovery has truncated it; else null. */
function longestInElr(
  image: ClusterImage,
  { replicas, elr, droppedTails }: PartitionImage,
): TruncatedLogEnd | null {
  const { mayLead } = brokerEligibility(image)
  return electFromElr({ replicas, elr, tails: droppedTails, mayLead })?.longestTruncatedLog ?? null
}

/**
 * Finds a replica with a longer log than `inElr`, the best ELR member. A replica outside the ELR may still have the batch that crash
 * recovery cut from the ELR's logs. It wins only if its log contains all of that member's log. A later last epoch is not enough, because it
 * can belong to uncommitted records that stand in place of committed ones. An observer would become a synchronous replica, so its high
 * watermark must also show that the further records were committed.
 */
function longerReplica(
  partition: PartitionImage,
  logs: readonly ReplicaLog[],
  inElr: NodeId,
): TruncatedLogEnd | null {
  const base = logs.find(({ brokerId }) => brokerId === inElr)?.log ?? null
  if (base === null) return null
  const best = mostRecentLog(
    logs
      .filter(isReported)
      .filter(
        ({ log, isObserver }) =>
          !log.isBehindObjects &&
          (isObserver ? log.highWatermark : log.logEndOffset) > base.logEndOffset &&
          recordsLost(base, log, partition) === 0,
      ),
    partition,
  )
  if (best === undefined) return null
  return { brokerId: best.brokerId, leaderEpoch: lastEpochOf(best.log), endOffset: best.log.logEndOffset }
}

/**
 * Chooses the leader of an unclean election; undefined if the partition must wait. It needs a synchronous replica that can lead, and takes
 * the first of these:
 * 1. The most recent reported log, if it has a record.
 * 2. A synchronous replica that can lead but whose log is unknown, since that log may have records. The best is the ELR member that kept
 *    the most in crash recovery, and the next best is one in `lastKnownElr`, which lists former members of the ISR and the ELR.
 * 3. An empty log, unless a replica in `lastKnownElr` has not reported. After a lost disk or a forced recovery, that replica has the only
 *    copy.
 */
function chooseUncleanLeader(partition: PartitionImage, logs: readonly ReplicaLog[]): NodeId | undefined {
  const synchronous = logs.filter((replica) => canLead(replica) && !replica.isObserver)
  if (synchronous.length === 0) return undefined
  const best = mostRecentLog(logs.filter(isReported), partition)
  if (best !== undefined && lastEpochOf(best.log) >= 0) return best.brokerId
  const unknown = synchronous.filter(({ log }) => log === null).map(({ brokerId }) => brokerId)
  const { replicas, elr, droppedTails: tails, lastKnownElr } = partition
  return (
    electableReplicaWithLongestLog({ replicas, elr, tails, mayLead: (id) => unknown.includes(id) }) ??
    unknown.find((brokerId) => lastKnownElr.includes(brokerId)) ??
    unknown[0] ??
    (logs.some(({ brokerId, log }) => log === null && lastKnownElr.includes(brokerId))
      ? undefined
      : best?.brokerId)
  )
}

/** With this, a change of a partition elects no leader. */
const NOBODY: BrokerEligibility = { serves: () => false, mayLead: () => false }

export function awaitsComparison(image: ClusterImage, partition: PartitionImage): boolean {
  return partition.leader === null && intactElrLeader(image, partition, []) !== null
}

/**
 * Takes the leader from each partition for which a broker reports a conflict, so that the logs stand still and can be compared. A conflict
 * is proven if the reporting broker itself has committed records that the leader lacks.
 * @param report `earlier` are the records of the same batch. A partition that they change waits for the next heartbeat.
 */
export function suspendLeaders(
  context: DecisionContext,
  report: {
    readonly brokerId: NodeId
    readonly conflicts: readonly LogConflict[]
    readonly earlier: readonly MetadataRecord[]
  },
): PartitionChanged[] {
  const { image } = context
  const { mayLead } = brokerEligibility(image)
  const changed = new Set(
    report.earlier.flatMap((one) => ('partition' in one ? partitionKey(one.topicId, one.partition) : [])),
  )
  return report.conflicts.flatMap((conflict) => {
    const { topicId, leaderEpoch, replicaId } = conflict
    const partition = partitionOf(image, conflict)
    const key = partitionKey(topicId, conflict.partition)
    if (partition?.leaderEpoch !== leaderEpoch || partition.leader === null || changed.has(key)) return []
    const isProven = replicaId === report.brokerId
    if (!isProven && !mayLead(replicaId)) return []
    changed.add(key)
    const records = isProven ? 'committed records' : 'records from before an unclean stop'
    const detail = `broker ${replicaId} has ${records} that leader ${partition.leader} lacks, so the logs are compared`
    const cause = causeOf(context, 'unclean-restart', detail)
    return changePartition({ topic: image.topics.get(topicId)!, partition, brokers: NOBODY, cause }) ?? []
  })
}

interface ComparedLogs {
  readonly logs: readonly ReplicaLog[]
  /** A standby's log can prove that a replica lacks committed records, but a standby cannot be elected. */
  readonly standbys?: readonly ReplicaLog[]
  /** Whether a replica whose log is unknown may still report it in time. */
  readonly mayGrow: boolean
}

/**
 * Removes the replicas that lack committed records from the ELR, and elects a replica whose log contains the committed records of the
 * others. If there is no such replica, the partition waits for the rest of its ELR, or else for an unclean election.
 *
 * An ELR member is intact unless crash recovery has cut off the end of its log (`droppedTails`). A replica is distrusted once another log,
 * the witness, proves that it lacks committed records. A log's `refusedLeader` is the last leader, if that replica has found that the
 * leader lacks such records.
 *
 * The first of these cases applies:
 * 1. An intact ELR member that is not distrusted can lead. It wins, unless another log continues its log, or has the valid log start.
 * 2. Some other ELR member is not distrusted. The ordinary election decides.
 * 3. Once no further report is awaited, the most recent log wins among those that are not distrusted and contain all logs of the ELR.
 * @returns null if nothing can change yet
 */
function electByComparison(
  context: DecisionContext,
  target: TopicAndPartitionImage,
  { logs, standbys = [], mayGrow }: ComparedLogs,
): PartitionChanged | null {
  const { image } = context
  const { partition } = target
  const isEligible = ({ brokerId }: ReplicaLog): boolean => partition.elr.includes(brokerId)
  const reported = logs.filter(isReported).sort((a, b) => Number(isEligible(b)) - Number(isEligible(a)))
  // The `witnesses` are the replicas whose logs count, and `evidence` adds those of the standbys. `complete` are the witnesses against
  // which there is no proof, and only they can displace an ELR member.
  const witnesses = reported.filter((replica) => !isOverruled(partition, replica))
  const evidence = [
    ...witnesses,
    ...standbys.filter(isReported).filter((one) => !isOverruled(partition, one)),
  ]
  const distrusted = logs
    .filter((replica) => evidence.some(({ log }) => lacksCommitted(partition, replica, log)))
    .map(({ brokerId }) => brokerId)
  const complete = witnesses.filter(({ brokerId }) => !distrusted.includes(brokerId))
  const ends = describeLogEnds(
    [...logs, ...standbys].map((one) => ({ ...one, logEndOffset: one.log?.logEndOffset ?? null })),
  )
  // The ELR members that the comparison has shown to lack committed records.
  const exposed = partition.elr.filter((brokerId) => distrusted.includes(brokerId))
  const finding = exposed.length === 0 ? '' : `, and [${exposed.join(', ')}] lack committed records`
  const cause = causeOf(context, 'unclean-restart', `the logs were compared${finding}; ${ends}`)
  const change = { ...target, brokers: brokerEligibility(image), distrusted, cause }

  // Case 1.
  const inElr = intactElrLeader(image, partition, distrusted)
  if (inElr !== null) {
    const base = reported.find(({ brokerId }) => brokerId === inElr)
    // Two intact ELR members vouch for each other, so no other replica competes with them. What both lack was not committed, and clients
    // may have been told that it is lost.
    const intact = complete.filter(
      (one) => isEligible(one) && !partition.droppedTails.some(({ brokerId }) => brokerId === one.brokerId),
    )
    const rivals = intact.length > 1 ? intact : complete
    const longer =
      base &&
      mostRecentLog(
        rivals.filter((other) => continues(partition, other, base.log)),
        partition,
      )
    const best = longer ?? (base && withValidStart(partition, base, intact))
    return electAsOnlyIsrMember(change, best?.brokerId ?? inElr)
  }
  // Case 2. Remove the exposed members, and apply the ordinary rules to the rest.
  if (exposed.length < partition.elr.length) return changePartition(change)
  if (mayGrow) return null
  // Case 3. Every ELR member lacks committed records. But they may have committed others on their own, beyond the high watermarks that they
  // have checkpointed. So the winner must also contain each of their logs.
  const containsElr = (candidate: ReportedLog): boolean =>
    logs
      .filter(isEligible)
      .every(({ log }) => log !== null && recordsLost(log, candidate.log, partition) === 0)
  const winner = mostRecentLog(complete.filter(containsElr), partition)
  return winner === undefined ? changePartition(change) : electAsOnlyIsrMember(change, winner.brokerId)
}

/** The intact ELR member that could lead now, leaving out the distrusted ones; null if there is none. */
function intactElrLeader(
  image: ClusterImage,
  { replicas, elr, droppedTails: tails }: PartitionImage,
  distrusted: readonly NodeId[],
): NodeId | null {
  const { mayLead } = brokerEligibility(image)
  const found = electFromElr({ replicas, elr: elr.filter((id) => !distrusted.includes(id)), tails, mayLead })
  return found?.longestTruncatedLog === null ? found.leader : null
}

/**
 * Whether an unclean election or a forced recovery has given up this log, whose records must then not come back. That is so if the replica
 * has neither rejoined the ISR nor copied a record since that decision. A log with a `refusedLeader` is exempt.
 */
function isOverruled(partition: PartitionImage, replica: ReportedLog): boolean {
  return replica.log.refusedLeader === undefined && predatesAcceptedLoss(replica, partition)
}

/**
 * Replaces `base` by an eligible log with the same end, if that one has the valid log start. An old snapshot of a quiet partition ends like
 * the other logs, but still has the records that were deleted since.
 */
function withValidStart(
  partition: PartitionImage,
  base: ReportedLog,
  eligible: readonly ReportedLog[],
): ReportedLog {
  const equal = eligible.filter(({ log }) => compareLogs(log, base.log) === 0)
  const best = mostRecentLog([base, ...equal], partition)!
  return best.log.logStartOffset === base.log.logStartOffset ? base : best
}

/**
 * Whether the witness, another copy of the partition, proves that a replica lacks committed records. Two logs that have the same leader
 * epoch at an offset agree up to that offset, so it is enough to check the witness's last committed record.
 */
function lacksCommitted(
  { remoteLog }: PartitionImage,
  { brokerId, log }: ReplicaLog,
  witness: LogReport,
): boolean {
  if (witness.refusedLeader === brokerId) return true
  // A witness proves nothing if it is empty, or if it ends before the partition's records in the object store or contradicts them.
  if (log === null || witness.isBehindObjects || lastEpochOf(witness) < 0) return false
  const offset = Math.min(witness.highWatermark, witness.logEndOffset) - 1
  // The replica need not have a record that it has deleted, or that the object store has.
  if (offset < Math.max(log.logStartOffset, remoteLog?.range.endOffset ?? 0)) return false
  if (offset >= log.logEndOffset) return true
  const [own, committed] = [epochAt(log, offset), epochAt(witness, offset)]
  return own !== undefined && committed !== undefined && own !== committed
}

function epochAt({ epochs }: LogReport, offset: Offset): LeaderEpoch | undefined {
  return epochs.findLast(({ startOffset }) => startOffset <= offset)?.epoch
}

/**
 * Whether a replica has all of `base` and more, and so should lead instead. Its further records may be committed although no high watermark
 * shows it, because high watermarks are checkpointed late. That is no proof, so the replica does not qualify if it has more damage, would
 * bring deleted records back, or is an observer.
 */
function continues(partition: PartitionImage, { log, isObserver }: ReportedLog, base: LogReport): boolean {
  return (
    !isObserver &&
    !log.isBehindObjects &&
    log.damagedRecords <= base.damagedRecords &&
    log.logStartOffset >= base.logStartOffset &&
    log.logEndOffset > base.logEndOffset &&
    recordsLost(base, log, partition) === 0
  )
}
