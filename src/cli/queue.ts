// `vltava queue list | describe | reset | delete | pause | resume | pin | unpin`: the commands for a queue as a whole. A queue is a Kafka
// share group, a job is one of its records, and a worker is a member. A queue's policy is its set of delivery rules, such as attempts,
// backoff and rate limit. Workers normally set it with their options when they join. Pinning it keeps them from changing it.
import type { Command } from 'commander'
import { duration, formatCount, plural, printableLine } from '../base/display.ts'
import { unlessCallEnded } from '../client/admin/admin-call.ts'
import type { QueueAdmin, QueueListing } from '../client/admin/queues/queue-admin.ts'
import {
  describePauseReason,
  type QueueDescription,
  type QueueTopic,
  type QueueTotals,
} from '../client/admin/queues/queue-description.ts'
import type { QueuePartitionReset } from '../client/admin/queues/queue-reset.ts'
import type { PinQueueOptions } from '../client/admin/queues/queue-switches.ts'
import {
  describeConflict,
  describeHold,
  hasJobControls,
  jobControlTexts,
} from '../client/admin/queues/queue-text.ts'
import {
  SHARE_BACKOFF_MAX_MS,
  SHARE_DELIVERY_COUNT_MAX,
  SHARE_LIMIT_MAX,
  SHARE_LOCK_MAX_MS,
  SHARE_LOCK_MIN_MS,
} from '../model/limits.ts'
import { parseRate } from '../model/queues/queue-policy.ts'
import { ISOLATION_LEVELS } from '../model/transactions.ts'
import { addJobCommands } from './queue-jobs.ts'
import {
  type CommonOptions,
  requireYes,
  withClient,
  withConnectionOptions,
} from './terminal/client-options.ts'
import type { RunAction } from './terminal/command-entry.ts'
import { examples } from './terminal/help.ts'
import { confirmNothingHidden } from './terminal/listings.ts'
import { jsonLine, table } from './terminal/output.ts'
import { collectRepeatedOption } from './terminal/repeated-options.ts'
import { isOutputTty, printToStderr, type Terminal, UsageError, wallMs } from './terminal/terminal.ts'
import {
  parseChoice,
  parseDuration,
  parseFrom,
  parseInteger,
  parsePartitionName,
} from './terminal/text-options.ts'

interface ResetOptions extends CommonOptions {
  readonly to?: string
  readonly topic?: readonly string[]
  readonly dryRun?: boolean
}

interface DeleteOptions extends CommonOptions {
  readonly topic?: readonly string[]
  readonly yes?: boolean
}

/** Counting the records of a queue takes several requests, so a list of more queues than this has no counts. */
const COUNTED_QUEUES_MAX = 50
const CONCURRENT_COUNTS = 10
const COUNT_TIMEOUT_MS = 5_000

const TOTALS = ['waiting', 'active', 'backoff', 'delayed', 'dead'] as const
export const TOTALS_HEADER = TOTALS.join(' ').toUpperCase()

const STATES_HELP = `
States:
  waiting  ready for a worker, or held back by the policy
  active   held by a worker
  backoff  failed, and waiting for the next attempt
  delayed  in a timer that is not due yet
  dead     in the dead-letter topic, and not yet replayed or skipped

A count that is unknown shows as -. To change the policy, change the options of the workers, or use vltava queue pin.`

const RESET_HELP = `
The queue delivers every record from the new offset on, including those that were accepted, and none below it. Attempts and backoffs
are forgotten, and so are dead letters that the broker has not written yet.`

export function addQueueCommands(queue: Command, run: RunAction): void {
  const named = (name: string): Command =>
    withConnectionOptions(queue.command(name).argument('<queue>', 'the name of the queue (share group)'))
  withConnectionOptions(queue.command('list').alias('ls'))
    .description('list the queues; on a terminal, with the counts of their records')
    .option('--json', 'print one JSON array')
    .addHelpText('after', examples('vltava queue list'))
    .action(run(list))
  named('describe')
    .description('count the waiting, active, delayed and dead records, and show the policy and the members')
    .option('--json', 'print one JSON object')
    .addHelpText('after', STATES_HELP)
    .addHelpText('after', examples('vltava queue describe senders'))
    .action(run(describe))
  addJobCommands(named, run)
  addPolicyCommands(named, run)
  named('reset')
    .description('make a queue that has no members skip records, or deliver them again')
    .option(
      '--to <position>',
      'the new start offset: beginning, end, an offset, -N for N records before the end, or a time such as @1h (ago) or @2026-12-10T09:30; required',
    )
    .option(
      '-t, --topic <topic[/partition]>',
      'only this topic or partition; may be repeated; creates the queue if it is missing (default: all its topics, except retry topics)',
      collectRepeatedOption,
    )
    .option('--dry-run', 'print the new start offsets and change nothing')
    .option('--json', 'print one JSON object')
    .addHelpText('after', RESET_HELP)
    .addHelpText(
      'after',
      examples('vltava queue reset senders --to @1h --dry-run', 'vltava queue reset senders --to end'),
    )
    .action(run(reset))
  named('delete')
    .description('delete a queue that has no members; its topics, dead letters and timers stay')
    .option(
      '-t, --topic <topic>',
      "delete only the queue's progress in this topic; may be repeated",
      collectRepeatedOption,
    )
    .option('--yes', 'confirm that the queue forgets which records are finished; required')
    .option('--json', 'print one JSON object')
    .addHelpText('after', examples('vltava queue delete senders --yes'))
    .action(run(remove))
}

async function list(options: CommonOptions, terminal: Terminal): Promise<void> {
  const showsCounts = options.json !== true && isOutputTty(terminal)
  await withClient(options, terminal, async ({ admin }) => {
    const queues = await admin.queues.list()
    const isComplete = await confirmNothingHidden(admin, 'queues', terminal)
    if (options.json === true) terminal.stdout.write(jsonLine(queues))
    else if (queues.length === 0 && isComplete)
      printToStderr(terminal, 'There is no queue. "vltava consume <topic> --queue <name>" makes one.')
    else if (showsCounts && queues.length <= COUNTED_QUEUES_MAX)
      await printCounts(admin.queues, queues, terminal)
    else {
      terminal.stdout.write(listTable('QUEUE MEMBERS', queues, queues.map(listRow)))
      if (showsCounts)
        printToStderr(terminal, 'There are too many queues to count. "vltava queue describe" counts one.')
    }
  })
}

function listRow({ queue, members }: QueueListing): readonly (string | number)[] {
  return [queue, members]
}

/** Adds the column PAUSED. It comes last, and only if a queue is paused, because scripts parse this table. */
function listTable(
  header: string,
  queues: readonly QueueListing[],
  rows: Parameters<typeof table>[1],
): string {
  if (!queues.some(({ isPaused }) => isPaused)) return table(header, rows)
  return table(
    `${header} PAUSED`,
    rows.map((row, i) => [...row, queues[i]!.isPaused ? 'yes' : 'no']),
  )
}

/** The counts are only an addition, so a queue that may not be described, or was deleted meanwhile, is no error. */
async function printCounts(
  admin: QueueAdmin,
  queues: readonly QueueListing[],
  terminal: Terminal,
): Promise<void> {
  const count = ({ queue }: QueueListing): Promise<QueueDescription | null> =>
    admin.describe(queue, { timeoutMs: COUNT_TIMEOUT_MS }).catch((thrown: unknown) => {
      // This rethrows ABORTED and CLOSED. Any other error only leaves the counts unknown.
      unlessCallEnded(thrown)
      return null
    })
  const descriptions: (QueueDescription | null)[] = []
  for (let i = 0; i < queues.length; i += CONCURRENT_COUNTS)
    descriptions.push(...(await Promise.all(queues.slice(i, i + CONCURRENT_COUNTS).map(count))))
  // ACLs may hide topics of a queue, and 0 would then claim that it is empty.
  const totals = descriptions.map((one) =>
    queueTotalsRow(one?.topics.length && !one.hidesTopics ? one : null),
  )
  const rows = queues.map((listing, i) => [...listRow(listing), ...totals[i]!])
  terminal.stdout.write(listTable(`QUEUE MEMBERS ${TOTALS_HEADER}`, queues, rows))
  if (totals.flat().includes(null))
    printToStderr(terminal, 'Some counts are unknown. "vltava queue describe" says why.')
}

async function describe(name: string, options: CommonOptions, terminal: Terminal): Promise<void> {
  const queue = await withClient(options, terminal, ({ admin }) => admin.queues.describe(name))
  terminal.stdout.write(options.json === true ? jsonLine(queue) : formatQueue(queue))
  for (const warning of queue.warnings) printToStderr(terminal, warning)
}

async function reset(queue: string, options: ResetOptions, terminal: Terminal): Promise<void> {
  if (options.to === undefined)
    throw new UsageError('give --to, such as --to beginning, --to end or --to @1h')
  const to = parseFrom(options.to, wallMs(), '--to')
  const topics = options.topic?.map((name) => (name.includes('/') ? parsePartitionName(name) : name))
  const dryRun = options.dryRun === true
  const partitions = await withClient(options, terminal, ({ admin }) =>
    admin.queues.reset({ queue, to, topics, dryRun }),
  )
  if (options.json === true) {
    terminal.stdout.write(jsonLine({ queue, dryRun, partitions }))
    return
  }
  const rows = partitions.map((one) => [one.topic, one.partition, one.before, one.startOffset, one.waiting])
  terminal.stdout.write(table('TOPIC PARTITION BEFORE START-OFFSET WAITING', rows))
  for (const note of resetNotes(partitions)) printToStderr(terminal, note)
  printToStderr(
    terminal,
    dryRun
      ? 'Nothing has changed. Leave out --dry-run to store these offsets.'
      : `Reset ${plural(rows.length, 'partition')} of queue ${printableLine(queue)}.`,
  )
}

async function remove(queue: string, options: DeleteOptions, terminal: Terminal): Promise<void> {
  const { topic: topics = null } = options
  const subject = `${topics === null ? '' : `${topics.join(', ')} from `}queue ${JSON.stringify(queue)}`
  requireYes(options, terminal, `deleting ${subject} forgets which records are finished`)
  const { isPaused, isPinned } = await withClient(options, terminal, async ({ admin }) => {
    const description = await admin.queues.describe(queue, { countDelayedAndDead: false })
    await admin.queues.delete(queue, { topics })
    return description
  })
  if (options.json === true) terminal.stdout.write(jsonLine({ queue, topics, deleted: true }))
  else printToStderr(terminal, `Deleted ${subject}.`)
  if (topics === null && isPaused)
    printToStderr(
      terminal,
      'A new queue of this name will be paused too, unless you run "vltava queue resume".',
    )
  if (topics === null && isPinned)
    printToStderr(
      terminal,
      'A new queue of this name will be pinned too, unless you run "vltava queue unpin".',
    )
}

type PinFlags = CommonOptions & {
  readonly [Name in Exclude<keyof PinQueueOptions, 'timeoutMs' | 'signal'>]?: string
}

const SWITCHES = {
  pause: {
    description: 'stop handing out jobs; workers finish those that they hold',
    state: { isPaused: true },
    done: 'is paused. Workers finish the jobs that they hold, and get no more.',
  },
  resume: {
    description: 'hand out the jobs of a paused queue again',
    state: { isPaused: false },
    done: 'is resumed.',
  },
  unpin: {
    description: 'let the options of workers set the policy again',
    state: { isPinned: false },
    done: 'is unpinned. Its group configs stay, and those for order and limits still override the workers.',
  },
} as const

export function addPolicyCommands(named: (name: string) => Command, run: RunAction): void {
  const addSwitch = (name: keyof typeof SWITCHES): Command =>
    named(name)
      .description(SWITCHES[name].description)
      .option('--json', 'print one JSON object')
      .addHelpText('after', examples(`vltava queue ${name} senders`))
      .action(run(applySwitch.bind(null, name)))
  addSwitch('pause')
  addSwitch('resume')
  named('pin')
    .description('keep joining workers from changing the policy, and optionally set its values')
    .option('--attempts <count>', 'how often a job is delivered at most')
    .option('--backoff <duration>', 'the wait after the first failure, such as 5s')
    .option('--max-backoff <duration>', 'the longest wait after a failure')
    .option(
      '--jitter <fraction>',
      'shorten each backoff by a random part of up to this fraction, from 0 to 1',
    )
    .option('--lock-duration <duration>', 'how long a worker holds a job without renewing its lock')
    .option('--isolation <level>', ISOLATION_LEVELS.join(' or '))
    .option('--order-by-key <boolean>', 'true or false: whether the jobs of a key run one after another')
    .option('--global-concurrency <count>', 'the most active jobs of the whole queue, or none')
    .option(
      '--rate-limit <rate>',
      'the most deliveries of the whole queue, such as 100/1s or "1000/24h burst 50", or none',
    )
    .option('--json', 'print one JSON object')
    .addHelpText(
      'after',
      "\nEach value becomes a group config. While the policy is pinned, group configs override the workers' options.",
    )
    .addHelpText(
      'after',
      examples('vltava queue pin senders', 'vltava queue pin senders --attempts 10 --rate-limit 100/1s'),
    )
    .action(run(pin))
  addSwitch('unpin')
}

async function applySwitch(
  name: keyof typeof SWITCHES,
  queue: string,
  options: CommonOptions,
  terminal: Terminal,
): Promise<void> {
  const { state, done } = SWITCHES[name]
  await withClient(options, terminal, ({ admin }) => admin.queues[name](queue))
  if (options.json === true) terminal.stdout.write(jsonLine({ queue, ...state }))
  else printToStderr(terminal, `Queue ${JSON.stringify(queue)} ${done}`)
}

/**
 * Pins the policy and prints it. It may differ from what the user expects, because of an older group config or the worker that joined last.
 */
async function pin(queue: string, options: PinFlags, terminal: Terminal): Promise<void> {
  const values = parsePinFlags(options)
  const { topics } = await withClient(options, terminal, async ({ admin }) => {
    await admin.queues.pin(queue, values)
    if (options.json !== true) printToStderr(terminal, `Queue ${JSON.stringify(queue)} is pinned.`)
    return await admin.queues.describe(queue, { countDelayedAndDead: false })
  })
  const json = { queue, isPinned: true, topics: topics.map(({ topic, policy }) => ({ topic, policy })) }
  terminal.stdout.write(options.json === true ? jsonLine(json) : formatPolicies(topics))
}

function parsePinFlags(flags: PinFlags): PinQueueOptions {
  const given = <Value>(text: string | undefined, parse: (text: string) => Value): Value | null =>
    text === undefined ? null : parse(text)
  const backoff = { minMs: 0, maxMs: SHARE_BACKOFF_MAX_MS }
  const lock = { option: '--lock-duration', minMs: SHARE_LOCK_MIN_MS, maxMs: SHARE_LOCK_MAX_MS }
  return {
    attempts: given(flags.attempts, (text) =>
      parseInteger(text, { option: '--attempts', min: 1, max: SHARE_DELIVERY_COUNT_MAX }),
    ),
    backoff: given(flags.backoff, (text) => parseDuration(text, { option: '--backoff', ...backoff })),
    maxBackoff: given(flags.maxBackoff, (text) =>
      parseDuration(text, { option: '--max-backoff', ...backoff }),
    ),
    jitter: given(flags.jitter, parseJitter),
    lockDuration: given(flags.lockDuration, (text) => parseDuration(text, lock)),
    isolation: given(flags.isolation, (text) => parseChoice(text, ISOLATION_LEVELS, '--isolation')),
    orderByKey: given(
      flags.orderByKey,
      (text) => parseChoice(text, ['true', 'false'], '--order-by-key') === 'true',
    ),
    globalConcurrency: given(
      flags.globalConcurrency,
      (text) => text !== 'none' && parseLimit(text, '--global-concurrency'),
    ),
    rateLimit: given(flags.rateLimit, (text) => text !== 'none' && parseRateOption(text)),
  }
}

function parseJitter(text: string): number {
  if (/^\d(\.\d+)?$/.test(text) && Number(text) <= 1) return Number(text)
  throw new UsageError(`--jitter: must be a number from 0 to 1, such as 0.5, got ${JSON.stringify(text)}`)
}

function parseLimit(text: string, option: string): number {
  if (text === '0')
    throw new UsageError(`${option}: must be at least 1, or none; to stop the queue, use vltava queue pause`)
  return parseInteger(text, { option, min: 1, max: SHARE_LIMIT_MAX })
}

function parseRateOption(text: string): NonNullable<PinQueueOptions['rateLimit']> {
  const rate = parseRate(text)
  if (rate !== undefined) return { max: rate.max, per: rate.perMs, burst: rate.burst }
  throw new UsageError(
    `--rate-limit: must be a count from 1 to ${SHARE_LIMIT_MAX} and a period of up to a day, such as 100/1s or "1000/24h burst 50", or none, got ${JSON.stringify(text)}`,
  )
}

export function queueTotalsRow(totals: QueueTotals | null): readonly (number | null)[] {
  return TOTALS.map((state) => totals?.[state] ?? null)
}

export function formatQueue(queue: QueueDescription): string {
  const { topics, members } = queue
  const partitions = topics.flatMap(({ topic, partitions }) =>
    partitions.map((one) => [
      topic,
      one.partition,
      one.waiting,
      one.active,
      one.backoff,
      one.oldestUnfinishedOffset,
    ]),
  )
  return [
    `${headline(queue)}\n`,
    [...policyNotes(queue), ...topics.flatMap(problems), ...topics.flatMap(holds)]
      .map((line) => `${printableLine(line)}\n`)
      .join(''),
    table(
      `TOPIC ${TOTALS_HEADER}`,
      topics.map((one) => [one.topic, ...queueTotalsRow(one)]),
    ),
    table('TOPIC PARTITION WAITING ACTIVE BACKOFF OLDEST-UNFINISHED', partitions),
    formatPolicies(topics),
    table(
      'MEMBER CLIENT HOST TOPICS',
      members.map((one) => [one.memberId, one.clientId, one.host, one.topics.join(',')]),
    ),
  ]
    .filter((part) => part !== '')
    .join('\n')
}

export function formatPolicies(topics: readonly QueueTopic[]): string {
  const policies = table('TOPIC ATTEMPTS BACKOFF LOCK ISOLATION DEAD-LETTER-TOPIC', topics.map(policyRow))
  if (!topics.some(({ policy }) => hasJobControls(policy))) return policies
  const rows = topics.map(({ topic, policy }) => {
    const { order, concurrency, rate, jitter } = jobControlTexts(policy)
    return [topic, order, concurrency, rate, jitter]
  })
  return `${policies}\n${table('TOPIC ORDER CONCURRENCY-LIMIT RATE-LIMIT JITTER', rows)}`
}

function policyNotes({ isPaused, isPinned, conflicts = [] }: QueueDescription): readonly string[] {
  const lines: string[] = []
  if (isPaused) lines.push('The queue is paused. "vltava queue resume" lets its jobs go out again.')
  if (isPinned) lines.push('The policy is pinned, so workers cannot change it.')
  for (const conflict of conflicts) lines.push(`${describeConflict(conflict)}.`)
  if (conflicts.length > 0 && !isPinned)
    lines.push('Give all workers the same options, or settle the policy with "vltava queue pin".')
  return lines
}

/**
 * Explains why waiting jobs are not delivered. A limit of the queue affects all partitions alike, so it gets one line for the topic. A
 * pause is reported elsewhere.
 */
function holds({ topic, partitions }: QueueTopic): readonly string[] {
  const lines = partitions.flatMap(({ partition, hold }) => {
    if (hold === undefined || hold.reason === 'paused') return []
    const place = hold.reason === 'key-order' ? `${topic}/${partition}` : topic
    return [`Jobs wait in ${place}, because ${describeHold(hold)}.`]
  })
  return [...new Set(lines)]
}

function headline(queue: QueueDescription): string {
  const counts = TOTALS.map((state) => {
    const [count, label] = [queue[state], state === 'backoff' ? 'in backoff' : state]
    return count === null || queue.hidesTopics ? `${label} unknown` : `${formatCount(count)} ${label}`
  })
  const records = queue.topics.length === 0 ? 'no topics that this user may describe' : counts.join(', ')
  return `queue ${printableLine(queue.queue)}: ${records}; ${plural(queue.members.length, 'member')}, coordinator ${queue.coordinator}`
}

function policyRow({ topic, policy }: QueueTopic): readonly (string | number)[] {
  const { deliveryCountLimit, backoffMs, backoffMaxMs, lockDurationMs, isolation, deadLetterTopic } = policy
  const text = (ms: number): string => duration(ms).replace(' ', '')
  const growth = backoffMaxMs > backoffMs ? `..${text(backoffMaxMs)}` : ''
  const backoff = backoffMs === 0 ? 'none' : text(backoffMs) + growth
  const deadLetters = deadLetterTopic ?? 'none (failed records are discarded)'
  return [topic, deliveryCountLimit, backoff, text(lockDurationMs), isolation, deadLetters]
}

function problems({ topic, policy, partitions }: QueueTopic): readonly string[] {
  return partitions.flatMap((one) => {
    const { partition, waiting, startOffset, deadLettering, pauseReason, deadLetterError } = one
    const name = `${topic}/${partition}`
    const lines: string[] = []
    if (pauseReason !== null)
      lines.push(`${name} delivers no new records, because ${describePauseReason(pauseReason, policy)}.`)
    if (one.blockedReason !== undefined)
      lines.push(`${name} does not deliver its waiting records. ${one.blockedReason}`)
    if (deadLetterError !== null)
      lines.push(`${name} cannot write ${plural(deadLettering, 'dead letter')}: ${deadLetterError}`)
    else if (deadLettering > 0)
      lines.push(`${name} has yet to write ${plural(deadLettering, 'dead letter')}.`)
    const gap = startOffset === null ? 'no worker has fetched from it yet' : 'its leader did not respond'
    if (waiting === null) lines.push(`${name} was not counted, because ${gap}.`)
    return lines
  })
}

/** What a reset does to the records that were neither finished nor ready. */
export function resetNotes(partitions: readonly QueuePartitionReset[]): readonly string[] {
  const kinds = [
    ['backoff', 'In backoff', 'Those from the start offset on are delivered at once, as a first attempt'],
    [
      'deadLettering',
      'Waiting for a dead letter',
      'They get none. Those from the start offset on are delivered again',
    ],
  ] as const
  return kinds.flatMap(([field, label, effect]) => {
    const count = partitions.reduce((sum, one) => sum + one[field], 0)
    return count === 0 ? [] : [`${label}: ${plural(count, 'record')}. ${effect}; the others are skipped.`]
  })
}
