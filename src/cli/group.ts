// `vltava group list | describe | reset | delete`: shows consumer groups with their lag, and changes their committed offsets. A verdict
// sums up the lag of a group or a partition; LAG_STATUS_HELP defines each.
import type { Command } from 'commander'
import { printableLine } from '../base/printable.ts'
import type { GroupLagSummary } from '../client/admin/cluster-summary-admin.ts'
import type { GroupAdmin, GroupListing } from '../client/admin/group-admin.ts'
import type { GroupDescription, GroupPartition } from '../client/admin/group-description.ts'
import type { ResetTarget } from '../client/admin/group-reset.ts'
import { configText } from '../client/common/config-text.ts'
import { describeBlockingTransaction } from '../client/common/records.ts'
import { VltavaError } from '../model/errors.ts'
import { shownVerdict, sumOfLags } from '../model/group-lag.ts'
import {
  GROUP_SPELLINGS,
  isRpkTimestamp,
  lacksExecute,
  resetAsKafka,
  SUBCOMMAND_SPELLINGS,
  withOwnPartitionNames,
} from './group-spellings.ts'
import {
  type CommonOptions,
  requireYes,
  withClient,
  withConnectionOptions,
} from './terminal/client-options.ts'
import { examples } from './terminal/help.ts'
import { confirmNothingHidden, gapsNote, type Survey, surveyWithGaps } from './terminal/incomplete-lists.ts'
import { jsonLine, NO_PAINT, type Paint, painter, plural, table } from './terminal/output.ts'
import { collectRepeatedOption } from './terminal/repeated-options.ts'
import { ADMIN_SPELLINGS, OUTPUT_SPELLINGS, withSpellings } from './terminal/spellings.ts'
import {
  EXIT,
  isOutputTty,
  printToStderr,
  type RunAction,
  type Terminal,
  UsageError,
  wallMs,
} from './terminal/terminal.ts'
import { parseFrom, parseInteger, parsePartitionName } from './terminal/text-options.ts'

interface ResetOptions extends CommonOptions {
  readonly to?: string
  readonly by?: string
  /** Kafka's spelling of an offset for --to. */
  readonly toOffset?: string
  readonly topic?: readonly string[]
  readonly dryRun?: boolean
}

interface DeleteOptions extends CommonOptions {
  readonly yes?: boolean
}

const CONFIGS_TIMEOUT_MS = 2_000
const EXECUTE_NOTE =
  'Nothing has changed. As in kafka-consumer-groups, only --execute stores these positions.'
const LIST_HEADER = 'GROUP STATE MEMBERS KIND'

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

export function addGroupCommands(group: Command, terminal: Terminal, run: RunAction): void {
  withConnectionOptions(group.command('list').alias('ls'))
    .description('list the consumer groups; on a terminal, with their lag')
    .option('--json', 'print one JSON array')
    .addHelpText('after', examples('vltava group list'))
    .action((options: CommonOptions) => run(() => list(options, terminal)))
  withConnectionOptions(group.command('describe').argument('<group>', 'the name of the consumer group'))
    .description('show the members, committed offsets, lag in records and seconds, and a verdict')
    .option('--json', 'print one JSON object')
    .addHelpText('after', LAG_STATUS_HELP)
    .addHelpText('after', examples('vltava group describe billing'))
    .action((name: string, options: CommonOptions) => run(() => describe(name, options, terminal)))
  withConnectionOptions(
    group.command('reset').alias('seek').argument('<group>', 'the name of the consumer group'),
  )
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
    .action((name: string, options: ResetOptions) => {
      const isTime = group.args[0] === 'seek' && isRpkTimestamp(options.to ?? '')
      return run(() => reset(name, isTime ? { ...options, to: `@${options.to}` } : options, terminal))
    })
  withConnectionOptions(group.command('delete').argument('<group>', 'the name of the consumer group'))
    .description('delete a group that has no members, with its committed offsets')
    .option('--yes', 'confirm that the committed offsets are deleted permanently; required')
    .option('--json', 'print one JSON object')
    .addHelpText('after', examples('vltava group delete billing --yes'))
    .action((name: string, options: DeleteOptions) => run(() => remove(name, options, terminal)))
  for (const sub of group.commands)
    withSpellings(sub, ADMIN_SPELLINGS, OUTPUT_SPELLINGS, SUBCOMMAND_SPELLINGS[sub.name()] ?? {})
  withSpellings(group, GROUP_SPELLINGS)
}

async function list(options: CommonOptions, terminal: Terminal): Promise<number> {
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
  return EXIT.done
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

async function describe(name: string, options: CommonOptions, terminal: Terminal): Promise<number> {
  await withClient(options, terminal, async ({ admin }) => {
    const group = await admin.groups.describe(name)
    terminal.stdout.write(
      options.json === true ? jsonLine(group) : formatGroupDescription(group, painter(terminal)),
    )
    if (group.hidesTopics) printToStderr(terminal, 'ACLs hide topics of this group, so its lag is unknown.')
    if (options.json !== true && isOutputTty(terminal))
      terminal.stdout.write(await configsTable(admin.groups, name))
  })
  return EXIT.done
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

function parseResetTarget({ to, by }: ResetOptions): ResetTarget {
  if (to !== undefined && by === undefined) return parseFrom(to, wallMs(), '--to')
  if (by === undefined || to !== undefined)
    throw new UsageError('give one of --to and --by, such as --to beginning, --to @1h or --by -100')
  const range = { min: Number.MIN_SAFE_INTEGER, max: Number.MAX_SAFE_INTEGER }
  return { by: parseInteger(by.replace(/^\+(?=\d)/, ''), { option: '--by', ...range }) }
}

async function reset(group: string, options: ResetOptions, terminal: Terminal): Promise<number> {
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
  if (options.json === true) {
    terminal.stdout.write(jsonLine({ group, dryRun, partitions }))
    if (lacksExecute(options)) printToStderr(terminal, EXECUTE_NOTE)
    return EXIT.done
  }
  const rows = partitions.map((one) => [one.topic, one.partition, one.before, one.position, one.lag])
  terminal.stdout.write(table('TOPIC PARTITION BEFORE POSITION LAG', rows))
  if (lacksExecute(options)) printToStderr(terminal, EXECUTE_NOTE)
  else if (dryRun)
    printToStderr(terminal, 'Nothing has changed. Leave out --dry-run to store these positions.')
  else printToStderr(terminal, `Stored ${plural(rows.length, 'position')} of group ${printableLine(group)}.`)
  return EXIT.done
}

async function remove(group: string, options: DeleteOptions, terminal: Terminal): Promise<number> {
  requireYes(options, terminal, `deleting group ${JSON.stringify(group)} deletes its positions`)
  await withClient(options, terminal, ({ admin }) => admin.groups.delete(group))
  if (options.json === true) terminal.stdout.write(jsonLine({ group, deleted: true }))
  else printToStderr(terminal, `Deleted group ${printableLine(group)}.`)
  return EXIT.done
}
