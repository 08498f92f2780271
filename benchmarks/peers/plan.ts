// The contenders and scenarios, and the choice among them.
import { splitList } from '../../dist/base/text-list.js'
import { UsageError } from '../../dist/cli/terminal/terminal.js'
import { parseInteger } from '../../dist/cli/terminal/text-options.js'

/** A client on the servers of a system. `turnShare` shortens the turns of the contenders that need no long ones for a goal. */
export const CONTENDERS = {
  vltava: { title: 'Vltava', system: 'vltava', turnShare: 1 },
  kafka: { title: 'Kafka', system: 'kafka', turnShare: 1 },
  'kafka-no-linger': { title: 'Kafka, linger.ms=0', system: 'kafka', turnShare: 1 },
  kafkajs: { title: 'kafkajs on Kafka', system: 'kafka', turnShare: 0.5 },
  platformatic: { title: '@platformatic/kafka on Kafka', system: 'kafka', turnShare: 0.5 },
  nats: { title: 'NATS JetStream', system: 'nats', turnShare: 0.4 },
  redis: { title: 'Redis streams', system: 'redis', turnShare: 0.4 },
  pipeline: { title: 'stripped pipeline', system: 'pipeline', turnShare: 1 },
} as const

export type ContenderName = keyof typeof CONTENDERS
export type SystemName = (typeof CONTENDERS)[ContenderName]['system']

export interface Scenario {
  readonly title: string
  readonly verb: 'produce' | 'consume' | 'latency'
  readonly sizeBytes: number
  readonly fsync: boolean
  readonly contenders: readonly ContenderName[]
}

export const LATENCY_RATE = 10_000
const USUAL = {
  verb: 'produce',
  sizeBytes: 100,
  fsync: true,
  contenders: ['vltava', 'kafka', 'nats', 'redis'],
} as const

export const SCENARIOS = {
  produce: {
    ...USUAL,
    title: 'produce 100 B, fsync',
    contenders: ['pipeline', 'vltava', 'kafka', 'kafkajs', 'platformatic', 'nats', 'redis'],
  },
  'produce-no-fsync': { ...USUAL, title: 'produce 100 B, no fsync', fsync: false },
  'produce-1k': { ...USUAL, title: 'produce 1 kB, fsync', sizeBytes: 1_000 },
  consume: { ...USUAL, title: 'consume 100 B, warm', verb: 'consume', fsync: false },
  latency: {
    ...USUAL,
    title: 'end to end at 10,000 records/s, fsync',
    verb: 'latency',
    contenders: ['vltava', 'kafka', 'kafka-no-linger', 'nats', 'redis'],
  },
} as const satisfies Readonly<Record<string, Scenario>>

export type ScenarioName = keyof typeof SCENARIOS

export const PEER_FLAGS = {
  with: { type: 'string' },
  scenarios: { type: 'string' },
  rounds: { type: 'string' },
  seconds: { type: 'string' },
  write: { type: 'boolean' },
} as const

export type Flags = Partial<
  Record<'with' | 'scenarios' | 'rounds' | 'seconds', string> & Record<'small' | 'write', boolean>
>

export interface Plan extends Pace {
  readonly pairs: readonly { readonly scenario: ScenarioName; readonly contender: ContenderName }[]
}

export interface Pace {
  readonly rounds: number
  /** Turns have a time and no count of records, so that a run takes about as long on every machine. */
  readonly turnMs: number
  /** No further round begins that would end after this time. */
  readonly budgetMs: number
  readonly small: boolean
  readonly write: boolean
}

/** @throws UsageError */
export function planOf(flags: Flags): Plan {
  const pace = paceOf(flags, { seconds: 4, budgetMs: 9 * 60_000 })
  const contenders = new Set(
    chosen('--with', flags.with ?? (pace.small ? 'pipeline' : undefined), CONTENDERS),
  ).add('vltava')
  if (contenders.has('kafka')) contenders.add('kafka-no-linger')
  return {
    pairs: chosen('--scenarios', flags.scenarios, SCENARIOS).flatMap((scenario) =>
      SCENARIOS[scenario].contenders
        .filter((name) => contenders.has(name))
        .map((contender) => ({ scenario, contender })),
    ),
    ...pace,
  }
}

/** @throws UsageError */
export function paceOf(flags: Flags, usual: { readonly seconds: number; readonly budgetMs: number }): Pace {
  const { small = false, write = false, rounds, seconds } = flags
  if (small && write)
    throw new UsageError('--write: the figures of --small mean nothing; leave one of them out')
  return {
    rounds: parseInteger(rounds ?? (small ? '1' : '3'), { option: '--rounds', min: 1, max: 99 }),
    turnMs:
      1_000 *
      parseInteger(seconds ?? String(small ? 1 : usual.seconds), { option: '--seconds', min: 1, max: 60 }),
    budgetMs: rounds === undefined && seconds === undefined ? usual.budgetMs : Number.POSITIVE_INFINITY,
    small,
    write,
  }
}

export function chosen<Name extends string>(
  option: string,
  given: string | undefined,
  table: Readonly<Record<Name, unknown>>,
): readonly Name[] {
  const all = Object.keys(table) as Name[]
  const names = given === undefined ? all : splitList(given)
  if (names.length === 0 || names.some((name) => !Object.hasOwn(table, name)))
    throw new UsageError(`${option}: must be some of ${all.join(', ')}, got ${JSON.stringify(given)}`)
  return all.filter((name) => names.includes(name))
}
