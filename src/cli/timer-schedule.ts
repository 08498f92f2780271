// `vltava timer schedule` creates a schedule: a timer that publishes the same record again and again, by a cron pattern or at an interval.
import type { Command } from 'commander'
import { DURATION_FORMS, parseDurationMs } from '../base/units.ts'
import { text } from '../client/typed/codecs/schema-codecs.ts'
import { toVltavaError } from '../model/errors.ts'
import { TIMER_DELAY_MAX_MS } from '../model/limits.ts'
import { SCHEDULE_DURATION_MIN_MS } from '../model/timers/schedule.ts'
import { checkTimerId } from './records/delay-options.ts'
import { type CommonOptions, withClient, withConnectionOptions } from './terminal/client-options.ts'
import type { RunAction } from './terminal/command-entry.ts'
import { examples } from './terminal/help.ts'
import { jsonLine } from './terminal/output.ts'
import { printToStderr, type Terminal, UsageError } from './terminal/terminal.ts'
import { parsePair } from './terminal/text-options.ts'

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
  withConnectionOptions(
    timer
      .command('schedule')
      .argument('<topic>', 'the topic of the records')
      .argument('<id>', 'the id of the schedule; it replaces the timer with this id')
      .argument('<value>', 'the value of each record, as text'),
  )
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
    .option(
      '-H, --header <name=value>',
      'a header of each record; may be repeated',
      (pair: string, earlier: readonly string[] | undefined) => [...(earlier ?? []), pair],
    )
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
    skipIfLate: skipIfLate === undefined ? undefined : parseDuration(skipIfLate, '--skip-if-late'),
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
  return { every: parseDuration(every!, '--every') }
}

function parseDuration(given: string, flag: string): number {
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
