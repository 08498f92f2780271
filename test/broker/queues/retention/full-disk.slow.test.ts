import { describe, expect, it } from 'vitest'
import { topicNamed } from '../../../../src/core/metadata/cluster-image.ts'
import type { Stage } from '../../../support/stage.ts'
import { imageOf, readTopic, restartAll, topicOf } from '../../object-storage/restore/site.ts'
import { drain, logStarts, logsOf, sendJobs, startWithJobs, startWorker } from './retained-jobs.ts'

const BACKLOG = Array.from({ length: 40 }, (_, i) => (i % 10 === 0 ? `bad-${i}` : `ok-${i}`))

async function startWithBacklog(nodes: number, before?: (stage: Stage) => Promise<void>): Promise<Stage> {
  const stage = await startWithJobs({ nodes }, { retentionSize: 1, configs: { 'segment.bytes': '200000' } })
  await before?.(stage)
  await sendJobs(
    stage,
    BACKLOG.map((job) => job.padEnd(job.startsWith('bad') ? 1_000 : 100_000)),
  )
  return stage
}

async function fill(stage: Stage, nodeIds: readonly number[]): Promise<void> {
  for (const id of nodeIds) {
    const { fileSystem } = stage.node(id).disk
    const { totalBytes, availableBytes } = await stage.done(fileSystem.space('/data'))
    fileSystem.capacityBytes = Math.ceil((totalBytes - availableBytes) / 0.951)
    await stage.pass(3_000)
  }
  const producer = stage.client.producer({ deliveryTimeoutMs: 2_000, requestTimeoutMs: 1_000 })
  await expect(stage.done(producer.send({ topic: 'jobs', value: 'refused' }))).rejects.toThrow(
    /takes no records|in time|in-sync/,
  )
}

/** Resolves to the jobs that the worker has started. */
async function expectToDrain(stage: Stage): Promise<string[]> {
  expect(new Set(await logStarts(stage))).toEqual(new Set([0]))
  const handled: string[] = []
  await startWorker(stage, 'a', handled)
  await stage.until(
    () => stage.nodes.every(({ server }) => server!.directory.readOnlyReason === null),
    60_000,
  )
  await sendJobs(stage, ['next'])
  await stage.until(() => handled.includes('next'))
  expect(handled).toEqual(expect.arrayContaining(BACKLOG))
  const letters = (await readTopic(stage, 'dlq.jobs.a')).map(({ value }) => value.trimEnd())
  expect(letters).toEqual(BACKLOG.filter((job) => job.startsWith('bad')))
  return handled
}

describe('a backlog that has filled the disks', () => {
  it.each([
    ['the only disk', 1, [1]],
    ['three disks, one after the other', 3, [1, 2, 3]],
    ['two of three disks', 3, [2, 3]],
  ])(
    'JOB-04: %s, before the first worker; some jobs fail -> producers resume',
    async (_name, nodes, full) => {
      const stage = await startWithBacklog(nodes)
      await fill(stage, full)
      await expectToDrain(stage)
    },
  )

  it('JOB-04: the full brokers restart -> they rejoin the ISR where they are needed, and the queue drains', async () => {
    const stage = await startWithBacklog(3, (empty) => drain(empty, 'a'))
    await fill(stage, [1, 2, 3])
    await restartAll(stage)
    await expectToDrain(stage)
  })

  it('JOB-04: an abandoned transaction blocks the backlog -> it times out, and the queue drains', async () => {
    const stage = await startWithBacklog(1, async (stage) => {
      const { client, clock } = stage.cluster.client()
      client
        .transaction((tx) => tx.send({ topic: 'jobs', value: 'open' }).then(() => new Promise(() => {})), {
          timeoutMs: 20_000,
        })
        .catch(() => {})
      await stage.pass(1_000)
      clock.pause()
    })
    await fill(stage, [1])
    const handled = await expectToDrain(stage)
    expect(handled).not.toContain('open')
  })
})

describe('ordinary writes fill a disk', () => {
  const JOB = 'job'.padEnd(300_000)

  /** Leaves space for eight jobs and a half. */
  async function shrink(stage: Stage, nodeIds: readonly number[]): Promise<void> {
    for (const id of nodeIds) {
      const { fileSystem } = stage.node(id).disk
      const { totalBytes, availableBytes } = await stage.done(fileSystem.space('/data'))
      fileSystem.capacityBytes = Math.ceil((totalBytes - availableBytes + 8.5 * JOB.length) / 0.95)
    }
    await stage.pass(2_000)
  }

  it('STO-16: of the leader -> it hands over once, and health fails', async () => {
    const stage = await startWithJobs({ nodes: 3 })
    const partition = () => topicNamed(imageOf(stage), 'jobs').partitions[0]!
    const { leader } = partition()
    await shrink(stage, [leader!])
    await sendJobs(
      stage,
      Array.from({ length: 10 }, () => JOB),
    )
    const handedOver = partition()
    expect(handedOver.isr).not.toContain(leader)
    await stage.pass(20_000)
    expect(partition()).toEqual(handedOver)
    const { problems } = await stage.done(stage.admin.cluster.health())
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
      const stage = await startWithJobs({ nodes }, { retentionSize: JOB.length })
      const results = topicOf(stage, 'results')
      await stage.done(results.create({ keyIndex: true, partitions: 3 }))
      await shrink(stage, full)
      await sendJobs(
        stage,
        Array.from({ length: 8 }, () => JOB),
      )
      const blocked = topicOf(stage, 'jobs').send(JOB)
      await stage.pass(5_000)
      expect(logsOf(stage).filter(({ isDiskFull }) => isDiskFull)).toHaveLength(Math.min(nodes, 2))
      topicOf(stage, 'jobs').work('a', ({ progress }) => progress('begun').then(() => 'done'), { results })
      const receipt = await stage.done(blocked)
      expect(await stage.done(topicOf(stage, 'jobs').result(receipt, { queue: 'a', results }))).toBe('done')
      // A leader with a large disk has one segment, which it trims only until its followers have space again.
      const { leader } = topicNamed(imageOf(stage), 'jobs').partitions[0]!
      const [start, ...others] = new Set(await logStarts(stage))
      expect(others).toEqual([])
      expect(start).toBeGreaterThanOrEqual(full.includes(leader!) ? 8 : 1)
      expect(logsOf(stage).filter(({ isDiskFull }) => isDiskFull)).toEqual([])
    },
  )
})
