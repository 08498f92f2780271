// Describes the problems of this broker's logs as findings for the health check, each with a message and advice for the operator. It does
// no I/O: the startup, a read or the scrubber, which verifies every log periodically, has already found them.
//
// A *standby* is a node that copies every partition without being a replica.
// In a *forced recovery*, an operator restarts a cluster that has lost its quorum from one node, and gives up what only the others had.

import { operand, shellQuote } from '../../base/display.ts'
import { messageWithCauses } from '../../base/errors.ts'
import {
  hostsOf,
  isBrokerActive,
  isStandbyNode,
  type PartitionImage,
} from '../../core/metadata/cluster-image.ts'
import { isGivenUpTail } from '../../io/storage/directory/log-copies.ts'
import type { LogScrub } from '../../io/storage/partition-log/log-scrub.ts'
import { type NodeId, partitionKey, partitionOfKey, type TopicId } from '../../model/ids.ts'
import { electionCommand } from '../../model/offline-cause.ts'
import { deleteRecordsCommand, type NodeFinding } from '../../model/problems.ts'
import { isInternalTopicName } from '../../model/topic-name.ts'
import type { Partition } from '../partition/partition.ts'
import type { HostingContext } from '../partition/partition-registry.ts'
import { acceptLossCommand } from './record-loss.ts'

const PATHS_SHOWN_MAX = 5

export function* logProblems(
  context: HostingContext,
  scrub: LogScrub,
  startupTopics: ReadonlySet<TopicId>,
): Iterable<NodeFinding> {
  yield* conflictProblems(context)
  yield* damageProblems(context)
  yield* readProblems(context, scrub)
  yield* unusedLogProblems(context, startupTopics)
  yield* savedTailProblems(context)
}

/** A conflict means that a leader lacks committed records of this broker's replica, which refuses to truncate them. */
function* conflictProblems({ nodeId, registry }: HostingContext): Iterable<NodeFinding> {
  for (const [key, { leaderId, offset, highWatermark }] of registry.conflicts.refusals) {
    const { topicId, partition } = partitionOfKey(key)
    const topic = registry.appliedImage.topics.get(topicId)
    if (topic === undefined) continue
    const isOffline = topic.partitions[partition]?.leader === null
    const isStandby = isStandbyNode(registry.appliedImage, nodeId)
    yield {
      code: 'logs-conflict',
      message: `${isStandby ? 'Standby' : 'Broker'} ${nodeId} keeps committed records of ${topic.name}/${partition} that broker ${leaderId} lacked as leader, at offsets ${offset} to ${highWatermark - 1}`,
      advice: `A disk was probably rolled back. ${conflictAdvice(nodeId, { isOffline, isStandby })}`,
      command: isOffline ? electionCommand(topic.name, partition) : undefined,
      topics: [topic.name],
      subject: { partition },
    }
  }
}

function conflictAdvice(
  nodeId: NodeId,
  { isOffline, isStandby }: Record<'isOffline' | 'isStandby', boolean>,
): string {
  if (!isOffline) return 'The active controller compares the logs by itself.'
  return isStandby
    ? `Start the replicas that are down. If the partition stays offline, keep these records with \`vltava standby promote ${nodeId}\`, and then elect it with \`--to ${nodeId}\`.`
    : 'Start the replicas that are down. If the partition stays offline, no log contains the others: save what you need with `vltava log dump PATH --records`, and choose a log with `--to`.'
}

/**
 * Logs with corrupt records, or else with a gap: offsets that are neither in the object store nor on the disk. The advice depends on where
 * a copy could come from: another replica, only a standby, or nowhere. A gap on a leader that nobody can replace has its own.
 */
function* damageProblems({ nodeId, registry }: HostingContext): Iterable<NodeFinding> {
  const { topics, brokers } = registry.appliedImage
  for (const { topicId, partition } of registry.damagedLogs) {
    const topic = topics.get(topicId)
    const replicas = topic?.partitions[partition]?.replicas
    if (topic === undefined || replicas === undefined) continue
    const hosted = registry.find(partitionKey(topicId, partition))
    const [range] = hosted?.log.health.corruptRanges ?? []
    const damage =
      range === undefined
        ? 'lacks records between the object store and its disk'
        : `has corrupt records at offsets ${range.offset} to ${range.endOffset - 1}`
    const finding = {
      code: 'logs-damaged',
      message: `The replica of ${topic.name}/${partition} on broker ${nodeId} ${damage}`,
      command: `topic describe ${operand(shellQuote(topic.name))}`,
      topics: [topic.name],
      subject: { partition },
    } as const
    // A leader with an in-sync follower is about to be replaced, and then copies the records.
    const isGapOnLeader =
      range === undefined &&
      hosted?.leader &&
      topic.partitions[partition]!.isr.length === 1 &&
      replicas.every((id) => isBrokerActive(brokers.get(id)))
    const gapOverride = isGapOnLeader && { advice: gapAdvice(topic.name, hosted) }
    const replicasAndStandbys = hostsOf(registry.appliedImage, topic.partitions[partition]!)
    const fromStandby = replicasAndStandbys.length > replicas.length && range !== undefined
    yield replicas.length > 1
      ? {
          ...finding,
          advice:
            'The broker copies them from another replica or a standby by itself, so start the brokers that are down, and keep their disks. If all replicas run and this stays, none has the records: restore them from a backup under a new topic name.',
          ...gapOverride,
        }
      : {
          ...finding,
          advice: fromStandby
            ? 'There is no other replica, but the broker copies the records from a standby that has them, so start the standbys that are down. If none does, restore the records from a backup under a new topic name, or accept their loss.'
            : 'There is no other replica. Keep the log, because its other records are intact. Unless the broker repairs it from the object store, restore the records from a backup under a new topic name, or accept their loss.',
          ...gapOverride,
          ...(range &&
            !isInternalTopicName(topic.name) && { command: acceptLossCommand(topic.name, partition) }),
        }
  }
}

/** Elected leaders that cannot load their log from the object store, and logs that the scrubber cannot read. */
function* readProblems({ nodeId, registry }: HostingContext, scrub: LogScrub): Iterable<NodeFinding> {
  const { topics } = registry.appliedImage
  for (const { topicId, partition, leader, remote } of registry.hostedPartitions) {
    const remoteProblem = remote?.problem ?? null
    if (leader !== null || remoteProblem === null) continue
    const topic = topics.get(topicId)
    const assigned = topic?.partitions[partition]
    // A restore reports its own problems.
    if (topic === undefined || assigned?.leader !== nodeId || assigned.remoteLog?.source) continue
    yield {
      code: 'leader-cannot-load',
      message: `Broker ${nodeId} cannot lead ${topic.name}/${partition}, because its log is behind the object store and cannot be loaded from there: ${remoteProblem.replace(/\.$/, '')}`,
      advice: loadAdvice(topic.name, assigned),
      topics: [topic.name],
      subject: { partition },
    }
  }
  for (const [{ topicId, partition }, error] of scrub.unreadableLogs) {
    const topic = topics.get(topicId)?.name
    if (topic === undefined) continue
    yield {
      code: 'logs-unreadable',
      // Consumers read from the leader, so they get the same error.
      ...(registry.find(partitionKey(topicId, partition))?.leader && { severity: 'degraded' }),
      message: `Broker ${nodeId} cannot read its log of ${topic}/${partition}: ${messageWithCauses(error)}`,
      advice: 'Check its disk. If that is failing, move its replicas to other brokers before you replace it.',
      topics: [topic],
      subject: { partition },
    }
  }
}

/**
 * The logs that a forced recovery, or a reassignment during a conflict, has left on the disk.
 * @param startupTopics the topics that had logs at startup. A later log may exist before the image with its topic is published.
 */
function* unusedLogProblems(
  { nodeId, directory, registry }: HostingContext,
  startupTopics: ReadonlySet<TopicId>,
): Iterable<NodeFinding> {
  const { recovery, topics, deletedTopics } = registry.appliedImage
  const unknown = (recovery === undefined ? [] : directory.partitions()).filter(
    ({ topicId }) => startupTopics.has(topicId) && !topics.has(topicId) && !deletedTopics.has(topicId),
  )
  const { topicDirectories } = directory
  const paths = [...topicDirectories.setAsidePaths, ...unknown.map((log) => topicDirectories.pathOf(log))]
  if (paths.length === 0) return
  yield {
    code: 'unused-logs-kept',
    message: `Broker ${nodeId} keeps logs from before ${recovery === undefined ? 'a conflict' : 'the forced recovery'} that it does not serve: ${listPaths(paths)}`,
    advice:
      'They may be the only copy of their records, which `vltava log dump FILE --records` prints for each .log file. They use disk space until you remove them, which the broker notices at its next start.',
    mayNameAnything: true,
  }
}

/**
 * A saved tail is a file with records that a follower copied before it truncated them. They are doubtful if the follower could not tell
 * whether they were committed, and given up if a forced recovery has dropped them.
 */
export function* savedTailProblems({ nodeId, directory, registry }: HostingContext): Iterable<NodeFinding> {
  const { topics } = registry.appliedImage
  const { files, skipped } = directory.topicDirectories.savedTails
  const nameOf = (topicId: TopicId): string => topics.get(topicId)?.name ?? 'unknown topic'
  const filesOf = (isGivenUp: boolean): string[] =>
    [...files]
      .filter(([path]) => isGivenUpTail(path) === isGivenUp)
      .map(([path, topicId]) => `${path} (${nameOf(topicId)})`)
  const [doubtful, givenUp] = [filesOf(false), filesOf(true)]
  const finding = { code: 'log-tails-saved', mayNameAnything: true } as const
  if (doubtful.length > 0)
    yield {
      ...finding,
      message: `Broker ${nodeId} has saved records that a new leader lacked after all in-sync replicas had failed: ${listPaths(doubtful)}`,
      advice: `If no disk was rolled back or damaged, none of them was acknowledged with acks=all. Otherwise print them with \`vltava log dump FILE --records --json\`, and send again what is missing. In both cases, then ${tailRemoval(doubtful)}`,
    }
  // The operator has accepted the loss of these records, so they are only a notice.
  if (givenUp.length > 0)
    yield {
      ...finding,
      severity: 'notice',
      message: `Broker ${nodeId} has set aside records that the recovery gave up: ${listPaths(givenUp)}`,
      advice: `Print them with \`vltava log dump FILE --records --json\`, and send again what is missing. A file may also have records that the recovery kept. Then ${tailRemoval(givenUp)}`,
    }
  const unsaved = Array.from(skipped, partitionOfKey).map((one) => `${nameOf(one.topicId)}/${one.partition}`)
  if (unsaved.length > 0)
    yield {
      ...finding,
      severity: 'notice',
      message: `Broker ${nodeId} had no disk space to set aside the records that the recovery gave up, and has deleted them: ${listPaths(unsaved)}`,
      advice: 'Another old node may have them. This notice ends when the broker restarts.',
    }
}

/** A wildcard would also remove the files that are not listed, and those that the broker has saved since the check. */
function tailRemoval(paths: readonly string[]): string {
  const more = paths.length > PATHS_SHOWN_MAX ? ' A few seconds later, the check names the next files.' : ''
  return `remove only the files that are named here.${more}`
}

function listPaths(paths: readonly string[]): string {
  const more = paths.length > PATHS_SHOWN_MAX ? `, and ${paths.length - PATHS_SHOWN_MAX} more` : ''
  return paths.slice(0, PATHS_SHOWN_MAX).join(', ') + more
}

function loadAdvice(topic: string, { partition, remoteLog }: PartitionImage): string {
  const damage = remoteLog?.damage
  const putBack = 'put the object back from an earlier version or a copy of the bucket'
  if (damage === undefined) return `Fix the access to the store, or ${putBack}.`
  if (damage.lost.length === 0) return 'Wait while it repairs the objects, and replace no disk meanwhile.'
  const command = deleteRecordsCommand(topic, partition, damage.resumeOffset)
  return `Start the replicas that are down, or ${putBack}. If neither is possible, give up all records before offset ${damage.resumeOffset}, including the intact ones: \`vltava ${command}\`.`
}

/** For a leader that lacks records between the object store and its disk. Nothing repairs that gap, and no follower gets past it. */
function gapAdvice(topic: string, { partition, log }: Partition): string {
  return (
    'It is the leader, so uploads and followers wait. Copy the earlier records that you need, and look for the missing ones in backups and, with `vltava log dump`, on other replicas. ' +
    `Then give up offsets ${log.logStartOffset} to ${log.localLogStartOffset - 1}, including the intact records among them: ` +
    `\`vltava ${deleteRecordsCommand(topic, partition, log.localLogStartOffset)}\`.`
  )
}
