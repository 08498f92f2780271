import { describe, expect, it } from 'vitest'
import { MBIT, PLATFORMS, Stage, takeRecords, topic } from './stage.ts'

/** Headers, pings and heartbeats stay below this part. */
const ABOUT_ONCE = 1.05
const MB = 1_000_000

describe.each(PLATFORMS)('a slow link, in %s', (platform) => {
  it.each([
    { mbit: 2, count: 600, bytes: 10_000, partitions: 12 },
    { mbit: 0.25, count: 2, bytes: MB, partitions: 2 },
  ])('a consumer at $mbit Mbit/s, records of $bytes bytes -> each byte once, at full speed', async (plan) => {
    const stage = await Stage.start(plan)
    await stage.fill(plan)
    stage.limit('down', plan.mbit * MBIT)
    const consumer = stage
      .remoteClient(platform)
      .consumer({ topic, from: 'beginning', requestTimeoutMs: 3_000 })
    const tookMs = await stage.timed(takeRecords(consumer, plan.count))
    const totalBytes = plan.count * plan.bytes
    expect(stage.receivedBytes).toBeLessThan(ABOUT_ONCE * totalBytes)
    expect(tookMs).toBeLessThan((1.1 * totalBytes) / (plan.mbit * MBIT))
    expect(stage.channels).toHaveLength(1)
  })

  it('a member of a group, while a producer of its client fills the other direction -> commits do not wait long', async () => {
    const records = { count: 600, bytes: 10_000, partitions: 12 }
    const stage = await Stage.start({ ...records, settings: { 'group.consumer.session.timeout.ms': 10_000 } })
    await stage.fill(records)
    stage.limit('down', 2 * MBIT)
    stage.limit('up', 2 * MBIT)
    const client = stage.remoteClient(platform)
    const consumer = client.consumer({ group: 'g', topics: [topic], from: 'beginning' })
    let handled = 0
    consumer.run(() => void handled++).catch(stage.fail)
    const producer = client.producer()
    for (let i = 0; i < 600; i++) producer.send({ topic, value: new Uint8Array(10_000) }).catch(stage.fail)
    for (const count of [100, 300, 500]) {
      await stage.virtual.until(() => handled >= count, 60_000)
      expect(await stage.timed(consumer.commit())).toBeLessThan(10_000)
    }
    expect(stage.log.events.filter(({ event }) => /failed|retry|lost|replaced/.test(event))).toEqual([])
  })

  it('a response that takes longer than the session of a member -> it stays in its group', async () => {
    const stage = await Stage.start({ settings: { 'group.consumer.session.timeout.ms': 6_000 } })
    await stage.fill({ count: 2, bytes: MB })
    stage.limit('down', 0.5 * MBIT)
    const consumer = stage.remoteClient(platform).consumer({ group: 'g', topics: [topic], from: 'beginning' })
    let handled = 0
    consumer.run(() => void handled++).catch(stage.fail)
    await stage.virtual.until(() => handled === 2, 60_000)
    await stage.timed(consumer.commit())
    expect(stage.log.events.filter(({ level }) => level === 'warn')).toEqual([])
    expect(stage.receivedBytes).toBeLessThan(ABOUT_ONCE * 2 * MB)
  })

  it('point reads that take longer than their timeout together -> all succeed, each byte once', async () => {
    const stage = await Stage.start()
    await stage.fill({ count: 1, bytes: 400_000 })
    stage.limit('down', 2 * MBIT)
    const client = stage.remoteClient(platform)
    await stage.timed(Promise.all(Array.from({ length: 20 }, () => client.read({ topic }))))
    expect(stage.receivedBytes).toBeLessThan(ABOUT_ONCE * 20 * 400_000)
    expect(stage.channels).toHaveLength(1)
  })

  it.each([
    { mbit: 2, count: 600, bytes: 10_000, partitions: 12, acks: 'all' },
    { mbit: 2, count: 600, bytes: 10_000, partitions: 12, acks: 1 },
    { mbit: 2, count: 600, bytes: 10_000, partitions: 12, acks: 0 },
    { mbit: 0.25, count: 2, bytes: MB, partitions: 1, acks: 'all' },
  ] as const)(
    'a producer at $mbit Mbit/s with acks $acks, past its delivery timeout -> each byte once',
    async (plan) => {
      const stage = await Stage.start(plan)
      stage.limit('up', plan.mbit * MBIT)
      const options = { acks: plan.acks, requestTimeoutMs: 3_000, deliveryTimeoutMs: 10_000 }
      const totalBytes = plan.count * plan.bytes
      const tookMs = await stage.fill(plan, stage.remoteClient(platform).producer(options))
      expect(stage.sentBytes).toBeLessThan(ABOUT_ONCE * totalBytes)
      expect(tookMs).toBeLessThan((1.1 * totalBytes) / (plan.mbit * MBIT))
      expect(stage.channels).toHaveLength(1)
    },
  )

  it('a fast link that turns slow in the middle of a backlog -> the consumer goes on, each byte about once', async () => {
    const records = { count: 400, bytes: 100_000, partitions: 2 }
    const stage = await Stage.start(records)
    await stage.fill(records)
    const consumer = stage
      .remoteClient(platform)
      .consumer({ topic, from: 'beginning', maxBufferedBytes: 4 * MB })
    const iterator = consumer[Symbol.asyncIterator]()
    const take = async (count: number): Promise<void> => {
      for (let i = 0; i < count; i++) await iterator.next()
    }
    await stage.timed(take(250))
    stage.limit('down', 2 * MBIT)
    expect(await stage.timed(take(150))).toBeLessThan((15 * MB) / (2 * MBIT))
    expect(stage.receivedBytes).toBeLessThan(ABOUT_ONCE * 40 * MB)
  })

  it('a fast link with a round trip of 100 ms -> both directions need only a few round trips more', async () => {
    const records = { count: 1_200, bytes: 10_000, partitions: 12 }
    const stage = await Stage.start(records)
    for (const direction of ['up', 'down'] as const) stage.limit(direction, Number.POSITIVE_INFINITY, 50)
    const client = stage.remoteClient(platform)
    expect(await stage.fill(records, client.producer())).toBeLessThan(1_200)
    const consumer = client.consumer({ topic, from: 'beginning' })
    expect(await stage.timed(takeRecords(consumer, records.count))).toBeLessThan(1_000)
  })
})

describe('a slow link between nodes', () => {
  const limitNode = ({ virtual }: Stage, name: string, bytesPerMs: number): void => {
    for (const other of virtual.cluster.nodes)
      if (other.name !== name) virtual.network.setLink(other.name, name, { bytesPerMs })
  }

  it.each([
    { count: 600, bytes: 10_000 },
    { count: 6, bytes: MB },
  ])(
    'a follower of the active controller, records of $bytes bytes -> each byte once, and it is not fenced',
    async (plan) => {
      const stage = await Stage.start({ nodes: 3, partitions: 3 })
      const { virtual } = stage
      const { client } = virtual.cluster.client()
      const { id, partitions } = await virtual.done(client.admin.describeTopic(topic))
      const { partition } = partitions.find(({ leader }) => leader === 1)!
      limitNode(stage, 'node-3', 2 * MBIT)
      const before = virtual.events.length
      const producer = client.producer({ acks: 1 })
      for (let i = 0; i < plan.count; i++)
        producer.send({ topic, partition, value: new Uint8Array(plan.bytes) }).catch(stage.fail)
      const totalBytes = plan.count * plan.bytes
      const { counters } = virtual.cluster.node(3).server!.broker!
      const tookMs = await virtual.until(() => counters.topic(id).replicationBytesIn >= totalBytes, 120_000)
      expect(virtual.failures).toEqual([])
      expect(tookMs).toBeLessThan((ABOUT_ONCE * totalBytes) / (2 * MBIT))
      expect(
        virtual.events
          .slice(before)
          .filter((event) => /fenced|replaced|unreachable|fetch-failed/.test(event)),
      ).toEqual([])
    },
  )

  it('a voter that catches up in Raft messages of several seconds -> each byte once', async () => {
    const stage = await Stage.start({ nodes: 3, voters: 3 })
    const { virtual } = stage
    const node = virtual.cluster.nodes.find(({ server }) => !server!.controller!.isActive)!
    node.kill()
    await virtual.pass(5_000)
    const { client } = virtual.cluster.client()
    for (let round = 0; round < 8; round++) {
      const acls = Array.from({ length: 500 }, (_, i) => ({
        principal: `User:${'u'.repeat(200)}-${round}-${i}`,
        operation: 'read' as const,
        resource: 'topic' as const,
        name: topic,
      }))
      await virtual.done(client.admin.acls.add(acls))
    }
    const active = virtual.cluster.nodes.find(({ server }) => server?.controller?.isActive)!.server!
      .controller!
    const endOffset = active.image.metadataOffset
    limitNode(stage, node.name, MBIT)
    const before = virtual.events.length
    node.start()
    const hasCaughtUp = (): boolean =>
      node.isReady && node.server!.controller!.image.metadataOffset >= endOffset
    const tookMs = await virtual.until(hasCaughtUp, 120_000)
    // The ACLs have 0.9 MB.
    expect(tookMs).toBeLessThan((1.1 * MB) / MBIT)
    expect(virtual.events.slice(before)).not.toContain('connection-replaced')
  })
})
