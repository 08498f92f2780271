// `vltava queue pause | resume | pin | unpin`. A queue's policy is its set of delivery rules, such as attempts, backoff and rate limit.
// Workers normally set the policy with their options when they join. Pinning it keeps them from changing it.
import type { Command } from 'commander'
import type { PinQueueOptions } from '../../client/admin/queues/queue-switches.ts'
import {
  SHARE_BACKOFF_MAX_MS,
  SHARE_DELIVERY_COUNT_MAX,
  SHARE_LIMIT_MAX,
  SHARE_LOCK_MAX_MS,
  SHARE_LOCK_MIN_MS,
} from '../../model/limits.ts'
import { parseRate } from '../../model/queues/rate-limit.ts'
import { ISOLATION_LEVELS } from '../../model/transactions/transaction.ts'
import { type CommonOptions, withClient } from '../terminal/client-options.ts'
import type { RunAction } from '../terminal/command-entry.ts'
import { examples } from '../terminal/help.ts'
import { jsonLine } from '../terminal/output.ts'
import { printToStderr, type Terminal, UsageError } from '../terminal/terminal.ts'
import { parseChoice, parseDuration, parseInteger } from '../terminal/text-options.ts'
import { formatPolicies } from './queue-text.ts'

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
