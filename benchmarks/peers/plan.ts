// The contenders and scenarios, and the choice among them.
import { spawnSync } from 'node:child_process'
import { splitList } from '../../dist/base/text-list.js'
import { UsageError } from '../../dist/cli/terminal/terminal.js'
import { parseInteger } from '../../dist/cli/terminal/text-options.js'
import type { ReadApi } from './clients/protocol.js'

/** A client on the servers of a system. `turnShare` shortens the turns of the contenders that need no long ones for a goal. */
export const CONTENDERS = {
  vltava: { title: 'Vltava', system: 'vltava', turnShare: 1 },
  'vltava-second-node': { title: 'Vltava', system: 'vltava-second-node', turnShare: 1 },
  kafka: { title: 'Kafka', system: 'kafka', turnShare: 1 },
  'kafka-no-linger': { title: 'Kafka, linger.ms=0', system: 'kafka', turnShare: 1 },
  'kafka-default': { title: 'Kafka, default: no fsync', system: 'kafka', turnShare: 1 },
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
  readonly verb: 'produce' | 'consume' | 'latency' | 'keyed' | 'awaited'
  readonly sizeBytes: number
  readonly fsync: boolean
  readonly partitions: number
  readonly producers: number
  readonly readApi: ReadApi | 'perf-test'
  /** Shortens the turns of all contenders. */
  readonly turnShare: number
  readonly contenders: readonly ContenderName[]
  /** No goal depends on these, so they take part in the first round only. */
  readonly firstRoundOnly: readonly ContenderName[]
}

/** Records per second of the scenarios with a fixed rate. */
export const FIXED_RATE = 10_000
const VLTAVAS = ['vltava', 'vltava-second-node'] as const
const USUAL = {
  verb: 'produce',
  sizeBytes: 100,
  fsync: true,
  partitions: 6,
  producers: 1,
  readApi: 'batches',
  turnShare: 1,
  contenders: ['vltava', 'kafka', 'nats', 'redis'],
  firstRoundOnly: [],
} as const
const SHORT = { ...USUAL, turnShare: 2 / 3, firstRoundOnly: ['nats', 'redis'] } as const
const KEYED = {
  ...SHORT,
  verb: 'keyed',
  contenders: [...VLTAVAS, 'kafka', 'kafka-default'],
  firstRoundOnly: ['kafka'],
} as const
const AWAITED = {
  ...USUAL,
  verb: 'awaited',
  turnShare: 0.5,
  contenders: [...VLTAVAS, 'kafka-no-linger'],
} as const
const CONSUME = {
  ...USUAL,
  verb: 'consume',
  fsync: false,
  turnShare: 0.5,
  contenders: [...VLTAVAS, 'kafka'],
} as const

export const SCENARIOS = {
  produce: {
    ...USUAL,
    title: 'produce 100 B, fsync',
    contenders: ['pipeline', ...VLTAVAS, 'kafka', 'kafkajs', 'platformatic', 'nats', 'redis'],
  },
  'produce-no-fsync': { ...SHORT, title: 'produce 100 B, no fsync', fsync: false },
  'produce-1k': { ...SHORT, title: 'produce 1 kB, fsync', sizeBytes: 1_000 },
  latency: {
    ...SHORT,
    title: 'end to end at 10,000 records/s, fsync',
    verb: 'latency',
    contenders: ['vltava', 'kafka', 'kafka-no-linger', 'nats', 'redis'],
  },
  'keyed-1': { ...KEYED, title: 'keyed, 1 partition', partitions: 1 },
  'keyed-6': { ...KEYED, title: 'keyed, 6 partitions', firstRoundOnly: KEYED.contenders },
  'keyed-100': { ...KEYED, title: 'keyed, 100 partitions', partitions: 100, turnShare: 1 },
  'keyed-1000': {
    ...KEYED,
    title: 'keyed, 1,000 partitions',
    partitions: 1_000,
    firstRoundOnly: ['kafka', 'kafka-default'],
  },
  'awaited-1': {
    ...AWAITED,
    title: 'one awaited send at a time, fsync',
    contenders: ['pipeline', ...AWAITED.contenders],
  },
  'awaited-200': { ...AWAITED, title: '200 producers await their sends, fsync', producers: 200 },
  consume: {
    ...CONSUME,
    title: 'consume 100 B, records of each batch',
    contenders: [...CONSUME.contenders, 'nats', 'redis'],
  },
  'consume-records': {
    ...CONSUME,
    title: 'consume 100 B, record by record',
    readApi: 'records',
    contenders: VLTAVAS,
  },
  'consume-group': { ...CONSUME, title: 'consume 100 B, record by record in a group', readApi: 'group' },
  'consume-cursor': { ...CONSUME, title: 'consume 100 B, cursor', readApi: 'cursor', contenders: VLTAVAS },
  'consume-perf-test': { ...CONSUME, title: 'kafka-consumer-perf-test', readApi: 'perf-test' },
} as const satisfies Readonly<Record<string, Scenario>>

export type ScenarioName = keyof typeof SCENARIOS

export const PEER_FLAGS = {
  with: { type: 'string' },
  scenarios: { type: 'string' },
  node: { type: 'string' },
  rounds: { type: 'string' },
  seconds: { type: 'string' },
  write: { type: 'boolean' },
} as const

export type Flags = Partial<
  Record<'with' | 'scenarios' | 'node' | 'rounds' | 'seconds', string> & Record<'small' | 'write', boolean>
>

export interface Plan extends Pace {
  readonly pairs: readonly { readonly scenario: ScenarioName; readonly contender: ContenderName }[]
  readonly secondNode: NodeBinary | null
}

export interface NodeBinary {
  readonly path: string
  readonly version: string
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
  const pace = paceOf(flags, { seconds: 3, budgetMs: 25 * 60_000 })
  const secondNode = flags.node === undefined ? null : nodeBinaryAt(flags.node)
  const contenders = new Set(
    chosen('--with', flags.with ?? (pace.small ? 'pipeline' : undefined), CONTENDERS),
  ).add('vltava')
  if (contenders.has('kafka')) contenders.add('kafka-no-linger').add('kafka-default')
  if (secondNode === null) contenders.delete('vltava-second-node')
  else contenders.add('vltava-second-node')
  const scenarios = chosen('--scenarios', flags.scenarios, SCENARIOS).filter(
    // Kafka's tool needs Kafka's jars, so without Kafka it runs only on request.
    (name) =>
      SCENARIOS[name].readApi !== 'perf-test' || contenders.has('kafka') || flags.scenarios !== undefined,
  )
  return {
    pairs: scenarios.flatMap((scenario) =>
      SCENARIOS[scenario].contenders
        .filter((name) => contenders.has(name))
        .map((contender) => ({ scenario, contender })),
    ),
    secondNode,
    ...pace,
  }
}

/** @throws UsageError */
function nodeBinaryAt(given: string): NodeBinary {
  // Servers and clients run in other directories, so they need the absolute path.
  const { stdout } = spawnSync(given, ['-p', 'process.versions.node + " " + process.execPath'], {
    encoding: 'utf8',
    timeout: 30_000,
  })
  const [, version, path] = /^(\d+\.\d+\.\d+) (.+)/.exec(stdout ?? '') ?? []
  if (version === undefined || path === undefined)
    throw new UsageError(`--node: must be the path of a Node binary, got ${JSON.stringify(given)}`)
  return { path, version }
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
