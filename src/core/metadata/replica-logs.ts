// Compares the logs that the replicas of a leaderless partition have reported, so that the controller can elect the best one and tell what
// the others would lose (ADR 67). A *survey* is the reports that the controller has collected. A log is *behind its objects* if it ends
// before the partition's records in the object store, or contradicts them. As leader, it would be loaded from the store.
//
// An *observer* is a replica that never joins the ISR, and the other replicas are *synchronous*. A *standby* is a node that copies every
// partition, but is no replica and has no vote.
import {
  type BrokerEpoch,
  type IncarnationId,
  type LeaderEpoch,
  type NodeId,
  type Offset,
  type PartitionKey,
  partitionKey,
} from '../../model/ids.ts'
import type { LogReport, ReplicaOutcome } from '../../model/unclean-election.ts'
import { discardableBelowEpoch } from './accepted-loss.ts'
import {
  type ClusterImage,
  isBrokerActive,
  type PartitionImage,
  type TopicAndPartitionImage,
} from './cluster-image.ts'

export interface BrokerLogReports {
  readonly brokerEpoch: BrokerEpoch
  /** `log` is null if it is too corrupt to open. */
  readonly logs: ReadonlyMap<
    PartitionKey,
    { readonly leaderEpoch: LeaderEpoch; readonly log: LogReport | null }
  >
}

export interface LogSurvey {
  readonly reports: ReadonlyMap<NodeId, BrokerLogReports>
  /** Whether the controller is in contact with a broker process, fenced or not. */
  readonly isRunning: (incarnationId: IncarnationId) => boolean
}

export interface ReplicaLog extends Pick<ReplicaOutcome, 'brokerId' | 'state' | 'isObserver'> {
  /** null unless the state is `reported`. The broker may instead be `down`, `starting`, up but `silent`, or find its log `unreadable`. */
  readonly log: LogReport | null
}

export type ReportedLog = ReplicaLog & { readonly log: LogReport }

/**
 * What is known of each replica, in replica order. A log cannot grow while its partition has no leader, and only a restart can
 * shorten it. So a report counts as long as both the leader epoch and the broker epoch are unchanged.
 */
export function replicaLogs(
  image: ClusterImage,
  { topic, partition }: TopicAndPartitionImage,
  { reports, isRunning }: LogSurvey,
  brokerIds = partition.replicas,
): readonly ReplicaLog[] {
  const key = partitionKey(topic.topicId, partition.partition)
  return brokerIds.map((brokerId): ReplicaLog => {
    const unknown = { brokerId, isObserver: partition.observers.includes(brokerId), log: null }
    const broker = image.brokers.get(brokerId)
    if (broker === undefined || broker.shuttingDown) return { ...unknown, state: 'down' }
    if (!isBrokerActive(broker))
      return { ...unknown, state: isRunning(broker.incarnationId) ? 'starting' : 'down' }
    const response = reports.get(brokerId)
    if (response?.brokerEpoch !== broker.brokerEpoch) return { ...unknown, state: 'silent' }
    const report = response.logs.get(key)
    if (report?.leaderEpoch !== partition.leaderEpoch) return { ...unknown, state: 'silent' }
    return { ...unknown, state: report.log === null ? 'unreadable' : 'reported', log: report.log }
  })
}

/** Like `replicaLogs`. No election can choose a standby, but its log shows what the replicas lack. */
export function standbyLogs(
  image: ClusterImage,
  target: TopicAndPartitionImage,
  survey: LogSurvey,
): readonly ReplicaLog[] {
  return replicaLogs(image, target, survey, image.standbys?.nodeIds ?? [])
}

export function isReported(replica: ReplicaLog): replica is ReportedLog {
  return replica.log !== null
}

/** Whether the broker can be elected, although its log may be unknown. */
export function canLead({ state }: ReplicaLog): boolean {
  return state === 'reported' || state === 'silent'
}

/** -1 for an empty log. */
export function lastEpochOf({ epochs, logStartOffset, logEndOffset }: LogReport): LeaderEpoch {
  return logEndOffset > logStartOffset ? (epochs.at(-1)?.epoch ?? -1) : -1
}

/**
 * Positive if `a` is more recent: by last leader epoch, then by length. Before both, a log that is behind its objects loses to one that is
 * not (OBJ-05).
 */
export function compareLogs(a: LogReport, b: LogReport): number {
  return (
    Number(b.isBehindObjects) - Number(a.isBehindObjects) ||
    lastEpochOf(a) - lastEpochOf(b) ||
    a.logEndOffset - b.logEndOffset
  )
}

/**
 * The replica with the most recent log, by `compareLogs`. Among logs with the same end, it takes those with the valid log start
 * (`validStartOffset`). Of those it prefers the least damaged log, then a synchronous replica, then the first in the list.
 */
export function mostRecentLog(
  replicas: readonly ReportedLog[],
  partition: PartitionImage,
): ReportedLog | undefined {
  const [latest] = replicas.toSorted((a, b) => compareLogs(b.log, a.log))
  if (latest === undefined) return undefined
  const equal = replicas.filter(({ log }) => compareLogs(log, latest.log) === 0)
  const startOffset = validStartOffset(equal, partition)
  return equal
    .filter(({ log }) => log.logStartOffset === startOffset)
    .sort(
      (a, b) => a.log.damagedRecords - b.log.damagedRecords || Number(a.isObserver) - Number(b.isObserver),
    )[0]
}

/**
 * Chooses the partition's log start offset, given logs with the same end. Each log's start comes from a deletion by some leader. A client
 * may have been told that this deletion succeeded, so the latest start normally wins (REP-44). Membership of the ELR proves nothing here,
 * because deletions go on below min.insync.replicas.
 *
 * But an unclean election or a forced recovery gives up deletions along with records. So the start of a log that has not followed that
 * decision does not count, even if it is the latest, unless none of them has followed it.
 */
function validStartOffset(equal: readonly ReportedLog[], partition: PartitionImage): Offset {
  const preferring = (
    logs: readonly ReportedLog[],
    test: (one: ReportedLog) => boolean,
  ): readonly ReportedLog[] => (logs.some(test) ? logs.filter(test) : logs)
  // Electing an observer would make it a synchronous replica, and a later log start alone is not worth that.
  const synchronous = preferring(equal, ({ isObserver }) => !isObserver)
  const current = preferring(synchronous, (one) => !predatesAcceptedLoss(one, partition))
  return Math.max(...current.map(({ log }) => log.logStartOffset))
}

/**
 * Whether the replica has neither rejoined the ISR nor copied a record since the last unclean election or forced recovery.
 * `discardableBelowEpoch` is the first leader epoch after that decision, or -1 if there was none, or if the replica has rejoined.
 */
export function predatesAcceptedLoss({ brokerId, log }: ReportedLog, partition: PartitionImage): boolean {
  return lastEpochOf(log) < discardableBelowEpoch(partition, brokerId)
}

/** The offsets at the start of a replica's log that it would delete to follow the leader; undefined if there are none. */
export function lostAtStart(
  replica: LogReport,
  leader: LogReport,
  partition: Pick<PartitionImage, 'remoteLog'>,
): ReplicaOutcome['lostAtStart'] {
  // The metadata holds the start of a tiered log, whichever replica leads.
  const startOffset = Math.max(replica.logStartOffset, partition.remoteLog?.range.endOffset ?? 0)
  const endOffset = Math.min(
    leader.logStartOffset,
    replica.logEndOffset - recordsLost(replica, leader, partition),
  )
  return startOffset < endOffset ? { startOffset, endOffset } : undefined
}

/** An upper bound of the offsets at the end of a replica's log that neither the leader nor the object store has. */
export function recordsLost(
  replica: LogReport,
  leader: LogReport,
  { remoteLog }: Pick<PartitionImage, 'remoteLog'>,
): number {
  const keptBelow = Math.max(
    replica.logStartOffset,
    remoteLog?.range.endOffset ?? 0,
    leader.isBehindObjects ? 0 : commonEndOffset(replica, leader),
  )
  return Math.max(0, replica.logEndOffset - keptBelow)
}

/** The offset below which the leader has, or has deleted, every record of the replica. */
function commonEndOffset(replica: LogReport, leader: LogReport): Offset {
  const common = replica.epochs.findLast(({ epoch }) => leader.epochs.some((entry) => entry.epoch === epoch))
  if (common !== undefined)
    return Math.min(endOfEpoch(replica, common.epoch), endOfEpoch(leader, common.epoch))
  // The logs share no leader epoch. If all of the leader's epochs are later than the replica's last, the leader's log came later, and its
  // start counts as a deletion of the replica's earlier records. Otherwise no record is known to be common.
  return lastEpochOf(replica) < (leader.epochs[0]?.epoch ?? -1) ? leader.logStartOffset : 0
}

function endOfEpoch({ epochs, logEndOffset }: LogReport, epoch: LeaderEpoch): Offset {
  return epochs.find((entry) => entry.epoch > epoch)?.startOffset ?? logEndOffset
}

/** For the cause of an election, which `vltava explain` shows. */
export function describeLogEnds(
  replicas: readonly Pick<ReplicaOutcome, 'brokerId' | 'state' | 'logEndOffset'>[],
): string {
  const ends = replicas.map(({ brokerId, state, logEndOffset }) => `${brokerId}: ${logEndOffset ?? state}`)
  return `log ends ${ends.join(', ')}`
}
