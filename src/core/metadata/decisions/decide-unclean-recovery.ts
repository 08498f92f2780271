// Decides the elections that the controller starts by itself although no live replica is known to be complete (ADR 67). It first asks the
// brokers for their logs, which is the survey, and waits a while for those that have not reported. There are three cases:
// - A partition awaits a comparison: an ELR member could lead, but its disk may be an old copy. decide-log-comparison.ts elects its leader.
// - Crash recovery has truncated the logs of all ELR members, which `droppedTails` lists. The longest log wins.
// - The topic has unclean.leader.election.enable. The most recent log wins, even if it lacks committed records.
import { valuesWhere } from '../../../base/layered-map.ts'
import type { NodeId } from '../../../model/ids.ts'
import {
  type ClusterImage,
  nonObserverReplicas,
  type PartitionImage,
  type TopicImage,
} from '../cluster-image.ts'
import {
  brokerEligibility,
  electLongestLog,
  electUnclean,
  type PartitionChanged,
  type TopicAndPartitionImage,
} from '../partition-change.ts'
import {
  canLead,
  describeLogEnds,
  isReported,
  type LogSurvey,
  lastEpochOf,
  mostRecentLog,
  type ReplicaLog,
  recordsLost,
  replicaLogs,
  standbyLogs,
} from '../replica-logs.ts'
import { topicConfigOf } from '../settings/topic-configs.ts'
import { electableReplicaWithLongestLog, electFromElr, type TruncatedLogEnd } from '../truncated-log-ends.ts'
import { awaitsComparison, electByComparison } from './decide-log-comparison.ts'
import { causeOf, type DecisionContext } from './decision.ts'

/** How long a broker that runs may take to open and report its logs. */
export const RUNNING_REPLICA_WAIT_MS = 300_000
/**
 * How long a comparison of the logs waits for running brokers while an ELR member could lead. If a replica misses the comparison and has
 * more records, it causes another comparison.
 */
export const COMPARISON_WAIT_MS = 1_000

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
