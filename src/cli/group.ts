// `vltava group list | describe | reset | delete` shows consumer groups with their lag, and changes their committed offsets. It also
// accepts the command lines of rpk and kafka-consumer-groups. A verdict sums up the lag of a group or a partition; LAG_STATUS_HELP defines
// each.
import type { Command, OptionValues } from 'commander'
import { plural, printableLine } from '../base/display.ts'
import type { GroupLagSummary } from '../client/admin/cluster-summary-admin.ts'
import type { GroupAdmin, GroupListing } from '../client/admin/group-admin.ts'
import type { GroupDescription, GroupPartition } from '../client/admin/group-description.ts'
import type { PositionReset, ResetGroupOptions, ResetTarget } from '../client/admin/group-reset.ts'
import { configText } from '../client/common/config-text.ts'
import { describeBlockingTransaction } from '../client/common/records.ts'
import { VltavaError } from '../model/errors.ts'
import { shownVerdict, sumOfLags } from '../model/group-lag.ts'
import {
  type CommonOptions,
  requireYes,
  withClient,
  withConnectionOptions,
} from './terminal/client-options.ts'
import type { RunAction } from './terminal/command-entry.ts'
import { examples } from './terminal/help.ts'
import { confirmNothingHidden, gapsNote, type Survey, surveyWithGaps } from './terminal/listings.ts'
import { jsonLine, NO_PAINT, type Paint, painter, table } from './terminal/output.ts'
import { collectRepeatedOption } from './terminal/repeated-options.ts'
import {
  ADMIN_SPELLINGS,
  NO_PATTERNS,
  OUTPUT_SPELLINGS,
  type OwnOptions,
  type Spellings,
  type Translate,
  withSpellings,
} from './terminal/spellings.ts'
import { isOutputTty, printToStderr, type Terminal, UsageError, wallMs } from './terminal/terminal.ts'
import { parseFrom, parseInteger, parsePartitionName } from './terminal/text-options.ts'

const GROUP_ARGUMENT = '-g, --group <name>'
const ONE_GROUP = 'the command takes one group; "vltava group list" prints their names'
const NO_OFFSET_DELETION = `there is no command for single offsets; "vltava group delete" deletes all of a group's`

export function addGroupCommands(group: Command, run: RunAction): void {
  addListCommand(group.command('list').alias('ls'), run)
  addDescribeCommand(group.command('describe'), run)
  addResetCommand(group.command('reset').alias('seek'), run)
  addDeleteCommand(group.command('delete'), run)
  withSpellings(group, {
    refused: {
      '--list': 'use "vltava group list"',
      '--describe': 'use "vltava group describe"',
      '--reset-offsets': 'use "vltava group reset"',
      '--delete': 'use "vltava group delete"',
      '--delete-offsets, offset-delete': NO_OFFSET_DELETION,
    },
  })
}

const LIST_HEADER = 'GROUP STATE MEMBERS KIND'

function addListCommand(command: Command, run: RunAction): void {
  withConnectionOptions(command)
    .description('list the consumer groups; on a terminal, with their lag')
    .option('--json', 'print one JSON array')
    .addHelpText('after', examples('vltava group list'))
    .action(run(list))
  withSpellings(command, ADMIN_SPELLINGS, OUTPUT_SPELLINGS, {
    refused: {
      '-s, --state, --states, --type': 'there is no filter; the list shows the state and kind of each group',
    },
  })
}

async function list(options: CommonOptions, terminal: Terminal): Promise<void> {
  const showsLag = options.json !== true && isOutputTty(terminal)
  const { groups, lags, isComplete } = await withClient(options, terminal, async ({ admin }) => ({
    groups: await admin.groups.list(),
    isComplete: await confirmNothingHidden(admin, 'groups', terminal),
    lags: showsLag ? await surveyWithGaps(admin.surveys.lags(), terminal) : null,
  }))
  if (options.json === true) terminal.stdout.write(jsonLine(groups))
  else if (groups.length === 0 && isComplete)
    printToStderr(terminal, 'There is no group. "vltava consume <topic> --group <name>" makes one.')
  else if (lags === null) terminal.stdout.write(table(LIST_HEADER, groups.map(listRow)))
  else {
    const { text, note } = groupLagTable(groups, lags, painter(terminal))
    terminal.stdout.write(text)
    if (note !== null) printToStderr(terminal, note)
  }
}

function listRow({ group, state, members, kind }: GroupListing): readonly (string | number)[] {
  return [group, state, members, kind]
}

export function groupLagTable(
  groups: readonly GroupListing[],
  { responses, gaps }: Survey<GroupLagSummary>,
  paint: Paint = NO_PAINT,
): { readonly text: string; readonly note: string | null } {
  const measured = new Map(responses.flatMap((response) => response.groups).map((one) => [one.groupId, one]))
  let isComplete = true
  const rows = groups.map((listing) => {
    const found = measured.get(listing.group)
    const lag =
      found === undefined || found.hidesTopics ? null : sumOfLags(found.topics.map((topic) => topic.lag))
    isComplete &&= lag !== null
    // ACLs may hide all topics of a group, and 0 would then claim that it has caught up.
    const hasTopics = found !== undefined && found.topics.length > 0
    return [...listRow(listing), hasTopics ? lag : null, hasTopics ? shownVerdict(found) : null]
  })
  const isTruncated = responses.some((response) => response.isTruncated)
  const causes = isTruncated ? [...gaps, 'there are too many committed offsets'] : gaps
  return {
    text: table(`${LIST_HEADER} LAG VERDICT`, rows, paint),
    note: isComplete ? null : `${gapsNote('The lag', causes)} "vltava group describe" measures one group.`,
  }
}

const CONFIGS_TIMEOUT_MS = 2_000

const LAG_STATUS_HELP = `
Verdicts:
  ok              no record has waited for 10 s
  catching up     a record has waited that long, and the lag is not known to grow
  falling behind  a record has waited that long, and the lag grew in the last 30 s
  stalled         a record has waited for 30 s without a commit or in an open transaction, or cannot be read
  stopped         no member is connected, or a subscribed partition has no connected member
  unknown         the topics that you may see are ok, but ACLs hide others

The lag and verdict of a group with members leave out the topics that none of them reads any more.

On a terminal, the configs that are set follow. Change them with vltava config alter --group.`

function addDescribeCommand(command: Command, run: RunAction): void {
  withConnectionOptions(command)
    .argument('<group>', 'the name of the consumer group')
    .description('show the members, committed offsets, lag in records and seconds, and a verdict')
    .option('--json', 'print one JSON object')
    .addHelpText('after', LAG_STATUS_HELP)
    .addHelpText('after', examples('vltava group describe billing'))
    .action(run(describe))
  withSpellings(command, ADMIN_SPELLINGS, OUTPUT_SPELLINGS, {
    argument: GROUP_ARGUMENT,
    ignored: ['--members', '--offsets', '--state', '-s, --print-summary', '-c, --print-commits'],
    refused: { '--all-groups': ONE_GROUP, '-r, --regex': NO_PATTERNS },
  })
}

async function describe(name: string, options: CommonOptions, terminal: Terminal): Promise<void> {
  await withClient(options, terminal, async ({ admin }) => {
    const group = await admin.groups.describe(name)
    terminal.stdout.write(
      options.json === true ? jsonLine(group) : formatGroupDescription(group, painter(terminal)),
    )
    if (group.hidesTopics) printToStderr(terminal, 'ACLs hide topics of this group, so its lag is unknown.')
    if (options.json !== true && isOutputTty(terminal))
      terminal.stdout.write(await configsTable(admin.groups, name))
  })
}

/** A table of the group's configs that are set. It only adds to the description, so a missing permission is no error. */
async function configsTable(groups: GroupAdmin, name: string): Promise<string> {
  const configs = await groups.describeConfigs(name, { timeoutMs: CONFIGS_TIMEOUT_MS }).catch(() => [])
  const rows = configs
    .filter(({ isDefault }) => !isDefault)
    .map((one) => [one.name, configText(one.name, one.value)])
  return rows.length === 0 ? '' : `\n${table('CONFIG VALUE', rows)}`
}

function formatGroupDescription(group: GroupDescription, paint: Paint): string {
  const lag = group.lag === null ? 'unknown' : plural(group.lag, 'record')
  const head = `group ${printableLine(group.group)}: ${paint(shownVerdict(group))}; lag ${lag}${lagTrendText(group)}, ${plural(group.members.length, group.kind === 'classic' ? 'classic member' : 'member')}, ${group.state}, coordinator ${group.coordinator}\n`
  const partitions = group.partitions.map((one) => [
    one.topic,
    one.partition,
    one.position,
    one.highWatermark,
    one.lag,
    one.lagSeconds?.toFixed(1) ?? null,
    one.memberId,
    verdictText(one),
  ])
  const members = group.members.map((one) => [
    one.memberId,
    one.instanceId,
    one.clientId,
    one.host,
    one.isConnected ? 'yes' : 'no',
    one.assignment.length,
    one.topics.join(','),
  ])
  return [
    head,
    table('TOPIC PARTITION POSITION HIGH-WATERMARK LAG LAG-SECONDS MEMBER VERDICT', partitions, paint),
    table('MEMBER INSTANCE CLIENT HOST CONNECTED PARTITIONS TOPICS', members),
  ]
    .filter((part) => part !== '')
    .join('\n')
}

function verdictText({ verdict, reason, isFormerTopic, blockedBy }: GroupPartition): string {
  if (verdict === 'stalled' || isFormerTopic) return `${verdict}: ${reason}`
  return blockedBy === null ? verdict : `${verdict}: waiting for ${describeBlockingTransaction(blockedBy)}`
}

function lagTrendText({ verdict, lagGrowthPerSecond: growth }: GroupDescription): string {
  if (verdict === 'ok' || growth === null || growth === 0) return ''
  return ` (${growth > 0 ? 'growing' : 'shrinking'} by ${Math.abs(growth).toLocaleString('en-US')} a second)`
}

interface ResetOptions extends CommonOptions {
  readonly to?: string
  readonly by?: string
  /** Kafka's spelling of an offset for --to. */
  readonly toOffset?: string
  readonly topic?: readonly string[]
  readonly dryRun?: boolean
}

const EXECUTE_NOTE =
  'Nothing has changed. As in kafka-consumer-groups, only --execute stores these positions.'

function addResetCommand(command: Command, run: RunAction): void {
  withConnectionOptions(command)
    .argument('<group>', 'the name of the consumer group')
    .description('reset the committed offsets of a group that has no members')
    .option(
      '--to <position>',
      'the new offset: beginning, end, an offset, -N for N records before the end, or a time such as @1h (ago) or @2026-12-10T09:30',
    )
    .option(
      '--by <count>',
      'shift each committed offset by records: 1 skips a record, -100 repeats a hundred',
    )
    .option(
      '-t, --topic <topic[/partition]>',
      'only this topic or partition; may be repeated; creates the group if it is missing (default: all topics with committed offsets, except retry topics)',
      collectRepeatedOption,
    )
    .option('--dry-run', 'print the new offsets and change nothing')
    .option('--json', 'print one JSON object')
    .addHelpText(
      'after',
      examples(
        'vltava group reset billing --to @1h --dry-run',
        'vltava group reset billing --topic orders/3 --by 1',
      ),
    )
    .action(
      run((name: string, options: ResetOptions, terminal: Terminal) => {
        // Under rpk's name for this command, `seek`, a number with the length of a Unix time is a time, and not an offset.
        const isTime = command.parent!.args[0] === 'seek' && isRpkTimestamp(options.to ?? '')
        return reset(name, isTime ? { ...options, to: `@${options.to}` } : options, terminal)
      }),
    )
  withSpellings(command, ADMIN_SPELLINGS, OUTPUT_SPELLINGS, RESET_SPELLINGS)
}

const RESET_SPELLINGS: Spellings = {
  argument: GROUP_ARGUMENT,
  ignored: ['--reset-offsets', '--allow-new-topics'],
  translated: {
    '--execute': (_, { dryRun }) => {
      if (dryRun === true) throw new UsageError('--execute and --dry-run exclude each other; use one of them')
      return {}
    },
    '--to-earliest': kafkaTarget('--to-earliest', () => ({ '--to': 'beginning' })),
    '--to-latest': kafkaTarget('--to-latest', () => ({ '--to': 'end' })),
    '--to-offset <offset>': kafkaTarget(
      '--to-offset',
      (text) => (/^\d+$/.test(text) ? { '--to': text } : null),
      'an offset, or use --to',
    ),
    '--to-datetime <time>': kafkaTarget(
      '--to-datetime',
      fromDateTime,
      'a time such as 2026-12-10T09:30:00.000, or use --to @<time>',
    ),
    '--by-duration <duration>': kafkaTarget(
      '--by-duration',
      fromIsoDuration,
      'a duration such as PT1H30M, or use --to @1h30m',
    ),
    '--shift-by <count>': kafkaTarget('--shift-by', (text) => ({ '--by': text }), 'a count, or use --by'),
    '--topics <topics>': (lists) => ({ '--topic': lists.flatMap((list) => list.split(',')) }),
    '--all-topics': (_, { topic }) => {
      if (topic !== undefined)
        throw new UsageError('--all-topics and --topic exclude each other; use one of them')
      return {}
    },
  },
  refused: {
    '--all-groups': ONE_GROUP,
    '--to-current, --to-group, --to-file, --from-file':
      'there is no such option; set each offset with --topic <topic>/<partition> --to <offset>',
    '--export': 'use --json, with --dry-run to change nothing',
  },
}

/**
 * Translates one of the options with which kafka-consumer-groups names the target of a reset, such as --to-earliest. That tool only
 * previews a reset unless it gets --execute, so the translation adds --dry-run in that case.
 */
function kafkaTarget(flag: string, translate: (value: string) => OwnOptions | null, usage = ''): Translate {
  return (values, options) => {
    const own = values.length > 1 ? null : translate(values[0] ?? '')
    if (own === null) throw new UsageError(`${flag}: give it once, with ${usage}`)
    return options['execute'] === true ? own : { ...own, '--dry-run': true }
  }
}

/** Kafka reads a time without a zone as UTC. */
function fromDateTime(text: string): OwnOptions | null {
  const time = text.split('T')[1]
  return time === undefined ? null : { '--to': `@${text}${/[Z+-]/.test(time) ? '' : 'Z'}` }
}

function fromIsoDuration(text: string): OwnOptions | null {
  const isDuration = /^P(?=.)(?:\d+D)?(?:T(?=.)(?:\d+H)?(?:\d+M)?(?:[\d.]+S)?)?$/i.test(text)
  return isDuration ? { '--to': `@${text.toLowerCase().replaceAll(/[pt]/g, '')}` } : null
}

async function reset(group: string, options: ResetOptions, terminal: Terminal): Promise<void> {
  const to = parseResetTarget(options)
  const topics = options.topic
    ?.flatMap(withOwnPartitionNames)
    .map((name) => (name.includes('/') ? parsePartitionName(name) : name))
  const dryRun = options.dryRun === true
  const partitions = await withClient(options, terminal, ({ admin }) =>
    (options.toOffset === undefined
      ? admin.groups.reset({ group, to, topics, dryRun })
      : resetAsKafka(admin.groups, { group, to: Number(options.toOffset), topics, dryRun })
    ).catch((thrown: unknown) => {
      if (
        thrown instanceof VltavaError &&
        thrown.code === 'OFFSET_OUT_OF_RANGE' &&
        isRpkTimestamp(options.to ?? '')
      )
        thrown.message += ` For a time, use --to @${options.to}.`
      throw thrown
    }),
  )
  const rows = partitions.map((one) => [one.topic, one.partition, one.before, one.position, one.lag])
  const isJson = options.json === true
  terminal.stdout.write(
    isJson ? jsonLine({ group, dryRun, partitions }) : table('TOPIC PARTITION BEFORE POSITION LAG', rows),
  )
  if (lacksExecute(options)) printToStderr(terminal, EXECUTE_NOTE)
  else if (!isJson)
    printToStderr(
      terminal,
      dryRun
        ? 'Nothing has changed. Leave out --dry-run to store these positions.'
        : `Stored ${plural(rows.length, 'position')} of group ${printableLine(group)}.`,
    )
}

function parseResetTarget({ to, by }: ResetOptions): ResetTarget {
  if (to !== undefined && by === undefined) return parseFrom(to, wallMs(), '--to')
  if (by === undefined || to !== undefined)
    throw new UsageError('give one of --to and --by, such as --to beginning, --to @1h or --by -100')
  const range = { min: Number.MIN_SAFE_INTEGER, max: Number.MAX_SAFE_INTEGER }
  return { by: parseInteger(by.replace(/^\+(?=\d)/, ''), { option: '--by', ...range }) }
}

/** Turns Kafka's `orders:0,1` into `orders/0` and `orders/1`. */
function withOwnPartitionNames(name: string): readonly string[] {
  const [, topic, partitions] = /^([^:]+):(\d+(?:,\d+)*)$/.exec(name) ?? []
  return partitions?.split(',').map((partition) => `${topic}/${partition}`) ?? [name]
}

/**
 * Resets to Kafka's --to-offset, which means the start of a log that begins after the offset. Kafka also moves an offset beyond the end to
 * the end. That stays refused, because a mistyped offset would skip records.
 */
async function resetAsKafka(
  groups: GroupAdmin,
  reset: ResetGroupOptions & { readonly to: number },
): Promise<readonly PositionReset[]> {
  const starts = await groups.reset({ ...reset, to: 'beginning', dryRun: true })
  const resetSome = async (
    to: number | 'beginning',
    some: readonly PositionReset[],
  ): Promise<readonly PositionReset[]> =>
    some.length === 0
      ? []
      : await groups.reset({
          ...reset,
          to,
          topics: some.map(({ topic, partition }) => ({ topic, partition })),
        })
  // Only this reset can be refused, so it comes first.
  const toOffset = await resetSome(
    reset.to,
    starts.filter(({ position }) => position <= reset.to),
  )
  const toStart = await resetSome(
    'beginning',
    starts.filter(({ position }) => position > reset.to),
  )
  return [...toOffset, ...toStart].toSorted((a, b) =>
    a.topic === b.topic ? a.partition - b.partition : a.topic < b.topic ? -1 : 1,
  )
}

/** Whether `rpk group seek` reads this --to as seconds, milliseconds or nanoseconds since 1970. */
function isRpkTimestamp(to: string): boolean {
  return /^(?:\d{10}|\d{13}|\d{19})$/.test(to)
}

/** Whether a reset is a dry run only because one of Kafka's spellings came without --execute. */
function lacksExecute(options: OptionValues): boolean {
  const targets = ['toEarliest', 'toLatest', 'toOffset', 'toDatetime', 'byDuration', 'shiftBy']
  return options['execute'] !== true && targets.some((name) => options[name] !== undefined)
}

function addDeleteCommand(command: Command, run: RunAction): void {
  withConnectionOptions(command)
    .argument('<group>', 'the name of the consumer group')
    .description('delete a group that has no members, with its committed offsets')
    .option('--yes', 'confirm that the committed offsets are deleted permanently; required')
    .option('--json', 'print one JSON object')
    .addHelpText('after', examples('vltava group delete billing --yes'))
    .action(run(remove))
  withSpellings(command, ADMIN_SPELLINGS, OUTPUT_SPELLINGS, {
    argument: GROUP_ARGUMENT,
    refused: { '--all-groups': ONE_GROUP, '--topic': NO_OFFSET_DELETION },
  })
}

async function remove(
  group: string,
  options: CommonOptions & { readonly yes?: boolean },
  terminal: Terminal,
): Promise<void> {
  requireYes(options, terminal, `deleting group ${JSON.stringify(group)} deletes its positions`)
  await withClient(options, terminal, ({ admin }) => admin.groups.delete(group))
  if (options.json === true) terminal.stdout.write(jsonLine({ group, deleted: true }))
  else printToStderr(terminal, `Deleted group ${printableLine(group)}.`)
}
