// `vltava demo follower-returns` shows that a crashed follower copies only the records that it missed. `stage` is the demo's in-process
// cluster, and the returned claims are checked and printed at the end.
import { formatCount } from '../terminal/output.ts'
import { FIND_BROKER_PID_COMMAND } from './by-hand.ts'
import { numberedRecordKeys, sendRecordsWithKeys } from './labels.ts'
import type { DemoScenarioCluster } from './stage.ts'
import type { DemoAssertion, DemoScenario } from './story.ts'

export const followerRejoinScenario: DemoScenario = {
  name: 'follower-returns',
  summary: 'A follower crashes, comes back and copies only the records it missed.',
  run: runScenario,
  manualSteps: {
    purpose: 'kill a broker, write, start it again, and read the history of the partition.',
    commands: [
      FIND_BROKER_PID_COMMAND,
      'kill -9 $pid && seq 20 | vltava produce follower-returns',
      'vltava cluster up -d && vltava explain follower-returns/0',
    ],
  },
}

async function runScenario(stage: DemoScenarioCluster): Promise<readonly DemoAssertion[]> {
  const topic = await stage.createTopic('orders')
  const producer = stage.client.producer()
  await sendRecordsWithKeys(producer, topic.name, numberedRecordKeys(1, 50)).done
  await stage.whenInSync()
  stage.narrate('A producer writes 50 records to the leader. Both followers copy them: they are "in sync".')

  await stage.takeDown(3, 'crash')
  stage.narrate('Broker 3 crashes. Its files stay.')
  await stage.waitUntil('broker 3 leaves the in-sync set', () => !topic.firstPartition.isr.includes(3))
  stage.narrate(
    `The controller notices. Only brokers ${topic.isrText} count as in sync now, so no write waits for the dead broker.`,
  )
  await sendRecordsWithKeys(producer, topic.name, numberedRecordKeys(51, 70)).done
  const whileDown = topic.keyRangesPerBroker
  const missedBytes = topic.readSegmentFiles(1).length - topic.readSegmentFiles(3).length
  stage.narrate('The producer writes 20 more. Broker 3 misses them.')

  await stage.restart(3)
  stage.narrate(
    `Broker 3 starts and finds ${whileDown[2]} in its log. The log is its bookmark: it asks the leader for the records after that.`,
  )
  await stage.whenInSync()
  const copiedBytes = topic.counters(3).replicationBytesIn
  stage.narrate(
    `It has fetched ${formatCount(copiedBytes)} of the log's ${formatCount(topic.readSegmentFiles(1).length)} bytes and has caught up. Brokers ${topic.isrText} are in sync again.`,
  )
  return [
    {
      claim: 'Writes went on while the follower was down.',
      actual: whileDown,
      expected: ['1-70', '1-70', '1-50'],
    },
    {
      claim: 'It fetched records 51 to 70, and not a byte more.',
      actual: copiedBytes,
      expected: missedBytes,
    },
    {
      claim: "Its log equals the leader's, byte for byte.",
      actual: topic.readSegmentFiles(3).equals(topic.readSegmentFiles(1)),
      expected: true,
    },
  ]
}
