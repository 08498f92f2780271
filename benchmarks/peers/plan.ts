// The contenders and scenarios, and the choice among them.
import { spawnSync } from 'node:child_process'
import { splitList } from '../../dist/base/parsing.js'
import { UsageError } from '../../dist/cli/terminal/terminal.js'
import { parseInteger } from '../../dist/cli/terminal/text-options.js'
import type { ReadApi } from './clients/protocol.js'

/** A client on the servers of a system. */
export const CONTENDERS = {
  vltava: { title: 'Vltava', system: 'vltava' },
  'vltava-second-node': { title: 'Vltava', system: 'vltava-second-node' },
  kafka: { title: 'Kafka', system: 'kafka' },
  'kafka-no-linger': { title: 'Kafka, fsync, linger.ms=0', system: 'kafka' },
  'kafka-default': { title: 'Kafka, default: no fsync', system: 'kafka' },
  'kafka-default-no-linger': { title: 'Kafka, no fsync, linger.ms=0', system: 'kafka' },
  'kafka-default-tuned': { title: 'Kafka, no fsync, one request in flight', system: 'kafka' },
  kafkajs: { title: 'kafkajs on Kafka', system: 'kafka' },
  platformatic: { title: '@platformatic/kafka on Kafka', system: 'kafka' },
  nats: { title: 'NATS JetStream', system: 'nats' },
  redis: { title: 'Redis streams', system: 'redis' },
  pipeline: { title: 'stripped pipeline', system: 'pipeline' },
} as const

export type ContenderName = keyof typeof CONTENDERS
export type SystemName = (typeof CONTENDERS)[ContenderName]['system']

export interface Scenario {
  readonly title: string
  readonly verb: 'produce' | 'consume' | 'latency' | 'keyed' | 'awaited' | 'production'
  readonly sizeBytes: number
  readonly fsync: boolean
  readonly partitions: number
  readonly producers: number
  readonly readApi: ReadApi | 'perf-test'
  /** Each turn has new servers and a new client, and no warm-up. */
  readonly isCold: boolean
  readonly contenders: readonly ContenderName[]
  /** These contenders take long turns, and the main results show them. */
  readonly headline: readonly ContenderName[]
}

/** Records per second of `latency` and the keyed scenarios. */
export const FIXED_RATE = 10_000
/** Records per second. Each is also read three times. */
export const PRODUCTION_RATE = 2_000
export const HEADLINE_SECONDS = 10
const SHORT_SECONDS = 3
const WARM_SECONDS_MAX = 180
/** Published figures come from a Node that is still supported. */
const PUBLISHED_NODE_MIN = 24
export const JAVA_CLIENTS: readonly ContenderName[] = [
  'kafka',
  'kafka-no-linger',
  'kafka-default',
  'kafka-default-no-linger',
  'kafka-default-tuned',
]
const VLTAVAS = ['vltava', 'vltava-second-node'] as const
const USUAL = {
  verb: 'produce',
  sizeBytes: 100,
  fsync: true,
  partitions: 6,
  producers: 1,
  readApi: 'batches',
  isCold: false,
  contenders: [...VLTAVAS, 'kafka', 'nats', 'redis'],
  headline: [],
} as const
const KEYED = { ...USUAL, verb: 'keyed', contenders: [...VLTAVAS, 'kafka-default'] } as const
const AWAITED = {
  ...USUAL,
  verb: 'awaited',
  contenders: [...VLTAVAS, 'kafka-default-no-linger'],
} as const
const CONSUME = { ...USUAL, verb: 'consume', fsync: false, contenders: VLTAVAS } as const
const IN_PRODUCTION = [...VLTAVAS, 'kafka-default-tuned', 'kafka-default', 'kafkajs', 'platformatic'] as const

/** In the order of a run. Many small appends warm up servers sooner than large batches, so the keyed load comes before the bulk. */
export const SCENARIOS = {
  'first-seconds': {
    ...KEYED,
    title: 'keyed, 100 partitions, first 10 s of new brokers',
    partitions: 100,
    isCold: true,
    contenders: VLTAVAS,
    headline: VLTAVAS,
  },
  production: {
    ...USUAL,
    title: 'as in production, from a send to three groups',
    verb: 'production',
    sizeBytes: 1_000,
    contenders: IN_PRODUCTION,
    headline: IN_PRODUCTION,
  },
  'keyed-100': {
    ...KEYED,
    title: 'keyed, 100 partitions',
    partitions: 100,
    contenders: [...KEYED.contenders, 'kafka'],
    headline: KEYED.contenders,
  },
  produce: {
    ...USUAL,
    title: 'produce 100 B',
    contenders: [
      'pipeline',
      ...VLTAVAS,
      'kafka-default',
      'kafka',
      'nats',
      'redis',
      'kafkajs',
      'platformatic',
    ],
    headline: ['pipeline', ...VLTAVAS, 'kafka-default', 'kafka'],
  },
  'produce-1k': {
    ...USUAL,
    title: 'produce 1 kB',
    sizeBytes: 1_000,
    contenders: [...VLTAVAS, 'kafka-default', 'nats', 'redis'],
    headline: [...VLTAVAS, 'kafka-default'],
  },
  'awaited-1': {
    ...AWAITED,
    title: 'one awaited send at a time',
    contenders: ['pipeline', ...AWAITED.contenders, 'kafka-no-linger'],
    headline: ['pipeline', ...AWAITED.contenders],
  },
  'consume-group': {
    ...CONSUME,
    title: 'consume in a group, `for await`',
    readApi: 'group',
    contenders: [...VLTAVAS, 'kafka'],
    headline: [...VLTAVAS, 'kafka'],
  },
  'consume-handler': {
    ...CONSUME,
    title: 'consume in a group, `consume()`',
    readApi: 'handler',
    headline: VLTAVAS,
  },
  'consume-batch-handler': {
    ...CONSUME,
    title: 'consume in a group, `consumeBatches()`',
    readApi: 'batch-handler',
    headline: VLTAVAS,
  },
  'consume-run': { ...CONSUME, title: 'consume in a group, `run()`', readApi: 'run' },
  consume: { ...CONSUME, title: 'consume batch by batch', contenders: USUAL.contenders },
  'consume-records': { ...CONSUME, title: 'consume record by record', readApi: 'records' },
  'consume-cursor': { ...CONSUME, title: 'consume with a cursor', readApi: 'cursor' },
  'consume-perf-test': {
    ...CONSUME,
    title: 'kafka-consumer-perf-test',
    readApi: 'perf-test',
    contenders: [...VLTAVAS, 'kafka'],
  },
  latency: {
    ...USUAL,
    title: 'end to end at 10,000 records/s',
    verb: 'latency',
    contenders: [...VLTAVAS, 'kafka-default-no-linger', 'nats', 'redis', 'kafka-default'],
  },
  'keyed-1': { ...KEYED, title: 'keyed, 1 partition', partitions: 1 },
  'produce-no-fsync': { ...USUAL, title: 'produce 100 B, all without fsync', fsync: false },
  'keyed-6': { ...KEYED, title: 'keyed, 6 partitions' },
  'awaited-200': { ...AWAITED, title: '200 producers await their sends', producers: 200 },
  'keyed-1000': { ...KEYED, title: 'keyed, 1,000 partitions', partitions: 1_000 },
} as const satisfies Readonly<Record<string, Scenario>>

export type ScenarioName = keyof typeof SCENARIOS

export interface Pair {
  readonly scenario: ScenarioName
  readonly contender: ContenderName
}

/** The ways to read that only Vltava has, and the scenario that has their peers. */
const FAMILIES: Partial<Record<ScenarioName, ScenarioName>> = {
  'consume-handler': 'consume-group',
  'consume-batch-handler': 'consume-group',
  'consume-run': 'consume-group',
  'consume-records': 'consume',
  'consume-cursor': 'consume',
}

/** The scenarios of one family always run together. */
export function familyOf(scenario: ScenarioName): ScenarioName {
  return FAMILIES[scenario] ?? scenario
}

/** Such a scenario is judged by its latency. */
export function hasFixedRate(scenario: ScenarioName): boolean {
  return ['keyed', 'latency', 'production'].includes(SCENARIOS[scenario].verb)
}

export function isHeadline({ scenario, contender }: Pair): boolean {
  const { headline }: Scenario = SCENARIOS[scenario]
  return headline.includes(contender)
}

export const PEER_FLAGS = {
  with: { type: 'string' },
  scenarios: { type: 'string' },
  node: { type: 'string' },
  rounds: { type: 'string' },
  seconds: { type: 'string' },
  'warm-seconds': { type: 'string' },
  write: { type: 'boolean' },
} as const

export type Flags = Partial<
  Record<'with' | 'scenarios' | 'node' | 'rounds' | 'seconds' | 'warm-seconds', string> &
    Record<'small' | 'write', boolean>
>

export interface Plan extends Pace {
  readonly pairs: readonly Pair[]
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
  readonly headlineTurnMs: number
  /** Bounds the warm-up of one contender in one scenario. */
  readonly warmMaxMs: number
  readonly small: boolean
  readonly write: boolean
}

/** @throws UsageError */
export function planOf(flags: Flags): Plan {
  const pace = paceOf(flags)
  const secondNode = flags.node === undefined ? null : nodeBinaryAt(flags.node)
  const contenders = new Set(
    chosen('--with', flags.with ?? (pace.small ? 'pipeline' : undefined), CONTENDERS),
  ).add('vltava')
  if (contenders.has('kafka')) for (const name of JAVA_CLIENTS) contenders.add(name)
  if (secondNode === null) contenders.delete('vltava-second-node')
  else contenders.add('vltava-second-node')
  const families = chosen('--scenarios', flags.scenarios, SCENARIOS).map(familyOf)
  const scenarios = (Object.keys(SCENARIOS) as ScenarioName[])
    .filter((name) => families.includes(familyOf(name)))
    .filter(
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
export function paceOf(flags: Flags, nodeVersion: string = process.versions.node): Pace {
  const { small = false, write = false, rounds, seconds } = flags
  if (small && write)
    throw new UsageError('--write: the figures of --small mean nothing; leave one of them out')
  if (write && Number.parseInt(nodeVersion, 10) < PUBLISHED_NODE_MIN)
    throw new UsageError(
      `--write: published figures need Node ${PUBLISHED_NODE_MIN} or newer, but this is ${nodeVersion}; use a newer Node, or leave out --write`,
    )
  const turnMs = (usualSeconds: number): number =>
    1_000 *
    parseInteger(seconds ?? String(small ? 1 : usualSeconds), { option: '--seconds', min: 1, max: 60 })
  const warmSeconds = flags['warm-seconds'] ?? String(WARM_SECONDS_MAX)
  return {
    rounds: parseInteger(rounds ?? (small ? '1' : '3'), { option: '--rounds', min: 1, max: 99 }),
    turnMs: turnMs(SHORT_SECONDS),
    headlineTurnMs: turnMs(HEADLINE_SECONDS),
    warmMaxMs: 1_000 * parseInteger(warmSeconds, { option: '--warm-seconds', min: 0, max: 3_600 }),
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
