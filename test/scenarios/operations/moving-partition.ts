// A cluster under load whose partition moves to other brokers.
import { expect } from 'vitest'
import type { Client } from '../../../src/client/client.ts'
import { startCluster, type TestCluster } from '../../../src/testing/cluster/test-cluster.ts'
import { waitingOn } from '../../support/cluster-wait.ts'

export const TOPIC = 't'
const decoder = new TextDecoder()

export let cluster: TestCluster

export const until = waitingOn(() => cluster)

/** A topic of one partition on three of five brokers. */
export async function start(seed: number): Promise<Client> {
  cluster = await startCluster({ seed, brokers: 5 })
  const client = cluster.client()
  await client.admin.createTopic({
    ...{ name: TOPIC, partitions: 1, replicationFactor: 3 },
    configs: { 'file.delete.delay.ms': '0' },
  })
  return client
}

export const partitionOf = async (client: Client) => (await client.admin.describeTopic(TOPIC)).partitions[0]!
export const others = (replicas: readonly number[]) => [1, 2, 3, 4, 5].filter((id) => !replicas.includes(id))

export async function move(client: Client, replicas: readonly number[] | null): Promise<void> {
  const [result] = await client.admin.reassignPartitions([{ topic: TOPIC, partition: 0, replicas }])
  expect(result!.error).toBe(null)
}

export async function whenMoved(client: Client, replicas: readonly number[]): Promise<void> {
  await until('the move is complete', async () => (await client.admin.listReassignments()).length === 0)
  await until('the replicas', async () => {
    const now = await partitionOf(client)
    return now.replicas.join() === replicas.join() && now.isr.length === replicas.length
  })
}

/** Sends until it is told to stop. @returns what was acknowledged, in order. */
export function load(client: Client): {
  readonly acknowledged: string[]
  readonly stop: () => Promise<void>
} {
  const acknowledged: string[] = []
  const producer = client.producer()
  let isStopped = false
  const sending = (async () => {
    for (let i = 0; !isStopped; i++) {
      const value = `record ${i}`
      await producer.send({ topic: TOPIC, value })
      acknowledged.push(value)
    }
  })()
  const stop = async (): Promise<void> => {
    isStopped = true
    await sending
    await producer.close()
  }
  return { acknowledged, stop }
}

export async function expectAll(acknowledged: readonly string[]): Promise<void> {
  const missing = new Set(acknowledged)
  for await (const { value } of cluster.client().consumer({ topic: TOPIC, from: 'beginning' })) {
    missing.delete(decoder.decode(value!))
    if (missing.size === 0) break
  }
  expect(missing.size).toBe(0)
}

/** How many directories of partitions a node has on its disk. */
export async function logsOf(id: number): Promise<number> {
  const disk = cluster.fileSystem(id)
  const topics = await disk.list('/data/topics').catch(() => [])
  const partitions = await Promise.all(
    topics.map(({ name }) => disk.list(`/data/topics/${name}`).catch(() => [])),
  )
  return partitions.flat().length
}
