// A topic gets more partitions while it is read and written, on whole nodes on virtual time.

import { describe, expect, it } from 'vitest'
import type { Client } from '../../../src/client/client.ts'
import type { ConsumerOptions } from '../../../src/client/consumer/consumer-options.ts'
import type { SimulatedNode } from '../../../src/testing/simulation/simulated-node.ts'
import { type Stage, startStage } from '../../support/stage.ts'

/** The default of the client. */
const METADATA_MAX_AGE_MS = 300_000
const decoder = new TextDecoder()

async function begin(options: Partial<ConsumerOptions> = {}, seed = 23) {
  const stage = await startStage({ seed, nodes: 3 })
  const operator = stage.newClient()
  await stage.done(operator.admin.createTopic({ name: 't', partitions: 1, replicationFactor: 3 }))
  const { client, name } = stage.cluster.client()
  const consumer = client.consumer({ topic: 't', from: 'end', ...options })
  const values: string[] = []
  const read = async (): Promise<void> => {
    for await (const { value } of consumer) values.push(decoder.decode(value!))
  }
  read().catch((error: unknown) => values.push(String(error)))
  await stage.done(consumer.ready())
  return { stage, operator, consumer, name, values }
}

/** Only the broker that served the metadata notifies a client. The seed decides whether that is another one than the leader. */
async function beginWithoutNotifications() {
  for (let seed = 1; seed <= 20; seed++) {
    const begun = await begin({}, seed)
    const { stage, consumer, name } = begun
    const others = stage.nodes.filter(({ id }) => id !== consumer.health().partitions[0]!.brokerId)
    if (others.filter((node) => stage.network.breakChannels(name, node.name) > 0).length > 0) return begun
  }
  throw new Error('The leader served the metadata with every seed.')
}

async function send(stage: Stage, client: Client, partition: number): Promise<string> {
  const producer = client.producer()
  const value = `record of partition ${partition}`
  await stage.done(producer.send({ topic: 't', partition, value }))
  await stage.done(producer.close())
  return value
}

/** How many partitions of the topic the broker of this node knows. */
function partitionsKnownTo({ server }: SimulatedNode): number {
  const topics = [...server!.broker!.image.topics.values()]
  return topics.find(({ name }) => name === 't')?.partitions.length ?? 0
}

describe('a topic gets more partitions', () => {
  it('a consumer reads from the end -> it gets what is sent to the new ones, also before it has heard of them', async () => {
    const { stage, operator, consumer, name, values } = await begin()
    stage.network.partition([[name], ['node-1', 'node-2', 'node-3']])
    await stage.done(operator.admin.createPartitions('t', 4))
    const sent: string[] = []
    for (const partition of [3, 1, 2]) sent.push(await send(stage, operator, partition))
    expect(consumer.health().partitions).toHaveLength(1)
    stage.network.heal()
    await stage.until(() => values.length === sent.length)
    sent.push(await send(stage, operator, 0))
    await stage.until(() => values.length === sent.length)
    expect(new Set(values)).toEqual(new Set(sent))
    expect(await stage.done(consumer.positions())).toEqual(new Map([0, 1, 2, 3].map((i) => [i, 1])))
    expect(await stage.done(consumer.endOffsets())).toEqual(await stage.done(consumer.positions()))
    expect(stage.failures).toEqual([])
  })

  it.each([1, 2, 3, 4, 5])(
    'seed %i: all its connections break while brokers tell of them -> it gets what is sent within seconds',
    async (seed) => {
      const { stage, operator, name, values } = await begin({}, seed)
      const { nodes } = stage
      const created = operator.admin.createPartitions('t', 2)
      await stage.until(() => nodes.some((node) => partitionsKnownTo(node) === 2))
      const broken = nodes.map((node) => stage.network.breakChannels(name, node.name))
      expect(Math.max(...broken)).toBe(1)
      await stage.done(created)
      const sent = await send(stage, operator, 1)
      await stage.until(() => values.length > 0)
      expect(values).toEqual([sent])
    },
  )

  it('no broker can tell it any more, and its fetches go on -> it gets all once its metadata is old', async () => {
    const { stage, operator, values } = await beginWithoutNotifications()
    await stage.pass(2_000)
    await stage.done(operator.admin.createPartitions('t', 2))
    const expected = await send(stage, operator, 1)
    const tookMs = await stage.until(() => values.length > 0, METADATA_MAX_AGE_MS + 2_000)
    expect(values).toEqual([expected])
    expect(tookMs, 'it was told all the same, so this tests nothing').toBeGreaterThan(60_000)
  })

  it('it reads from any replica -> the new ones as well, in its fetch sessions', async () => {
    const { stage, operator, consumer, values } = await begin({ readFrom: 'any' })
    await stage.done(operator.admin.createPartitions('t', 6))
    const sent: string[] = []
    for (let partition = 0; partition < 6; partition++) sent.push(await send(stage, operator, partition))
    await stage.until(() => values.length === sent.length)
    expect(new Set(values)).toEqual(new Set(sent))
    const { partitions } = await stage.done(operator.admin.describeTopic('t'))
    const isOfReplica = (partition: number): boolean => {
      const { brokerId } = consumer.health().partitions[partition]!
      return brokerId !== partitions[partition]!.leader
    }
    // A replica that was behind for a moment made it read from the leader, for 6 s at most and until the next record.
    await stage.pass(6_000)
    for (let partition = 0; partition < 6; partition++) await send(stage, operator, partition)
    await stage.until(() => values.length === 2 * sent.length)
    await stage.until(() => partitions.every(({ partition }) => isOfReplica(partition)))
    // Two followers of each, and the consumer.
    const watched = (): number =>
      stage.nodes.reduce((sum, { server }) => sum + server!.broker!.fetchSessions.partitions, 0)
    await stage.until(() => watched() === 3 * 6)
    await stage.done(consumer.close())
    expect(stage.failures).toEqual([])
  })
})
