// `vltava demo false-alarm` shows that a broken link between a leader and one follower causes no election. `stage` is the demo's in-process
// cluster, and the returned claims are checked and printed at the end.
import { FIND_BROKER_PID_COMMAND } from './by-hand.ts'
import { formatKeyRanges, numberedRecordKeys, sendRecordsWithKeys } from './labels.ts'
import type { DemoScenarioCluster } from './stage.ts'
import type { DemoAssertion, DemoScenario } from './story.ts'

export const falseAlarmScenario: DemoScenario = {
  name: 'false-alarm',
  summary: 'One link breaks, and a healthy leader looks dead to its follower.',
  // The production default, with which a leader drops a silent follower from the ISR after 2 s.
  settings: { 'replica.fetch.wait.max.ms': 500 },
  run: runScenario,
  manualSteps: {
    purpose: 'freeze a leader for one second, less than its session of three. It stays leader.',
    commands: [
      `vltava partition elect false-alarm --to 3; ${FIND_BROKER_PID_COMMAND}`,
      'kill -STOP $pid; sleep 1; kill -CONT $pid; vltava explain false-alarm/0',
    ],
  },
}

async function runScenario(stage: DemoScenarioCluster): Promise<readonly DemoAssertion[]> {
  const topic = await stage.createTopic('orders')
  const producer = stage.client.producer()
  await sendRecordsWithKeys(producer, topic.name, numberedRecordKeys(1, 50)).done
  await stage.whenInSync()
  const { leader, leaderEpoch } = topic.firstPartition
  stage.narrate(`Broker ${leader} leads in epoch ${leaderEpoch}. Each election raises that number.`)

  stage.cluster.partition([1], [3])
  stage.narrate('The link between brokers 1 and 3 breaks. Both are healthy.')
  const sending = sendRecordsWithKeys(producer, topic.name, numberedRecordKeys(51, 60))
  await stage.waitUntil('broker 2 has record 60', () => topic.storedKeyRanges(2) === '1-60')
  stage.narrate('A producer writes 51-60. The leader waits for broker 3.')
  await stage.waitUntil('broker 3 misses its leader', () => stage.hasReportedUnreachable(3, 1))
  stage.narrate(
    'Broker 3 reports its leader as unreachable. It cannot tell a dead broker from a dead link, so it must not take over. Only the controller elects, and it still hears broker 1.',
  )
  await sending.done
  const whileCut = topic.keyRangesPerBroker
  stage.narrate(
    `The silent follower loses its place instead: only brokers ${topic.isrText} count as in sync. The leader acknowledges ${formatKeyRanges(sending.acknowledgedKeys)}.`,
  )

  stage.cluster.heal()
  await stage.whenInSync()
  stage.narrate(
    `The link works again, and broker 3 catches up. Broker ${topic.firstPartition.leader} leads in epoch ${topic.firstPartition.leaderEpoch}.`,
  )
  return [
    {
      claim: 'The alarm caused no election: the leader and its epoch are the same.',
      actual: { leader: topic.firstPartition.leader, leaderEpoch: topic.firstPartition.leaderEpoch },
      expected: { leader, leaderEpoch },
    },
    {
      claim: 'Writes went on with two copies while the link was broken.',
      actual: whileCut,
      expected: ['1-60', '1-60', '1-50'],
    },
    {
      claim: 'Every broker has every record in the end.',
      actual: topic.keyRangesPerBroker,
      expected: ['1-60', '1-60', '1-60'],
    },
  ]
}
