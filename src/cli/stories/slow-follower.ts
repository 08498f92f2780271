// `vltava demo slow-follower` compares three ways to write while one follower stalls: acks=all, acks=1, and acks=all with that follower as
// an observer. `stage` is the demo's in-process cluster, and the returned claims are checked and printed at the end.
import type { Producer } from '../../client/producer/producer.ts'
import { formatSeconds } from '../terminal/output.ts'
import { FIND_BROKER_PID_COMMAND } from './by-hand.ts'
import { numberedRecordKeys, sendRecordsWithKeys } from './labels.ts'
import { BROKERS } from './node-ids.ts'
import type { DemoScenarioCluster } from './stage.ts'
import type { DemoAssertion, DemoScenario } from './story.ts'

const FOLLOWER_DISCONNECTED_MS = 500

export const slowFollowerScenario: DemoScenario = {
  name: 'slow-follower',
  summary: 'One follower is slow: wait for it, wait for no follower, or make it an observer.',
  run: runScenario,
  manualSteps: {
    purpose: 'make broker 3 an observer, freeze it, and write.',
    commands: [
      'vltava partition elect slow-follower --to 1 && vltava partition demote slow-follower/0 --broker 3',
      FIND_BROKER_PID_COMMAND,
      'kill -STOP $pid; vltava produce slow-follower hello; kill -CONT $pid',
      'vltava consume slow-follower --read-from 3 -c 1',
    ],
  },
}

interface WriteResult {
  readonly latencyText: string
  /** The brokers that had the record in their segment files when it was acknowledged. */
  readonly brokersWithRecord: readonly number[]
}

async function runScenario(stage: DemoScenarioCluster): Promise<readonly DemoAssertion[]> {
  const { cluster, client } = stage
  const topic = await stage.createTopic('orders')
  const careful = client.producer({ acks: 'all' })
  const write = async (producer: Producer, label: string): Promise<WriteResult> => {
    cluster.partition([1], [3])
    const startMs = performance.now()
    await sendRecordsWithKeys(producer, topic.name, [label]).done
    return {
      latencyText: formatSeconds(performance.now() - startMs),
      brokersWithRecord: BROKERS.filter((id) => topic.storedKeyRanges(id).endsWith(label)),
    }
  }
  const endStall = async (): Promise<void> => {
    await stage.sleep(FOLLOWER_DISCONNECTED_MS)
    cluster.heal()
  }
  await sendRecordsWithKeys(careful, topic.name, numberedRecordKeys(1, 50)).done
  await stage.whenInSync()
  stage.narrate(
    `From now on the link to broker 3 stalls for about ${formatSeconds(FOLLOWER_DISCONNECTED_MS)} at each write. The rows show the moment of the acknowledgement.`,
  )

  const [synchronous] = await Promise.all([write(careful, '51'), endStall()])
  stage.narrate(
    `SYNCHRONOUS, acks=all: record 51 took ${synchronous.latencyText}. It is safe, but the slowest follower sets the pace.`,
  )

  const asynchronous = await write(client.producer({ acks: 1 }), '52')
  stage.narrate(
    `ASYNCHRONOUS, acks=1: record 52 took ${asynchronous.latencyText}. The leader waits for no follower, so its crash could lose the record.`,
  )
  await endStall()
  await stage.whenInSync()

  await client.admin.demoteReplica({ topic: topic.name, partition: 0, broker: 3 })
  await stage.whenInSync()
  stage.narrate('Broker 3 becomes an observer: it copies, but does not count.')
  const observed = await write(careful, '53')
  stage.narrate(
    `OBSERVER, acks=all: record 53 took ${observed.latencyText}. It is on two disks, and the slow broker delays no write.`,
  )
  await endStall()
  await stage.whenInSync()
  stage.narrate('The observer catches up in its own time.')
  return [
    {
      claim: 'Synchronous: the acknowledgement waited for all three copies.',
      actual: synchronous.brokersWithRecord,
      expected: [1, 2, 3],
    },
    {
      claim: 'Asynchronous: it came before the slow follower had the record.',
      actual: asynchronous.brokersWithRecord.includes(3),
      expected: false,
    },
    {
      claim: 'Observer: it came with two copies, and without the slow one.',
      actual: observed.brokersWithRecord,
      expected: [1, 2],
    },
  ]
}
