import { describe, expect, it } from 'vitest'
import type { Stage } from '../../support/stage.ts'
import {
  fill,
  limitLinks,
  MBIT,
  PLATFORMS,
  Remote,
  startWithTopic,
  takeRecords,
  timed,
  topic,
} from './remote.ts'

/** Headers, pings and heartbeats stay below this part. */
const ABOUT_ONCE = 1.05
const MB = 1_000_000

describe.each(PLATFORMS)('a slow link, in %s', (platform) => {
  it.each([
    { mbit: 2, count: 600, bytes: 10_000, partitions: 12 },
    { mbit: 0.25, count: 2, bytes: MB, partitions: 2 },
  ])('a consumer at $mbit Mbit/s, records of $bytes bytes -> each byte once, at full speed', async (plan) => {
    const stage = await startWithTopic(plan)
    const remote = new Remote(stage)
    await fill(stage, plan)
    limitLinks(stage, 'down', plan.mbit * MBIT)
    const consumer = remote
      .remoteClient(platform)
      .consumer({ topic, from: 'beginning', requestTimeoutMs: 3_000 })
    const tookMs = await timed(stage, takeRecords(consumer, plan.count))
    const totalBytes = plan.count * plan.bytes
    expect(remote.receivedBytes).toBeLessThan(ABOUT_ONCE * totalBytes)
    expect(tookMs).toBeLessThan((1.1 * totalBytes) / (plan.mbit * MBIT))
    expect(remote.channels).toHaveLength(1)
  })

  it('a member of a group, while a producer of its client fills the other direction -> commits do not wait long', async () => {
    const records = { count: 600, bytes: 10_000, partitions: 12 }
    const stage = await startWithTopic({
      ...records,
      settings: { 'group.consumer.session.timeout.ms': 10_000 },
    })
    const remote = new Remote(stage)
    await fill(stage, records)
    limitLinks(stage, 'down', 2 * MBIT)
    limitLinks(stage, 'up', 2 * MBIT)
    const client = remote.remoteClient(platform)
    const consumer = client.consumer({ group: 'g', topics: [topic], from: 'beginning' })
    let handled = 0
    consumer.run(() => void handled++).catch(remote.fail)
    const producer = client.producer()
    for (let i = 0; i < 600; i++) producer.send({ topic, value: new Uint8Array(10_000) }).catch(remote.fail)
    for (const count of [100, 300, 500]) {
      await stage.until(() => handled >= count, 60_000)
      expect(await timed(stage, consumer.commit())).toBeLessThan(10_000)
    }
    expect(remote.log.events.filter(({ event }) => /failed|retry|lost|replaced/.test(event))).toEqual([])
  })

  it('a response that takes longer than the session of a member -> it stays in its group', async () => {
    const stage = await startWithTopic({ settings: { 'group.consumer.session.timeout.ms': 6_000 } })
    const remote = new Remote(stage)
    await fill(stage, { count: 2, bytes: MB })
    limitLinks(stage, 'down', 0.5 * MBIT)
    const consumer = remote
      .remoteClient(platform)
      .consumer({ group: 'g', topics: [topic], from: 'beginning' })
    let handled = 0
    consumer.run(() => void handled++).catch(remote.fail)
    await stage.until(() => handled === 2, 60_000)
    await timed(stage, consumer.commit())
    expect(remote.log.events.filter(({ level }) => level === 'warn')).toEqual([])
    expect(remote.receivedBytes).toBeLessThan(ABOUT_ONCE * 2 * MB)
  })

  it('point reads that take longer than their timeout together -> all succeed, each byte once', async () => {
    const stage = await startWithTopic()
    const remote = new Remote(stage)
    await fill(stage, { count: 1, bytes: 400_000 })
    limitLinks(stage, 'down', 2 * MBIT)
    const client = remote.remoteClient(platform)
    await timed(stage, Promise.all(Array.from({ length: 20 }, () => client.read({ topic }))))
    expect(remote.receivedBytes).toBeLessThan(ABOUT_ONCE * 20 * 400_000)
    expect(remote.channels).toHaveLength(1)
  })

  it.each([
    { mbit: 2, count: 600, bytes: 10_000, partitions: 12, acks: 'all' },
    { mbit: 2, count: 600, bytes: 10_000, partitions: 12, acks: 1 },
    { mbit: 2, count: 600, bytes: 10_000, partitions: 12, acks: 0 },
    { mbit: 0.25, count: 2, bytes: MB, partitions: 1, acks: 'all' },
  ] as const)(
    'a producer at $mbit Mbit/s with acks $acks, past its delivery timeout -> each byte once',
    async (plan) => {
      const stage = await startWithTopic(plan)
      const remote = new Remote(stage)
      limitLinks(stage, 'up', plan.mbit * MBIT)
      const options = { acks: plan.acks, requestTimeoutMs: 3_000, deliveryTimeoutMs: 10_000 }
      const totalBytes = plan.count * plan.bytes
      const tookMs = await fill(stage, plan, remote.remoteClient(platform).producer(options))
      expect(remote.sentBytes).toBeLessThan(ABOUT_ONCE * totalBytes)
      expect(tookMs).toBeLessThan((1.1 * totalBytes) / (plan.mbit * MBIT))
      expect(remote.channels).toHaveLength(1)
    },
  )

  it('a fast link that turns slow in the middle of a backlog -> the consumer goes on, each byte about once', async () => {
    const records = { count: 400, bytes: 100_000, partitions: 2 }
    const stage = await startWithTopic(records)
    const remote = new Remote(stage)
    await fill(stage, records)
    const consumer = remote
      .remoteClient(platform)
      .consumer({ topic, from: 'beginning', maxBufferedBytes: 4 * MB })
    const iterator = consumer[Symbol.asyncIterator]()
    const take = async (count: number): Promise<void> => {
      for (let i = 0; i < count; i++) await iterator.next()
    }
    await timed(stage, take(250))
    limitLinks(stage, 'down', 2 * MBIT)
    expect(await timed(stage, take(150))).toBeLessThan((15 * MB) / (2 * MBIT))
    expect(remote.receivedBytes).toBeLessThan(ABOUT_ONCE * 40 * MB)
  })

  it('a fast link with a round trip of 100 ms -> both directions need only a few round trips more', async () => {
    const records = { count: 1_200, bytes: 10_000, partitions: 12 }
    const stage = await startWithTopic(records)
    const remote = new Remote(stage)
    for (const direction of ['up', 'down'] as const)
      limitLinks(stage, direction, Number.POSITIVE_INFINITY, 50)
    const client = remote.remoteClient(platform)
    expect(await fill(stage, records, client.producer())).toBeLessThan(1_200)
    const consumer = client.consumer({ topic, from: 'beginning' })
    expect(await timed(stage, takeRecords(consumer, records.count))).toBeLessThan(1_000)
  })
})

describe('a slow link between nodes', () => {
  const limitNode = (stage: Stage, name: string, bytesPerMs: number): void => {
    for (const other of stage.nodes)
      if (other.name !== name) stage.network.setLink(other.name, name, { bytesPerMs })
  }

  it.each([
    { count: 600, bytes: 10_000 },
    { count: 6, bytes: MB },
  ])(
    'a follower of the active controller, records of $bytes bytes -> each byte once, and it is not fenced',
    async (plan) => {
      const stage = await startWithTopic({ nodes: 3, partitions: 3 })
      const remote = new Remote(stage)
      const client = stage.newClient()
      const { id, partitions } = await stage.done(client.admin.describeTopic(topic))
      const { partition } = partitions.find(({ leader }) => leader === 1)!
      limitNode(stage, 'node-3', 2 * MBIT)
      const before = stage.events.length
      const producer = client.producer({ acks: 1 })
      for (let i = 0; i < plan.count; i++)
        producer.send({ topic, partition, value: new Uint8Array(plan.bytes) }).catch(remote.fail)
      const totalBytes = plan.count * plan.bytes
      const { counters } = stage.node(3).server!.broker!
      const tookMs = await stage.until(() => counters.topic(id).replicationBytesIn >= totalBytes, 120_000)
      expect(stage.failures).toEqual([])
      expect(tookMs).toBeLessThan((ABOUT_ONCE * totalBytes) / (2 * MBIT))
      expect(
        stage.events.slice(before).filter((event) => /fenced|replaced|unreachable|fetch-failed/.test(event)),
      ).toEqual([])
    },
  )

  it('a voter that catches up in Raft messages of several seconds -> each byte once', async () => {
    const stage = await startWithTopic({ nodes: 3, voters: 3 })
    const node = stage.nodes.find(({ server }) => !server!.controller!.isActive)!
    node.kill()
    await stage.pass(5_000)
    const client = stage.newClient()
    for (let round = 0; round < 8; round++) {
      const acls = Array.from({ length: 500 }, (_, i) => ({
        principal: `User:${'u'.repeat(200)}-${round}-${i}`,
        operation: 'read' as const,
        resource: 'topic' as const,
        name: topic,
      }))
      await stage.done(client.admin.acls.add(acls))
    }
    const active = stage.nodes.find(({ server }) => server?.controller?.isActive)!.server!.controller!
    const endOffset = active.image.metadataOffset
    limitNode(stage, node.name, MBIT)
    const before = stage.events.length
    node.start()
    const hasCaughtUp = (): boolean =>
      node.isReady && node.server!.controller!.image.metadataOffset >= endOffset
    const tookMs = await stage.until(hasCaughtUp, 120_000)
    // The ACLs have 0.9 MB.
    expect(tookMs).toBeLessThan((1.1 * MB) / MBIT)
    expect(stage.events.slice(before)).not.toContain('connection-replaced')
  })
})
