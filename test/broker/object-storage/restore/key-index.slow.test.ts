import { describe, expect, it } from 'vitest'
import { topicNamed } from '../../../../src/core/metadata/cluster-image.ts'
import {
  backUp,
  bucketOf,
  fillTopic,
  imageOf,
  NEW,
  OLD,
  restartAll,
  restoreOn,
  startSite,
  topicOf,
  writeTransactions,
} from './site.ts'

async function backedUp() {
  const old = await startSite({ url: OLD })
  await fillTopic(old, 't', { 'key.index': 'true' }, 2)
  const kept = await old.done(topicOf(old, 't').append('ada', ['kept'], { id: 'kept' }))
  await writeTransactions(old, ['t'])
  await backUp(old)
  const lost = await old.done(topicOf(old, 't').append('ada', ['lost'], { id: 'lost' }))
  return { old, kept, lost }
}

describe('the restore of an indexed topic', () => {
  it('KEY-07: into a new cluster, asked to stay in place -> downloaded, with its values and ids; old versions match nothing', async () => {
    const { old, kept, lost } = await backedUp()
    const site = await startSite({ url: NEW, nodes: 3, after: old })
    const { warnings } = await restoreOn(site, { from: OLD, download: false })
    expect(warnings.join()).toContain('A key index needs the whole log on disk')
    expect((await site.done(site.admin.describeTopic('t'))).configs).toEqual({ 'key.index': 'true' })
    const topic = topicOf(site, 't')
    const found = await site.done(
      Promise.all(['ada', 'committed', 'aborted', 'open', 'later'].map((key) => topic.get(key))),
    )
    expect(found.map((record) => record?.value)).toEqual(['kept', 'committed', undefined, undefined, 'later'])
    expect(await site.done(topic.append('ada', ['again'], { id: 'kept' }))).toMatchObject({
      duplicate: true,
      offset: kept.offset,
    })
    expect(
      await site.done(topic.append('ada', ['new'], { id: 'lost', ifVersion: found[0]!.version })),
    ).toMatchObject({ duplicate: false })
    await expect(site.done(topic.append('ada', ['no'], { ifVersion: lost.version }))).rejects.toMatchObject({
      code: 'INVALID_TOKEN',
    })
    await restartAll(site)
    expect(await site.done(topic.get('ada'))).toMatchObject({ value: 'new' })
  })

  it('jobs with ids -> the new cluster has their states, and publishes the delayed one', async () => {
    const old = await startSite({ url: OLD })
    await old.done(topicOf(old, 't').create({ queue: true, keyIndex: true }))
    const jobs = [{ id: 'waiting' }, { id: 'cancelled' }, { id: 'delayed', delay: 30_000 }]
    await old.done(topicOf(old, 't').sendAll(jobs.map((job) => ({ ...job, value: job.id }))))
    await old.done(old.admin.queues.reset({ queue: 'q', topics: ['t'], to: 'beginning' }))
    await old.done(topicOf(old, 't').job({ queue: 'q', id: 'cancelled' }).cancel())
    await backUp(old)
    const site = await startSite({ url: NEW, after: old })
    await restoreOn(site, { from: OLD })
    for (const { id } of jobs)
      expect((await site.done(topicOf(site, 't').job({ queue: 'q', id }).status())).state).toBe(id)
    const started: unknown[] = []
    await site.done(topicOf(site, 't').work('q', ({ id }) => started.push(id), { limit: 2 }).done)
    expect(started).toEqual(['waiting', 'delayed'])
  })

  it('KEY-07: under its own name, while the download is stuck -> no key reads as absent, and old versions are refused', async () => {
    const { old: site, kept } = await backedUp()
    await site.done(site.admin.deleteTopic('t'))
    for (const configs of [{ 'key.index': 'false' }, { 'min.compaction.lag.ms': '0' }] as Record<
      string,
      string
    >[])
      await expect(restoreOn(site, { topic: 't', configs })).rejects.toMatchObject({ code: 'INVALID_CONFIG' })
    let isStuck = true
    bucketOf(site, OLD).intercept = ({ operation, key }) =>
      isStuck && operation === 'get' && imageOf(site).topicIds.has('t') && /\/0{20}-.*\.log$/.test(key)
        ? { outcome: 'down' }
        : undefined
    await site.done(site.admin.restores.start({ topic: 't' }))
    await site.until(() => imageOf(site).topicIds.has('t'))
    const topic = topicOf(site, 't')
    await expect(site.done(topic.get('ada', { timeout: '3s' }))).rejects.toThrow(/is loading this partition/)
    await expect(site.done(topic.append('ada', ['no'], { ifVersion: null, timeout: '3s' }))).rejects.toThrow(
      /is loading this partition/,
    )
    isStuck = false
    expect(await site.done(topic.get('ada', { timeout: '1m' }))).toMatchObject({
      value: 'kept',
      offset: kept.offset,
    })
    await expect(site.done(topic.append('ada', ['no'], { ifVersion: kept.version }))).rejects.toMatchObject({
      code: 'INVALID_TOKEN',
    })
  })
})

it('an indexed topic, restored where the default retention is short -> it gets no limit', async () => {
  const { old: site } = await backedUp()
  await site.done(site.admin.brokers.alterConfigs({ broker: null, set: { 'log.retention.ms': '1000' } }))
  await restoreOn(site, { topic: 't', as: 'copy' })
  expect(Number(topicNamed(imageOf(site), 'copy').configs.get('retention.ms'))).toBe(-1)
})

it('topics in which a key may have been erased after the backup -> only another cluster warns of those, with the remedy', async () => {
  const old = await startSite({ url: OLD })
  await fillTopic(old, 'indexed', { 'key.index': 'true' }, 1)
  for (const name of ['plain', 'dlq.indexed.g', 'dlq.plain.g'])
    await old.done(topicOf(old, name).create({ partitions: 1 }))
  await backUp(old)
  expect((await restoreOn(old, { topic: 'indexed', as: 'copy' })).warnings).toEqual([])
  const site = await startSite({ url: null, after: old })
  const warningsOf = async (topic: string) => (await restoreOn(site, { from: OLD, topic })).warnings
  expect(await warningsOf('indexed')).toEqual([
    expect.stringMatching(/erased after the backup.*vltava erase.*: indexed\.$/),
  ])
  expect(await warningsOf('dlq.indexed.g')).toEqual([
    expect.stringMatching(/^Dead letters.*erased after the backup.*delete this topic.*: dlq\.indexed\.g\.$/),
  ])
  for (const topic of ['plain', 'dlq.plain.g']) expect(await warningsOf(topic)).toEqual([])
})

it('a topic gets its key index and an erasure after the backup -> its restore is refused', async () => {
  const site = await startSite({ url: OLD })
  await fillTopic(site, 't')
  await backUp(site)
  await site.done(site.admin.alterConfigs({ topic: 't', set: { 'key.index': 'true' } }))
  await site.pass(5_000)
  await site.done(topicOf(site, 't').erase('ada'))
  await expect(restoreOn(site, { topic: 't', as: 'copy' })).rejects.toThrow('the topic has no key index')
})
