import { describe, expect, it } from 'vitest'
import { deferred } from '../../../../src/base/async/deferred.ts'
import { OFFSETS_TOPIC } from '../../../../src/model/group-names.ts'
import { holdTransaction } from '../../../client/admin/held-transaction.ts'
import { NEW, OLD, Site, TIERED } from '../../object-storage/restore/site.ts'
import { Stage, WAIT } from './stage.ts'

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
      const stage = await Stage.start({ nodes: 3, url: isTiered ? OLD : null }, { configs })
      await stage.send(JOBS)
      expect(await stage.starts()).toEqual([0, 0, 0])
      expect(stage.logs().map((log) => log.localLogStartOffset)).toEqual(Array(3).fill(isTiered ? 4 : 0))
      await stage.drain('a')
      await stage.send(['4', 'later', '6'])
      expect(await stage.starts()).toEqual([4, 4, 4])
      await stage.drain('a')
      expect(await stage.starts()).toEqual([5, 5, 5])
      expect(stage.handled).toEqual([...JOBS, '4', 'later', '6'])
      expect((await stage.site.read('jobs')).map(({ value }) => value)).toEqual(['later', '6'])
    },
  )

  it('JOB-01: an added partition, and a paused queue -> kept until it resumes', async () => {
    const stage = await Stage.start()
    const { site } = stage
    await stage.drain('a')
    await site.done(site.admin.createPartitions('jobs', 2))
    await stage.send(JOBS, 1)
    expect(await stage.starts(1)).toEqual([0])
    await stage.work('a')
    expect(await stage.starts(1)).toEqual([4])
    const setPaused = (value: string) =>
      site.done(site.admin.groups.alterConfigs({ group: 'a', set: { 'share.paused': value } }))
    await setPaused('true')
    await site.virtual.pass(2_000)
    await stage.send(JOBS, 1)
    expect(await stage.starts(1)).toEqual([4])
    await setPaused('false')
    expect(await stage.starts(1)).toEqual([8])
  })

  it('finished jobs within the retention -> kept; an open transaction -> deleted after its commit', async () => {
    const stage = await Stage.start({}, {})
    const { site } = stage
    await stage.send(JOBS)
    const commit = await site.done(holdTransaction(site.client, 'tx', [{ topic: 'jobs', value: 'open' }]))
    await stage.work('a')
    expect(await stage.starts()).toEqual([0])
    await stage.configure({ 'retention.ms': '1' })
    expect((await stage.starts())[0]).toBeLessThanOrEqual(4)
    await site.done(commit())
    expect(await stage.starts()).toEqual([6])
    expect(stage.handled).toEqual([...JOBS, 'open'])
  })

  it('more partitions than one request takes -> each stops at its own job', async () => {
    const stage = await Stage.start({}, { partitions: 202 })
    const partitions = Array.from({ length: 202 }, (_, i) => i)
    const jobs = partitions.map((partition) => ({ partition, value: partition % 3 === 0 ? 'later' : 'ok' }))
    await stage.site.done(stage.site.topic('jobs').sendAll(jobs))
    await stage.drain('a')
    await stage.configure({ 'retention.ms': '1' })
    await stage.starts()
    expect(partitions.map((i) => stage.logs(i)[0]!.logStartOffset)).toEqual(
      jobs.map(({ value }) => Number(value === 'ok')),
    )
  })

  it('JOB-02: the coordinator of the slower queue hangs, dies, and its successor cannot finish loading -> nothing is deleted', async () => {
    const stage = await Stage.start({ nodes: 3, settings: FIXED_LEADERS }, {})
    const { virtual } = stage.site
    await stage.send(JOBS)
    await stage.reset('a', 1)
    await stage.reset('b', 4)
    await stage.move('jobs', 0, [1])
    await stage.move(OFFSETS_TOPIC, 0, [1])
    await stage.move(OFFSETS_TOPIC, 1, [2, 3])
    await stage.configure({ 'retention.ms': '1' })
    expect(await stage.starts()).toEqual([1])
    const log = stage.logs(1, OFFSETS_TOPIC)[1]!
    const read = log.read.bind(log)
    const { promise: isReadable, resolve: allowReads } = deferred<void>()
    log.read = (range) => isReadable.then(() => read(range))
    stage.node(2).pause()
    await virtual.pass(1_500)
    stage.node(2).kill()
    await virtual.pass(10_000)
    expect(await stage.starts()).toEqual([1])
    expect(stage.node(1).server!.broker!.queueRetention.holds).toMatchObject([
      { error: expect.stringContaining('is loading') },
    ])
    expect(await stage.samples()).toEqual(['{topic="jobs",group="",reason="unknown"} 3'])
    allowReads()
    stage.node(2).start()
    await virtual.untilAllReady()
    expect(await stage.starts()).toEqual([1])
    await stage.drain('a')
    expect(await stage.starts()).toEqual([4])
  })

  it('JOB-03: an unclean election puts new jobs at finished offsets -> kept without a worker, and delivered', async () => {
    const configs = { 'unclean.leader.election.enable': 'true' }
    const stage = await Stage.start({ nodes: 3, settings: FIXED_LEADERS }, { configs })
    const { virtual } = stage.site
    await stage.move('jobs', 0, [2, 3])
    await stage.send(['shared'])
    await stage.drain('a')
    stage.node(3).kill()
    await stage.send(JOBS)
    await stage.drain('a')
    stage.node(2).kill()
    stage.node(3).start()
    await virtual.pass(20_000)
    await stage.send(['new', 'newer'])
    await stage.configure({ 'retention.ms': '1' })
    expect(await stage.starts()).toEqual([1])
    await stage.drain('a')
    expect(stage.handled).toEqual(['shared', ...JOBS, 'new', 'newer'])
    expect(await stage.starts()).toEqual([3])
  })

  it('JOB-05: the last queue is deleted -> a warning, until the records or the config go', async () => {
    const stage = await Stage.start()
    const { site } = stage
    await stage.drain('a')
    await stage.send(JOBS)
    await site.done(site.admin.queues.delete('a'))
    expect(await stage.starts()).toEqual([0])
    expect(await stage.warnings()).toEqual([expect.stringContaining('has none')])
    await site.done(site.admin.deleteRecords({ topic: 'jobs', partition: 0, before: 1 }))
    expect(await stage.samples()).toEqual(['{topic="jobs",group="",reason="no-queue"} 3'])
    await stage.configure({ [WAIT]: 'false' })
    expect(await stage.warnings()).toEqual([])
    expect(await stage.starts()).toEqual([4])
  })

  it.each([
    ['a reset', (stage: Stage) => stage.reset('a', 2).then(() => stage.site.virtual.pass(1_500))],
    ['a new queue', (stage: Stage) => stage.reset('b', 2).then(() => stage.site.virtual.pass(1_500))],
    ['a new worker, at once', (stage: Stage) => stage.work('b').then(() => stage.site.virtual.pass(300))],
  ])('%s between the poll and the deletion -> its jobs stay', async (_name, interfere) => {
    const stage = await Stage.start({ settings: { 'log.retention.check.interval.ms': 300_000 } })
    const { site } = stage
    await stage.send(['0', '1', 'later', '3'])
    await stage.reset('a', 4)
    const { queueRetention, registry } = stage.node(1).server!.broker!
    const role = [...registry.hostedPartitions].find(({ log }) => log === stage.logs()[0])!.leader!
    expect(await site.done(queueRetention.deletableBelow(role, 4))).toBe(4)
    await interfere(stage)
    expect(await site.done(queueRetention.deletableBelow(role, 4))).toBe(2)
  })

  it.each([
    ['the cluster', {}, 1],
    ['the cluster in place', { download: false }, 1],
    ['the topic', { topic: 'jobs' }, 1],
    ['the topic without its queues', { topic: 'jobs', groups: false }, 0],
  ])('a restore of %s -> retention stops at the restored progress', async (_name, options, start) => {
    const old = await Stage.start({ url: OLD }, {})
    await old.send(['0', 'later', '2', '3'])
    await old.drain('a')
    await old.reset('b', 4)
    await old.site.backUp()
    const stage = new Stage(await Site.start({ url: NEW, after: old.site }))
    const { site } = stage
    site.bucket(OLD).faults.delayMs = 400
    await site.restore({ from: OLD, ...options, configs: { 'retention.ms': '1' } })
    expect(await stage.starts()).toEqual([start])
    expect(site.image.metadataVersion).toBe(old.site.image.metadataVersion)
  })
})
