// `vltava demo manual-failover` moves a partition's leadership away and back while a producer writes. `stage` is the demo's in-process
// cluster, and the returned claims are checked and printed at the end.
import { mayBeUnawaited } from '../../base/async/maybe-async.ts'
import type { LeaderElected } from '../../client/admin/admin.ts'
import { formatCount, formatSeconds } from '../terminal/output.ts'
import { sendRecordsWithKeys } from './labels.ts'
import type { DemoScenarioCluster } from './stage.ts'
import type { DemoAssertion, DemoScenario } from './story.ts'

/** The producer writes at least this many records between two admin operations of the demo. */
const RECORDS_BETWEEN_ADMIN_CALLS = 10
const WRITE_INTERVAL_MS = 10

export const manualFailoverScenario: DemoScenario = {
  name: 'manual-failover',
  summary: 'An operator moves the leadership for maintenance, while writes go on.',
  run: runScenario,
  manualSteps: {
    purpose: 'move a leadership twice, and read the history of the partition.',
    commands: [
      'vltava partition elect manual-failover --to 2 && vltava partition elect manual-failover --to 1',
      'vltava explain manual-failover/0',
    ],
  },
}

interface WriterState {
  acknowledgedCount: number
  slowestWriteMs: number
  shouldStop: boolean
}

async function runScenario(stage: DemoScenarioCluster): Promise<readonly DemoAssertion[]> {
  const topic = await stage.createTopic('orders')
  const writer: WriterState = { acknowledgedCount: 0, slowestWriteMs: 0, shouldStop: false }
  const writing = mayBeUnawaited(keepWriting(stage, topic.name, writer))
  const moreWrites = (): Promise<void> => {
    const wanted = writer.acknowledgedCount + RECORDS_BETWEEN_ADMIN_CALLS
    return Promise.race([writing, stage.waitUntil('writes go on', () => writer.acknowledgedCount >= wanted)])
  }
  const elect = async (replica: number): Promise<LeaderElected> => {
    const [elected] = await stage.client.admin.electLeaders({
      topic: topic.name,
      election: { kind: 'replica', replica },
    })
    await moreWrites()
    return elected!
  }
  await moreWrites()
  stage.narrate('A producer writes all the time. Broker 1 needs maintenance.')

  const away = await elect(2)
  stage.narrate(
    `The operator elects broker ${away.leader}. It is in sync, so it has every acknowledged record, and no timeout has to pass.`,
  )
  await stage.takeDown(1, 'stop')
  await moreWrites()
  stage.narrate('Broker 1 stops. Writes go on with two copies.')

  // The network partition keeps broker 1 out of the ISR until the demo has tried to elect it.
  stage.cluster.partition([1], [2])
  await stage.restart(1)
  await stage.cluster.whenReady()
  const early = await elect(1)
  stage.narrate(
    `Broker 1 runs again, but has no link to the leader yet. The operator elects it too early, which would lose records. The controller answers ${early.error?.code ?? 'yes'}.`,
  )
  stage.cluster.heal()
  await stage.waitUntil('broker 1 is in sync', () => topic.firstPartition.isr.includes(1))
  stage.narrate('Broker 1 gets its link and catches up.')
  const back = await elect(1)
  writer.shouldStop = true
  await writing
  await stage.whenInSync()
  stage.narrate(
    `The operator tries again, and broker ${back.leader} leads. The slowest of ${formatCount(writer.acknowledgedCount)} writes took ${formatSeconds(writer.slowestWriteMs)}.`,
  )
  const all = `1-${writer.acknowledgedCount}`
  return [
    {
      claim: 'The leadership moved to broker 2 and back on command.',
      actual: [away.leader, back.leader],
      expected: [2, 1],
    },
    {
      claim: 'A broker that lacked records was refused.',
      actual: early.error?.code ?? null,
      expected: 'ELIGIBLE_LEADERS_NOT_AVAILABLE',
    },
    {
      claim: 'No write failed, and every broker has each record once, in order.',
      actual: topic.keyRangesPerBroker,
      expected: [all, all, all],
    },
  ]
}

async function keepWriting(stage: DemoScenarioCluster, topic: string, writer: WriterState): Promise<void> {
  const producer = stage.client.producer()
  while (!writer.shouldStop) {
    const startMs = performance.now()
    await sendRecordsWithKeys(producer, topic, [String(writer.acknowledgedCount + 1)]).done
    writer.slowestWriteMs = Math.max(writer.slowestWriteMs, performance.now() - startMs)
    writer.acknowledgedCount++
    await stage.sleep(WRITE_INTERVAL_MS)
  }
}
