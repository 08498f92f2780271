import { describe, expect, it } from 'vitest'
import { json, text } from '../../../src/client/browser.ts'
import { HEALTHY_DISK } from '../../../src/testing/simulation/simulated-disk.ts'
import type { Stage } from '../../support/stage.ts'
import { imageOn } from '../recovery/operator.ts'
import {
  addStandby,
  COMPACTED,
  corruptLog,
  createJsonTopic,
  EAGER_CLEANUP,
  failOver,
  freezePoint,
  isOnDisk,
  large,
  leaderOf,
  logOn,
  recordsOf,
  SMALL_SEGMENTS,
  setStandbyBlocked,
  setStandbyLink,
  standbyReport,
  startRegions,
  stopNode,
  untilCopied,
  untilPoint,
  valuesOf,
} from './regions.ts'

type Topic = Awaited<ReturnType<typeof createJsonTopic>>

async function sendKeys(stage: Stage, topic: Topic, value: string, rounds = 3): Promise<void> {
  for (let i = 0; i < rounds; i++)
    for (const key of ['x', 'y', 'z']) await stage.done(topic.send(large(value), { key }))
}

async function tableOf(stage: Stage, topic: string): Promise<Record<string, unknown>> {
  const latest = new Map(
    (await recordsOf(stage, topic)).map(({ key, value }) => [key, (value as string | null)?.trim()]),
  )
  return Object.fromEntries([...latest].filter(([, value]) => value !== undefined))
}

function untilCompacted(stage: Stage, nodeId: number, topic: string, offset: number): Promise<number> {
  return stage.until(() => logOn(stage, nodeId, topic)!.compaction.level.cleanedBelow > offset)
}

describe('the point of a standby', () => {
  it('SBY-06: the leader compacts beyond it -> the recovered table is that of the point', async () => {
    const stage = await startRegions({ settings: EAGER_CLEANUP })
    const state = await createJsonTopic(stage, 'state', { configs: COMPACTED })
    await sendKeys(stage, state, 'old')
    await freezePoint(stage)
    await sendKeys(stage, state, 'new')
    await untilCompacted(stage, leaderOf(stage, 'state'), 'state', 12)
    await sendKeys(stage, state, 'newest', 1)
    await untilCopied(stage, 'state')
    await stage.pass(2_000)
    const { compactedBelow, level } = logOn(stage, 4, 'state')!.compaction
    expect(compactedBelow).toBeGreaterThan(9)
    expect(level.cleanedBelow).toBeGreaterThan(0)

    await failOver(stage)
    expect(await tableOf(stage, 'state')).toEqual({ x: 'old', y: 'old', z: 'old' })
  })

  it('SBY-06: the leader compacts beyond a cut before it is copied -> that cut never becomes the point', async () => {
    const stage = await startRegions({ settings: EAGER_CLEANUP })
    const { client } = stage
    const state = await createJsonTopic(stage, 'state', { configs: COMPACTED })
    await stage.done(client.admin.reassignPartitions([{ topic: 'state', partition: 0, replicas: [3, 2] }]))
    await stage.done(client.admin.electLeaders({ topic: 'state' }).catch(() => {}))
    await stage.until(() => leaderOf(stage, 'state') === 3)
    await stage.done(client.admin.quorum.transferController({ nodeId: 1 }).catch(() => {}))
    await untilPoint(stage)
    setStandbyBlocked(stage, true, [3])
    // Otherwise the records that the leader pushes would arrive later, as they were.
    stage.network.breakChannels('node-3', 'node-4')
    await sendKeys(stage, state, 'at the cut')
    await stage.until(() => standbyReport(stage)!.obstacle?.includes('Partition 0 of state') === true)
    await sendKeys(stage, state, 'later')
    await untilCompacted(stage, 3, 'state', 12)
    setStandbyBlocked(stage, false, [3])

    await stage.until(
      () => standbyReport(stage)!.obstacle?.includes('was compacted before it was copied') === true,
    )
    await untilPoint(stage)
    await failOver(stage)
    expect(await tableOf(stage, 'state')).toEqual({ x: 'later', y: 'later', z: 'later' })
  })

  it('SBY-06: the standby is away -> tombstones wait for it, and it keeps its point when it returns', async () => {
    const stage = await startRegions({ settings: EAGER_CLEANUP })
    const state = await createJsonTopic(stage, 'state', { configs: COMPACTED })
    await stage.done(state.send('a', { key: 'deleted' }))
    await untilPoint(stage)
    stage.kill(4)
    await stage.done(stage.client.producer().send({ topic: 'state', key: 'deleted', value: null }))
    await sendKeys(stage, state, 'a')
    await stage.pass(10_000)
    const removedBelow = () => logOn(stage, leaderOf(stage, 'state'), 'state')!.compaction.removedBelow
    expect(removedBelow()).toBe(0)

    await stage.start(4)
    await stage.until(() => removedBelow() > 1)
    expect(stage.events).not.toContain('standby-point-removed')
  })

  it('records are deleted in an idle partition -> the standby deletes them with its next point, and does not poll meanwhile', async () => {
    const stage = await startRegions()
    const orders = await createJsonTopic(stage, 'orders')
    for (const value of ['a', 'b']) await stage.done(orders.send(value))
    await freezePoint(stage)
    await stage.done(stage.client.admin.deleteRecords({ topic: 'orders', partition: 0, before: 1 }))
    await stage.pass(1_000)
    const { registry, image } = stage.node(4).server!.broker!
    const hosted = registry.find(registry.keyOf(image.topicIds.get('orders')!, 0))!
    expect([hosted.log.logStartOffset, hosted.follower!.logChanges.reportedLogStartOffset]).toEqual([0, 1])

    await untilPoint(stage)
    await stage.until(() => hosted.log.logStartOffset === 1, 2_000)
  })

  it('an erasure -> it is pending until the bytes have left the standby, and stays erased after a recovery', async () => {
    const settings = { 'log.cleaner.erase.max.lag.ms': 1_800_000, 'standby.point.interval.ms': 30_000 }
    const stage = await startRegions({ ordinary: 1, settings })
    const users = stage.client.topic('users', { key: text(), value: json() })
    await stage.done(
      users.create({ keyIndex: true, partitions: 1, configs: { 'file.delete.delay.ms': '0' } }),
    )
    await stage.done(users.append('ada', ['ada@example.com']))
    await stage.done(users.append('bob', ['bob@example.com']))
    await untilPoint(stage)
    await stopNode(stage, 2)
    await stage.done(users.erase('ada'))
    await stage.pass(1_000_000)
    const pending = async () => (await stage.done(users.erasureStatus('ada')))!.pending
    expect(await pending()).toMatchObject([{ brokerId: 2, reason: 'unreachable' }])
    expect(isOnDisk(stage, 2, 'ada@example.com')).toBe(true)

    await stage.start(2)
    expect(await pending()).toMatchObject([{ brokerId: 2, reason: 'scheduled' }])
    await stage.pass(90_000)
    expect(await pending()).toEqual([])
    expect([isOnDisk(stage, 2, 'ada@example.com'), isOnDisk(stage, 2, 'bob@example.com')]).toEqual([
      false,
      true,
    ])
    await failOver(stage)
    expect(await stage.done(users.get('ada'))).toBeNull()
    expect((await stage.done(users.get('bob')))?.value).toBe('bob@example.com')
  })

  it('the region is lost right after an erasure -> its record and its timer stay erased', async () => {
    const stage = await startRegions({ ordinary: 1 })
    const users = stage.client.topic('users', { key: text(), value: json() })
    await stage.done(users.create({ keyIndex: true, partitions: 1 }))
    for (const key of ['ada', 'bob']) {
      await stage.done(users.send('now', { key }))
      await stage.done(users.send('later', { key, delay: '5m' }))
    }
    await freezePoint(stage)
    await stage.done(users.erase('ada'))

    await failOver(stage)
    await stage.pass(310_000)
    const values = (await recordsOf(stage, 'users')).filter(({ value }) => value !== null)
    expect(values.map(({ key, value }) => [key, value])).toEqual([
      ['bob', 'now'],
      ['bob', 'later'],
    ])
  })

  it('the point cannot advance -> an erasure fails and names the standby, until that is stopped', async () => {
    const stage = await startRegions()
    const { client } = stage
    const users = client.topic('users', { key: text(), value: json() })
    await stage.done(users.create({ keyIndex: true, partitions: 1 }))
    await stage.done(client.admin.createTopic({ name: 'single', partitions: 3, replicationFactor: 1 }))
    await untilPoint(stage)
    await stopNode(stage, 3)
    await stage.pass(1_000)

    const failure = await stage.done(users.erase('ada').catch((error) => error))
    expect(failure.message).toMatch(/a recovery on standby 4 would bring it back/)
    await stopNode(stage, 4)
    await stage.done(users.erase('ada'))
  })

  it('the link to a standby falls silent -> an erasure waits only until that standby is fenced', async () => {
    const stage = await startRegions({ ordinary: 1 })
    const users = stage.client.topic('users', { key: text(), value: json() })
    await stage.done(users.create({ keyIndex: true, partitions: 1 }))
    await untilPoint(stage)
    setStandbyLink(stage, 1, { blocked: true })
    const outcomes: unknown[] = []
    users.erase('ada').then(
      (receipt) => outcomes.push(receipt),
      (error) => outcomes.push(error),
    )
    await stage.pass(5_000)
    expect(outcomes).toMatchObject([{ offset: 0 }])
  })

  it('a standby is down with the dead letter of an erased key -> the topic is deleted only after its return', async () => {
    const stage = await startRegions({ ordinary: 1, settings: { 'log.segment.delete.delay.ms': 0 } })
    const users = stage.client.topic('users', { value: text() })
    await stage.done(users.create({ keyIndex: true, partitions: 1 }))
    await stage.done(users.send('secret', { key: 'ada' }))
    const worker = users.work('mail', () => Promise.reject(new Error('no')), { retry: { attempts: 1 } })
    await stage.pass(10_000)
    await stage.done(worker.close())
    await untilPoint(stage)
    stage.kill(2)
    await stage.pass(5_000)
    await stage.done(users.erase('ada'))
    const remove = () => stage.done(stage.client.admin.deleteTopic('users'))
    await expect(remove()).rejects.toThrow('Standby 2 may have them')
    // A deletion that waits must leave no timer in a broker that stops.
    const waiting = stage.client.admin.deleteTopic('users', { timeoutMs: 5_000 }).catch(() => 'failed')
    await stage.pass(110)
    await stopNode(stage, 1)
    expect(await stage.done(waiting)).toBe('failed')
    // The broker has removed its own copy by now, and starts without a trace of it.
    stage.node(1).start()
    await expect(remove()).rejects.toThrow('Standby 2 may have them')
    const trimming = stage.client.admin.deleteRecords({ topic: 'users', partition: 0, before: 'end' })
    await expect(stage.done(trimming)).rejects.toThrow('Standby 2 may have them')
    await stage.start(2)
    await stage.pass(10_000)
    await remove()
    await untilPoint(stage)
    await failOver(stage)
    expect(await valuesOf(stage, 'dlq.users.mail')).toEqual([])
  })

  it('a standby copies the ended timer of an overdue erasure -> it removes it without another wait', async () => {
    const settings = { 'log.cleaner.erase.max.lag.ms': 1_800_000, 'log.segment.delete.delay.ms': 0 }
    const stage = await startRegions({ ordinary: 1, settings, startsStandbys: false })
    const users = stage.client.topic('users', { value: text() })
    await stage.done(users.create({ keyIndex: true, partitions: 1 }))
    await stage.done(users.send('kept', { key: 'bob', delay: '30d' }))
    await stage.done(users.send('secret', { key: 'ada', delay: '30d' }))
    await stage.done(users.erase('ada'))
    await stage.pass(1_300_000)
    await addStandby(stage)
    const pending = async () => (await stage.done(users.erasureStatus('ada')))!.pending
    await stage.pass(60_000)
    await pending()
    await stage.pass(60_000)
    expect([await pending(), isOnDisk(stage, 2, 'secret')]).toEqual([[], false])
  })

  it('SBY-07: the standby loses power, with flush.messages above 1 -> it has everything up to its point', async () => {
    const stage = await startRegions()
    const orders = await createJsonTopic(stage, 'orders', { configs: { 'flush.messages': '1000000' } })
    for (const value of ['a', 'b']) await stage.done(orders.send(value))
    await createJsonTopic(stage, 'empty', { partitions: 40 })
    await untilPoint(stage)
    for (const id of [1, 2, 3, 4]) stage.node(id).losePower()

    const { topics } = await failOver(stage)
    const outcomes = topics.flatMap(({ partitions }) => partitions.map(({ outcome }) => outcome))
    expect(new Set(outcomes)).toEqual(new Set(['at-point']))
    expect(await valuesOf(stage, 'orders')).toEqual(['a', 'b'])
  })

  it('SBY-07: an unclean election loses records of the point -> they are saved, and the next point lacks them', async () => {
    const stage = await startRegions()
    const { client } = stage
    const orders = await createJsonTopic(stage, 'orders', { configs: { 'min.insync.replicas': '1' } })
    await stage.done(client.admin.reassignPartitions([{ topic: 'orders', partition: 0, replicas: [2, 3] }]))
    await stage.done(orders.send('a'))
    stage.kill(3)
    await stage.done(orders.send('lost'))
    await untilPoint(stage)
    stage.kill(2)
    await stage.start(3)
    await stage.pass(10_000)
    const plans = await stage.done(client.admin.planUncleanElections({ topic: 'orders', replica: 3 }))
    await stage.done(client.admin.electUncleanLeaders(plans))
    await stage.until(() => stage.events.includes('log-truncated-below-high-watermark'))
    await stage.until(() => logOn(stage, 4, 'orders')!.logEndOffset === 1)
    expect(stage.events).not.toContain('standby-point-removed')
    expect(stage.events).toContain('log-tail-saved')

    await stage.done(orders.send('b'))
    await untilPoint(stage)
    await failOver(stage)
    expect(await valuesOf(stage, 'orders')).toEqual(['a', 'b'])
  })

  it('SBY-07: retention overtakes a standby that was away -> it keeps its point while it copies the log again', async () => {
    const stage = await startRegions({ settings: EAGER_CLEANUP })
    const orders = await createJsonTopic(stage, 'orders')
    await stage.done(orders.send('a'))
    await untilPoint(stage)
    stage.kill(4)
    for (const value of ['b', 'c']) await stage.done(orders.send(value))
    await stage.done(stage.client.admin.deleteRecords({ topic: 'orders', partition: 0, before: 2 }))
    stage.node(4).start()
    await stage.until(() => logOn(stage, 4, 'orders')?.logStartOffset === 2)

    await failOver(stage)
    expect(await valuesOf(stage, 'orders')).toEqual(['a'])
  })

  it('SBY-07: a log that was empty at the point is copied from a later start -> the point still holds', async () => {
    const stage = await startRegions({ ordinary: 1 })
    const orders = await createJsonTopic(stage, 'orders')
    await freezePoint(stage)
    setStandbyBlocked(stage, true)
    await stage.pass(15_000)
    for (const value of ['a', 'b']) await stage.done(orders.send(value))
    await stage.done(stage.client.admin.deleteRecords({ topic: 'orders', partition: 0, before: 1 }))
    setStandbyBlocked(stage, false)
    await stage.until(() => logOn(stage, 2, 'orders')?.flushedOffset === 2)
    expect(logOn(stage, 2, 'orders')!.localLogStartOffset).toBe(1)

    await failOver(stage)
    expect(await valuesOf(stage, 'orders')).toEqual([])
    expect(logOn(stage, 2, 'orders')!.logEndOffset).toBe(0)
  })

  it('SBY-07: a corrupt log of the standby is repaired from a compacted replica -> the point goes first', async () => {
    const stage = await startRegions({ settings: EAGER_CLEANUP })
    const orders = await createJsonTopic(stage, 'orders', { configs: SMALL_SEGMENTS })
    await sendKeys(stage, orders, 'a')
    await freezePoint(stage)
    const topicId = imageOn(stage, 1).topicIds.get('orders')!
    await stopNode(stage, 4)
    corruptLog(stage, 4, topicId)
    await stage.start(4)
    const read = logOn(stage, 4, 'orders')!.read({
      offset: 0,
      endOffset: 9,
      maxBytes: 1e6,
      atLeastOneBatch: true,
    })
    await stage.done(Promise.resolve(read).catch(() => {}))

    const { events } = stage
    await stage.until(() => events.includes('damage-repaired'))
    expect(events.slice(0, events.indexOf('damage-repaired'))).toContain('standby-point-removed')
    await untilPoint(stage)
  })

  it('the point cannot be written -> the status says so, and the next one is written', async () => {
    const stage = await startRegions()
    const { disk } = stage.node(4)
    disk.faults = { ...HEALTHY_DISK, full: true }
    await stage.pass(5_000)
    expect(standbyReport(stage)).toMatchObject({ obstacle: expect.stringMatching(/full|ENOSPC/) })
    expect(standbyReport(stage)!.pointAgeMs).toBeGreaterThan(4_000)
    disk.faults = HEALTHY_DISK
    await untilPoint(stage)
  })

  it('SBY-14: two standbys, backups and transactions on slow disks -> all of them progress', async () => {
    const settings = { 'remote.storage.url': 'memory://store', 'standby.point.interval.ms': 100 }
    const stage = await startRegions({ standbys: 2, settings })
    const { client } = stage
    const orders = await createJsonTopic(stage, 'orders', { partitions: 3 })
    for (const id of [1, 2, 3]) stage.node(id).disk.faults = { ...HEALTHY_DISK, latencyMultiplier: 200 }
    let [commits, isStopped] = [0, false]
    const writer = (async () => {
      for (; !isStopped; commits++) await client.transaction((tx) => orders.send(commits, { tx }))
    })()

    await stage.until(() => commits > 0, 120_000)
    for (let round = 0; round < 3; round++) {
      const before = commits
      expect((await stage.done(client.admin.backups.create(), 300_000)).status).toBe('complete')
      for (const id of [4, 5]) await untilPoint(stage, id)
      await stage.until(() => commits > before + 1, 30_000)
    }
    isStopped = true
    await stage.done(writer)
  })
})
