// The output of `vltava cluster recover`, which restarts a cluster from one surviving node after most controllers are lost. The command
// prints a plan of what is kept and lost, and after the recovery the next steps. With `--join`, it prepares another old node to join the
// recovered cluster.
//
// The survivor is a controller or a standby, which is a node that copies the whole cluster and never leads or votes. A standby's consistent
// point, or "point", is the latest set of log end offsets, one for each partition, that it has on disk and that splits no transaction.
// The kept brokers are those named with `--keep-brokers`: they still have their disks, and will join the recovered cluster.
import { byteSize, duration, formatCount, plural, utcText } from '../../base/display.ts'
import type {
  LocalLog,
  PartitionAssessment,
  PartitionOutcome,
  TopicAssessment,
} from '../../core/metadata/recovery/assess-survivor.ts'
import type { CopyComparison } from '../../core/metadata/recovery/compare-copies.ts'
import type { NodeId } from '../../model/ids.ts'
import type { JoinReport } from '../../server/recovery/join-recovered-cluster.ts'
import type { RecoveryReport, StandbyRecovery } from '../../server/recovery/recover-directory.ts'
import { table } from '../terminal/output.ts'

const OUTCOMES: Readonly<Record<PartitionOutcome, { readonly label: string; readonly effect: string }>> = {
  'in-sync': {
    label: 'in sync',
    effect: 'kept. This node had every acknowledged record when its metadata ended.',
  },
  'possibly-behind': {
    label: 'possibly behind',
    effect: 'kept up to the end shown. Later records are LOST, and their offsets are used again.',
  },
  'at-point': {
    label: 'at the point',
    effect: 'kept up to the consistent point. Later records are LOST, and their offsets are used again.',
  },
  'awaits-election': {
    label: 'awaits election',
    effect: 'offline until the kept brokers have joined and you have elected the longest log.',
  },
  'no-replica': {
    label: 'no replica here',
    effect:
      'offline. Records that are only on disks are LOST, unless one of the brokers shown joins with its disk.',
  },
}

const ALL_OUTCOMES = Object.keys(OUTCOMES) as readonly PartitionOutcome[]

export function recoveryPlanText(report: RecoveryReport): string {
  const all = report.topics.flatMap(({ partitions }) => partitions)
  const totals = ALL_OUTCOMES.flatMap((outcome) => {
    const count = all.filter((partition) => partition.outcome === outcome).length
    const { label, effect } = OUTCOMES[outcome]
    return count === 0 ? [] : [`${plural(count, 'partition')}, ${label}: ${effect}`]
  })
  return paragraphs([
    headerText(report),
    ...report.topics.toSorted((a, b) => (a.name < b.name ? -1 : 1)).map(topicText),
    unservedText(report),
    report.standby === undefined ? '' : standbyPlanText(report.standby),
    totals.join('\n'),
    consequencesText(report),
    copiesText(report),
    objectionsText(report),
  ])
}

export function recoveredText(report: RecoveryReport): string {
  const { nodeId, recoveryId, awaitedBrokers, metadata, standby } = report
  const join = `On any other old node that still has its disk, run \`vltava cluster recover --data-dir DIR --join ${recoveryId}\` before you start it.`
  const elect =
    'When those nodes run, give the offline partitions leaders: `vltava partition elect --all --unclean`.'
  const standbys = report.otherCopies.filter(({ isStandby }) => isStandby).map((copy) => copy.nodeId)
  const restart = `The standbys (${standbys.join(', ')}) exit when they reach it. Start them again on their data, with this release, and they rejoin by themselves.`
  // The awaited brokers stay registered, because they are kept or have replicas of offline partitions.
  const hasOffline = awaitedBrokers.length > 0
  const steps = [
    `Start node ${nodeId} with its usual settings. It is the only voter.`,
    ...(standby === undefined || hasOffline ? [join] : []),
    ...(hasOffline ? [elect] : []),
    ...(standby === undefined && standbys.length > 0 ? [restart] : []),
    'Check the topic configs, users and ACLs. Retention and compaction resume after recovery.cleanup.hold.ms, by default in an hour.',
    ...(metadata.usesObjectStore ? ['When the object store is in order, take a new backup.'] : []),
    ...(standby === undefined
      ? [
          'Start the replacements on empty data directories, and follow `vltava cluster health --strict` until it passes.',
        ]
      : wayBackSteps(nodeId, standby)),
  ]
  return `Recovered. The recovery id is ${recoveryId}. Next:\n${steps.map((step, i) => `${i + 1}. ${step}`).join('\n')}`
}

export function joinPlanText(report: JoinReport): string {
  const { nodeId, clusterId, recoveryId, oldMetadataPath, logs } = report
  if (report.wasMember) return `Node ${nodeId} already belongs to recovery ${recoveryId}.`
  return paragraphs([
    `Node ${nodeId} joins recovery ${recoveryId} of cluster ${clusterId}, with ${plural(logs.length, 'log')}.`,
    table(
      'TOPIC-ID PARTITION OFFSETS LEADER-EPOCH',
      logs.map((log) => [log.topicId, log.partition, offsetsText(log), log.lastLeaderEpoch]),
    ),
    [
      'When the node starts:',
      '- The log of an offline partition is kept, and takes part in its election.',
      '- A log that the recovered cluster does not assign to this node is kept on the disk, but not served.',
      '- If a partition has already been given another leader, this replica follows it, and no longer serves the records that the leader lacks.',
      '  It sets them aside in files, as far as its free disk space allows, and its log output names those files.',
    ].join('\n'),
    oldMetadataPath === null ? '' : `Its own metadata is no longer used, and moves to ${oldMetadataPath}.`,
  ])
}

function headerText({ nodeId, clusterId, path, metadata, isProvenStale, standby }: RecoveryReport): string {
  const { term, offset, changedAtMs, voters } = metadata
  const changed = changedAtMs === null ? '' : `, last changed at ${utcText(changedAtMs)}`
  return [
    `Node ${nodeId} of cluster ${clusterId}, in ${path}`,
    `Its metadata ends in term ${term} at offset ${offset}${changed}. The voters were ${voters.join(', ')}.`,
    standby === undefined
      ? 'Of several surviving controllers, the one with the highest term, and then the highest offset, has the latest metadata.'
      : 'This node is a standby.',
    ...(isProvenStale ? ['WARNING: this metadata is stale. The directory has traces of later changes.'] : []),
    ...(voters.length === 1 && voters[0] === nodeId
      ? ['This node is the only voter already, so it can start without a recovery.']
      : []),
  ].join('\n')
}

function topicText(topic: TopicAssessment): string {
  const { name, retentionMs, retentionBytes, isCompacted, partitions } = topic
  const limits = [
    ...(isCompacted ? ['compacted'] : []),
    ...(retentionMs === null ? [] : [`retention ${duration(retentionMs)}`]),
    ...(retentionBytes === null ? [] : [`at most ${byteSize(retentionBytes)} a partition`]),
  ]
  const lines = ALL_OUTCOMES.flatMap((outcome) => {
    const matching = partitions.filter((partition) => partition.outcome === outcome)
    return matching.length === 0 ? [] : [`  ${OUTCOMES[outcome].label}: ${partitionsText(matching)}`]
  })
  if (topic.disablesUncleanElection)
    lines.push('  unclean.leader.election.enable is turned off, so that no empty replacement is elected')
  return [`${name} (${limits.join(', ') || 'no retention limit'})`, ...lines].join('\n')
}

/** Neighbouring partitions with the same description share an entry: "0-48 (empty), 49 (ends at 7)". */
function partitionsText(partitions: readonly PartitionAssessment[]): string {
  const runs: { first: number; last: number; detail: string }[] = []
  for (const assessed of partitions) {
    const { partition } = assessed
    const detail = partitionDetail(assessed)
    const run = runs.at(-1)
    if (run?.last === partition - 1 && run.detail === detail) run.last = partition
    else runs.push({ first: partition, last: partition, detail })
  }
  return runs
    .map(({ first, last, detail }) => `${first}${last > first ? `-${last}` : ''} (${detail})`)
    .join(', ')
}

/**
 * `startOffset` and `endOffset` are those of the survivor's log, and null without one. `remoteEndOffset` is the end of the partition's
 * records in the object store, and null if it has none there.
 */
function partitionDetail(assessed: PartitionAssessment): string {
  const { outcome, replicas, startOffset, endOffset, remoteEndOffset, damagedRecords } = assessed
  const stored = remoteEndOffset === null ? [] : [`in the object store up to ${remoteEndOffset}`]
  if (outcome === 'no-replica') return [`on brokers ${replicas.join(',')}`, ...stored].join('; ')
  const hasGap = remoteEndOffset !== null && remoteEndOffset < startOffset!
  return [
    ...(remoteEndOffset === null && startOffset! > 0 ? [`starts at ${startOffset}`] : []),
    endOffset === 0 ? 'empty' : `ends at ${endOffset}`,
    ...stored,
    ...(hasGap ? [`offsets ${remoteEndOffset} to ${startOffset! - 1} are LOST`] : []),
    ...(damagedRecords > 0 ? [`${formatCount(damagedRecords)} corrupt offsets are LOST`] : []),
  ].join('; ')
}

function unservedText({ unservedLogs }: RecoveryReport): string {
  if (unservedLogs.length === 0) return ''
  const rows = unservedLogs.map((log) => [
    log.topic,
    log.topicId,
    log.partition,
    offsetsText(log),
    log.isTopicDeleted ? 'deleted, as its topic was' : 'kept on the disk, but not served',
  ])
  return `Logs that the metadata does not know:\n${table('TOPIC TOPIC-ID PARTITION OFFSETS OUTCOME', rows)}`
}

function consequencesText(report: RecoveryReport): string {
  const { metadata, awaitedBrokers, unregisteredBrokers, abandonedBackups } = report
  const hasOthers = awaitedBrokers.length + unregisteredBrokers.length > 0
  const leads = report.topics.some(({ partitions }) =>
    partitions.some(({ outcome }) => outcome === 'in-sync' || outcome === 'possibly-behind'),
  )
  const needsObjects = report.topics.some(({ partitions }) =>
    partitions.some(({ endOffset, remoteEndOffset }) => (endOffset ?? 0) < (remoteEndOffset ?? 0)),
  )
  return [
    `The configs, the quotas, ${plural(metadata.userCount, 'user')} and ${plural(metadata.aclCount, 'ACL')} are kept as this node knows them.`,
    'If the cluster went on without this node, all later records and changes are LOST: revoked permissions and erased records come back.',
    ...(needsObjects
      ? [
          'The object store was not checked. If the cluster went on uploading, it may have deleted the manifests that this node names.\n' +
            'A partition whose new leader ends before its objects is then UNREADABLE until that leader has rebuilt them from the data objects.',
        ]
      : []),
    ...(unregisteredBrokers.length > 0
      ? [`Brokers that are unregistered: ${unregisteredBrokers.join(', ')}.`]
      : []),
    ...(awaitedBrokers.length > 0
      ? [`Brokers that offline partitions wait for: ${awaitedBrokers.join(', ')}.`]
      : []),
    ...(hasOthers && leads && report.standby === undefined
      ? [
          'If another broker still has its disk, name it with --keep-brokers, so that its longer logs can win.',
        ]
      : []),
    ...(abandonedBackups.length > 0
      ? [`Running backups that are abandoned: ${abandonedBackups.join(', ')}.`]
      : []),
  ].join('\n')
}

function offsetsText({ startOffset, endOffset }: LocalLog): string {
  if (startOffset === null || endOffset === null) return 'corrupt'
  return startOffset === endOffset ? 'empty' : `${startOffset}-${endOffset - 1}`
}

function paragraphs(texts: readonly string[]): string {
  return texts
    .filter((text) => text !== '')
    .map((text) => text.trimEnd())
    .join('\n\n')
}

type Compared = Exclude<CopyComparison, { verdict: 'unknown' | 'diverged' }>

/** A recovery makes one node's data the cluster's data, so this warns if another node would keep more records. */
function copiesText({ otherCopies, sumOfLogEnds }: RecoveryReport): string {
  const own = `The ends of the logs that a recovery here keeps add up to ${formatCount(sumOfLogEnds)}.`
  const lines = otherCopies.map((copy) => {
    if (copy.verdict === 'unknown') return `${nameOf(copy)} was NOT compared: ${copy.reason}.`
    return copy.verdict === 'diverged' ? divergenceText(copy) : comparisonText(copy)
  })
  const advice = otherCopies.some(({ verdict }) => verdict === 'unknown')
    ? [
        'If a controller or a standby that was not compared still has its disk, stop it and run this preview there. The higher sum keeps more.',
      ]
    : []
  return [own, ...lines, ...advice].join('\n')
}

/** The objections are the reasons to refuse the recovery unless `--force` is given. */
function objectionsText({ objections, isForced }: RecoveryReport): string {
  return objections
    .map(({ cause, remedy, ifForced }) =>
      isForced
        ? `WARNING: --force overrides this refusal: ${cause} ${ifForced}`
        : `WARNING: --yes will be refused. ${cause} ${remedy}`,
    )
    .join('\n')
}

/**
 * Describes another node's data. It is `no-better` if this node has all of its records, and `mixed` if each has records that the other
 * lacks. It is `better` if it lacks none of this node's records, and has more records or later metadata. `pointAtMs` is null unless it was
 * compared at its point.
 */
function comparisonText(copy: Compared): string {
  const { nodeId, verdict, offsetsOnlyThere, offsetsOnlyHere, isRecoverable, pointAtMs } = copy
  const name = `${nameOf(copy)}${pointAtMs === null ? '' : `, with its point from ${utcText(pointAtMs)},`}`
  const beyond =
    pointAtMs === null ? '' : ' Its records beyond the point were not compared; `--latest` keeps those there.'
  if (verdict === 'no-better') return `${name} has no record that this node lacks.${beyond}`
  const more = `${plural(offsetsOnlyThere, 'offset')} that this node lacks`
  if (!isRecoverable)
    return `WARNING: ${name} has ${more}. It has no metadata, so recover a voter with --keep-brokers ${nodeId} to keep them.`
  if (verdict === 'mixed')
    return (
      `WARNING: ${name} has ${more}, and lacks ${formatCount(offsetsOnlyHere)} that this node has.` +
      (copy.isStandby
        ? ''
        : ` A recovery on a voter can keep the longer logs of other brokers with --keep-brokers.`)
    )
  return `WARNING: ${name} is a BETTER copy: it has ${offsetsOnlyThere > 0 ? more : 'later metadata'}. Recover node ${nodeId} instead.${beyond}`
}

function divergenceText(copy: CopyComparison): string {
  return (
    `WARNING: ${nameOf(copy)} and this node have DIFFERENT histories, as after a start on an old snapshot or an unclean election. The standby ` +
    'has what was acknowledged before that, and the other node has what it has taken since. A recovery keeps only one of the two.'
  )
}

function nameOf({ nodeId, isStandby }: CopyComparison): string {
  return `${isStandby ? 'Standby' : 'Node'} ${nodeId}`
}

/** The table of discarded offsets shows at most this many partitions. `--json` lists all of them. */
const ROWS_MAX = 50

/** The recovery of a standby cuts every log back to the standby's point, unless `--latest` is given. This says what that discards. */
function standbyPlanText({ pointAtMs, losses, droppedTopics }: StandbyRecovery): string {
  if (pointAtMs === null)
    return 'WARNING: --latest ignores the consistent point. A transaction may be incomplete or hang, and groups and queues may skip records.'
  const ahead = losses.filter(({ unusedObjectsEnd }) => unusedObjectsEnd !== null)
  return [
    `The consistent point is from ${utcText(pointAtMs)}. Whatever was acknowledged before then is kept, and each transaction is whole or absent.`,
    'Erasures and deletions of records after the point are UNDONE, so repeat them after the recovery.',
    discardedText(losses),
    ...ahead.map(
      ({ topic, partition, unusedObjectsEnd }) =>
        `The objects of ${topic}/${partition} reach beyond the point, to offset ${unusedObjectsEnd}. The later ones stay in the store, unused.`,
    ),
    ...(droppedTopics.length === 0
      ? []
      : [
          `These topics were restored after the point, and are left out; restore them again: ${droppedTopics.join(', ')}.`,
        ]),
  ].join('\n')
}

/** The steps that lead from the recovered standby `nodeId` back to the cluster's former nodes. */
function wayBackSteps(
  nodeId: NodeId,
  { formerNodes, formerVoters, otherStandbys }: StandbyRecovery,
): string[] {
  const brokers = formerNodes.filter((id) => !formerVoters.includes(id))
  const grow = `Start the old brokers without a vote (${brokers.join(', ')}) on empty data directories, and run \`vltava cluster balance\`.`
  const others = `Start the other standbys (${otherStandbys.join(', ')}) again on their data, with this release. They rejoin by themselves.`
  return [
    ...(otherStandbys.length === 0 ? [] : [others]),
    `Every record has one copy now. When the old nodes can return, run \`vltava standby add ${formerVoters.join(' ')}\`, and start them on their data, with this release. They rejoin as standbys, for which each needs the roles broker and controller. A node that has lost its disk, or whose disk is older than this standby, needs node ${nodeId} in its --peers.`,
    'Wait until `vltava standby status` shows a point for each of them.',
    `Go back with \`vltava cluster move-to ${formerVoters.join(',')}\`.`,
    ...(brokers.length === 0 ? [] : [grow]),
  ]
}

function discardedText(losses: StandbyRecovery['losses']): string {
  const rows = losses
    .filter(({ discardedOffsets }) => discardedOffsets > 0)
    .sort((a, b) => b.discardedOffsets - a.discardedOffsets)
  if (rows.length === 0) return 'This node has no records beyond the point.'
  const total = rows.reduce((sum, { discardedOffsets }) => sum + discardedOffsets, 0)
  const shown = rows.slice(0, ROWS_MAX).map((row) => [row.topic, row.partition, row.discardedOffsets])
  return [
    `This node has ${plural(total, 'offset')} beyond the point, which are DISCARDED. To keep a copy, copy the directory first.`,
    table('TOPIC PARTITION DISCARDED', shown).trimEnd(),
    ...(rows.length > ROWS_MAX ? [`... and ${plural(rows.length - ROWS_MAX, 'more partition')}`] : []),
  ].join('\n')
}
