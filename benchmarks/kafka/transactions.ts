// Transactions: their rate beside Apache Kafka's, their cost in throughput, and the pause when their coordinator is killed.
import { availableParallelism } from 'node:os'
import { setTimeout as delay } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { plural } from '../../dist/cli/terminal/output.js'
import { type Client, createClient } from '../../dist/client/node.js'
import { median } from '../cluster.js'
import { chosen, type Flags, type Pace, paceOf } from '../peers/plan.js'
import { type Processes, READY_MS } from '../peers/processes.js'
import { writeSection } from '../peers/publish.js'
import { markdown } from '../peers/tables.js'
import { javaIfInstalled, withProcessGroups } from './kafka.js'
import {
  createTopic,
  deleteTopic,
  type System,
  startApacheKafka,
  startVltava,
  type Vltava,
} from './systems.js'
import {
  COMMIT_INTERVAL_MS,
  commitSmallTransaction,
  longestPauseMs,
  plainRecordsPerSecond,
  TRANSACTIONAL_ID,
  transactionalRecordsPerSecond,
  transactionsPerSecond,
} from './transaction-loads.js'

/** The broker's flush setting also covers `__transaction_state`. */
const KAFKA_CONFIG = [
  'log.flush.interval.messages=1',
  'transaction.state.log.num.partitions=16',
  'add.partitions.to.txn.retry.backoff.ms=2',
]
/** JVMs compile for long on few cores. */
const WARM_TURNS = { kafka: 15, vltava: 2 } as const
/** Keeps a warm-up within the timeout of a request to the JVM. */
const WARM_TURN_MAX_MS = 10_000
const LARGE_BATCHES = { lingerMs: 20, batchBytes: 1_000_000 } as const
const GOALS = { rateRatio: 2, throughputRatio: 0.9, pauseMs: 1_500 } as const
const SCENARIOS = { rate: measureRate, throughput: measureThroughput, failover: measureFailover } as const
const HEADER = ['Measure', 'Vltava', 'Compared with', 'Its figure', 'Ratio', 'Goal', 'Result']

type Row = readonly string[]

interface Stage {
  readonly vltava: Vltava
  readonly client: Client
  readonly pace: Pace
  readonly isBesideKafka: boolean
  readonly group: () => Processes
  readonly print: (line: string) => void
}

interface Contender {
  readonly title: string
  readonly warmTurns: number
  /** Resolves to a rate per second. */
  readonly turn: (turnMs: number) => Promise<number>
}

interface Rate {
  readonly title: string
  readonly perSecond: number
}

export function benchmarkTransactions(
  flags: Flags,
  print: Stage['print'],
): Promise<Readonly<Record<string, unknown>>> {
  const pace = paceOf(flags, { seconds: 3, budgetMs: Number.POSITIVE_INFINITY })
  const scenarios = chosen('--scenarios', flags.scenarios, SCENARIOS)
  const isBesideKafka =
    chosen('--with', flags.with, { vltava: null, kafka: null }).includes('kafka') && !pace.small
  return withProcessGroups(async (group) => {
    const vltava = await startVltava(group())
    const client = createClient({ bootstrap: vltava.bootstrap })
    const rows: Row[] = []
    try {
      for (const name of scenarios)
        rows.push(...(await SCENARIOS[name]({ vltava, client, pace, isBesideKafka, group, print })))
    } finally {
      await client.close()
    }
    const summary = `${markdown([HEADER, ...rows])}\n\nRates are medians of ${plural(pace.rounds, 'turn')} of ${pace.turnMs / 1_000} s. All processes share ${availableParallelism()} cores: ${vltava.version}.`
    print(`\n${summary}\n`)
    if (pace.write)
      writeSection(
        fileURLToPath(new URL('../../benchmarks/README.md', import.meta.url)),
        'transactions',
        () => summary,
      )
    return { rows }
  })
}

async function measureRate(stage: Stage): Promise<readonly Row[]> {
  const { vltava, client, group, print } = stage
  const topic = await createTopic(vltava, true)
  const contenders: Contender[] = [
    {
      title: "transactions, Vltava's client",
      warmTurns: WARM_TURNS.vltava,
      turn: (ms) => transactionsPerSecond(client, topic, ms),
    },
  ]
  const [tools, brokers] = [group(), group()]
  const java = stage.isBesideKafka ? await javaIfInstalled(tools, print) : null
  if (java !== null) {
    const withJava = async (system: System, title: string): Promise<Contender> => {
      const own = await createTopic(system, true)
      return {
        title,
        warmTurns: WARM_TURNS[system.name],
        turn: async (ms) => Number(await java('transactions', system, `${own} ${ms}`)),
      }
    }
    const kafka = await startApacheKafka(brokers, KAFKA_CONFIG)
    contenders.push(
      await withJava(vltava, 'transactions, Java producer'),
      await withJava(kafka, kafka.version),
    )
  }
  const [own, ofJava, ofKafka] = await takeTurns(contenders, stage)
  // Even idle JVMs would take processor time from the other scenarios.
  for (const processes of [tools, brokers]) processes.end()
  return [own, ofJava].flatMap((rate) =>
    rate === undefined ? [] : [rateRow(rate, ofKafka, GOALS.rateRatio)],
  )
}

async function measureThroughput(stage: Stage): Promise<readonly Row[]> {
  const { vltava, client } = stage
  const producer = client.producer()
  const largeProducer = client.producer(LARGE_BATCHES)
  // Each turn has its own topic, because all turns together write more than a small disk holds.
  const contender = (title: string, load: (topic: string, ms: number) => Promise<number>): Contender => ({
    title,
    warmTurns: 1,
    async turn(ms) {
      const topic = await createTopic(vltava, true)
      const perSecond = await load(topic, ms)
      await deleteTopic(vltava, topic)
      return perSecond
    },
  })
  const [committing, flushing, plain, committingLarge, plainLarge] = await takeTurns(
    [
      contender('records, with a commit every 100 ms', (topic, ms) =>
        transactionalRecordsPerSecond(client, topic, ms, {}),
      ),
      contender('records, with only a `flush()` every 100 ms', (topic, ms) =>
        plainRecordsPerSecond(producer, topic, ms, COMMIT_INTERVAL_MS),
      ),
      contender('a plain producer', (topic, ms) => plainRecordsPerSecond(producer, topic, ms)),
      contender('records, with a commit every 100 ms, large batches', (topic, ms) =>
        transactionalRecordsPerSecond(client, topic, ms, LARGE_BATCHES),
      ),
      contender('a plain producer, large batches', (topic, ms) =>
        plainRecordsPerSecond(largeProducer, topic, ms),
      ),
    ],
    stage,
  )
  await Promise.all([producer.close(), largeProducer.close()])
  return [
    rateRow(committing!, plain, GOALS.throughputRatio),
    rateRow(flushing!, plain, null),
    rateRow(committingLarge!, plainLarge, GOALS.throughputRatio),
  ]
}

async function measureFailover({ vltava, client, pace, print }: Stage): Promise<readonly Row[]> {
  let worstMs = 0
  for (let round = 0; round < pace.rounds; round++) {
    await vltava.revive()
    // A new topic has leaders on every broker, so the kill also takes one of the transaction's partitions.
    const topic = await createTopic(vltava, true)
    await commitSmallTransaction(client, topic)
    await untilInSync(client, [topic, '__transaction_state'])
    const { coordinator } = await client.admin.transactions.describe(TRANSACTIONAL_ID)
    const pauseMs = await longestPauseMs(client, topic, () =>
      process.kill(vltava.pids()[coordinator - 1]!, 'SIGKILL'),
    )
    print(`transactions: broker ${coordinator} killed: ${Math.round(pauseMs)} ms without a commit`)
    worstMs = Math.max(worstMs, pauseMs)
  }
  const title = `pause after \`kill -9\` of the coordinator, longest of ${pace.rounds}`
  return [
    [
      title,
      `${Math.round(worstMs)} ms`,
      '',
      '',
      '',
      `< ${GOALS.pauseMs} ms`,
      worstMs < GOALS.pauseMs ? 'met' : 'missed',
    ],
  ]
}

async function untilInSync({ admin }: Client, topics: readonly string[]): Promise<void> {
  const deadlineMs = performance.now() + READY_MS
  for (const topic of topics)
    while (
      (await admin.describeTopic(topic)).partitions.some(({ isr, replicas }) => isr.length < replicas.length)
    ) {
      if (performance.now() > deadlineMs) throw new Error(`the replicas of ${topic} did not catch up`)
      await delay(100)
    }
}

async function takeTurns(contenders: readonly Contender[], { pace, print }: Stage): Promise<readonly Rate[]> {
  if (!pace.small)
    for (const { turn, warmTurns } of contenders)
      await turn(warmTurns * Math.min(pace.turnMs, WARM_TURN_MAX_MS))
  const samples = contenders.map((): number[] => [])
  for (let round = 0; round < pace.rounds; round++)
    for (const [i, { title, turn }] of contenders.entries()) {
      const perSecond = await turn(pace.turnMs)
      samples[i]!.push(perSecond)
      print(`transactions: ${title}: ${rateText(perSecond)}`)
    }
  return contenders.map(({ title }, i) => ({ title, perSecond: median(samples[i]!) }))
}

function rateRow({ title, perSecond }: Rate, other: Rate | undefined, goal: number | null): Row {
  if (other === undefined) return [title, rateText(perSecond), '', '', '', '', '']
  const ratio = perSecond / other.perSecond
  return [
    title,
    rateText(perSecond),
    other.title,
    rateText(other.perSecond),
    ratio.toFixed(2),
    ...(goal === null ? ['', ''] : [goal.toFixed(1), ratio >= goal ? 'met' : 'missed']),
  ]
}

function rateText(perSecond: number): string {
  return `${Number(perSecond.toPrecision(3)).toLocaleString('en')}/s`
}
