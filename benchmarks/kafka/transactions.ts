// Transactions: their rate beside Apache Kafka's, their cost in throughput, and the pause when their coordinator is killed.
import { setTimeout as delay } from 'node:timers/promises'
import { type Client, createClient } from '../../dist/client/node.js'
import { stopwatch } from '../cpu-time.js'
import { chosen, type Flags, type Pace, paceOf } from '../peers/plan.js'
import { withProcessGroups } from '../peers/process-groups.js'
import { type Processes, READY_MS } from '../peers/processes.js'
import { rowsReport, saveScenario } from '../report/publish.js'
import { comparedRows, type Row, soleRow } from '../report/rows.js'
import { type Contender, takeTurns } from '../turns.js'
import { javaIfInstalled } from './kafka.js'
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
const WARM_TURNS = 3
const LARGE_BATCHES = { lingerMs: 20, batchBytes: 1_000_000 } as const
const SCENARIOS = { rate: measureRate, throughput: measureThroughput, failover: measureFailover } as const

interface Stage {
  readonly vltava: Vltava
  readonly client: Client
  readonly pace: Pace
  readonly isBesideKafka: boolean
  readonly versions: Set<string>
  readonly group: () => Processes
  readonly print: (line: string) => void
}

export function benchmarkTransactions(
  flags: Flags,
  print: Stage['print'],
): Promise<Readonly<Record<string, unknown>>> {
  const pace = paceOf(flags)
  const scenarios = chosen('--scenarios', flags.scenarios, SCENARIOS)
  const isBesideKafka =
    chosen('--with', flags.with, { vltava: null, kafka: null }).includes('kafka') && !pace.small
  return withProcessGroups(async (group) => {
    const vltava = await startVltava(group())
    const client = createClient({ bootstrap: vltava.bootstrap })
    const rows: Row[] = []
    const versions = new Set<string>()
    try {
      for (const name of scenarios) {
        const measured = await SCENARIOS[name]({
          vltava,
          client,
          pace,
          isBesideKafka,
          versions,
          group,
          print,
        })
        rows.push(...measured)
        if (pace.write) saveScenario('transactions', name, measured, versions)
      }
    } finally {
      await client.close()
    }
    print(rowsReport(rows, versions))
    return { rows }
  })
}

async function measureRate(stage: Stage): Promise<readonly Row[]> {
  const { vltava, client, group, print } = stage
  const topic = await createTopic(vltava, true)
  const contenders: Contender[] = [
    {
      title: "transactions, Vltava's client",
      warmTurns: WARM_TURNS,
      turn: async (ms) => ({ figure: await transactionsPerSecond(client, topic, ms), seconds: ms / 1_000 }),
    },
  ]
  const [tools, brokers] = [group(), group()]
  const java = stage.isBesideKafka ? await javaIfInstalled(tools, print) : null
  if (java !== null) {
    const withJava = async (system: System, title: string): Promise<Contender> => {
      const own = await createTopic(system, true)
      return {
        title,
        warmTurns: WARM_TURNS,
        async turn(ms) {
          const since = stopwatch([...system.pids(), ...tools.pids])
          const figure = Number(await java('transactions', system, `${own} ${ms}`))
          const { all, compiling } = since()
          return { figure, seconds: ms / 1_000, compilingShare: compiling / all }
        },
      }
    }
    const kafka = await startApacheKafka(brokers, KAFKA_CONFIG)
    stage.versions.add(kafka.version)
    contenders.push(
      await withJava(vltava, 'transactions, Java producer'),
      await withJava(kafka, 'Kafka, set to fsync'),
    )
  }
  const [own, ofJava, ...ofKafka] = await takeTurns(stage, { scenario: 'rate', unit: '/s' }, contenders)
  // Even idle JVMs would take processor time from the other scenarios.
  for (const processes of [tools, brokers]) processes.end()
  return [own, ofJava].flatMap((rate) => (rate === undefined ? [] : comparedRows(rate.title, rate, ofKafka)))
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
      return { figure: perSecond, seconds: ms / 1_000 }
    },
  })
  const series = await takeTurns(stage, { scenario: 'throughput', unit: '/s' }, [
    contender('records, with a commit every 100 ms', (topic, ms) =>
      transactionalRecordsPerSecond(client, topic, ms, {}),
    ),
    contender('records, with only a `flush()` every 100 ms', (topic, ms) =>
      plainRecordsPerSecond(producer, topic, ms, COMMIT_INTERVAL_MS),
    ),
    contender('records of a plain producer', (topic, ms) => plainRecordsPerSecond(producer, topic, ms)),
    contender('records, with a commit every 100 ms, large batches', (topic, ms) =>
      transactionalRecordsPerSecond(client, topic, ms, LARGE_BATCHES),
    ),
    contender('records of a plain producer, large batches', (topic, ms) =>
      plainRecordsPerSecond(largeProducer, topic, ms),
    ),
  ])
  await Promise.all([producer.close(), largeProducer.close()])
  return series.map((one) => soleRow(one.title, one))
}

async function measureFailover({ vltava, client, pace, print }: Stage): Promise<readonly Row[]> {
  const samples: number[] = []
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
    samples.push(pauseMs)
  }
  return [soleRow('pause after `kill -9` of the coordinator', { unit: ' ms', samples })]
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
