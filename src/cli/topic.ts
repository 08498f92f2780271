// `vltava topic create | delete | delete-records`, and the list of all subcommands of `vltava topic`. They also accept the command lines of
// kcat, rpk and kafka-topics.
import type { Command, OptionValues } from 'commander'
import { plural } from '../base/display.ts'
import type { Admin } from '../client/admin/admin.ts'
import { DIFFERENCE_EVENTS } from '../client/admin/create-topic.ts'
import type { Client } from '../client/client.ts'
import { toVltavaError, VltavaError } from '../model/errors.ts'
import { PERMISSION_QUERY_RESOURCES_MAX } from '../model/limits.ts'
import { topicNameValidationError } from '../model/topic-name.ts'
import {
  type CommonOptions,
  requireYes,
  withClient,
  withConnectionOptions,
} from './terminal/client-options.ts'
import type { ConfigureCommand, RunAction } from './terminal/command-entry.ts'
import { examples } from './terminal/help.ts'
import {
  ADMIN_SPELLINGS,
  NO_PATTERNS,
  OUTPUT_SPELLINGS,
  type Translate,
  withSpellings,
} from './terminal/spellings.ts'
import { printJson, printToStderr, type Terminal, UsageError } from './terminal/terminal.ts'
import {
  parseConfigs,
  parseId,
  parseInteger,
  parseOptionalInteger,
  parseQuantity,
} from './terminal/text-options.ts'
import { ADD_PARTITIONS, addAlterCommand } from './topic-alter.ts'
import { noteIneffectiveConfigs } from './topics/config-change.ts'
import { addDescribeCommand, addListCommand } from './topics/topic-describe.ts'
import { addDownloadCommand } from './topics/topic-download.ts'
import {
  CONFIG_OPTION,
  INT32_RANGE,
  type TopicOption,
  topicNames,
  withTopicArgument,
} from './topics/topic-options.ts'

/** `produce` and `consume` are loaded only if `args` names them, so that the other subcommands start without their modules. */
export async function loadTopicCommands(args?: readonly string[]): Promise<ConfigureCommand> {
  const isNeeded = (name: string): boolean => args?.includes(name) ?? true
  // The list of subcommands in the help needs only their arguments.
  const addProduce: ConfigureCommand = isNeeded('produce')
    ? (await import('./produce.ts')).addProduceCommand
    : (command) => command.arguments('<topic> [records...]')
  const addConsume: ConfigureCommand = isNeeded('consume')
    ? (await import('./consume.ts')).addConsumeCommand
    : (command) => command.arguments('<topics...>')
  return (topic, run) => {
    addCreateCommand(topic.command('create'), run)
    addAlterCommand(topic.command('alter').alias('alter-config'), run)
    addListCommand(topic.command('list').alias('ls'), run)
    addDescribeCommand(topic.command('describe'), run)
    addDeleteCommand(topic.command('delete'), run)
    addDeleteRecordsCommand(topic.command('delete-records'), run)
    addDownloadCommand(topic.command('download'), run)
    addProduce(topic.command('produce').description('the same as "vltava produce"'), run)
    addConsume(topic.command('consume').description('the same as "vltava consume"'), run)
    withSpellings(topic, {
      refused: {
        '--create': 'use "vltava topic create"',
        '--alter': 'use "vltava topic alter"',
        '--list': 'use "vltava topic list"',
        '--describe': 'use "vltava topic describe"',
        '--delete': 'use "vltava topic delete"',
        'add-partitions': ADD_PARTITIONS,
      },
    })
  }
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

function addCreateCommand(command: Command, run: RunAction): void {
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
    .action(run(create))
  withSpellings(command, ADMIN_SPELLINGS, OUTPUT_SPELLINGS, {
    aliases: { '-t': '--topic', '--replicas': '--replication-factor', '--topic-config': '--config' },
    translated: RETENTION_SPELLINGS,
    refused: {
      '-d, --dry, --dry-run': 'there is no such option; "vltava apply" can show changes without making them',
      '--replica-assignment': 'create the topic, and then use "vltava partition reassign"',
    },
  })
}

/** --retention and --compact, which mirror the options `retention` and `compact` of the client's `topic.create`. */
const RETENTION_SPELLINGS: Readonly<Record<string, Translate>> = {
  '--retention <time>': (times, options) => {
    if (new Set(times).size > 1)
      throw new UsageError('--retention is given twice; the command takes only one')
    // A plain number could mean days as well as milliseconds, and a wrong guess would delete records.
    if (/^[\d\s,._-]*$/.test(times[0]!))
      throw new UsageError('--retention: must be a time with a unit, such as 7d, or "forever"')
    const spec = { option: '--retention', unit: 'ms', min: 1, max: Number.MAX_SAFE_INTEGER } as const
    const ms = times[0] === 'forever' ? -1 : parseQuantity(times[0]!, spec)
    const { '--config': pair } = config('--retention', `retention.ms=${ms}`, options)
    // The cluster's default size limit would delete what the user asks to keep.
    const liftsSize = ms === -1 && options['compact'] !== true && !hasConfig(options, 'retention.bytes')
    return { '--config': liftsSize ? [pair, 'retention.bytes=-1'] : pair }
  },
  '--compact': (_, options) => {
    if (options['queue'] === true)
      throw new UsageError('--compact does not work with --queue, because compaction deletes unfinished jobs')
    const deletes = (options['retention']?.[0] ?? 'forever') !== 'forever'
    return config('--compact', `cleanup.policy=${deletes ? 'compact,delete' : 'compact'}`, options)
  },
}

function config(flag: string, pair: string, options: OptionValues): { readonly '--config': string } {
  const name = pair.split('=', 1)[0]!
  if (hasConfig(options, name)) throw new UsageError(`${flag} and --config both set ${name}; use one of them`)
  return { '--config': pair }
}

function hasConfig(options: OptionValues, name: string): boolean {
  return (options['config'] as readonly string[]).some((given) => given.startsWith(`${name}=`))
}

async function create(given: readonly string[], options: CreateOptions, terminal: Terminal): Promise<void> {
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
    const batch = {
      names: topicNames(given, options),
      operation: 'create',
      isConditional: ifNotExists,
    } as const
    await changeEachTopic(batch, admin, terminal, async (name) => {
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
}

/** Returns null for the cluster's default, which -1 also selects, as in rpk. */
function parseCount(text: string | undefined, option: string): number | null {
  return text === '-1' ? null : parseOptionalInteger(text, { option, ...INT32_RANGE })
}

/** The fenced brokers that were assigned replicas because too few others are up; empty if unknown. */
async function fencedReplicaBrokers(admin: Admin, replicasCount: number): Promise<readonly number[]> {
  // The topic was created, so a failure of this query must not fail the command.
  const { brokers } = await admin.describeCluster({ timeoutMs: 2_000 }).catch(() => ({ brokers: [] }))
  const uncordoned = brokers.filter(({ cordoned }) => !cordoned)
  const offline = uncordoned.filter(({ fenced }) => fenced).map(({ brokerId }) => brokerId)
  return uncordoned.length - offline.length < replicasCount ? offline : []
}

interface DeleteTopicsOptions extends CommonOptions, TopicOption {
  readonly yes?: boolean
  readonly ifExists?: boolean
}

function addDeleteCommand(command: Command, run: RunAction): void {
  withTopicArgument(command, 'several')
    .description('delete topics with all their records')
    .option('--yes', 'confirm that the records are deleted permanently; required')
    .option('--if-exists', 'skip a topic that does not exist')
    .addHelpText(
      'after',
      examples('vltava topic delete orders --yes', 'vltava topic delete trial-1 trial-2 --if-exists --yes'),
    )
    .action(run(remove))
  withSpellings(command, ADMIN_SPELLINGS, {
    aliases: { '-t': '--topic' },
    refused: { '-r, --regex': NO_PATTERNS },
  })
}

async function remove(
  given: readonly string[],
  options: DeleteTopicsOptions,
  terminal: Terminal,
): Promise<void> {
  const names = topicNames(given, options)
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
      admin,
      terminal,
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
}

interface DeleteRecordsOptions extends CommonOptions {
  readonly yes?: boolean
  readonly partition: string
  readonly before: string
}

function addDeleteRecordsCommand(command: Command, run: RunAction): void {
  withConnectionOptions(command)
    .argument('<topic>', 'the name of the topic')
    .description('delete the records of a partition before an offset')
    .requiredOption('--partition <number>', 'the partition')
    .requiredOption('--before <offset>', 'the first offset to keep, or "end" to delete all committed records')
    .option('--yes', 'confirm that the records are deleted permanently; required')
    .addHelpText('after', examples('vltava topic delete-records orders --partition 0 --before 1000 --yes'))
    .action(run(deleteRecords))
  withSpellings(command, ADMIN_SPELLINGS)
}

async function deleteRecords(
  topic: string,
  options: DeleteRecordsOptions,
  terminal: Terminal,
): Promise<void> {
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
}

interface Batch {
  readonly names: readonly string[]
  readonly operation: 'create' | 'delete'
  /** --if-not-exists or --if-exists. */
  readonly isConditional: boolean
}

/**
 * The protocol changes one topic at a time, so all are checked before the first is changed. It stops at the first failure, since its cause,
 * such as a wrong config or a missing controller, would fail the others too.
 */
async function changeEachTopic(
  batch: Batch,
  admin: Admin,
  terminal: Terminal,
  change: (name: string) => Promise<void>,
): Promise<void> {
  const { names, operation } = batch
  if (names.length === 1) return await change(names[0]!)
  const problems = await findProblems(batch, admin)
  for (const { message } of problems) printToStderr(terminal, message)
  if (problems[0] !== undefined) throw new VltavaError(problems[0].code, `No topic was ${operation}d.`)
  for (const [i, name] of names.entries()) {
    try {
      await change(name)
    } catch (error) {
      const rest = names.slice(i + 1)
      printToStderr(
        terminal,
        `Stopped at ${name}.${rest.length === 0 ? '' : ` Not ${operation}d: ${rest.join(', ')}.`}`,
      )
      throw error
    }
  }
}

type Problem = Pick<VltavaError, 'code' | 'message'>

async function findProblems(
  { names, operation, isConditional }: Batch,
  admin: Admin,
): Promise<readonly Problem[]> {
  const problems = names.flatMap((name): Problem[] => {
    const message = topicNameValidationError(name)
    return message === null ? [] : [{ code: 'INVALID_TOPIC', message }]
  })
  if (problems.length > 0) return problems
  const existing = new Set((await admin.listTopics()).map(({ name }) => name))
  for (let start = 0; start < names.length; start += PERMISSION_QUERY_RESOURCES_MAX) {
    const { topics, cluster, principal } = await admin.permissions({
      topics: names.slice(start, start + PERMISSION_QUERY_RESOURCES_MAX),
    })
    for (const [name, allowed] of topics) {
      // A topic that this client may not describe is not listed, even if it exists.
      const isMissing = !existing.has(name) && allowed.includes('describe')
      if (!allowed.includes(operation) && !cluster.includes(operation)) {
        const message = `${principal} may not ${operation} topic ${name}; "vltava acl add" grants that.`
        problems.push({ code: 'TOPIC_AUTHORIZATION_FAILED', message })
      } else if (!isConditional && operation === 'create' && existing.has(name)) {
        const message = `Topic ${name} exists already; leave it out, or add --if-not-exists.`
        problems.push({ code: 'TOPIC_ALREADY_EXISTS', message })
      } else if (!isConditional && operation === 'delete' && isMissing) {
        const message = `Topic ${name} does not exist; leave it out, or add --if-exists.`
        problems.push({ code: 'UNKNOWN_TOPIC_OR_PARTITION', message })
      }
    }
  }
  return problems
}
