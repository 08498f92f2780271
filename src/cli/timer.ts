// `vltava timer list | cancel`. A timer is either a delayed record, which is published once, or a schedule, which repeats.
import type { Command } from 'commander'
import { duration } from '../base/number-text.ts'
import type { PendingTimer, TimerCount } from '../client/admin/timer-admin.ts'
import {
  type CancellationOutcome,
  cancelTimerWithOutcome,
  describeTimerCancellation,
} from '../client/timer-cancellation.ts'
import { describeSchedule } from '../model/timers/schedule.ts'
import { checkTimerId } from './records/delay-options.ts'
import { encodeBytes } from './records/record-json.ts'
import { type CommonOptions, withClient, withConnectionOptions } from './terminal/client-options.ts'
import type { RunAction } from './terminal/command-entry.ts'
import { examples } from './terminal/help.ts'
import { confirmNothingHidden } from './terminal/incomplete-lists.ts'
import { jsonLine, plural, table } from './terminal/output.ts'
import { EXIT, printToStderr, type Terminal, wallMs, write } from './terminal/terminal.ts'
import { parseOptionalInteger } from './terminal/text-options.ts'
import { addScheduleCommand } from './timer-schedule.ts'

/** Rows that share their column widths. A longer listing is printed as several tables, so that it needs no more memory. */
const ROWS_PER_TABLE = 1_000
const DEFAULT_TABLE_LIMIT = 100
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
  withConnectionOptions(
    timer
      .command('cancel')
      .argument('<topic>', 'the topic of the records')
      .argument('<ids...>', 'the ids of the timers, as "produce --delay" and "timer list" print them'),
  )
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
  const given = parseOptionalInteger(options.limit, {
    option: '--limit',
    min: 1,
    max: Number.MAX_SAFE_INTEGER,
  })
  if (timerId !== undefined) checkTimerId(timerId)
  await withClient(options, terminal, async ({ admin }) => {
    if ((topic ?? timerId ?? given) === null && !schedulesOnly) {
      const counts = await admin.timers.count()
      const isComplete = await confirmNothingHidden(admin, 'topics with timers', terminal)
      if (counts.length === 0 && isComplete && !json)
        printToStderr(terminal, 'No timer is pending. "vltava produce <topic> --delay 10m" makes one.')
      return printCounts(counts, json, terminal)
    }
    const limit = given ?? (json ? null : DEFAULT_TABLE_LIMIT)
    await printTimers(admin.timers.stream({ topic, timerId, schedulesOnly }), { json, limit }, terminal)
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

async function printTimers(
  timers: AsyncIterable<PendingTimer>,
  { json, limit }: { readonly json: boolean; readonly limit: number | null },
  terminal: Terminal,
): Promise<void> {
  const { stdout } = terminal
  const rows: PendingTimer[] = []
  const flush = (): Promise<void> => write(stdout, timerTable(rows.splice(0)))
  let count = 0
  try {
    for await (const timer of timers) {
      if (count++ === limit) break
      if (json) await write(stdout, jsonLine(timerToJson(timer)))
      else if (rows.push(timer) === ROWS_PER_TABLE) await flush()
    }
  } finally {
    await flush()
  }
  if (count === 0) printToStderr(terminal, 'No pending timer was found.')
  if (limit !== null && count > limit)
    printToStderr(terminal, `Stopped after ${plural(limit, 'timer')}; raise --limit to see more.`)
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

function timerRow({
  topic,
  timerId,
  dueMs,
  partition,
  valueBytes,
  key,
}: PendingTimer): (string | number | null)[] {
  const { text, encoding } = encodeBytes(key)
  const characters = Array.from(encoding === 'base64' ? `base64:${text}` : (text ?? ''))
  const shownKey =
    characters.slice(0, KEY_MAX_CHARACTERS).join('') + (characters.length > KEY_MAX_CHARACTERS ? '...' : '')
  return [topic, timerId, ...dueCells(dueMs), partition, valueBytes, shownKey]
}

function dueCells(dueMs: number): readonly string[] {
  const leftMs = dueMs - wallMs()
  return [new Date(dueMs).toISOString().replace(/\.\d+Z$/, 'Z'), leftMs > 0 ? duration(leftMs) : 'due']
}

async function cancel(
  topic: string,
  ids: readonly string[],
  options: CommonOptions,
  terminal: Terminal,
): Promise<number> {
  for (const id of ids) checkTimerId(id)
  const results: {
    readonly topic: string
    readonly timerId: string
    readonly outcome: CancellationOutcome
  }[] = []
  await withClient(options, terminal, async (client) => {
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
