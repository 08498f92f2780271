import { describe, expect, it } from 'vitest'
import { deferred } from '../../../../src/base/async/promises.ts'
import { OFFSETS_TOPIC } from '../../../../src/model/group-names.ts'
import { holdTransaction } from '../../../client/admin/held-transaction.ts'
import type { Stage } from '../../../support/stage.ts'
import {
  backUp,
  bucketOf,
  imageOf,
  NEW,
  OLD,
  readTopic,
  restoreOn,
  startSite,
  TIERED,
  topicOf,
} from '../../object-storage/restore/site.ts'
import {
  configure,
  drain,
  heldSamples,
  holdWarnings,
  logStarts,
  logsOf,
  movePartition,
  resetQueue,
  sendJobs,
  startWithJobs,
  startWorker,
  WAIT,
} from './retained-jobs.ts'

const JOBS = ['0', '1', '2', '3']

const FIXED_LEADERS = { 'leader.imbalance.check.interval.seconds': 0 }

describe('retention that waits for queues', () => {
  it.each([
    ['by age', { 'retention.ms': '1' }],
    ['by size', { 'retention.bytes': '0' }],
    ['tiered, by age', { ...TIERED, 'retention.ms': '1' }],
    ['tiered, by size', { ...TIERED, 'retention.bytes': '0' }],
  ])(
    'JOB-01: %s; no queue, then no worker, then a retry -> all replicas delete only finished jobs',
    async (name, configs) => {
      const isTiered = name.startsWith('tiered')
      const stage = await startWithJobs({ nodes: 3, url: isTiered ? OLD : null }, { configs })
      await sendJobs(stage, JOBS)
      expect(await logStarts(stage)).toEqual([0, 0, 0])
      expect(logsOf(stage).map((log) => log.localLogStartOffset)).toEqual(Array(3).fill(isTiered ? 4 : 0))
      const handled: string[] = []
      await drain(stage, 'a', handled)
      await sendJobs(stage, ['4', 'later', '6'])
      expect(await logStarts(stage)).toEqual([4, 4, 4])
      await drain(stage, 'a', handled)
      expect(await logStarts(stage)).toEqual([5, 5, 5])
      expect(handled).toEqual([...JOBS, '4', 'later', '6'])
      expect((await readTopic(stage, 'jobs')).map(({ value }) => value)).toEqual(['later', '6'])
    },
  )

  it('JOB-01: an added partition, and a paused queue -> kept until it resumes', async () => {
    const stage = await startWithJobs()
    await drain(stage, 'a')
    await stage.done(stage.admin.createPartitions('jobs', 2))
    await sendJobs(stage, JOBS, 1)
    expect(await logStarts(stage, 1)).toEqual([0])
    await startWorker(stage, 'a')
    expect(await logStarts(stage, 1)).toEqual([4])
    const setPaused = (value: string) =>
      stage.done(stage.admin.groups.alterConfigs({ group: 'a', set: { 'share.paused': value } }))
    await setPaused('true')
    await stage.pass(2_000)
    await sendJobs(stage, JOBS, 1)
    expect(await logStarts(stage, 1)).toEqual([4])
    await setPaused('false')
    expect(await logStarts(stage, 1)).toEqual([8])
  })

  it('finished jobs within the retention -> kept; an open transaction -> deleted after its commit', async () => {
    const stage = await startWithJobs({}, {})
    await sendJobs(stage, JOBS)
    const commit = await stage.done(holdTransaction(stage.client, 'tx', [{ topic: 'jobs', value: 'open' }]))
    const handled: string[] = []
    await startWorker(stage, 'a', handled)
    expect(await logStarts(stage)).toEqual([0])
    await configure(stage, { 'retention.ms': '1' })
    expect((await logStarts(stage))[0]).toBeLessThanOrEqual(4)
    await stage.done(commit())
    expect(await logStarts(stage)).toEqual([6])
    expect(handled).toEqual([...JOBS, 'open'])
  })

  it('more partitions than one request takes -> each stops at its own job', async () => {
    const stage = await startWithJobs({}, { partitions: 202 })
    const partitions = Array.from({ length: 202 }, (_, i) => i)
    const jobs = partitions.map((partition) => ({ partition, value: partition % 3 === 0 ? 'later' : 'ok' }))
    await stage.done(topicOf(stage, 'jobs').sendAll(jobs))
    await drain(stage, 'a')
    await configure(stage, { 'retention.ms': '1' })
    await logStarts(stage)
    expect(partitions.map((i) => logsOf(stage, i)[0]!.logStartOffset)).toEqual(
      jobs.map(({ value }) => Number(value === 'ok')),
    )
  })

  it('JOB-02: the coordinator of the slower queue hangs, dies, and its successor cannot finish loading -> nothing is deleted', async () => {
    const stage = await startWithJobs({ nodes: 3, settings: FIXED_LEADERS }, {})
    await sendJobs(stage, JOBS)
    await resetQueue(stage, 'a', 1)
    await resetQueue(stage, 'b', 4)
    await movePartition(stage, 'jobs', 0, [1])
    await movePartition(stage, OFFSETS_TOPIC, 0, [1])
    await movePartition(stage, OFFSETS_TOPIC, 1, [2, 3])
    await configure(stage, { 'retention.ms': '1' })
    expect(await logStarts(stage)).toEqual([1])
    const log = logsOf(stage, 1, OFFSETS_TOPIC)[1]!
    const read = log.read.bind(log)
    const { promise: isReadable, resolve: allowReads } = deferred<void>()
    log.read = (range) => isReadable.then(() => read(range))
    stage.node(2).pause()
    await stage.pass(1_500)
    stage.node(2).kill()
    await stage.pass(10_000)
    expect(await logStarts(stage)).toEqual([1])
    expect(stage.node(1).server!.broker!.queueRetention.holds).toMatchObject([
      { error: expect.stringContaining('is loading') },
    ])
    expect(await heldSamples(stage)).toEqual(['{topic="jobs",group="",reason="unknown"} 3'])
    allowReads()
    stage.node(2).start()
    await stage.untilAllReady()
    expect(await logStarts(stage)).toEqual([1])
    await drain(stage, 'a')
    expect(await logStarts(stage)).toEqual([4])
  })

  it('JOB-03: an unclean election puts new jobs at finished offsets -> kept without a worker, and delivered', async () => {
    const configs = { 'unclean.leader.election.enable': 'true' }
    const stage = await startWithJobs({ nodes: 3, settings: FIXED_LEADERS }, { configs })
    await movePartition(stage, 'jobs', 0, [2, 3])
    await sendJobs(stage, ['shared'])
    const handled: string[] = []
    await drain(stage, 'a', handled)
    stage.node(3).kill()
    await sendJobs(stage, JOBS)
    await drain(stage, 'a', handled)
    stage.node(2).kill()
    stage.node(3).start()
    await stage.pass(20_000)
    await sendJobs(stage, ['new', 'newer'])
    await configure(stage, { 'retention.ms': '1' })
    expect(await logStarts(stage)).toEqual([1])
    await drain(stage, 'a', handled)
    expect(handled).toEqual(['shared', ...JOBS, 'new', 'newer'])
    expect(await logStarts(stage)).toEqual([3])
  })

  it('JOB-05: the last queue is deleted -> a warning, until the records or the config go', async () => {
    const stage = await startWithJobs()
    await drain(stage, 'a')
    await sendJobs(stage, JOBS)
    await stage.done(stage.admin.queues.delete('a'))
    expect(await logStarts(stage)).toEqual([0])
    expect(await holdWarnings(stage)).toEqual([expect.stringContaining('has none')])
    await stage.done(stage.admin.deleteRecords({ topic: 'jobs', partition: 0, before: 1 }))
    expect(await heldSamples(stage)).toEqual(['{topic="jobs",group="",reason="no-queue"} 3'])
    await configure(stage, { [WAIT]: 'false' })
    expect(await holdWarnings(stage)).toEqual([])
    expect(await logStarts(stage)).toEqual([4])
  })

  it.each([
    ['a reset', (stage: Stage) => resetQueue(stage, 'a', 2).then(() => stage.pass(1_500))],
    ['a new queue', (stage: Stage) => resetQueue(stage, 'b', 2).then(() => stage.pass(1_500))],
    ['a new worker, at once', (stage: Stage) => startWorker(stage, 'b').then(() => stage.pass(300))],
  ])('%s between the poll and the deletion -> its jobs stay', async (_name, interfere) => {
    const stage = await startWithJobs({ settings: { 'log.retention.check.interval.ms': 300_000 } })
    await sendJobs(stage, ['0', '1', 'later', '3'])
    await resetQueue(stage, 'a', 4)
    const { queueRetention, registry } = stage.node(1).server!.broker!
    const role = [...registry.hostedPartitions].find(({ log }) => log === logsOf(stage)[0])!.leader!
    expect(await stage.done(queueRetention.deletableBelow(role, 4))).toBe(4)
    await interfere(stage)
    expect(await stage.done(queueRetention.deletableBelow(role, 4))).toBe(2)
  })

  it.each([
    ['the cluster', {}, 1],
    ['the cluster in place', { download: false }, 1],
    ['the topic', { topic: 'jobs' }, 1],
    ['the topic without its queues', { topic: 'jobs', groups: false }, 0],
  ])('a restore of %s -> retention stops at the restored progress', async (_name, options, start) => {
    const old = await startWithJobs({ url: OLD }, {})
    await sendJobs(old, ['0', 'later', '2', '3'])
    await drain(old, 'a')
    await resetQueue(old, 'b', 4)
    await backUp(old)
    const stage = await startSite({ url: NEW, after: old })
    bucketOf(stage, OLD).faults.delayMs = 400
    await restoreOn(stage, { from: OLD, ...options, configs: { 'retention.ms': '1' } })
    expect(await logStarts(stage)).toEqual([start])
    expect(imageOf(stage).metadataVersion).toBe(imageOf(old).metadataVersion)
  })
})
