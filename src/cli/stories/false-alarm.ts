import { FIND_PID } from './by-hand.ts'
import { numbers, ranges, sendLabels } from './labels.ts'
import type { StoryCluster } from './stage.ts'
import type { Check, Story } from './story.ts'

export const falseAlarm: Story = {
  name: 'false-alarm',
  summary: 'One link breaks, and a healthy leader looks dead to its follower.',
  // The production default, with which a leader drops a silent follower from the ISR after 2 s.
  settings: { 'replica.fetch.wait.max.ms': 500 },
  play,
  byHand: {
    purpose: 'freeze a leader for one second, less than its session of three. It stays leader.',
    commands: [
      `vltava partition elect false-alarm --to 3; ${FIND_PID}`,
      'kill -STOP $pid; sleep 1; kill -CONT $pid; vltava explain false-alarm/0',
    ],
  },
}

async function play(stage: StoryCluster): Promise<readonly Check[]> {
  const topic = await stage.topic('orders')
  const producer = stage.client.producer()
  await sendLabels(producer, topic.name, numbers(1, 50)).done
  await stage.whenInSync()
  const { leader, leaderEpoch } = topic.state
  stage.narrate(`Broker ${leader} leads in epoch ${leaderEpoch}. Each election raises that number.`)

  stage.cluster.partition([1], [3])
  stage.narrate('The link between brokers 1 and 3 breaks. Both are healthy.')
  const sending = sendLabels(producer, topic.name, numbers(51, 60))
  await stage.until('broker 2 has record 60', () => topic.log(2) === '1-60')
  stage.narrate('A producer writes 51-60. The leader waits for broker 3.')
  await stage.until('broker 3 misses its leader', () => stage.hasReportedUnreachable(3, 1))
  stage.narrate(
    'Broker 3 reports its leader as unreachable. It cannot tell a dead broker from a dead link, so it must not take over. Only the controller elects, and it still hears broker 1.',
  )
  await sending.done
  const whileCut = topic.logs
  stage.narrate(
    `The silent follower loses its place instead: only brokers ${topic.inSync} count as in sync. The leader acknowledges ${ranges(sending.acknowledged)}.`,
  )

  stage.cluster.heal()
  await stage.whenInSync()
  stage.narrate(
    `The link works again, and broker 3 catches up. Broker ${topic.state.leader} leads in epoch ${topic.state.leaderEpoch}.`,
  )
  return [
    {
      claim: 'The alarm caused no election: the leader and its epoch are the same.',
      seen: { leader: topic.state.leader, leaderEpoch: topic.state.leaderEpoch },
      expected: { leader, leaderEpoch },
    },
    {
      claim: 'Writes went on with two copies while the link was broken.',
      seen: whileCut,
      expected: ['1-60', '1-60', '1-50'],
    },
    {
      claim: 'Every broker has every record in the end.',
      seen: topic.logs,
      expected: ['1-60', '1-60', '1-60'],
    },
  ]
}
