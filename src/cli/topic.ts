// `vltava topic create | describe | delete | delete-records`, and the registration of the other subcommands.
import type { Command } from 'commander'
import type { Admin, TopicDescription } from '../client/admin/admin.ts'
import { DIFFERENCE_EVENTS } from '../client/admin/topic-differences.ts'
import type { Client } from '../client/client.ts'
import { toVltavaError } from '../model/errors.ts'
import { describeDamagedTier } from '../model/object-storage/offset-ranges.ts'
import { isAliveAmong, offlineReason } from '../model/offline-cause.ts'
import {
  type CommonOptions,
  requireYes,
  withClient,
  withConnectionOptions,
} from './terminal/client-options.ts'
import type { ConfigureCommand } from './terminal/command-entry.ts'
import { examples } from './terminal/help.ts'
import { formatByteSize, formatSeconds, plural, table } from './terminal/output.ts'
import { collectRepeatedOption } from './terminal/repeated-options.ts'
import { ADMIN_SPELLINGS, withSpellings } from './terminal/spellings.ts'
import { EXIT, printJson, printToStderr, type RunAction, type Terminal } from './terminal/terminal.ts'
import { parseConfigs, parseId, parseInteger, parseOptionalInteger } from './terminal/text-options.ts'
import { type AlterOptions, alter, REPLICATION_FACTOR_OPTIONS } from './topic-alter.ts'
import { noteIneffectiveConfigs } from './topics/config-notes.ts'
import { YES_OPTION } from './topics/confirm-deletion.ts'
import { changeEachTopic, oneTopicName, type TopicOption, topicNames } from './topics/topic-batch.ts'
import { addDownloadCommand, inPlaceText } from './topics/topic-download.ts'
import { type ListOptions, listTopics } from './topics/topic-list.ts'
import { SUBCOMMAND_SPELLINGS, TOPIC_SPELLINGS } from './topics/topic-spellings.ts'

const INT32_RANGE = { min: -(2 ** 31), max: 2 ** 31 - 1 } as const

const CONFIG_OPTION = [
  '-c, --config <name=value>',
  'a topic config, such as retention.ms=7d or segment.bytes=64MiB; may be repeated',
  collectRepeatedOption,
  [] as readonly string[],
] as const

interface DeleteOptions extends CommonOptions {
  readonly yes?: boolean
}

interface DeleteRecordsOptions extends DeleteOptions {
  readonly partition: string
  readonly before: string
}

interface DeleteTopicsOptions extends DeleteOptions, TopicOption {
  readonly ifExists?: boolean
}

interface CreateOptions extends CommonOptions, TopicOption {
  readonly partitions?: string
  readonly replicationFactor?: string
  readonly observers?: string
  readonly config: readonly string[]
  readonly queue?: boolean
  readonly keyIndex?: boolean
  readonly ifNotExists?: boolean
}

/** kafka-topics names the topic with --topic, so the argument is optional to the parser. */
function withTopicArgument(command: Command, count: 'one' | 'several'): Command {
  return withConnectionOptions(command)
    .argument(
      count === 'one' ? '[topic]' : '[topics...]',
      count === 'one' ? 'the name of the topic' : 'the names of the topics',
    )
    .option('--topic <name>', 'an alternative to the argument, as in kafka-topics', collectRepeatedOption)
    .hook('preAction', () => {
      if (command.args.length === 0 && command.opts<TopicOption>().topic === undefined)
        command.error("error: missing required argument 'topic'", { code: 'commander.missingArgument' })
    })
}

/** `produce` and `consume` are loaded only if `args` names them, so that the other subcommands start without their modules. */
export async function loadTopicCommands(args?: readonly string[]): Promise<ConfigureCommand> {
  const isNeeded = (name: string): boolean => args?.includes(name) ?? true
  const addProduce = isNeeded('produce') ? (await import('./produce.ts')).addProduceCommand : null
  const addConsume = isNeeded('consume') ? (await import('./consume.ts')).addConsumeCommand : null
  return (topic, terminal, run) => {
    addTopicCommands(topic, terminal, run)
    for (const sub of topic.commands)
      withSpellings(sub, ADMIN_SPELLINGS, ...(SUBCOMMAND_SPELLINGS[sub.name()] ?? []))
    withSpellings(topic, TOPIC_SPELLINGS)
    const produce = topic.command('produce <topic> [records...]').description('the same as "vltava produce"')
    const consume = topic.command('consume <topics...>').description('the same as "vltava consume"')
    addProduce?.(produce, terminal, run)
    addConsume?.(consume, terminal, run)
  }
}

function addTopicCommands(topic: Command, terminal: Terminal, run: RunAction): void {
  addCreateCommand(topic.command('create'), terminal, run)
  addAlterCommand(topic.command('alter').alias('alter-config'), terminal, run)
  withConnectionOptions(topic.command('list').alias('ls'))
    .description('list the topics; on a terminal, with their partitions, replicas and size')
    .option('--internal', 'include the internal topics, which store groups, transactions and timers')
    .option('--json', 'print one JSON array')
    .addHelpText('after', examples('vltava topic list'))
    .action((options: ListOptions) => run(() => listTopics(options, terminal)))
  withTopicArgument(topic.command('describe'), 'one')
    .description('show partitions, leaders, in-sync replicas and offsets')
    .option('--json', 'print one JSON object')
    .addHelpText('after', examples('vltava topic describe orders'))
    .action((name: string | undefined, options: CommonOptions & TopicOption) =>
      run(() => describe(oneTopicName(name, options), options, terminal)),
    )
  withTopicArgument(topic.command('delete'), 'several')
    .description('delete topics with all their records')
    .option('--yes', 'confirm that the records are deleted permanently; required')
    .option('--if-exists', 'skip a topic that does not exist')
    .addHelpText(
      'after',
      examples('vltava topic delete orders --yes', 'vltava topic delete trial-1 trial-2 --if-exists --yes'),
    )
    .action((names: readonly string[], options: DeleteTopicsOptions) =>
      run(() => remove(topicNames(names, options), options, terminal)),
    )
  withConnectionOptions(topic.command('delete-records').argument('<topic>', 'the name of the topic'))
    .description('delete the records of a partition before an offset')
    .requiredOption('--partition <number>', 'the partition')
    .requiredOption('--before <offset>', 'the first offset to keep, or "end" to delete all committed records')
    .option('--yes', 'confirm that the records are deleted permanently; required')
    .addHelpText('after', examples('vltava topic delete-records orders --partition 0 --before 1000 --yes'))
    .action((name: string, options: DeleteRecordsOptions) =>
      run(() => deleteRecords(name, options, terminal)),
    )
  addDownloadCommand(topic.command('download'), terminal, run)
}

function addCreateCommand(command: Command, terminal: Terminal, run: RunAction): void {
  withTopicArgument(command, 'several')
    .description('create topics')
    .option('-p, --partitions <count>', 'the number of partitions (default: 1)')
    .option(
      '-r, --replication-factor <count>',
      'the number of replicas of each partition (default: default.replication.factor, or else 3, or the number of brokers if less)',
    )
    .option(
      '--observers <count>',
      'the number of additional, asynchronous replicas of each partition (default: 0)',
    )
    .option(...CONFIG_OPTION)
    .option('--queue', 'make retention wait for unfinished jobs; sets retention.wait.for.queues=true')
    .option(
      '--key-index',
      'index keys and ids, for lookups and conditional appends; sets key.index=true; unless it is a queue, no default retention applies',
    )
    .option(
      '--if-not-exists',
      'leave an existing topic as it is; fail if it deletes records that --config would keep',
    )
    .option('--json', 'print one JSON object for each topic, one per line')
    .addHelpText(
      'after',
      examples(
        'vltava topic create orders --partitions 6',
        'vltava topic create emails --queue',
        'vltava topic create accounts --key-index --partitions 6',
        'vltava topic create clicks views -c retention.ms=7d -c segment.bytes=64MiB',
        'vltava topic create profiles -c cleanup.policy=compact --if-not-exists',
      ),
    )
    .action((names: readonly string[], options: CreateOptions) =>
      run(() => create(topicNames(names, options), options, terminal)),
    )
}

function addAlterCommand(command: Command, terminal: Terminal, run: RunAction): void {
  withTopicArgument(command, 'several')
    .description('change the configs or the replication factor of a topic, or add partitions to it')
    .option(
      '-p, --partitions <count>',
      'the new total number of partitions, which cannot decrease; keys may map to different partitions afterwards',
    )
    .option(
      '--allow-reordering',
      'add partitions even if a queue that orders by key has unfinished keyed jobs',
    )
    .option(...CONFIG_OPTION)
    .option(
      '--delete-config <name>',
      'remove this config, so that the default applies again; may be repeated',
      collectRepeatedOption,
      [],
    )
    .option(...YES_OPTION)
    .option(...REPLICATION_FACTOR_OPTIONS.factor)
    .option(...REPLICATION_FACTOR_OPTIONS.wait)
    .option(...REPLICATION_FACTOR_OPTIONS.throttle)
    .addHelpText(
      'after',
      examples(
        'vltava topic alter orders --partitions 12',
        'vltava topic alter orders payments --replication-factor 3 --wait',
        'vltava topic alter orders --config retention.ms=3d --delete-config retention.bytes',
      ),
    )
    .action((names: readonly string[], options: AlterOptions) =>
      run(() => alter(topicNames(names, options), options, terminal)),
    )
}

/** Returns null for the cluster's default, which -1 also selects, as in rpk. */
function parseCount(text: string | undefined, option: string): number | null {
  return text === '-1' ? null : parseOptionalInteger(text, { option, ...INT32_RANGE })
}

async function create(names: readonly string[], options: CreateOptions, terminal: Terminal): Promise<number> {
  const partitions = parseCount(options.partitions, '--partitions')
  const replicationFactor = parseCount(options.replicationFactor, '--replication-factor')
  const observers = parseOptionalInteger(options.observers, {
    option: '--observers',
    min: 0,
    max: INT32_RANGE.max,
  })
  const configs = parseConfigs(options.config, '--config')
  const { queue = false, keyIndex = false, ifNotExists = false, json = false } = options
  const size = { partitions: partitions ?? undefined, observers: observers ?? undefined, replicationFactor }
  const createAll = async ({ admin }: Client): Promise<void> => {
    let replicasCount = 0
    const batch = { names, operation: 'create', isConditional: ifNotExists } as const
    await changeEachTopic(batch, { admin, terminal }, async (name) => {
      const { topicId: id, ...made } = await admin.createTopic({
        name,
        configs,
        queue,
        keyIndex,
        ifNotExists,
        ...size,
      })
      replicasCount = Math.max(replicasCount, made.replicationFactor + (observers ?? 0))
      if (json) printJson(terminal, { name, id, ...made })
      else {
        printToStderr(
          terminal,
          `${ifNotExists ? 'There is' : 'Created'} ${name}: ${plural(made.partitions, 'partition')}, replication factor ${made.replicationFactor}.`,
        )
      }
    })
    noteIneffectiveConfigs(terminal, { set: configs })
    const offline = json ? [] : await fencedReplicaBrokers(admin, replicasCount)
    if (offline.length > 0) {
      printToStderr(
        terminal,
        `Replicas on brokers that are away (${offline.join(', ')}) get the records once these are back.`,
      )
    }
  }
  await withClient(options, terminal, createAll, { printedWarnings: DIFFERENCE_EVENTS })
  return EXIT.done
}

/** The fenced brokers that were assigned replicas because too few others are up; empty if unknown. */
async function fencedReplicaBrokers(admin: Admin, replicasCount: number): Promise<readonly number[]> {
  // The topic was created, so a failure of this query must not fail the command.
  const { brokers } = await admin.describeCluster({ timeoutMs: 2_000 }).catch(() => ({ brokers: [] }))
  const uncordoned = brokers.filter(({ cordoned }) => !cordoned)
  const offline = uncordoned.filter(({ fenced }) => fenced).map(({ brokerId }) => brokerId)
  return uncordoned.length - offline.length < replicasCount ? offline : []
}

async function describe(name: string, options: CommonOptions, terminal: Terminal): Promise<number> {
  const { topic, brokers } = await withClient(options, terminal, async ({ admin }) => {
    const topic = await admin.describeTopic(name)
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
    return EXIT.done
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
  return EXIT.done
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

/** One row per follower that lags or is not in the ISR. Standbys are left out, because `vltava standby status` shows them. */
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

async function remove(
  names: readonly string[],
  options: DeleteTopicsOptions,
  terminal: Terminal,
): Promise<number> {
  const quoted = names.map((name) => JSON.stringify(name)).join(', ')
  requireYes(
    options,
    terminal,
    `deleting ${quoted} deletes all ${names.length === 1 ? 'its' : 'their'} records on every broker and in tiered storage, with unfinished jobs and pending timers`,
  )
  const { ifExists = false } = options
  await withClient(options, terminal, ({ admin }) =>
    changeEachTopic(
      { names, operation: 'delete', isConditional: ifExists },
      { admin, terminal },
      async (name) => {
        try {
          await admin.deleteTopic(name)
          printToStderr(terminal, `Deleted ${name}.`)
        } catch (error) {
          if (!ifExists || toVltavaError(error).code !== 'UNKNOWN_TOPIC_OR_PARTITION') throw error
          printToStderr(terminal, `There is no topic ${name}.`)
        }
      },
    ),
  )
  return EXIT.done
}

async function deleteRecords(
  topic: string,
  options: DeleteRecordsOptions,
  terminal: Terminal,
): Promise<number> {
  const partition = parseId(options.partition, '--partition')
  const before =
    options.before === 'end'
      ? options.before
      : parseInteger(options.before, { option: '--before', min: 0, max: Number.MAX_SAFE_INTEGER })
  requireYes(
    options,
    terminal,
    `this deletes the records of partition ${partition} of ${JSON.stringify(topic)} below ` +
      `${before === 'end' ? 'its end' : `offset ${before}`} on every broker`,
  )
  await withClient(options, terminal, async ({ admin }) => {
    const { logStartOffset } = await admin.deleteRecords({ topic, partition, before })
    printToStderr(terminal, `Partition ${partition} of ${topic} starts at offset ${logStartOffset} now.`)
    if (before !== 'end') return
    const query = { topic, partitions: [partition], isolation: 'read_uncommitted', timeoutMs: 2_000 } as const
    // The records are deleted, so a failure of this query must not fail the command.
    const log = (await admin.listOffsets(query).catch(() => null))?.get(partition)
    if (log !== undefined && log.lastStableOffset < log.highWatermark)
      printToStderr(
        terminal,
        `It is not empty: a transaction is open at offset ${log.lastStableOffset}. Repeat the command when that has ended.`,
      )
  })
  return EXIT.done
}
