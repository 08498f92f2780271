// The output of `vltava cluster recover`, which restarts a cluster from one surviving node after most controllers are lost. The command
// prints a plan of what is kept and lost, and after the recovery the next steps. With `--join`, it prepares another old node to join the
// recovered cluster.
import { byteSize, duration } from '../../base/number-text.ts'
import { utcText } from '../../base/utc-text.ts'
import type {
  LocalLog,
  PartitionAssessment,
  PartitionOutcome,
  TopicAssessment,
} from '../../core/metadata/recovery/assess-survivor.ts'
import type { JoinReport } from '../../server/recovery/join-recovered-cluster.ts'
import type { RecoveryReport } from '../../server/recovery/recover-directory.ts'
import { formatCount, plural, table } from '../terminal/output.ts'
import { copiesText, objectionsText } from './recover-copies-text.ts'
import { standbyPlanText, wayBackSteps } from './recover-standby-text.ts'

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
