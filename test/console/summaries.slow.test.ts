import { describe, expect, it } from 'vitest'
import { clusterAlerts } from '../../console/overview/alerts.ts'
import { EventFeed } from '../../console/overview/event-feed.ts'
import { start } from './surveyed-cluster.ts'

describe('summaries of the console', () => {
  it('the replicas of one broker -> a size for each, also where it follows', async () => {
    const { client, admin, surveys } = await start(2)
    for (const name of ['a', 'b']) await admin.createTopic({ name, partitions: 2 })
    const producer = client.producer()
    for (const partition of [0, 1]) await producer.send({ topic: 'a', partition, value: 'x' })
    const sizes = (await surveys.replicas(2)).flatMap(({ answer }) =>
      answer!.logs.map(({ topic, partition, bytes }) => `${topic}/${partition} ${bytes}`),
    )
    expect(sizes.toSorted()).toEqual(['a/0 69', 'a/1 69', 'b/0 0', 'b/1 0'])
    expect((await surveys.logs('a'))[1]!.answer!.logs).toHaveLength(1)
    expect(await surveys.replicas(9)).toEqual([])
  })

  it('a dead broker -> each condition, the worst concern first, and a few events for many partitions', async () => {
    const { cluster, admin, surveys } = await start(3)
    await admin.createTopic({ name: 'alone', partitions: 3, replicationFactor: 1 })
    for (const min of ['1', '2', '3'])
      await admin.createTopic({ name: `min-${min}`, partitions: 3, configs: { 'min.insync.replicas': min } })
    await cluster.kill(3)
    await expect
      .poll(async () => (await surveys.topics()).topics.map(({ condition }) => condition), {
        timeout: 120_000,
      })
      .toEqual(['offline', 'under-replicated', 'at minimum', 'below minimum'])
    const { metadataOffset } = await surveys.topics()
    const concerns = clusterAlerts(await admin.cluster.health(), {
      mayExplain: true,
      isTls: false,
      allowed: [],
      readableLetterTopics: [],
    })
    // The first concerns one topic, and the fourth several.
    expect([0, 3].map((at) => concerns[at]!.links[0]!.path.at(-1))).toEqual(['partitions', 'topics'])
    expect(concerns.map(({ title }) => title)).toEqual([
      '1 partition offline',
      '3 partitions below minimum',
      'Broker 3 is down',
      '9 partitions under-replicated',
      'Topic min-3 has 3 replicas and min.insync.replicas 3',
    ])
    const offline = (await admin.listTopics())[0]!.partitions.findIndex(({ leader }) => leader === null)
    expect(concerns[0]!.command).toBe(`vltava explain alone/${offline} --bootstrap ${cluster.server(1).url}`)
    const feed = new EventFeed(admin)
    const batches = await feed.readUpTo(metadataOffset)
    const { events, listedCount } = batches.find(
      (batch) => batch.events[0]!.description === 'Broker 3 was fenced.',
    )!
    expect(events.map(({ description }) => /leads/.test(description))).toEqual([
      false,
      ...Array(4).fill(true),
      ...Array(6).fill(false),
    ])
    expect(listedCount).toBe(5)
    expect(await feed.readUpTo(metadataOffset)).toBe(batches)
  })
})
