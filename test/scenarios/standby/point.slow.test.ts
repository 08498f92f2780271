import { describe, expect, it } from 'vitest'
import { json, text } from '../../../src/client/browser.ts'
import { HEALTHY_DISK } from '../../../src/testing/simulation/simulated-disk.ts'
import { imageOn } from '../recovery/operator.ts'
import { COMPACTED, EAGER_CLEANUP, large, Regions, SMALL_SEGMENTS } from './regions.ts'

type Topic = Awaited<ReturnType<Regions['topic']>>

async function sendKeys(regions: Regions, topic: Topic, value: string, rounds = 3): Promise<void> {
  for (let i = 0; i < rounds; i++)
    for (const key of ['x', 'y', 'z']) await regions.done(topic.send(large(value), { key }))
}

async function tableOf(regions: Regions, topic: string): Promise<Record<string, unknown>> {
  const latest = new Map(
    (await regions.records(topic)).map(({ key, value }) => [key, (value as string | null)?.trim()]),
  )
  return Object.fromEntries([...latest].filter(([, value]) => value !== undefined))
}

function untilCompacted(regions: Regions, nodeId: number, topic: string, offset: number): Promise<number> {
  return regions.stage.until(() => regions.logOn(nodeId, topic)!.compaction.level.cleanedBelow > offset)
}

describe('the point of a standby', () => {
  it('SBY-06: the leader compacts beyond it -> the recovered table is that of the point', async () => {
    const regions = await Regions.start({ settings: EAGER_CLEANUP })
    const state = await regions.topic('state', { configs: COMPACTED })
    await sendKeys(regions, state, 'old')
    await regions.freezePoint()
    await sendKeys(regions, state, 'new')
    await untilCompacted(regions, regions.leaderOf('state'), 'state', 12)
    await sendKeys(regions, state, 'newest', 1)
    await regions.untilCopied('state')
    await regions.stage.pass(2_000)
    const { compactedBelow, level } = regions.logOn(4, 'state')!.compaction
    expect(compactedBelow).toBeGreaterThan(9)
    expect(level.cleanedBelow).toBeGreaterThan(0)

    await regions.failOver()
    expect(await tableOf(regions, 'state')).toEqual({ x: 'old', y: 'old', z: 'old' })
  })

  it('SBY-06: the leader compacts beyond a cut before it is copied -> that cut never becomes the point', async () => {
    const regions = await Regions.start({ settings: EAGER_CLEANUP })
    const { client, stage } = regions
    const state = await regions.topic('state', { configs: COMPACTED })
    await regions.done(client.admin.reassignPartitions([{ topic: 'state', partition: 0, replicas: [3, 2] }]))
    await regions.done(client.admin.electLeaders({ topic: 'state' }).catch(() => {}))
    await stage.until(() => regions.leaderOf('state') === 3)
    await regions.done(client.admin.quorum.transferController({ nodeId: 1 }).catch(() => {}))
    await regions.untilPoint()
    regions.setBlocked(true, [3])
    // Otherwise the records that the leader pushes would arrive later, as they were.
    stage.network.breakChannels('node-3', 'node-4')
    await sendKeys(regions, state, 'at the cut')
    await stage.until(() => regions.report()!.obstacle?.includes('Partition 0 of state') === true)
    await sendKeys(regions, state, 'later')
    await untilCompacted(regions, 3, 'state', 12)
    regions.setBlocked(false, [3])

    await stage.until(
      () => regions.report()!.obstacle?.includes('was compacted before it was copied') === true,
    )
    await regions.untilPoint()
    await regions.failOver()
    expect(await tableOf(regions, 'state')).toEqual({ x: 'later', y: 'later', z: 'later' })
  })

  it('SBY-06: the standby is away -> tombstones wait for it, and it keeps its point when it returns', async () => {
    const regions = await Regions.start({ settings: EAGER_CLEANUP })
    const state = await regions.topic('state', { configs: COMPACTED })
    await regions.done(state.send('a', { key: 'deleted' }))
    await regions.untilPoint()
    regions.stage.kill(4)
    await regions.done(regions.client.producer().send({ topic: 'state', key: 'deleted', value: null }))
    await sendKeys(regions, state, 'a')
    await regions.stage.pass(10_000)
    const removedBelow = () => regions.logOn(regions.leaderOf('state'), 'state')!.compaction.removedBelow
    expect(removedBelow()).toBe(0)

    await regions.stage.start(4)
    await regions.stage.until(() => removedBelow() > 1)
    expect(regions.stage.events).not.toContain('standby-point-removed')
  })

  it('records are deleted in an idle partition -> the standby deletes them with its next point, and does not poll meanwhile', async () => {
    const regions = await Regions.start()
    const orders = await regions.topic('orders')
    for (const value of ['a', 'b']) await regions.done(orders.send(value))
    await regions.freezePoint()
    await regions.done(regions.client.admin.deleteRecords({ topic: 'orders', partition: 0, before: 1 }))
    await regions.stage.pass(1_000)
    const { registry, image } = regions.stage.node(4).server!.broker!
    const hosted = registry.find(registry.keyOf(image.topicIds.get('orders')!, 0))!
    expect([hosted.log.logStartOffset, hosted.follower!.logChanges.reportedLogStartOffset]).toEqual([0, 1])

    await regions.untilPoint()
    await regions.stage.until(() => hosted.log.logStartOffset === 1, 2_000)
  })

  it('an erasure -> it is pending until the bytes have left the standby, and stays erased after a recovery', async () => {
    const settings = { 'log.cleaner.erase.max.lag.ms': 1_800_000, 'standby.point.interval.ms': 30_000 }
    const regions = await Regions.start({ ordinary: 1, settings })
    const { stage } = regions
    const users = regions.client.topic('users', { key: text(), value: json() })
    await regions.done(
      users.create({ keyIndex: true, partitions: 1, configs: { 'file.delete.delay.ms': '0' } }),
    )
    await regions.done(users.append('ada', ['ada@example.com']))
    await regions.done(users.append('bob', ['bob@example.com']))
    await regions.untilPoint()
    await regions.stop(2)
    await regions.done(users.erase('ada'))
    await stage.pass(1_000_000)
    const pending = async () => (await regions.done(users.erasureStatus('ada')))!.pending
    expect(await pending()).toMatchObject([{ brokerId: 2, reason: 'unreachable' }])
    expect(regions.isOnDisk(2, 'ada@example.com')).toBe(true)

    await stage.start(2)
    expect(await pending()).toMatchObject([{ brokerId: 2, reason: 'scheduled' }])
    await stage.pass(90_000)
    expect(await pending()).toEqual([])
    expect([regions.isOnDisk(2, 'ada@example.com'), regions.isOnDisk(2, 'bob@example.com')]).toEqual([
      false,
      true,
    ])
    await regions.failOver()
    expect(await regions.done(users.get('ada'))).toBeNull()
    expect((await regions.done(users.get('bob')))?.value).toBe('bob@example.com')
  })

  it('the region is lost right after an erasure -> its record and its timer stay erased', async () => {
    const regions = await Regions.start({ ordinary: 1 })
    const users = regions.client.topic('users', { key: text(), value: json() })
    await regions.done(users.create({ keyIndex: true, partitions: 1 }))
    for (const key of ['ada', 'bob']) {
      await regions.done(users.send('now', { key }))
      await regions.done(users.send('later', { key, delay: '5m' }))
    }
    await regions.freezePoint()
    await regions.done(users.erase('ada'))

    await regions.failOver()
    await regions.stage.pass(310_000)
    const values = (await regions.records('users')).filter(({ value }) => value !== null)
    expect(values.map(({ key, value }) => [key, value])).toEqual([
      ['bob', 'now'],
      ['bob', 'later'],
    ])
  })

  it('the point cannot advance -> an erasure fails and names the standby, until that is stopped', async () => {
    const regions = await Regions.start()
    const { client, stage } = regions
    const users = client.topic('users', { key: text(), value: json() })
    await regions.done(users.create({ keyIndex: true, partitions: 1 }))
    await regions.done(client.admin.createTopic({ name: 'single', partitions: 3, replicationFactor: 1 }))
    await regions.untilPoint()
    await regions.stop(3)
    await stage.pass(1_000)

    const failure = await regions.done(users.erase('ada').catch((error) => error))
    expect(failure.message).toMatch(/a recovery on standby 4 would bring it back/)
    await regions.stop(4)
    await regions.done(users.erase('ada'))
  })

  it('the link to a standby falls silent -> an erasure waits only until that standby is fenced', async () => {
    const regions = await Regions.start({ ordinary: 1 })
    const users = regions.client.topic('users', { key: text(), value: json() })
    await regions.done(users.create({ keyIndex: true, partitions: 1 }))
    await regions.untilPoint()
    regions.setLink(1, { blocked: true })
    const outcomes: unknown[] = []
    users.erase('ada').then(
      (receipt) => outcomes.push(receipt),
      (error) => outcomes.push(error),
    )
    await regions.stage.pass(5_000)
    expect(outcomes).toMatchObject([{ offset: 0 }])
  })

  it('a standby is down with the dead letter of an erased key -> the topic is deleted only after its return', async () => {
    const regions = await Regions.start({ ordinary: 1, settings: { 'log.segment.delete.delay.ms': 0 } })
    const users = regions.client.topic('users', { value: text() })
    await regions.done(users.create({ keyIndex: true, partitions: 1 }))
    await regions.done(users.send('secret', { key: 'ada' }))
    const worker = users.work('mail', () => Promise.reject(new Error('no')), { retry: { attempts: 1 } })
    await regions.stage.pass(10_000)
    await regions.done(worker.close())
    await regions.untilPoint()
    regions.stage.kill(2)
    await regions.stage.pass(5_000)
    await regions.done(users.erase('ada'))
    const remove = () => regions.done(regions.client.admin.deleteTopic('users'))
    await expect(remove()).rejects.toThrow('Standby 2 may have them')
    // A deletion that waits must leave no timer in a broker that stops.
    const waiting = regions.client.admin.deleteTopic('users', { timeoutMs: 5_000 }).catch(() => 'failed')
    await regions.stage.pass(110)
    await regions.stop(1)
    expect(await regions.done(waiting)).toBe('failed')
    // The broker has removed its own copy by now, and starts without a trace of it.
    regions.stage.node(1).start()
    await expect(remove()).rejects.toThrow('Standby 2 may have them')
    const trimming = regions.client.admin.deleteRecords({ topic: 'users', partition: 0, before: 'end' })
    await expect(regions.done(trimming)).rejects.toThrow('Standby 2 may have them')
    await regions.stage.start(2)
    await regions.stage.pass(10_000)
    await remove()
    await regions.untilPoint()
    await regions.failOver()
    expect(await regions.values('dlq.users.mail')).toEqual([])
  })

  it('a standby copies the ended timer of an overdue erasure -> it removes it without another wait', async () => {
    const settings = { 'log.cleaner.erase.max.lag.ms': 1_800_000, 'log.segment.delete.delay.ms': 0 }
    const regions = await Regions.start({ ordinary: 1, settings, startsStandbys: false })
    const users = regions.client.topic('users', { value: text() })
    await regions.done(users.create({ keyIndex: true, partitions: 1 }))
    await regions.done(users.send('kept', { key: 'bob', delay: '30d' }))
    await regions.done(users.send('secret', { key: 'ada', delay: '30d' }))
    await regions.done(users.erase('ada'))
    await regions.stage.pass(1_300_000)
    await regions.addStandby()
    const pending = async () => (await regions.done(users.erasureStatus('ada')))!.pending
    await regions.stage.pass(60_000)
    await pending()
    await regions.stage.pass(60_000)
    expect([await pending(), regions.isOnDisk(2, 'secret')]).toEqual([[], false])
  })

  it('SBY-07: the standby loses power, with flush.messages above 1 -> it has everything up to its point', async () => {
    const regions = await Regions.start()
    const orders = await regions.topic('orders', { configs: { 'flush.messages': '1000000' } })
    for (const value of ['a', 'b']) await regions.done(orders.send(value))
    await regions.topic('empty', { partitions: 40 })
    await regions.untilPoint()
    for (const id of [1, 2, 3, 4]) regions.stage.node(id).losePower()

    const { topics } = await regions.failOver()
    const outcomes = topics.flatMap(({ partitions }) => partitions.map(({ outcome }) => outcome))
    expect(new Set(outcomes)).toEqual(new Set(['at-point']))
    expect(await regions.values('orders')).toEqual(['a', 'b'])
  })

  it('SBY-07: an unclean election loses records of the point -> they are saved, and the next point lacks them', async () => {
    const regions = await Regions.start()
    const { client, stage } = regions
    const orders = await regions.topic('orders', { configs: { 'min.insync.replicas': '1' } })
    await regions.done(client.admin.reassignPartitions([{ topic: 'orders', partition: 0, replicas: [2, 3] }]))
    await regions.done(orders.send('a'))
    stage.kill(3)
    await regions.done(orders.send('lost'))
    await regions.untilPoint()
    stage.kill(2)
    await stage.start(3)
    await stage.pass(10_000)
    const plans = await regions.done(client.admin.planUncleanElections({ topic: 'orders', replica: 3 }))
    await regions.done(client.admin.electUncleanLeaders(plans))
    await stage.until(() => stage.events.includes('log-truncated-below-high-watermark'))
    await stage.until(() => regions.logOn(4, 'orders')!.logEndOffset === 1)
    expect(stage.events).not.toContain('standby-point-removed')
    expect(stage.events).toContain('log-tail-saved')

    await regions.done(orders.send('b'))
    await regions.untilPoint()
    await regions.failOver()
    expect(await regions.values('orders')).toEqual(['a', 'b'])
  })

  it('SBY-07: retention overtakes a standby that was away -> it keeps its point while it copies the log again', async () => {
    const regions = await Regions.start({ settings: EAGER_CLEANUP })
    const orders = await regions.topic('orders')
    await regions.done(orders.send('a'))
    await regions.untilPoint()
    regions.stage.kill(4)
    for (const value of ['b', 'c']) await regions.done(orders.send(value))
    await regions.done(regions.client.admin.deleteRecords({ topic: 'orders', partition: 0, before: 2 }))
    regions.stage.node(4).start()
    await regions.stage.until(() => regions.logOn(4, 'orders')?.logStartOffset === 2)

    await regions.failOver()
    expect(await regions.values('orders')).toEqual(['a'])
  })

  it('SBY-07: a log that was empty at the point is copied from a later start -> the point still holds', async () => {
    const regions = await Regions.start({ ordinary: 1 })
    const orders = await regions.topic('orders')
    await regions.freezePoint()
    regions.setBlocked(true)
    await regions.stage.pass(15_000)
    for (const value of ['a', 'b']) await regions.done(orders.send(value))
    await regions.done(regions.client.admin.deleteRecords({ topic: 'orders', partition: 0, before: 1 }))
    regions.setBlocked(false)
    await regions.stage.until(() => regions.logOn(2, 'orders')?.flushedOffset === 2)
    expect(regions.logOn(2, 'orders')!.localLogStartOffset).toBe(1)

    await regions.failOver()
    expect(await regions.values('orders')).toEqual([])
    expect(regions.logOn(2, 'orders')!.logEndOffset).toBe(0)
  })

  it('SBY-07: a corrupt log of the standby is repaired from a compacted replica -> the point goes first', async () => {
    const regions = await Regions.start({ settings: EAGER_CLEANUP })
    const orders = await regions.topic('orders', { configs: SMALL_SEGMENTS })
    await sendKeys(regions, orders, 'a')
    await regions.freezePoint()
    const topicId = imageOn(regions.stage, 1).topicIds.get('orders')!
    await regions.stop(4)
    regions.corrupt(4, topicId)
    await regions.stage.start(4)
    const read = regions
      .logOn(4, 'orders')!
      .read({ offset: 0, endOffset: 9, maxBytes: 1e6, atLeastOneBatch: true })
    await regions.done(Promise.resolve(read).catch(() => {}))

    const { events } = regions.stage
    await regions.stage.until(() => events.includes('damage-repaired'))
    expect(events.slice(0, events.indexOf('damage-repaired'))).toContain('standby-point-removed')
    await regions.untilPoint()
  })

  it('the point cannot be written -> the status says so, and the next one is written', async () => {
    const regions = await Regions.start()
    const { disk } = regions.stage.node(4)
    disk.faults = { ...HEALTHY_DISK, full: true }
    await regions.stage.pass(5_000)
    expect(regions.report()).toMatchObject({ obstacle: expect.stringMatching(/full|ENOSPC/) })
    expect(regions.report()!.pointAgeMs).toBeGreaterThan(4_000)
    disk.faults = HEALTHY_DISK
    await regions.untilPoint()
  })

  it('SBY-14: two standbys, backups and transactions on slow disks -> all of them progress', async () => {
    const settings = { 'remote.storage.url': 'memory://store', 'standby.point.interval.ms': 100 }
    const regions = await Regions.start({ standbys: 2, settings })
    const { client, stage } = regions
    const orders = await regions.topic('orders', { partitions: 3 })
    for (const id of [1, 2, 3]) stage.node(id).disk.faults = { ...HEALTHY_DISK, latencyMultiplier: 200 }
    let [commits, isStopped] = [0, false]
    const writer = (async () => {
      for (; !isStopped; commits++) await client.transaction((tx) => orders.send(commits, { tx }))
    })()

    await regions.stage.until(() => commits > 0, 120_000)
    for (let round = 0; round < 3; round++) {
      const before = commits
      expect((await regions.done(client.admin.backups.create(), 300_000)).status).toBe('complete')
      for (const id of [4, 5]) await regions.untilPoint(id)
      await regions.stage.until(() => commits > before + 1, 30_000)
    }
    isStopped = true
    await regions.done(writer)
  })
})
