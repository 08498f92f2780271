import type { Producer } from '../../client/producer/producer.ts'
import { seconds } from '../terminal/output.ts'
import { FIND_PID } from './by-hand.ts'
import { numbers, sendLabels } from './labels.ts'
import { BROKERS } from './node-ids.ts'
import type { StoryCluster } from './stage.ts'
import type { Check, Story } from './story.ts'

const STALL_MS = 500

export const slowFollower: Story = {
  name: 'slow-follower',
  summary: 'One follower is slow: wait for it, wait for no follower, or make it an observer.',
  play,
  byHand: {
    purpose: 'make broker 3 an observer, freeze it, and write.',
    commands: [
      'vltava partition elect slow-follower --to 1 && vltava partition demote slow-follower/0 --broker 3',
      FIND_PID,
      'kill -STOP $pid; vltava produce slow-follower hello; kill -CONT $pid',
      'vltava consume slow-follower --read-from 3 -c 1',
    ],
  },
}

/** A write's latency and replicas at the moment of its acknowledgement. */
interface WriteResult {
  readonly took: string
  /** The brokers that had the record in their segment files when it was acknowledged. */
  readonly brokers: readonly number[]
}

async function play(stage: StoryCluster): Promise<readonly Check[]> {
  const { cluster, client } = stage
  const topic = await stage.topic('orders')
  const careful = client.producer({ acks: 'all' })
  const write = async (producer: Producer, label: string): Promise<WriteResult> => {
    cluster.partition([1], [3])
    const startMs = performance.now()
    await sendLabels(producer, topic.name, [label]).done
    return {
      took: seconds(performance.now() - startMs),
      brokers: BROKERS.filter((id) => topic.log(id).endsWith(label)),
    }
  }
  const endStall = async (): Promise<void> => {
    await stage.sleep(STALL_MS)
    cluster.heal()
  }
  await sendLabels(careful, topic.name, numbers(1, 50)).done
  await stage.whenInSync()
  stage.narrate(
    `From now on the link to broker 3 stalls for about ${seconds(STALL_MS)} at each write. The rows show the moment of the acknowledgement.`,
  )

  const [synchronous] = await Promise.all([write(careful, '51'), endStall()])
  stage.narrate(
    `SYNCHRONOUS, acks=all: record 51 took ${synchronous.took}. It is safe, but the slowest follower sets the pace.`,
  )

  const asynchronous = await write(client.producer({ acks: 1 }), '52')
  stage.narrate(
    `ASYNCHRONOUS, acks=1: record 52 took ${asynchronous.took}. The leader waits for no follower, so its crash could lose the record.`,
  )
  await endStall()
  await stage.whenInSync()

  await client.admin.demoteReplica({ topic: topic.name, partition: 0, broker: 3 })
  await stage.whenInSync()
  stage.narrate('Broker 3 becomes an observer: it copies, but does not count.')
  const observed = await write(careful, '53')
  stage.narrate(
    `OBSERVER, acks=all: record 53 took ${observed.took}. It is on two disks, and the slow broker delays no write.`,
  )
  await endStall()
  await stage.whenInSync()
  stage.narrate('The observer catches up in its own time.')
  return [
    {
      claim: 'Synchronous: the acknowledgement waited for all three copies.',
      seen: synchronous.brokers,
      expected: [1, 2, 3],
    },
    {
      claim: 'Asynchronous: it came before the slow follower had the record.',
      seen: asynchronous.brokers.includes(3),
      expected: false,
    },
    {
      claim: 'Observer: it came with two copies, and without the slow one.',
      seen: observed.brokers,
      expected: [1, 2],
    },
  ]
}
