// Brokers that stand in racks, on whole nodes: from their settings to where replicas are.

import { describe, expect, it } from 'vitest'
import type { Client } from '../../../src/client/client.ts'
import { type Stage, startStage } from '../../support/stage.ts'

/** Brokers 1, 3 and 5 in one rack, 2 and 4 in another one; 1 to 3 are controllers. */
async function begin(settings: Readonly<Record<string, number>> = {}): Promise<Stage> {
  return await startStage({ seed: 5, nodes: 5, voters: 3, racks: 2, settings })
}

const RACKS = ['rack-1', 'rack-2', 'rack-1', 'rack-2', 'rack-1']
const rackOf = (id: number): string => RACKS[id - 1]!

/** The racks of the replicas of each partition. */
async function racksOf(stage: Stage, client: Client): Promise<readonly (readonly string[])[]> {
  const { partitions } = await stage.done(client.admin.describeTopic('t'))
  return partitions.map(({ replicas }) => replicas.map(rackOf).toSorted((a, b) => (a < b ? -1 : 1)))
}

describe('brokers in racks', () => {
  it('a topic, and the partitions that it gets later -> each in both racks; clients see who stands where', async () => {
    const stage = await begin()
    const client = stage.newClient()
    const { admin } = client
    const listed = await stage.done(admin.brokers.list())
    expect(listed.map(({ id, rack }) => [id, rack])).toEqual(RACKS.map((rack, i) => [i + 1, rack]))
    const { brokers } = await stage.done(admin.describeCluster())
    for (const { brokerId, rack } of brokers) expect(rack).toBe(rackOf(brokerId))
    await stage.done(admin.createTopic({ name: 't', partitions: 5, replicationFactor: 2 }))
    await stage.done(admin.createPartitions('t', 10))
    expect(await racksOf(stage, client)).toEqual(Array.from({ length: 10 }, () => ['rack-1', 'rack-2']))
    const leaders = (await stage.done(admin.describeTopic('t'))).partitions.map(({ leader }) => leader)
    for (const id of [1, 2, 3, 4, 5]) expect(leaders.filter((leader) => leader === id)).toHaveLength(2)
    // More replicas than racks is no error: what is left is spread evenly.
    await stage.done(admin.createTopic({ name: 'u', partitions: 5, replicationFactor: 4 }))
    for (const { replicas } of (await stage.done(admin.describeTopic('u'))).partitions)
      expect(replicas.filter((id) => rackOf(id) === 'rack-2')).toHaveLength(2)
  })

  it('all nodes start again, and what they know of each other comes from a snapshot -> the same racks', async () => {
    const stage = await begin({ 'metadata.log.max.record.bytes.between.snapshots': 1_024 })
    const { nodes } = stage
    const { admin } = stage.newClient()
    for (let i = 0; i < 20; i++)
      await stage.done(admin.createTopic({ name: `t${i}`, partitions: 3, replicationFactor: 2 }))
    for (const node of nodes) node.kill()
    for (const node of nodes.slice(0, 3)) node.start()
    await stage.until(() => nodes.slice(0, 3).every(({ isReady }) => isReady))
    // Brokers 4 and 5 stay away: no new record tells their state, and the log begins behind what told it.
    const { image, voter } = nodes[0]!.server!.controller!
    for (const id of [4, 5])
      expect(voter!.controller.committedLog.startOffset).toBeGreaterThan(image.brokers.get(id)!.brokerEpoch)
    const listed = await stage.done(admin.brokers.list())
    expect(listed.map(({ rack }) => rack)).toEqual(RACKS)
  })

  it('a broker is drained -> every partition stays in both racks, whichever broker has less to do', async () => {
    const stage = await begin()
    const client = stage.newClient()
    await stage.done(client.admin.createTopic({ name: 't', partitions: 10, replicationFactor: 2 }))
    const drain = () => stage.done(client.admin.brokers.drain({ broker: 2 }))
    const { moves, stuck } = await drain()
    expect(moves.length).toBeGreaterThan(0)
    expect(stuck).toEqual([])
    for (const { replicas } of moves) expect(replicas).toContain(4)
    await stage.pass(3_000)
    expect(await drain()).toEqual({ moves: [], underWay: 0, stuck: [], waiting: [], results: [] })
    expect(await racksOf(stage, client)).toEqual(Array.from({ length: 10 }, () => ['rack-1', 'rack-2']))
  })
})

describe('brokers that share hosts', () => {
  const hostOf = (id: number): string => `host-${1 + ((id - 1) % 3)}`

  async function onThreeHosts(): Promise<Stage> {
    return await startStage({ seed: 6, nodes: 6, voters: 3, hosts: 3 })
  }

  it('a topic is created while a host is down -> it takes writes at once, and later survives the loss of another host', async () => {
    const stage = await onThreeHosts()
    const client = stage.newClient()
    const onHost = (host: string) => stage.nodes.filter(({ id }) => hostOf(id) === host)
    const producer = client.producer()
    const writeToAll = () =>
      stage.done(
        Promise.all([0, 1, 2, 3].map((partition) => producer.send({ topic: 't', partition, value: 'x' }))),
      )
    for (const node of onHost('host-3')) node.kill()
    await stage.pass(10_000)
    await stage.done(client.admin.createTopic({ name: 't', partitions: 4, replicationFactor: 3 }))
    expect((await writeToAll()).map(({ offset }) => offset)).toEqual([0, 0, 0, 0])
    for (const node of onHost('host-3')) node.start()
    await stage.untilAllReady()
    await stage.pass(3_000)
    for (const node of onHost('host-1')) node.kill()
    expect((await writeToAll()).map(({ offset }) => offset)).toEqual([1, 1, 1, 1])
  })

  it('two replicas are assigned to one host -> health warns until a balance has moved one', async () => {
    const stage = await onThreeHosts()
    const { admin } = stage.newClient()
    const listed = await stage.done(admin.brokers.list())
    expect(listed.map(({ host }) => host)).toEqual([1, 2, 3, 4, 5, 6].map(hostOf))
    const { brokers } = await stage.done(admin.describeCluster())
    for (const { brokerId, host } of brokers) expect(host).toBe(hostOf(brokerId))
    await stage.done(admin.createTopic({ name: 't', partitions: 1, replicationFactor: 3 }))
    await stage.done(admin.reassignPartitions([{ topic: 't', partition: 0, replicas: [1, 4, 2] }]))
    await stage.pass(5_000)
    const problems = async () => (await stage.done(admin.cluster.health())).problems
    expect(await problems()).toMatchObject([
      {
        code: 'replicas-not-spread',
        message: '1 partition of t has more replicas on one host than necessary',
        command: 'vltava cluster balance',
      },
    ])
    await stage.done(admin.cluster.balance())
    expect(await problems()).toEqual([])
    const { partitions } = await stage.done(admin.describeTopic('t'))
    expect(new Set(partitions[0]!.replicas.map(hostOf)).size).toBe(3)
  })
})
