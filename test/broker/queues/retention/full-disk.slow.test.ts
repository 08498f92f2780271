import { describe, expect, it } from 'vitest'
import { topicNamed } from '../../../../src/core/metadata/cluster-image.ts'
import { imageOf, readTopic, restartAll, topicOf } from '../../object-storage/restore/site.ts'
import { RetainedJobs } from './retained-jobs.ts'

const BACKLOG = Array.from({ length: 40 }, (_, i) => (i % 10 === 0 ? `bad-${i}` : `ok-${i}`))

async function startWithBacklog(
  nodes: number,
  before?: (retained: RetainedJobs) => Promise<void>,
): Promise<RetainedJobs> {
  const retained = await RetainedJobs.start(
    { nodes },
    { retentionSize: 1, configs: { 'segment.bytes': '200000' } },
  )
  await before?.(retained)
  await retained.send(BACKLOG.map((job) => job.padEnd(job.startsWith('bad') ? 1_000 : 100_000)))
  return retained
}

async function fill(retained: RetainedJobs, nodeIds: readonly number[]): Promise<void> {
  const { site } = retained
  for (const id of nodeIds) {
    const { fileSystem } = retained.site.node(id).disk
    const { totalBytes, availableBytes } = await site.done(fileSystem.space('/data'))
    fileSystem.capacityBytes = Math.ceil((totalBytes - availableBytes) / 0.951)
    await site.pass(3_000)
  }
  const producer = site.client.producer({ deliveryTimeoutMs: 2_000, requestTimeoutMs: 1_000 })
  await expect(site.done(producer.send({ topic: 'jobs', value: 'refused' }))).rejects.toThrow(
    /takes no records|in time|in-sync/,
  )
}

async function expectToDrain(retained: RetainedJobs): Promise<void> {
  const { site } = retained
  expect(new Set(await retained.starts())).toEqual(new Set([0]))
  await retained.work('a')
  await site.until(() => site.nodes.every(({ server }) => server!.directory.readOnlyReason === null), 60_000)
  await retained.send(['next'])
  await site.until(() => retained.handled.includes('next'))
  expect(retained.handled).toEqual(expect.arrayContaining(BACKLOG))
  const letters = (await readTopic(site, 'dlq.jobs.a')).map(({ value }) => value.trimEnd())
  expect(letters).toEqual(BACKLOG.filter((job) => job.startsWith('bad')))
}

describe('a backlog that has filled the disks', () => {
  it.each([
    ['the only disk', 1, [1]],
    ['three disks, one after the other', 3, [1, 2, 3]],
    ['two of three disks', 3, [2, 3]],
  ])(
    'JOB-04: %s, before the first worker; some jobs fail -> producers resume',
    async (_name, nodes, full) => {
      const retained = await startWithBacklog(nodes)
      await fill(retained, full)
      await expectToDrain(retained)
    },
  )

  it('JOB-04: the full brokers restart -> they rejoin the ISR where they are needed, and the queue drains', async () => {
    const retained = await startWithBacklog(3, (empty) => empty.drain('a'))
    await fill(retained, [1, 2, 3])
    await restartAll(retained.site)
    await expectToDrain(retained)
  })

  it('JOB-04: an abandoned transaction blocks the backlog -> it times out, and the queue drains', async () => {
    const retained = await startWithBacklog(1, async ({ site: stage }) => {
      const { client, clock } = stage.cluster.client()
      client
        .transaction((tx) => tx.send({ topic: 'jobs', value: 'open' }).then(() => new Promise(() => {})), {
          timeoutMs: 20_000,
        })
        .catch(() => {})
      await stage.pass(1_000)
      clock.pause()
    })
    await fill(retained, [1])
    await expectToDrain(retained)
    expect(retained.handled).not.toContain('open')
  })
})

describe('ordinary writes fill a disk', () => {
  const JOB = 'job'.padEnd(300_000)

  /** Leaves space for eight jobs and a half. */
  async function shrink(retained: RetainedJobs, nodeIds: readonly number[]): Promise<void> {
    for (const id of nodeIds) {
      const { fileSystem } = retained.site.node(id).disk
      const { totalBytes, availableBytes } = await retained.site.done(fileSystem.space('/data'))
      fileSystem.capacityBytes = Math.ceil((totalBytes - availableBytes + 8.5 * JOB.length) / 0.95)
    }
    await retained.site.pass(2_000)
  }

  it('STO-16: of the leader -> it hands over once, and health fails', async () => {
    const retained = await RetainedJobs.start({ nodes: 3 })
    const { site } = retained
    const partition = () => topicNamed(imageOf(site), 'jobs').partitions[0]!
    const { leader } = partition()
    await shrink(retained, [leader!])
    await retained.send(Array.from({ length: 10 }, () => JOB))
    const handedOver = partition()
    expect(handedOver.isr).not.toContain(leader)
    await site.pass(20_000)
    expect(partition()).toEqual(handedOver)
    const { problems } = await site.done(site.admin.cluster.health())
    expect(problems.map(({ code }) => code)).toContain('disk-full')
  })

  it.each([
    [1, [1]],
    [3, [1, 2, 3]],
    [3, [1, 2]],
    [3, [2, 3]],
  ])(
    'JOB-04: %i brokers, of which %j; default segments, and results -> the queue drains',
    async (nodes, full) => {
      const retained = await RetainedJobs.start({ nodes }, { retentionSize: JOB.length })
      const { site } = retained
      const results = topicOf(site, 'results')
      await site.done(results.create({ keyIndex: true, partitions: 3 }))
      await shrink(retained, full)
      await retained.send(Array.from({ length: 8 }, () => JOB))
      const blocked = topicOf(site, 'jobs').send(JOB)
      await site.pass(5_000)
      expect(retained.logs().filter(({ isDiskFull }) => isDiskFull)).toHaveLength(Math.min(nodes, 2))
      topicOf(site, 'jobs').work('a', ({ progress }) => progress('begun').then(() => 'done'), { results })
      const receipt = await site.done(blocked)
      expect(await site.done(topicOf(site, 'jobs').result(receipt, { queue: 'a', results }))).toBe('done')
      // A leader with a large disk has one segment, which it trims only until its followers have space again.
      const { leader } = topicNamed(imageOf(site), 'jobs').partitions[0]!
      const [start, ...others] = new Set(await retained.starts())
      expect(others).toEqual([])
      expect(start).toBeGreaterThanOrEqual(full.includes(leader!) ? 8 : 1)
      expect(retained.logs().filter(({ isDiskFull }) => isDiskFull)).toEqual([])
    },
  )
})
