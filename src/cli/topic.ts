import type { Command } from 'commander'
import type { Admin, TopicDescription } from '../client/admin/admin.ts'
import { offlineReason } from '../client/cluster/cluster-view.ts'
import { type CommonOptions, withClient, withConnectionOptions } from './terminal/client-options.ts'
import { examples } from './terminal/help-text.ts'
import { formatByteSize, formatSeconds, plural, table } from './terminal/output.ts'
import {
  EXIT,
  printJson,
  printToStderr,
  type RunAction,
  type Terminal,
  UsageError,
} from './terminal/terminal.ts'
import {
  collectRepeatedOption,
  parseConfigs,
  parseId,
  parseInteger,
  parseOptionalInteger,
} from './terminal/text-options.ts'

const INT32_RANGE = { min: -(2 ** 31), max: 2 ** 31 - 1 } as const

interface DeleteOptions extends CommonOptions {
  readonly yes?: boolean
}

interface DeleteRecordsOptions extends DeleteOptions {
  readonly partition: string
  readonly before: string
}

interface ListOptions extends CommonOptions {
  readonly internal?: boolean
}

interface AlterOptions extends CommonOptions {
  readonly partitions: string
}

interface CreateOptions extends CommonOptions {
  readonly partitions: string
  readonly replicationFactor?: string
  readonly observers: string
  readonly config: readonly string[]
  readonly ifNotExists?: boolean
}

export function addTopicCommands(topic: Command, terminal: Terminal, run: RunAction): void {
  withConnectionOptions(topic.command('create').argument('<topic>', 'the name of the topic'))
    .description('create a topic')
    .option('-p, --partitions <count>', 'the number of partitions', '1')
    .option(
      '-r, --replication-factor <count>',
      'the number of replicas of each partition (default: 3, or the number of brokers if less)',
    )
    .option('--observers <count>', 'the number of additional, asynchronous replicas of each partition', '0')
    .option(
      '-c, --config <name=value>',
      'a topic config, such as retention.ms=7d or segment.bytes=64MiB; may be repeated',
      collectRepeatedOption,
      [],
    )
    .option('--if-not-exists', 'succeed without a change if the topic exists')
    .option('--json', 'print one JSON object')
    .addHelpText(
      'after',
      examples(
        'vltava topic create orders --partitions 6',
        'vltava topic create events -c retention.ms=7d -c segment.bytes=64MiB',
        'vltava topic create profiles -c cleanup.policy=compact --if-not-exists',
      ),
    )
    .action((name: string, options: CreateOptions) => run(() => create(name, options, terminal)))
  withConnectionOptions(topic.command('alter').argument('<topic>', 'the name of the topic'))
    .description('add partitions to a topic; keys may map to different partitions afterwards')
    .requiredOption('--partitions <count>', 'the new total number of partitions, which cannot decrease')
    .addHelpText('after', examples('vltava topic alter orders --partitions 12'))
    .action((name: string, options: AlterOptions) => run(() => alter(name, options, terminal)))
  withConnectionOptions(topic.command('list'))
    .description('list the topics')
    .option('--internal', 'include the internal topic that stores the consumer groups')
    .option('--json', 'print one JSON array')
    .action((options: ListOptions) => run(() => list(options, terminal)))
  withConnectionOptions(topic.command('describe').argument('<topic>', 'the name of the topic'))
    .description('show partitions, leaders, in-sync replicas and offsets')
    .option('--json', 'print one JSON object')
    .action((name: string, options: CommonOptions) => run(() => describe(name, options, terminal)))
  withConnectionOptions(topic.command('delete').argument('<topic>', 'the name of the topic'))
    .description('delete a topic with all its records')
    .option('--yes', 'confirm that the records are deleted permanently; required')
    .addHelpText('after', examples('vltava topic delete orders --yes'))
    .action((name: string, options: DeleteOptions) => run(() => remove(name, options, terminal)))
  withConnectionOptions(topic.command('delete-records').argument('<topic>', 'the name of the topic'))
    .description('delete the records of a partition before an offset')
    .requiredOption('--partition <number>', 'the partition')
    .requiredOption('--before <offset>', 'the first offset to keep, or "end" to delete all committed records')
    .option('--yes', 'confirm that the records are deleted permanently; required')
    .addHelpText('after', examples('vltava topic delete-records orders --partition 0 --before 1000 --yes'))
    .action((name: string, options: DeleteRecordsOptions) =>
      run(() => deleteRecords(name, options, terminal)),
    )
}

async function alter(name: string, options: AlterOptions, terminal: Terminal): Promise<number> {
  const partitions = parseInteger(options.partitions, { option: '--partitions', ...INT32_RANGE })
  await withClient(options, terminal, (client) => client.admin.createPartitions(name, partitions))
  printToStderr(terminal, `Topic ${name} has ${plural(partitions, 'partition')}.`)
  return EXIT.done
}

async function create(name: string, options: CreateOptions, terminal: Terminal): Promise<number> {
  const partitions = parseInteger(options.partitions, { option: '--partitions', ...INT32_RANGE })
  const replicationFactor = parseOptionalInteger(options.replicationFactor, {
    option: '--replication-factor',
    ...INT32_RANGE,
  })
  const observers = parseInteger(options.observers, { option: '--observers', min: 0, max: INT32_RANGE.max })
  const configs = parseConfigs(options.config, '--config')
  const { created, offline } = await withClient(options, terminal, async ({ admin }) => {
    const size = { partitions, observers, ...(replicationFactor === null ? {} : { replicationFactor }) }
    const made = await admin.createTopic({
      name,
      configs,
      ifNotExists: options.ifNotExists === true,
      ...size,
    })
    return { created: made, offline: await fencedReplicaBrokers(admin, made.replicationFactor + observers) }
  })
  if (options.json === true) {
    printJson(terminal, {
      name,
      id: created.topicId,
      partitions: created.partitions,
      replicationFactor: created.replicationFactor,
    })
  } else {
    printToStderr(
      terminal,
      `${options.ifNotExists === true ? 'There is' : 'Created'} ${name}: ${plural(created.partitions, 'partition')}, replication factor ${created.replicationFactor}.`,
    )
    if (offline.length > 0) {
      printToStderr(
        terminal,
        `Replicas on brokers that are away (${offline.join(', ')}) get the records once these are back.`,
      )
    }
  }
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

async function list(options: ListOptions, terminal: Terminal): Promise<number> {
  const topics = await withClient(options, terminal, (client) =>
    client.admin.listTopics({ internal: options.internal }),
  )
  const sorted = topics.toSorted((a, b) => (a.name < b.name ? -1 : 1))
  if (options.json === true) {
    printJson(
      terminal,
      sorted.map(({ isStale, name, id, partitions }) => ({
        isStale,
        name,
        id,
        partitions: partitions.length,
      })),
    )
  } else {
    for (const { name } of sorted) terminal.stdout.write(`${name}\n`)
  }
  return EXIT.done
}

async function describe(name: string, options: CommonOptions, terminal: Terminal): Promise<number> {
  const topic = await withClient(options, terminal, (client) => client.admin.describeTopic(name))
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
      logStartOffset: partition.logStartOffset,
      highWatermark: partition.highWatermark,
      logEndOffset: partition.logEndOffset,
      replicaStates: partition.replicaStates,
    }))
    printJson(terminal, { isStale: topic.isStale, name: topic.name, id: topic.id, partitions })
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
  terminal.stdout.write(`topic ${topic.name}, id ${topic.id}${stale}\n${partitionsTable}`)
  const lagging = lagTable(topic)
  if (lagging !== '') terminal.stdout.write(`\n${lagging}`)
  for (const partition of topic.partitions) {
    if (partition.leader === null)
      terminal.stdout.write(`partition ${partition.partition}: ${offlineReason(partition)}\n`)
  }
  return EXIT.done
}

/** One row per follower that lags or is not in the ISR. */
function lagTable({ partitions }: TopicDescription): string {
  const rows = partitions.flatMap(({ partition, replicaStates }) =>
    replicaStates
      .slice(1)
      .filter(({ lagRecords, isInSync }) => lagRecords !== 0 || !isInSync)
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

async function remove(name: string, options: DeleteOptions, terminal: Terminal): Promise<number> {
  if (options.yes !== true) {
    throw new UsageError(
      `deleting ${JSON.stringify(name)} deletes all its records on every broker; add --yes if you mean it`,
    )
  }
  await withClient(options, terminal, (client) => client.admin.deleteTopic(name))
  printToStderr(terminal, `Deleted ${name}.`)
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
  if (options.yes !== true) {
    throw new UsageError(
      `this deletes the records of partition ${partition} of ${JSON.stringify(topic)} below ` +
        `${before === 'end' ? 'its end' : `offset ${before}`} on every broker; add --yes if you mean it`,
    )
  }
  const { logStartOffset } = await withClient(options, terminal, (client) =>
    client.admin.deleteRecords({ topic, partition, before }),
  )
  printToStderr(terminal, `Partition ${partition} of ${topic} starts at offset ${logStartOffset} now.`)
  return EXIT.done
}
