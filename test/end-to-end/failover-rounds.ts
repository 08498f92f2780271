import { expect } from 'vitest'
import { until } from '../../benchmarks/until.ts'
import { clusterStatus } from '../../src/cli/cluster/local-commands.ts'
import type { LocalCluster } from '../../src/cli/local/local-cluster.ts'
import type { Client } from '../../src/client/client.ts'
import { createClient } from '../../src/client/node.ts'
import { destroyCluster, logBytes, startCluster } from './command.ts'
import { NumberedStream, readNumbers, STEP_TIMEOUT_MS, STEP_WAIT } from './numbered-stream.ts'

const RECORDS_PER_STEP = 500

async function fullIsr(client: Client, topic: string): Promise<readonly number[] | null> {
  const described = await client.admin.describeTopic(topic).catch(() => null)
  const isr = described?.partitions[0]?.isr ?? []
  return isr.length === 3 ? isr : null
}

type Victim = 'leader' | 'controller'

/** Starts three broker processes, and kills and restarts the victim `rounds` times while a producer sends with acks=all. */
export async function expectFailovers(victim: Victim, rounds: number): Promise<void> {
  const cluster = await startCluster('failover')
  const client = createClient({ bootstrap: cluster.bootstrap })
  try {
    await killWhileProducing(cluster, client, victim, rounds)
  } finally {
    await client.close()
    await destroyCluster(cluster)
  }
}

async function killWhileProducing(
  cluster: LocalCluster,
  client: Client,
  victim: Victim,
  rounds: number,
): Promise<void> {
  const topic = `kill-${victim}`
  await client.admin.createTopic({ name: topic, partitions: 1, replicationFactor: 3 })
  const stream = new NumberedStream(client.producer({ acks: 'all' }), topic)
  const findLeader = async (): Promise<number | null> =>
    (await client.admin.describeTopic(topic).catch(() => null))?.partitions[0]?.leader ?? null
  const findController = async (): Promise<number | null> => (await clusterStatus(cluster)).controller
  const findVictim = victim === 'leader' ? findLeader : findController
  for (let round = 0; round < rounds; round++) {
    await stream.progress(RECORDS_PER_STEP)
    const killed = await until(`a ${victim} to kill`, findVictim, STEP_WAIT)
    cluster.signal(killed, 'SIGKILL')
    expect(await cluster.whenStopped(killed, STEP_TIMEOUT_MS)).toBe(true)
    await stream.progress(RECORDS_PER_STEP)
    cluster.start(killed)
    await until('the killed broker back in the ISR', () => fullIsr(client, topic), STEP_WAIT)
  }
  await stream.stop()
  expect(stream.failures).toEqual([])

  const read = await readNumbers(client, topic)
  const seen = new Set(read)
  expect(stream.acknowledged.filter((number) => !seen.has(number))).toEqual([])
  expect(read).toEqual([...seen].sort((a, b) => a - b))

  const described = await until(
    'equal log ends',
    async () => {
      const topicNow = await client.admin.describeTopic(topic)
      const [partition] = topicNow.partitions
      return partition!.highWatermark === partition!.logEndOffset ? topicNow : null
    },
    STEP_WAIT,
  )
  // A clean stop moves the records from the journals into the segments.
  await cluster.stop(STEP_TIMEOUT_MS)
  const logs = cluster.nodes.map((node) => logBytes(node.dataDir, { topicId: described.id, partition: 0 }))
  expect(logs[1]!.equals(logs[0]!)).toBe(true)
  expect(logs[2]!.equals(logs[0]!)).toBe(true)
}
