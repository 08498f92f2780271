// `vltava topic list | describe` show the topics with their sizes, and one topic with its partitions. An observer is an asynchronous
// replica, which never joins the ISR. `tiers` says which records of a partition are on disk and which in the object store. Restored records
// are "in place" if they are read from there without a copy on the replicas.
import type { Command } from 'commander'
import { formatByteSize } from '../../base/display.ts'
import type { TopicDescription, TopicListing } from '../../client/admin/describe-topic.ts'
import { replicationFactorOf } from '../../client/cluster/cluster-view.ts'
import { describeDamagedTier } from '../../model/object-storage/offset-ranges.ts'
import { isAliveAmong, offlineReason } from '../../model/offline-cause.ts'
import { type CommonOptions, withClient, withConnectionOptions } from '../terminal/client-options.ts'
import type { RunAction } from '../terminal/command-entry.ts'
import { examples } from '../terminal/help.ts'
import { confirmNothingHidden, gapsNote, type Survey, surveyWithGaps } from '../terminal/listings.ts'
import { formatSeconds, table } from '../terminal/output.ts'
import { ADMIN_SPELLINGS, NO_PATTERNS, OUTPUT_SPELLINGS, withSpellings } from '../terminal/spellings.ts'
import { isOutputTty, printJson, printToStderr, type Terminal, UsageError } from '../terminal/terminal.ts'
import { inPlaceText } from './topic-download.ts'
import { type TopicOption, topicNames, withTopicArgument } from './topic-options.ts'

interface ListOptions extends CommonOptions {
  readonly internal?: boolean
}

interface Size {
  /** The number of partitions that were measured. */
  readonly partitions: number
  readonly bytes: number
  readonly remoteBytes?: number | undefined
}

type SizeSurvey = Survey<{ readonly logs: readonly (Size & { readonly topic: string })[] }>

export function addListCommand(command: Command, run: RunAction): void {
  withConnectionOptions(command)
    .description('list the topics; on a terminal, with their partitions, replicas and size')
    .option('--internal', 'include the internal topics, which store groups, transactions and timers')
    .option('--json', 'print one JSON array')
    .addHelpText('after', examples('vltava topic list'))
    .action(run(listTopics))
  withSpellings(command, ADMIN_SPELLINGS, OUTPUT_SPELLINGS, {
    aliases: { '-i': '--internal' },
    ignored: ['-L', '--exclude-internal'],
    refused: {
      '-t, --topic, -d, --detailed': 'use "vltava topic describe <topic>"',
      '-r, --regex': 'there is no option for regular expressions; filter the names with grep',
    },
  })
}

async function listTopics(options: ListOptions, terminal: Terminal): Promise<void> {
  const showsSizes = options.json !== true && isOutputTty(terminal)
  const { topics, sizes, isComplete } = await withClient(options, terminal, async ({ admin }) => ({
    topics: await admin.listTopics({ internal: options.internal }),
    isComplete: await confirmNothingHidden(admin, 'topics', terminal),
    sizes: showsSizes ? await surveyWithGaps(admin.surveys.logs(null), terminal) : null,
  }))
  if (options.json === true) {
    printJson(
      terminal,
      topics.map(({ isStale, name, id, partitions }) => ({
        isStale,
        name,
        id,
        partitions: partitions.length,
      })),
    )
  } else if (sizes === null) {
    for (const { name } of topics) terminal.stdout.write(`${name}\n`)
  } else if (topics.length > 0 || isComplete) {
    const { text, note } = topicTable(topics, sizes)
    terminal.stdout.write(text)
    if (note !== null) printToStderr(terminal, note)
  }
}

export function topicTable(
  topics: readonly TopicListing[],
  { responses, gaps }: SizeSurvey,
): { readonly text: string; readonly note: string | null } {
  if (topics.length === 0)
    return { text: '', note: 'There is no topic. "vltava topic create <name>" makes one.' }
  const sizes = new Map<string, Size>()
  for (const { topic, partitions, bytes, remoteBytes = 0 } of responses.flatMap(({ logs }) => logs)) {
    const sum = sizes.get(topic) ?? { partitions: 0, bytes: 0 }
    sizes.set(topic, {
      partitions: sum.partitions + partitions,
      bytes: sum.bytes + bytes,
      remoteBytes: (sum.remoteBytes ?? 0) + remoteBytes,
    })
  }
  const isMeasured = ({ name, partitions }: TopicListing): boolean =>
    (sizes.get(name)?.partitions ?? 0) >= partitions.length
  const hasRemote = topics.some(({ name }) => sizes.get(name)?.remoteBytes)
  const rows = topics.map((topic) => {
    const size = sizes.get(topic.name)
    const sizeText = (bytes = 0): string | null =>
      size === undefined ? null : `${isMeasured(topic) ? '' : 'at least '}${formatByteSize(bytes)}`
    const row = [topic.name, topic.partitions.length, replicasText(topic), sizeText(size?.bytes)]
    return hasRemote ? [...row, sizeText(size?.remoteBytes)] : row
  })
  return {
    text: table(`NAME PARTITIONS REPLICAS SIZE${hasRemote ? ' REMOTE-SIZE' : ''}`, rows),
    note: topics.every(isMeasured) ? null : gapsNote('The sizes', gaps),
  }
}

/** The replication factor, without observers. It is a range such as "3-4" if the partitions differ. */
function replicasText({ partitions }: TopicListing): string {
  const counts = new Set(partitions.map(replicationFactorOf))
  return [...new Set([Math.min(...counts), Math.max(...counts)])].join('-')
}

export function addDescribeCommand(command: Command, run: RunAction): void {
  withTopicArgument(command, 'one')
    .description('show partitions, leaders, in-sync replicas and offsets')
    .option('--json', 'print one JSON object')
    .addHelpText('after', examples('vltava topic describe orders'))
    .action(run(describe))
  withSpellings(command, ADMIN_SPELLINGS, OUTPUT_SPELLINGS, {
    aliases: { '-t': '--topic' },
    ignored: ['-L', '-p, --print-partitions', '-s, --print-summary'],
    refused: {
      '-c, --print-configs, -a, --print-all, --topics-with-overrides':
        'use "vltava config describe --topic <topic>"',
      '--under-replicated-partitions, --unavailable-partitions, --under-min-isr-partitions':
        'use "vltava cluster health"',
      '-r, --regex': NO_PATTERNS,
    },
  })
}

async function describe(
  given: string | undefined,
  options: CommonOptions & TopicOption,
  terminal: Terminal,
): Promise<void> {
  const [name, ...others] = topicNames(given === undefined ? [] : [given], options)
  if (others.length > 0) throw new UsageError('this command takes one topic; run it once for each')
  const { topic, brokers } = await withClient(options, terminal, async ({ admin }) => {
    const topic = await admin.describeTopic(name!)
    const isOffline = topic.partitions.some(({ leader }) => leader === null)
    return { topic, brokers: isOffline ? (await admin.describeCluster()).brokers : [] }
  })
  if (options.json === true) {
    const partitions = topic.partitions.map((partition) => ({
      partition: partition.partition,
      leader: partition.leader,
      leaderEpoch: partition.leaderEpoch,
      replicas: partition.replicas,
      isr: partition.isr,
      elr: partition.elr,
      lastKnownElr: partition.lastKnownElr,
      cutOff: partition.cutOff,
      observers: partition.observers,
      targetReplicationFactor: partition.targetReplicationFactor,
      logStartOffset: partition.logStartOffset,
      lastStableOffset: partition.lastStableOffset,
      highWatermark: partition.highWatermark,
      logEndOffset: partition.logEndOffset,
      replicaStates: partition.replicaStates,
      tiers: partition.tiers,
    }))
    const { isStale, id, requestedReplicationFactor, targetReplicationFactor } = topic
    const factors = { requestedReplicationFactor, targetReplicationFactor }
    printJson(terminal, { isStale, name: topic.name, id, ...factors, keyCheck: topic.keyCheck, partitions })
    return
  }
  const hasObservers = topic.partitions.some(({ observers }) => observers.length > 0)
  const header = 'PARTITION LEADER EPOCH REPLICAS ISR ELR LOG-START HIGH-WATERMARK LOG-END'
  const rows = topic.partitions.map((partition) => [
    partition.partition,
    partition.leader,
    partition.leaderEpoch,
    partition.replicas.join(','),
    partition.isr.join(','),
    partition.elr.join(','),
    partition.logStartOffset,
    partition.highWatermark,
    partition.logEndOffset,
    ...(hasObservers ? [partition.observers.join(',')] : []),
  ])
  const partitionsTable = table(hasObservers ? `${header} OBSERVERS` : header, rows)
  const stale = topic.isStale ? ' (stale metadata: leaders and ISR as last known)' : ''
  terminal.stdout.write(`topic ${topic.name}, id ${topic.id}${factorNote(topic)}${stale}\n${partitionsTable}`)
  if (topic.keyCheck !== undefined) terminal.stdout.write(`\n${topic.keyCheck.detail}\n`)
  for (const details of [tiersTable(topic), inPlaceNote(topic), lagTable(topic)])
    if (details !== '') terminal.stdout.write(`\n${details}`)
  for (const partition of topic.partitions) {
    for (const damage of describeDamagedTier(partition.tiers))
      terminal.stdout.write(`partition ${partition.partition}: ${damage}; see "vltava cluster health"\n`)
    if (partition.leader === null)
      terminal.stdout.write(
        `partition ${partition.partition} is offline. ${offlineReason(topic.name, partition, isAliveAmong(brokers))}\n`,
      )
    else if (partition.lastStableOffset !== partition.highWatermark)
      terminal.stdout.write(
        `partition ${partition.partition}: consumers wait at offset ${partition.lastStableOffset} for an open transaction\n`,
      )
  }
}

function factorNote(topic: TopicDescription): string {
  const { requestedReplicationFactor: requested, targetReplicationFactor: target } = topic
  if (target !== undefined) return `, changing to replication factor ${target}`
  // The table lists both the old and the new replicas of a partition that moves.
  const moving = topic.partitions.find(({ targetReplicationFactor }) => targetReplicationFactor !== undefined)
  if (moving !== undefined && requested === undefined)
    return `, replication factor ${moving.targetReplicationFactor} after the move of partition ${moving.partition}`
  return requested === undefined ? '' : `, requested replication factor ${requested}`
}

function tiersTable({ partitions }: TopicDescription): string {
  const rows = partitions.flatMap(({ partition, tiers }) => {
    if (tiers === undefined) return []
    const sizes = [tiers.localBytes, tiers.remoteBytes, tiers.notUploadedBytes].map(formatByteSize)
    return [[partition, tiers.localLogStartOffset, tiers.remoteEndOffset, ...sizes]]
  })
  return table('PARTITION LOCAL-START REMOTE-END LOCAL-SIZE REMOTE-SIZE NOT-UPLOADED', rows)
}

function inPlaceNote({ name, partitions }: TopicDescription): string {
  const inPlace = partitions.flatMap(({ tiers }) => (tiers?.inPlace === undefined ? [] : [tiers]))
  const state = inPlace[0]?.inPlace
  if (state === undefined) return ''
  const sizeBytes = inPlace.reduce((sum, { remoteBytes }) => sum + remoteBytes, 0)
  return `${inPlaceText({ topic: name, state, sizeBytes })}\n`
}

/** One row per follower that lags or is not in the ISR. The first state is the leader's. Standbys have `vltava standby status`. */
function lagTable({ partitions }: TopicDescription): string {
  const rows = partitions.flatMap(({ partition, replicas, replicaStates }) =>
    replicaStates
      .slice(1)
      .filter(
        ({ brokerId, lagRecords, isInSync }) =>
          replicas.includes(brokerId) && (lagRecords !== 0 || !isInSync),
      )
      .map(({ brokerId, isInSync, logEndOffset, lagRecords, lagBytes, lagMs }) => [
        partition,
        brokerId,
        isInSync ? 'yes' : 'no',
        logEndOffset,
        lagRecords,
        lagBytes === null ? null : formatByteSize(lagBytes),
        lagMs === null ? null : formatSeconds(lagMs),
      ]),
  )
  return table('PARTITION REPLICA IN-SYNC LOG-END LAG LAG-BYTES LAG-TIME', rows)
}
