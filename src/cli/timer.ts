// `vltava timer list | schedule | cancel`. A timer is either a delayed record, which is published once, or a schedule, which publishes the
// same record again and again, by a cron pattern or at an interval.
import type { Command } from 'commander'
import { duration, plural } from '../base/display.ts'
import { DURATION_FORMS, parseDurationMs } from '../base/units.ts'
import type { PendingTimer, TimerCount } from '../client/admin/timer-admin.ts'
import {
  type CancellationOutcome,
  cancelTimerWithOutcome,
  describeTimerCancellation,
} from '../client/timer-cancellation.ts'
import { text } from '../client/typed/codecs/schema-codecs.ts'
import { toVltavaError } from '../model/errors.ts'
import { TIMER_DELAY_MAX_MS } from '../model/limits.ts'
import { describeSchedule, SCHEDULE_DURATION_MIN_MS } from '../model/timers.ts'
import { encodeBytes } from './records/record-json.ts'
import { type CommonOptions, withClient, withConnectionOptions } from './terminal/client-options.ts'
import type { RunAction } from './terminal/command-entry.ts'
import { examples } from './terminal/help.ts'
import {
  confirmNothingHidden,
  DEFAULT_TABLE_LIMIT,
  formatUtcSeconds,
  parseListLimit,
  printListing,
} from './terminal/listings.ts'
import { jsonLine, table } from './terminal/output.ts'
import { collectRepeatedOption } from './terminal/repeated-options.ts'
import { EXIT, printToStderr, type Terminal, UsageError, wallMs } from './terminal/terminal.ts'
import { checkTimerId, parsePair } from './terminal/text-options.ts'

const KEY_MAX_CHARACTERS = 40

interface ListOptions extends CommonOptions {
  readonly id?: string
  readonly limit?: string
  readonly schedules?: boolean
}

export function addTimerCommands(timer: Command, run: RunAction): void {
  withConnectionOptions(timer.command('list').alias('ls').argument('[topic]', 'the topic of the records'))
    .description(
      'list the delayed records and schedules of a topic by due time; without a topic, count them for each topic',
    )
    .option('--id <id>', 'only the timers with this id')
    .option('--schedules', 'only the schedules; without a topic, those of all topics')
    .option('--limit <count>', `at most this many timers (default ${DEFAULT_TABLE_LIMIT}; with --json, all)`)
    .option('--json', 'print each timer as a line of JSON; the counts as one array')
    .addHelpText('after', examples('vltava timer list', 'vltava timer list emails --limit 10'))
    .action(run(list))
  addScheduleCommand(timer, run)
  withConnectionOptions(timer.command('cancel'))
    .argument('<topic>', 'the topic of the records')
    .argument('<ids...>', 'the ids of the timers, as "produce --delay" and "timer list" print them')
    .description('cancel delayed records, so that they are never published, and end schedules')
    .option('--json', 'print one JSON array')
    .addHelpText(
      'after',
      '\nExits with 1 if a timer was not pending, or the publication of its record had begun.',
    )
    .addHelpText('after', examples('vltava timer cancel emails reminder-42'))
    .action(run(cancel))
}

async function list(topic: string | undefined, options: ListOptions, terminal: Terminal): Promise<void> {
  const { id: timerId, schedules: schedulesOnly = false, json = false } = options
  const given = parseListLimit(options.limit)
  if (timerId !== undefined) checkTimerId(timerId)
  await withClient(options, terminal, async ({ admin }) => {
    const onlyCounts = topic === undefined && timerId === undefined && given === null && !schedulesOnly
    if (onlyCounts) {
      const counts = await admin.timers.count()
      // If ACLs may hide some of the topics, this says so on stderr and returns false.
      const isComplete = await confirmNothingHidden(admin, 'topics with timers', terminal)
      if (counts.length === 0 && isComplete && !json)
        printToStderr(terminal, 'No timer is pending. "vltava produce <topic> --delay 10m" makes one.')
      return printCounts(counts, json, terminal)
    }
    const limit = given ?? (json ? null : DEFAULT_TABLE_LIMIT)
    // The count is one more than the limit if timers were left out.
    const count = await printListing(
      admin.timers.stream({ topic, timerId, schedulesOnly }),
      { json, limit, toJson: timerToJson, toRow: (timer) => timer, toTable: timerTable },
      terminal,
    )
    if (count === 0) printToStderr(terminal, 'No pending timer was found.')
    if (limit !== null && count > limit)
      printToStderr(terminal, `Stopped after ${plural(limit, 'timer')}; raise --limit to see more.`)
    if (topic !== undefined) printBlocked(await admin.timers.count({ topic }), terminal)
    else await confirmNothingHidden(admin, 'timers', terminal)
  })
}

function printCounts(counts: readonly TimerCount[], json: boolean, terminal: Terminal): void {
  const rows = counts.map((one) => [one.topic, one.pending, one.blocked, ...dueCells(one.nextDueMs)])
  terminal.stdout.write(json ? jsonLine(counts) : table('TOPIC PENDING BLOCKED NEXT-DUE IN', rows))
  printBlocked(counts, terminal)
}

function printBlocked(counts: readonly TimerCount[], terminal: Terminal): void {
  for (const { topic, blocked, blockedReason } of counts)
    if (blocked > 0)
      printToStderr(
        terminal,
        `${topic}: ${plural(blocked, 'timer')} cannot be published. ${blockedReason ?? ''}`,
      )
}

function timerTable(timers: readonly PendingTimer[]): string {
  const columns = 'TOPIC ID DUE IN PARTITION BYTES KEY'
  if (timers.every(({ schedule }) => schedule === undefined)) return table(columns, timers.map(timerRow))
  const scheduleCells = ({ schedule }: PendingTimer): (string | null)[] =>
    schedule === undefined ? [null, null] : [schedule.principal, describeSchedule(schedule)]
  return table(
    `${columns} PRINCIPAL SCHEDULE`,
    timers.map((timer) => [...timerRow(timer), ...scheduleCells(timer)]),
  )
}

function timerToJson(timer: PendingTimer): object {
  const { text, encoding } = encodeBytes(timer.key)
  return { ...timer, key: text, ...(encoding === 'base64' && { keyEncoding: encoding }) }
}

function timerRow(timer: PendingTimer): (string | number | null)[] {
  const { topic, timerId, dueMs, partition, valueBytes, key } = timer
  const { text, encoding } = encodeBytes(key)
  const characters = Array.from(encoding === 'base64' ? `base64:${text}` : (text ?? ''))
  const shownKey =
    characters.slice(0, KEY_MAX_CHARACTERS).join('') + (characters.length > KEY_MAX_CHARACTERS ? '...' : '')
  return [topic, timerId, ...dueCells(dueMs), partition, valueBytes, shownKey]
}

function dueCells(dueMs: number): readonly string[] {
  const leftMs = dueMs - wallMs()
  return [formatUtcSeconds(dueMs), leftMs > 0 ? duration(leftMs) : 'due']
}

async function cancel(
  topic: string,
  ids: readonly string[],
  options: CommonOptions,
  terminal: Terminal,
): Promise<number> {
  for (const id of ids) checkTimerId(id)
  const results: { topic: string; timerId: string; outcome: CancellationOutcome }[] = []
  await withClient(options, terminal, async (client) => {
    // This call only makes the command fail if the topic cannot be found.
    await client.admin.describeTopic(topic)
    for (const timerId of new Set(ids)) {
      const timer = { topic, timerId, dueMs: null }
      const outcome = await cancelTimerWithOutcome(client, timer)
      results.push({ topic, timerId, outcome })
      printToStderr(terminal, describeTimerCancellation(timer, outcome))
    }
  })
  if (options.json === true) terminal.stdout.write(jsonLine(results))
  return results.some(({ outcome }) => outcome === 'not-found' || outcome === 'too-late')
    ? EXIT.failed
    : EXIT.done
}

interface ScheduleFlags extends CommonOptions {
  readonly cron?: string
  readonly timeZone?: string
  readonly every?: string
  readonly skipIfLate?: string
  readonly skipIfUnfinished?: boolean
  readonly key?: string
  readonly header?: readonly string[]
}

export function addScheduleCommand(timer: Command, run: RunAction): void {
  withConnectionOptions(timer.command('schedule'))
    .argument('<topic>', 'the topic of the records')
    .argument('<id>', 'the id of the schedule; it replaces the timer with this id')
    .argument('<value>', 'the value of each record, as text')
    .description('publish a record again and again, until "timer cancel"')
    .option('--cron <pattern>', 'five fields, or six with the second first')
    .option('--time-zone <zone>', 'the IANA time zone of --cron (default UTC)')
    .option('--every <duration>', 'instead of --cron: an interval of at least 1s')
    .option('--skip-if-late <duration>', 'skip a run that would be later than this')
    .option(
      '--skip-if-unfinished',
      'skip a run while a queue has not finished the last one; the topic needs the key index',
    )
    .option('-k, --key <key>', 'the key of each record')
    .option('-H, --header <name=value>', 'a header of each record; may be repeated', collectRepeatedOption)
    .option('--json', 'print one JSON object')
    .addHelpText(
      'after',
      examples(
        'vltava timer schedule emails digest hello --cron "0 9 * * 1-5"',
        'vltava timer schedule checks ping hello --every 5m',
      ),
    )
    .action(run(schedule))
}

async function schedule(
  topic: string,
  timerId: string,
  value: string,
  flags: ScheduleFlags,
  terminal: Terminal,
): Promise<void> {
  checkTimerId(timerId)
  const { key, skipIfLate, header = [] } = flags
  const options = {
    ...parseTimes(flags),
    skipIfLate: skipIfLate === undefined ? undefined : parseScheduleDuration(skipIfLate, '--skip-if-late'),
    skipIfUnfinished: flags.skipIfUnfinished,
    key,
    headers: parseHeaders(header),
  }
  await withClient(flags, terminal, async (client) => {
    await client.admin.describeTopic(topic)
    await client.topic(topic, { value: text() }).schedule(timerId, value, options)
    printToStderr(terminal, `Schedule ${JSON.stringify(timerId)} of ${topic} is stored.`)
    const found = await client.admin.timers.list({ topic, timerId }).catch((thrown: unknown) => {
      printToStderr(terminal, `Its next run cannot be shown: ${toVltavaError(thrown).message}`)
    })
    const dueMs = found?.timers[0]?.dueMs ?? null
    if (dueMs !== null) printToStderr(terminal, `Its next run is at ${new Date(dueMs).toISOString()}.`)
    if (flags.json === true) terminal.stdout.write(jsonLine({ topic, timerId, dueMs }))
  })
}

function parseTimes({
  cron,
  timeZone,
  every,
}: ScheduleFlags): { cron: string; timeZone: string | undefined } | { every: number } {
  if ((cron === undefined) === (every === undefined)) throw new UsageError('give either --cron or --every')
  if (cron !== undefined) return { cron, timeZone }
  if (timeZone !== undefined) throw new UsageError('--time-zone needs --cron')
  return { every: parseScheduleDuration(every!, '--every') }
}

function parseScheduleDuration(given: string, flag: string): number {
  const ms = parseDurationMs(given)
  if (ms !== null && ms >= SCHEDULE_DURATION_MIN_MS && ms <= TIMER_DELAY_MAX_MS) return ms
  throw new UsageError(`${flag}: must be ${DURATION_FORMS}, from 1s to 366d, got ${JSON.stringify(given)}`)
}

function parseHeaders(pairs: readonly string[]): Record<string, string> {
  const headers = new Map<string, string>()
  for (const { name, value } of pairs.map((pair) => parsePair(pair, '--header'))) {
    if (headers.has(name)) throw new UsageError(`--header: ${JSON.stringify(name)} is given twice`)
    headers.set(name, value)
  }
  return Object.fromEntries(headers)
}
