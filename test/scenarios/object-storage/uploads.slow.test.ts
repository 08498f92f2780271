// Uploads, retention and deletions of a tiered partition, with faults of the store and of its leaders, on virtual time.
import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { ControllerChannel } from '../../../src/broker/cluster/controller-channel.ts'
import { VltavaError } from '../../../src/model/errors.ts'
import { emptyRange } from '../../../src/model/object-storage/remote-log.ts'
import { lines } from '../../support/stage.ts'
import { CONFIGS, large, PAUSED, started } from './tiered-partition.ts'

const ONLY_BY_SIZE = { 'remote.log.upload.interval.ms': 3_600_000 }
const RESUMED = { 'remote.log.copy.disable': 'false' }

describe('uploads', () => {
  it('OBJ-06: by size, across an election -> objects ignore segment borders, and only uploaded segments go', async () => {
    const { stage, topic, range, untilLocalStart, elect, untilUploaded } = await started({}, ONLY_BY_SIZE)
    await topic.send(large('a', 10))
    await untilLocalStart(6)
    await stage.pass(2_000)
    expect(range()).toMatchObject({ startOffset: 0, endOffset: 8, objectCount: 2 })
    await elect(3)
    await untilUploaded(10)
    await untilLocalStart(10)
    expect(await topic.readAll()).toEqual(large('a', 10))
  })

  it('steady writes, no upload interval and a sparse index -> one small object per check', async () => {
    const { stage, topic, range } = await started(
      { 'segment.bytes': '1000000', 'index.interval.bytes': '1000000', 'local.retention.bytes': '-1' },
      { 'remote.log.upload.interval.ms': 0, 'remote.log.object.bytes': 15_000 },
    )
    const startMs = stage.nowMs
    await topic.send([...large('a', 3), ...lines('b', 150)])
    expect(range().objectCount).toBeGreaterThan(1)
    expect(range().objectCount).toBeLessThanOrEqual(2 + (stage.nowMs - startMs) / 100)
  })

  it('OBJ-01: leaders A, B, A, and the first PUT lands last -> it has its own key, and is collected', async () => {
    const { stage, topic, keys, holdPut, elect, untilLocalStart } = await started()
    await topic.send(['a'])
    const release = await holdPut('.log')
    await topic.send(['b'])
    await elect(3)
    await elect(2)
    await untilLocalStart(2)
    const committed = keys('.log')
    release()
    await stage.until(() => keys('.log').length > committed.length)
    await stage.until(() => keys().length === 3)
    expect(committed).toContain(keys('.log')[0])
    expect(await topic.readAll()).toEqual(['a', 'b'])
  })

  it('OBJ-02: a commit is lost, and then the response to its retry -> one upload and one entry', async () => {
    const { stage, topic, bucket, keys, untilLocalStart } = await started()
    const request = Reflect.get(ControllerChannel.prototype, 'request')
    let attempts = 0
    const spy = vi.spyOn(ControllerChannel.prototype, 'request')
    onTestFinished(() => spy.mockRestore())
    spy.mockImplementation(async function (this: ControllerChannel, ...call) {
      if (call[0].name !== 'commit-remote-log') return await request.apply(this, call)
      if (++attempts > 1) await request.apply(this, call)
      throw new VltavaError('CONNECTION_LOST')
    })
    await topic.send(['a'])
    await stage.until(() => attempts === 1)
    const { put } = bucket.requests
    await untilLocalStart(1)
    await stage.pass(5_000)
    expect([attempts, bucket.requests.put, keys().length]).toEqual([2, put, 3])
    expect(topic.image.remoteLog).toMatchObject({ version: 1, range: { objectCount: 1 } })
    expect(await topic.readAll()).toEqual(['a'])
  })

  it.each(['.log', '.index', '.manifest'])(
    'OBJ-03: both replicas crash at the PUT of the %s, then silence -> uploaded',
    async (suffix) => {
      const { stage, topic, replicas, keys, holdPut, untilLocalStart } = await started()
      await topic.send(['a'])
      const release = await holdPut(suffix)
      for (const node of replicas) node.losePower()
      release()
      for (const node of replicas) node.start()
      await untilLocalStart(1)
      await stage.until(() => keys().length === 3)
      expect(await topic.readAll()).toEqual(['a'])
    },
  )

  it('OBJ-10: paused during an upload -> its objects are collected; resumed -> no gap', async () => {
    const { stage, topic, keys, stats, holdPut, configure, localStarts, untilLocalStart } = await started()
    await topic.send(['a'])
    const release = await holdPut('.manifest')
    await configure(PAUSED)
    release()
    await stage.until(() => keys().length === 0)
    expect(localStarts()).toEqual([0, 0])
    expect(stats()).toMatchObject({ uploadedObjects: 0, overdueMs: 0 })
    await configure(RESUMED)
    await untilLocalStart(1)
    expect(await topic.readAll()).toEqual(['a'])
  })

  it('OBJ-18: a topic that was compacted -> its removed offsets go along; compacted again only without objects', async () => {
    const compacted = { 'cleanup.policy': 'compact', 'remote.storage.enable': 'false' }
    const { stage, topic, client, leader, range, configure, untilLocalStart } = await started(compacted)
    const producer = client.producer()
    for (const [i, value] of large('a', 20).entries())
      await stage.done(producer.send({ topic: 't', key: i % 3 === 1 ? `${i}` : 'same', value }))
    await stage.until(() => leader().log.compaction.compactedBelow > 0)
    await configure({ 'cleanup.policy': 'delete' })
    await stage.pass(1_000)
    const kept = await topic.readAll()
    expect(kept.length).toBeLessThan(20)
    await configure({ 'remote.storage.enable': 'true' })
    await untilLocalStart(20)
    expect(await topic.readAll()).toEqual(kept)
    await expect(configure({ 'cleanup.policy': 'compact' })).rejects.toThrow(/both tiered and compacted/)
    await configure({ ...compacted, 'remote.log.delete.on.disable': 'true' })
    expect(range().manifest).toBeNull()
  })

  it("OBJ-20: a flipped bit on the leader's disk -> not uploaded until a replica has repaired it", async () => {
    const { stage, topic, replicas, leader, keys, configure, untilLocalStart } = await started(PAUSED, {
      'log.tail.cache.bytes': 0,
    })
    await topic.send(large('a', 7))
    await stage.done(leader().log.syncSegments())
    replicas[1].kill()
    expect(
      replicas[0].disk.fileSystem.flip(`/data/topics/${topic.id}/0/${'0'.repeat(20)}.log`, 7_000, 1),
    ).toBe(true)
    await configure(RESUMED)
    await stage.pass(3_000)
    expect(stage.events).toContain('remote-upload-failed')
    expect(keys()).toEqual([])
    replicas[1].start()
    await untilLocalStart(7)
    expect(await topic.readAll()).toEqual(large('a', 7))
  })

  it('the index of the last object is lost -> reported, and uploads go on', async () => {
    const { stage, topic, bucket, keys, untilUploaded } = await started()
    await topic.send(['a'])
    await untilUploaded(1)
    bucket.remove(keys('.index')[0]!)
    await topic.send(['b'])
    await untilUploaded(2)
    expect(stage.events).toContain('remote-producer-state-lost')
  })

  it('OBJ-21: a long outage with small disks -> DISK_FULL and a visible lag, and then no gap', async () => {
    const { stage, topic, client, bucket, replicas, stats, localStarts, untilLocalStart } = await started()
    await topic.send(['a'])
    await untilLocalStart(1)
    const uploadProblems = () =>
      replicas.map((node) =>
        node.server!.broker!.featureProblems.filter(({ code }) => code === 'uploads-failing'),
      )
    expect(uploadProblems()).toEqual([[], []])
    bucket.faults.outage = 'down'
    await topic.send(large('b', 40))
    for (const {
      disk: { fileSystem },
    } of replicas) {
      const { totalBytes, availableBytes } = await stage.done(fileSystem.space('/data'))
      fileSystem.capacityBytes = Math.ceil((totalBytes - availableBytes) / 0.97)
    }
    await stage.pass(31_000)
    const { errors } = await topic.send(['refused'], { deliveryTimeoutMs: 2_000 })
    expect(errors[0]?.message).toContain('DISK_FULL')
    expect(localStarts()).toEqual([1, 1])
    // If the leader notices its full disk first, it hands the partition over.
    const problem = { topics: ['t'], message: expect.stringContaining('memory://store') }
    expect(uploadProblems()).toMatchObject(
      replicas.map(({ id }) => (id === topic.image.leader ? [problem] : [])),
    )
    expect(stats().lagBytes).toBeGreaterThan(200_000)
    expect(stats().overdueMs).toBeGreaterThan(0)
    const create = (name: string) => stage.done(client.admin.createTopic({ name, configs: CONFIGS }))
    await expect(create('new')).rejects.toThrow(/needs a working object store/)
    await expect(create('t')).rejects.toMatchObject({ code: 'TOPIC_ALREADY_EXISTS' })

    bucket.heal()
    await untilLocalStart(41)
    expect(uploadProblems()).toEqual([[], []])
    expect(stats()).toMatchObject({ lagBytes: 0, lagMs: 0 })
    await topic.send(['c'])
    expect(await topic.readAll()).toEqual(['a', ...large('b', 40), 'c'])
  })

  it('OBJ-21: off and on again -> the log goes on from its local start, without a gap', async () => {
    const { stage, topic, range, keys, configure, untilLocalStart } = await started({}, ONLY_BY_SIZE)
    await topic.send(large('a', 10))
    await untilLocalStart(6)
    await configure({ 'remote.storage.enable': 'false', 'remote.log.delete.on.disable': 'true' })
    await topic.send(large('b', 4))
    await stage.until(() => keys().length === 0)
    await configure({ 'remote.storage.enable': 'true' })
    await untilLocalStart(14)
    expect(range()).toMatchObject({ startOffset: 6, endOffset: 14 })
    expect(await topic.readAll()).toEqual([...large('a', 10).slice(6), ...large('b', 4)])
  })

  it('OBJ-27: a backlog and a rate limit -> uploaded at that rate', async () => {
    const { stage, topic, range, configure } = await started(PAUSED, {
      'remote.log.manager.copy.max.bytes.per.second': 20_000,
    })
    await topic.send(large('a', 20))
    await configure(RESUMED)
    await stage.pass(3_700)
    expect(range().objectCount).toBe(3)
  })
})

describe('retention over both tiers', () => {
  it('by time -> records leave the disks, and later the log and the store', async () => {
    const configs = { 'local.retention.bytes': '-2', 'local.retention.ms': '3000', 'retention.ms': '8000' }
    const { stage, topic, range, keys, localStarts, untilUploaded, untilLocalStart } = await started(configs)
    await topic.send(['a'])
    await untilUploaded(1)
    await stage.pass(500)
    expect(localStarts()).toEqual([0, 0])
    await untilLocalStart(1)
    await topic.send(['b'])
    expect(await topic.readAll()).toEqual(['a', 'b'])
    await stage.until(() => range().startOffset === 1)
    expect(await topic.readAll()).toEqual(['b'])
    await stage.until(() => keys().length === 0)
    expect(range()).toEqual(emptyRange(2))
  })
})

describe('DeleteRecords', () => {
  it('inside a batch that is being uploaded -> does not wait, and the records do not come back', async () => {
    const { stage, topic, client, holdPut, deleteBefore, untilLocalStart, elect } = await started()
    const producer = client.producer({ lingerMs: 50 })
    await stage.done(Promise.all(lines('a', 3).map((value) => producer.send({ topic: 't', value }))))
    const release = await holdPut('.manifest')
    expect(await deleteBefore(2)).toEqual({ logStartOffset: 2 })
    release()
    await untilLocalStart(3)
    await elect(3)
    expect(await topic.readAll()).toEqual(['a 2'])
  })

  it('while the store is down -> refused with the reason if objects stay, and done if none does', async () => {
    const { topic, bucket, deleteBefore, untilLocalStart } = await started()
    await topic.send(large('a', 8))
    await untilLocalStart(8)
    bucket.faults.outage = 'down'
    await topic.send(['b', 'c'])
    await expect(deleteBefore(5)).rejects.toThrow(/memory:\/\/store/)
    expect(await deleteBefore(9)).toEqual({ logStartOffset: 9 })
    expect(await topic.readAll()).toEqual(['c'])
  })

  it('more often than an upload takes -> uploads still finish', async () => {
    const { stage, topic, bucket, stats, deleteBefore } = await started({ 'segment.bytes': '1000000' })
    bucket.faults.delayMs = 300
    await topic.send(lines('a', 20))
    for (let offset = 1; offset <= 12; offset++) {
      await stage.pass(300)
      await deleteBefore(offset)
    }
    expect(stats().uploadedObjects).toBe(1)
    expect(await topic.readAll()).toEqual(lines('a', 20).slice(12))
  })
})
