// Topics and leaderships while a cluster starts, and while one of its brokers is away.

import { describe, expect, it } from 'vitest'
import { BROKER_REGISTRATION_WAIT_MS } from '../../../src/core/metadata/decisions/decide-topics.ts'
import { Stage, startStage } from '../../support/stage.ts'

describe('a cluster that starts', () => {
  it('a topic is created before all brokers have come -> it has as many replicas as if they had been there', async () => {
    const stage = new Stage({ seed: 11, nodes: 3 })
    const { nodes } = stage
    const { admin } = stage.newClient()
    const creating = admin.createTopic({ name: 't', partitions: 3 })
    nodes[0]!.start()
    await stage.pass(2_000)
    nodes[1]!.start()
    await stage.pass(8_000)
    nodes[2]!.start()
    expect(await stage.done(creating)).toMatchObject({ replicationFactor: 3 })
  })

  it('a broker does not come -> the topic does without it after a while, and what is impossible fails at once', async () => {
    const stage = new Stage({ seed: 15, nodes: 3 })
    const { nodes } = stage
    const { admin } = stage.newClient()
    for (const node of nodes) node.start()
    // The cluster is formed by all of its voters, so the third one was there for a moment. With this seed another one leads.
    await stage.until(() => stage.events.includes('controller-active'))
    nodes[2]!.kill()
    const timeoutMs = 2 * BROKER_REGISTRATION_WAIT_MS
    const creating = admin.createTopic({ name: 't', timeoutMs })
    expect(await stage.done(creating, timeoutMs)).toMatchObject({ replicationFactor: 2 })
    expect(nodes[0]!.server!.controller!.image!.brokers.has(3)).toBe(false)
    const startMs = stage.nowMs
    await expect(stage.done(admin.createTopic({ name: 'u', replicationFactor: 3 }))).rejects.toThrow(
      expect.objectContaining({ code: 'INVALID_REPLICATION_FACTOR' }),
    )
    expect(stage.nowMs - startMs).toBeLessThan(1_000)
  })

  it('a broker is away -> new topics and partitions take writes without it, and are whole and led evenly once it is back', async () => {
    const stage = await startStage({ seed: 13, nodes: 3 })
    const { nodes } = stage
    const client = stage.newClient()
    const { admin } = client
    nodes[2]!.kill()
    await stage.pass(3_000)
    const configs = { 'min.insync.replicas': '2' }
    const created = await stage.done(admin.createTopic({ name: 't', partitions: 3, configs }))
    expect(created.replicationFactor).toBe(3)
    await stage.done(admin.createPartitions('t', 6))
    const partitionsOf = async () => (await stage.done(admin.describeTopic('t'))).partitions
    for (const { replicas, isr } of await partitionsOf())
      expect([replicas.length, isr.toSorted((a, b) => a - b)]).toEqual([3, [1, 2]])
    const producer = client.producer({ acks: 'all' })
    for (let partition = 0; partition < 6; partition++)
      await stage.done(producer.send({ topic: 't', partition, value: 'a' }))
    nodes[2]!.start()
    await stage.untilAllReady()
    await stage.pass(20_000)
    const partitions = await partitionsOf()
    for (const { isr } of partitions) expect(isr).toHaveLength(3)
    expect(partitions.map(({ leader }) => leader).toSorted((a, b) => a! - b!)).toEqual([1, 1, 2, 2, 3, 3])
  })

  it('all stopped one after the other and start again -> leaderships are even again within seconds', async () => {
    const stage = await startStage({ seed: 14, nodes: 3 })
    const { nodes } = stage
    const { admin } = stage.newClient()
    await stage.done(admin.createTopic({ name: 't', partitions: 9 }))
    for (const node of nodes) {
      node.stop()
      await stage.until(() => node.currentIncarnation === null)
    }
    for (const node of nodes) {
      node.start()
      await stage.pass(1_000)
    }
    await stage.untilAllReady()
    await stage.pass(20_000)
    const leaders = (await stage.done(admin.describeTopic('t'))).partitions.map(({ leader }) => leader)
    expect(leaders.toSorted((a, b) => a! - b!)).toEqual([1, 1, 1, 2, 2, 2, 3, 3, 3])
  })
})
