// The admin client and the metrics while brokers have no contact with an active controller.

import { beforeEach, describe, expect, it } from 'vitest'
import type { Client } from '../../../src/client/client.ts'
import { MetricsEndpoint } from '../../../src/server/metrics/metrics-endpoint.ts'
import { type Stage, startStage } from '../../support/stage.ts'

let stage: Stage
let client: Client
const done = <T>(work: Promise<T>): Promise<T> => stage.done(work, 60_000)

/** Node 1 is the only controller. */
beforeEach(async () => {
  stage = await startStage({
    seed: 1,
    nodes: 3,
    voters: 1,
    settings: { 'offsets.topic.num.partitions': 1 },
  })
  client = stage.newClient()
  await done(client.admin.createTopic({ name: 't', partitions: 3 }))
})

describe('stale metadata', () => {
  it('one broker is cut off -> results come from the others, and the cluster is counted once', async () => {
    const { nodes } = stage
    const names = nodes.map(({ name }) => name)
    stage.network.partition([names.slice(2), names.slice(0, 2)])
    await stage.pass(10_000)
    expect(nodes.map(({ server }) => server!.broker!.isMetadataStale)).toEqual([false, false, true])
    // A new client starts at a random broker.
    for (let i = 0; i < 10; i++) {
      const brokers = await done(stage.newClient().admin.brokers.list())
      expect(brokers.map(({ isStale, isFenced }) => isStale ?? isFenced)).toEqual([false, false, true])
    }
    let metrics = ''
    for (const { server } of nodes)
      metrics += String((await done(new MetricsEndpoint(server!).scrape())).body)
    expect(metrics.match(/^kafka_brokers .*/gm)).toEqual(['kafka_brokers 2'])
    expect(metrics.match(/^kafka_topic_partition_replicas\{/gm)).toHaveLength(3)
  })

  it('the controller hangs -> every result is marked, and the named writes stop, until it goes on', async () => {
    const { admin } = client
    const { partitions } = await done(admin.describeTopic('t'))
    const partition = partitions.findIndex(({ leader }) => leader === 2)
    await done(admin.groups.reset({ group: 'g', to: 'end', topics: ['t'] }))
    // With broker 1 in its ISR, the coordinator would step aside.
    await done(admin.reassignPartitions([{ topic: '__consumer_offsets', partition: 0, replicas: [2, 3] }]))
    await stage.pass(2_000)
    await done(admin.electLeaders({ topic: '__consumer_offsets', election: { kind: 'replica', replica: 2 } }))
    const marks = async (): Promise<unknown> =>
      [
        await done(admin.describeCluster()),
        await done(admin.describeTopic('t')),
        await done(admin.groups.describe('g')),
        (await done(admin.listTopics()))[0]!,
        (await done(admin.groups.list()))[0]!,
      ].map(({ isStale }) => isStale)
    expect(await marks()).toEqual(Array(5).fill(undefined))
    stage.node(1).pause()
    await stage.pass(4_000)
    expect(await marks()).toEqual(Array(5).fill(true))
    expect((await done(admin.brokers.list())).map(({ isReachable }) => isReachable)).toEqual([
      false,
      true,
      true,
    ])
    const send = (acks: 1 | 'all'): Promise<unknown> =>
      done(client.producer({ acks, deliveryTimeoutMs: 30_000 }).send({ topic: 't', partition, value: 'v' }))
    // For all that broker 2 knows, broker 1 has replaced it.
    await expect(send(1)).rejects.toMatchObject({ code: 'DELIVERY_TIMEOUT' })
    await expect(send('all')).rejects.toMatchObject({ code: 'DELIVERY_TIMEOUT' })
    stage.node(1).resume()
    await stage.pass(10_000)
    expect(await marks()).toEqual(Array(5).fill(undefined))
  })

  it('a broker starts while there is no controller -> its refusal names the quorum', async () => {
    for (const node of stage.nodes) node.kill()
    stage.node(2).start()
    await stage.pass(4_000)
    await expect(done(client.admin.brokers.list())).rejects.toThrow('majority of the controller quorum')
  })
})
