import type { LeaderElected } from '../../client/admin/admin.ts'
import { count, seconds } from '../terminal/output.ts'
import { markHandled, sendLabels } from './labels.ts'
import type { StoryCluster } from './stage.ts'
import type { Check, Story } from './story.ts'

/** The producer writes at least this many records between two admin operations of the demo. */
const RECORDS_PER_STEP = 10
const WRITE_INTERVAL_MS = 10

export const manualFailover: Story = {
  name: 'manual-failover',
  summary: 'An operator moves the leadership for maintenance, while writes go on.',
  play,
  byHand: {
    purpose: 'move a leadership twice, and read the history of the partition.',
    commands: [
      'vltava partition elect manual-failover --to 2 && vltava partition elect manual-failover --to 1',
      'vltava explain manual-failover/0',
    ],
  },
}

interface WriterState {
  acknowledged: number
  longestMs: number
  isEnding: boolean
}

async function play(stage: StoryCluster): Promise<readonly Check[]> {
  const topic = await stage.topic('orders')
  const stream: WriterState = { acknowledged: 0, longestMs: 0, isEnding: false }
  const writing = markHandled(keepWriting(stage, topic.name, stream))
  const moreWrites = (): Promise<void> => {
    const wanted = stream.acknowledged + RECORDS_PER_STEP
    return Promise.race([writing, stage.until('writes go on', () => stream.acknowledged >= wanted)])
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
  await stage.until('broker 1 is in sync', () => topic.state.isr.includes(1))
  stage.narrate('Broker 1 gets its link and catches up.')
  const back = await elect(1)
  stream.isEnding = true
  await writing
  await stage.whenInSync()
  stage.narrate(
    `The operator tries again, and broker ${back.leader} leads. The slowest of ${count(stream.acknowledged)} writes took ${seconds(stream.longestMs)}.`,
  )
  const all = `1-${stream.acknowledged}`
  return [
    {
      claim: 'The leadership moved to broker 2 and back on command.',
      seen: [away.leader, back.leader],
      expected: [2, 1],
    },
    {
      claim: 'A broker that lacked records was refused.',
      seen: early.error?.code ?? null,
      expected: 'ELIGIBLE_LEADERS_NOT_AVAILABLE',
    },
    {
      claim: 'No write failed, and every broker has each record once, in order.',
      seen: topic.logs,
      expected: [all, all, all],
    },
  ]
}

async function keepWriting(stage: StoryCluster, topic: string, stream: WriterState): Promise<void> {
  const producer = stage.client.producer()
  while (!stream.isEnding) {
    const startMs = performance.now()
    await sendLabels(producer, topic, [String(stream.acknowledged + 1)]).done
    stream.longestMs = Math.max(stream.longestMs, performance.now() - startMs)
    stream.acknowledged++
    await stage.sleep(WRITE_INTERVAL_MS)
  }
}
