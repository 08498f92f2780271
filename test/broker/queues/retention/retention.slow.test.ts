import { describe, expect, it } from 'vitest'
import { deferred } from '../../../../src/base/async/promises.ts'
import { OFFSETS_TOPIC } from '../../../../src/model/group-names.ts'
import { holdTransaction } from '../../../client/admin/held-transaction.ts'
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
import { RetainedJobs, WAIT } from './retained-jobs.ts'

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
      const retained = await RetainedJobs.start({ nodes: 3, url: isTiered ? OLD : null }, { configs })
      await retained.send(JOBS)
      expect(await retained.starts()).toEqual([0, 0, 0])
      expect(retained.logs().map((log) => log.localLogStartOffset)).toEqual(Array(3).fill(isTiered ? 4 : 0))
      await retained.drain('a')
      await retained.send(['4', 'later', '6'])
      expect(await retained.starts()).toEqual([4, 4, 4])
      await retained.drain('a')
      expect(await retained.starts()).toEqual([5, 5, 5])
      expect(retained.handled).toEqual([...JOBS, '4', 'later', '6'])
      expect((await readTopic(retained.site, 'jobs')).map(({ value }) => value)).toEqual(['later', '6'])
    },
  )

  it('JOB-01: an added partition, and a paused queue -> kept until it resumes', async () => {
    const retained = await RetainedJobs.start()
    const { site } = retained
    await retained.drain('a')
    await site.done(site.admin.createPartitions('jobs', 2))
    await retained.send(JOBS, 1)
    expect(await retained.starts(1)).toEqual([0])
    await retained.work('a')
    expect(await retained.starts(1)).toEqual([4])
    const setPaused = (value: string) =>
      site.done(site.admin.groups.alterConfigs({ group: 'a', set: { 'share.paused': value } }))
    await setPaused('true')
    await site.pass(2_000)
    await retained.send(JOBS, 1)
    expect(await retained.starts(1)).toEqual([4])
    await setPaused('false')
    expect(await retained.starts(1)).toEqual([8])
  })

  it('finished jobs within the retention -> kept; an open transaction -> deleted after its commit', async () => {
    const retained = await RetainedJobs.start({}, {})
    const { site } = retained
    await retained.send(JOBS)
    const commit = await site.done(holdTransaction(site.client, 'tx', [{ topic: 'jobs', value: 'open' }]))
    await retained.work('a')
    expect(await retained.starts()).toEqual([0])
    await retained.configure({ 'retention.ms': '1' })
    expect((await retained.starts())[0]).toBeLessThanOrEqual(4)
    await site.done(commit())
    expect(await retained.starts()).toEqual([6])
    expect(retained.handled).toEqual([...JOBS, 'open'])
  })

  it('more partitions than one request takes -> each stops at its own job', async () => {
    const retained = await RetainedJobs.start({}, { partitions: 202 })
    const partitions = Array.from({ length: 202 }, (_, i) => i)
    const jobs = partitions.map((partition) => ({ partition, value: partition % 3 === 0 ? 'later' : 'ok' }))
    await retained.site.done(topicOf(retained.site, 'jobs').sendAll(jobs))
    await retained.drain('a')
    await retained.configure({ 'retention.ms': '1' })
    await retained.starts()
    expect(partitions.map((i) => retained.logs(i)[0]!.logStartOffset)).toEqual(
      jobs.map(({ value }) => Number(value === 'ok')),
    )
  })

  it('JOB-02: the coordinator of the slower queue hangs, dies, and its successor cannot finish loading -> nothing is deleted', async () => {
    const retained = await RetainedJobs.start({ nodes: 3, settings: FIXED_LEADERS }, {})
    const { site } = retained
    await retained.send(JOBS)
    await retained.reset('a', 1)
    await retained.reset('b', 4)
    await retained.move('jobs', 0, [1])
    await retained.move(OFFSETS_TOPIC, 0, [1])
    await retained.move(OFFSETS_TOPIC, 1, [2, 3])
    await retained.configure({ 'retention.ms': '1' })
    expect(await retained.starts()).toEqual([1])
    const log = retained.logs(1, OFFSETS_TOPIC)[1]!
    const read = log.read.bind(log)
    const { promise: isReadable, resolve: allowReads } = deferred<void>()
    log.read = (range) => isReadable.then(() => read(range))
    retained.site.node(2).pause()
    await site.pass(1_500)
    retained.site.node(2).kill()
    await site.pass(10_000)
    expect(await retained.starts()).toEqual([1])
    expect(retained.site.node(1).server!.broker!.queueRetention.holds).toMatchObject([
      { error: expect.stringContaining('is loading') },
    ])
    expect(await retained.samples()).toEqual(['{topic="jobs",group="",reason="unknown"} 3'])
    allowReads()
    retained.site.node(2).start()
    await site.untilAllReady()
    expect(await retained.starts()).toEqual([1])
    await retained.drain('a')
    expect(await retained.starts()).toEqual([4])
  })

  it('JOB-03: an unclean election puts new jobs at finished offsets -> kept without a worker, and delivered', async () => {
    const configs = { 'unclean.leader.election.enable': 'true' }
    const retained = await RetainedJobs.start({ nodes: 3, settings: FIXED_LEADERS }, { configs })
    const { site } = retained
    await retained.move('jobs', 0, [2, 3])
    await retained.send(['shared'])
    await retained.drain('a')
    retained.site.node(3).kill()
    await retained.send(JOBS)
    await retained.drain('a')
    retained.site.node(2).kill()
    retained.site.node(3).start()
    await site.pass(20_000)
    await retained.send(['new', 'newer'])
    await retained.configure({ 'retention.ms': '1' })
    expect(await retained.starts()).toEqual([1])
    await retained.drain('a')
    expect(retained.handled).toEqual(['shared', ...JOBS, 'new', 'newer'])
    expect(await retained.starts()).toEqual([3])
  })

  it('JOB-05: the last queue is deleted -> a warning, until the records or the config go', async () => {
    const retained = await RetainedJobs.start()
    const { site } = retained
    await retained.drain('a')
    await retained.send(JOBS)
    await site.done(site.admin.queues.delete('a'))
    expect(await retained.starts()).toEqual([0])
    expect(await retained.warnings()).toEqual([expect.stringContaining('has none')])
    await site.done(site.admin.deleteRecords({ topic: 'jobs', partition: 0, before: 1 }))
    expect(await retained.samples()).toEqual(['{topic="jobs",group="",reason="no-queue"} 3'])
    await retained.configure({ [WAIT]: 'false' })
    expect(await retained.warnings()).toEqual([])
    expect(await retained.starts()).toEqual([4])
  })

  it.each([
    ['a reset', (retained: RetainedJobs) => retained.reset('a', 2).then(() => retained.site.pass(1_500))],
    ['a new queue', (retained: RetainedJobs) => retained.reset('b', 2).then(() => retained.site.pass(1_500))],
    [
      'a new worker, at once',
      (retained: RetainedJobs) => retained.work('b').then(() => retained.site.pass(300)),
    ],
  ])('%s between the poll and the deletion -> its jobs stay', async (_name, interfere) => {
    const retained = await RetainedJobs.start({ settings: { 'log.retention.check.interval.ms': 300_000 } })
    const { site } = retained
    await retained.send(['0', '1', 'later', '3'])
    await retained.reset('a', 4)
    const { queueRetention, registry } = retained.site.node(1).server!.broker!
    const role = [...registry.hostedPartitions].find(({ log }) => log === retained.logs()[0])!.leader!
    expect(await site.done(queueRetention.deletableBelow(role, 4))).toBe(4)
    await interfere(retained)
    expect(await site.done(queueRetention.deletableBelow(role, 4))).toBe(2)
  })

  it.each([
    ['the cluster', {}, 1],
    ['the cluster in place', { download: false }, 1],
    ['the topic', { topic: 'jobs' }, 1],
    ['the topic without its queues', { topic: 'jobs', groups: false }, 0],
  ])('a restore of %s -> retention stops at the restored progress', async (_name, options, start) => {
    const old = await RetainedJobs.start({ url: OLD }, {})
    await old.send(['0', 'later', '2', '3'])
    await old.drain('a')
    await old.reset('b', 4)
    await backUp(old.site)
    const retained = new RetainedJobs(await startSite({ url: NEW, after: old.site }))
    const { site } = retained
    bucketOf(site, OLD).faults.delayMs = 400
    await restoreOn(site, { from: OLD, ...options, configs: { 'retention.ms': '1' } })
    expect(await retained.starts()).toEqual([start])
    expect(imageOf(site).metadataVersion).toBe(imageOf(old.site).metadataVersion)
  })
})
