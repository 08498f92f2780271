import { describe, expect, it } from 'vitest'
import { text } from '../../../src/client/browser.ts'
import { HEALTHY_DISK } from '../../../src/testing/simulation/simulated-disk.ts'
import type { Stage } from '../../support/stage.ts'
import { electAll, imageOn, replaceDisks } from '../recovery/operator.ts'
import {
  addStandby,
  corruptLog,
  createJsonTopic,
  large,
  leaderOf,
  logOn,
  setStandbyBlocked,
  setStandbyLink,
  standbyReport,
  standbyStatus,
  startRegions,
  stopNode,
  uncopied,
  untilPoint,
  valuesOf,
} from './regions.ts'

describe('the role of a standby', () => {
  it.each(['up', 'down'])(
    'SBY-01: topics and partitions appear in every way while it is %s -> it copies them all',
    async (state) => {
      const stage = await startRegions({ startsStandbys: false })
      const { client } = stage
      const earlier = await createJsonTopic(stage, 'earlier')
      await stage.done(earlier.send('a'))
      const epochs = () =>
        imageOn(stage, 1).topics.get(imageOn(stage, 1).topicIds.get('earlier')!)!.partitions
      const before = epochs()
      await addStandby(stage)
      expect(epochs()).toBe(before)
      if (state === 'down') stage.kill(4)

      await stage.done(client.admin.createPartitions('earlier', 2))
      await stage.done(earlier.send('b', { partition: 1 }))
      await stage.done((await createJsonTopic(stage, 'later')).send('c'))
      await stage.done(earlier.send('timer', { delay: '1h' }))
      await stage.done(client.transaction((tx) => earlier.send('d', { tx })))
      const fail = () => Promise.reject(new Error('no'))
      const worker = earlier.work('workers', fail, { retry: { attempts: 1 } })
      await stage.until(() => (logOn(stage, 1, 'dlq.earlier.workers')?.logEndOffset ?? 0) > 0)
      await stage.done(worker.close())
      if (state === 'down') await stage.start(4)

      await untilPoint(stage)
      await stage.until(() => uncopied(stage).length === 0)
      const internal = ['__consumer_offsets', '__transaction_state', '__vltava_timers']
      const names = [...imageOn(stage, 4).topicIds.keys()]
      expect(names).toEqual(expect.arrayContaining([...internal, 'earlier', 'later', 'dlq.earlier.workers']))
    },
  )

  it('SBY-01: a partition has no leader -> the point grows old, and the status names the partition', async () => {
    const stage = await startRegions()
    const { admin } = stage.client
    await stage.done(admin.createTopic({ name: 'single', partitions: 3, replicationFactor: 1 }))
    await untilPoint(stage)
    const partition = [0, 1, 2].find((index) => leaderOf(stage, 'single', index) === 3)
    stage.kill(3)
    await stage.pass(20_000)
    const status = await standbyStatus(stage)
    expect(status.pointAgeMs).toBeGreaterThan(19_000)
    expect(status.obstacle).toContain(`Partition ${partition} of single has no leader`)

    await stage.start(3)
    await untilPoint(stage)
    expect(standbyReport(stage)!.obstacle).toBeNull()
  })

  it('SBY-02: drains, balances, elections and a new disk -> it never leads, votes or joins an ISR', async () => {
    const stage = await startRegions()
    const { admin } = stage.client
    const configs = { 'unclean.leader.election.enable': 'true' }
    await stage.done(admin.createTopic({ name: 'orders', partitions: 3, replicationFactor: 1, configs }))
    const refused = (work: Promise<unknown>) => expect(stage.done(work)).rejects

    await refused(admin.createTopic({ name: 'four', replicationFactor: 4 })).toThrow('4 (standby)')
    await refused(admin.quorum.addVoter({ nodeId: 4 })).toThrow('never votes')
    await refused(admin.brokers.uncordon({ broker: 4 })).toThrow('is a standby')
    const [moved] = await stage.done(
      admin.reassignPartitions([{ topic: 'orders', partition: 0, replicas: [4] }]),
    )
    expect(moved!.error?.message).toContain('is a standby')
    await stage.done(admin.brokers.drain({ broker: 2 }))
    await stage.done(admin.brokers.uncordon({ broker: 2 }))
    await stage.done(admin.cluster.balance())
    stage.kill(4)
    await replaceDisks(stage, 4)
    await untilPoint(stage)
    stage.kill(3)
    await stage.pass(15_000)
    await electAll(stage)

    const { voters, topics } = imageOn(stage, 1)
    expect(voters.map(({ nodeId }) => nodeId)).toEqual([1, 2, 3])
    const partitions = [...topics.values()].flatMap((topic) => topic.partitions)
    expect(partitions.filter(({ leader }) => leader === null)).toHaveLength(1)
    expect(partitions.flatMap(({ replicas }) => replicas)).not.toContain(4)
  })

  it.each(['a cut link', 'a stalled link', 'a full disk', 'a stopped process'])(
    'SBY-03: %s -> writes, transactions, deletions and new topics take as long as without it',
    async (fault) => {
      const measure = async (stage: Stage): Promise<number> => {
        const { client } = stage
        let slowestMs = 0
        const timed = async (work: Promise<unknown>): Promise<void> => {
          const startMs = stage.nowMs
          await stage.done(work)
          slowestMs = Math.max(slowestMs, stage.nowMs - startMs)
        }
        const orders = client.topic('orders', { value: text() })
        for (let i = 0; i < 40; i++) {
          await timed(orders.send('a'.repeat(200_000)))
          await timed(client.transaction((tx) => orders.send('b', { tx })))
          if (i % 10 === 0) await timed(client.admin.createTopic({ name: `topic-${i}`, partitions: 1 }))
          await stage.pass(250)
        }
        await timed(client.admin.deleteRecords({ topic: 'orders', partition: 0, before: 'end' }))
        return slowestMs
      }
      const prepared = async (startsStandbys: boolean): Promise<Stage> => {
        const stage = await startRegions({ startsStandbys })
        const orders = await createJsonTopic(stage, 'orders')
        await stage.done(stage.client.transaction((tx) => orders.send('first', { tx })))
        return stage
      }
      const aloneMs = await measure(await prepared(false))
      const stage = await prepared(true)
      if (fault === 'a cut link') setStandbyBlocked(stage, true)
      else if (fault === 'a stalled link')
        for (const id of [1, 2, 3]) setStandbyLink(stage, id, { bytesPerMs: 1 })
      else if (fault === 'a full disk')
        stage.node(4).disk.faults = { ...HEALTHY_DISK, isFullForSegmentWrites: true }
      else stage.node(4).pause()

      // Virtual time. One trip across the link would add 100 ms.
      expect(await measure(stage)).toBeLessThan(aloneMs + 40)
    },
  )

  it('SBY-03: it has the lowest id -> an ordinary broker takes the cuts', async () => {
    const stage = await startRegions({ startsStandbys: false })
    const { client } = stage
    await stage.done(client.admin.quorum.removeVoter({ nodeId: 1 }))
    await stage.done(client.admin.standbys.add({ nodeId: 1 }))
    await untilPoint(stage, 1)
    const cutsOn = (id: number) => stage.node(id).server!.broker!.tasks.monitor.totals.has('standby-cut')
    expect([1, 2, 3].filter(cutsOn)).toEqual([2])
  })

  it('a throttle for reassignments -> it limits the first copy, and nothing afterwards', async () => {
    const settings = { 'follower.replication.throttled.rate': 20_000 }
    const stage = await startRegions({ startsStandbys: false, settings })
    const orders = await createJsonTopic(stage, 'orders')
    const timeToCopy = async (copy: () => Promise<void>): Promise<number> => {
      for (let i = 0; i < 60; i++) await stage.done(orders.send(large('a')))
      const startMs = stage.nowMs
      await copy()
      return stage.nowMs - startMs
    }
    expect(await timeToCopy(() => addStandby(stage))).toBeGreaterThan(10_000)
    expect(await timeToCopy(() => untilPoint(stage))).toBeLessThan(2_000)
  })

  it('a removed standby returns -> it stays out until it is added again with an empty disk', async () => {
    const stage = await startRegions()
    const { standbys } = stage.client.admin
    await expect(stage.done(standbys.remove({ nodeId: 4 }))).rejects.toThrow('Stop it first')
    stage.kill(4)
    await stage.pass(10_000)
    await stage.done(standbys.remove({ nodeId: 4 }))
    stage.node(4).start()
    await stage.pass(20_000)
    expect([...imageOn(stage, 1).brokers.keys()].sort((a, b) => a - b)).toEqual([1, 2, 3])
    expect(imageOn(stage, 1).voters).toHaveLength(3)

    await stage.done(standbys.add({ nodeId: 4 }))
    await stage.pass(20_000)
    expect(imageOn(stage, 1).brokers.has(4)).toBe(false)
    stage.kill(4)
    stage.node(4).wipeDisk()
    await stage.start(4)
    await untilPoint(stage)
  })

  it('a node without the controller role -> it gets no point, and says why', async () => {
    const stage = await startRegions({ startsStandbys: false })
    stage.node(4).settings = {}
    await stage.done(stage.client.admin.standbys.add({ nodeId: 4 }))
    await stage.start(4)
    await stage.pass(3_000)
    expect(await standbyStatus(stage)).toMatchObject({
      pointAgeMs: null,
      obstacle: expect.stringContaining('--peers'),
    })
  })

  it('the only replica is corrupt -> it is repaired from the standby', async () => {
    const stage = await startRegions({ ordinary: 1 })
    const orders = await createJsonTopic(stage, 'orders', { configs: { 'segment.bytes': '16384' } })
    const values = ['a', 'b', 'c', 'd', 'e'].map(large)
    for (const value of values) await stage.done(orders.send(value))
    await untilPoint(stage)
    const topicId = imageOn(stage, 1).topicIds.get('orders')!
    await stopNode(stage, 1)
    corruptLog(stage, 1, topicId)
    await stage.start(1)

    expect(await valuesOf(stage, 'orders')).toEqual(values)
    expect(stage.events).toContain('damage-repaired')
  })
})
