import { describe, expect, it } from 'vitest'
import { text } from '../../../src/client/browser.ts'
import { HEALTHY_DISK } from '../../../src/testing/simulation/simulated-disk.ts'
import { electAll, imageOn, replaceDisks } from '../recovery/operator.ts'
import { large, Regions } from './regions.ts'

describe('the role of a standby', () => {
  it.each(['up', 'down'])(
    'SBY-01: topics and partitions appear in every way while it is %s -> it copies them all',
    async (state) => {
      const regions = await Regions.start({ startsStandbys: false })
      const { client, stage } = regions
      const earlier = await regions.topic('earlier')
      await regions.done(earlier.send('a'))
      const epochs = () =>
        imageOn(stage, 1).topics.get(imageOn(stage, 1).topicIds.get('earlier')!)!.partitions
      const before = epochs()
      await regions.addStandby()
      expect(epochs()).toBe(before)
      if (state === 'down') stage.kill(4)

      await regions.done(client.admin.createPartitions('earlier', 2))
      await regions.done(earlier.send('b', { partition: 1 }))
      await regions.done((await regions.topic('later')).send('c'))
      await regions.done(earlier.send('timer', { delay: '1h' }))
      await regions.done(client.transaction((tx) => earlier.send('d', { tx })))
      const fail = () => Promise.reject(new Error('no'))
      const worker = earlier.work('workers', fail, { retry: { attempts: 1 } })
      await stage.until(() => (regions.logOn(1, 'dlq.earlier.workers')?.logEndOffset ?? 0) > 0)
      await regions.done(worker.close())
      if (state === 'down') await stage.start(4)

      await regions.untilPoint()
      await stage.until(() => regions.uncopied().length === 0)
      const internal = ['__consumer_offsets', '__transaction_state', '__vltava_timers']
      const names = [...imageOn(stage, 4).topicIds.keys()]
      expect(names).toEqual(expect.arrayContaining([...internal, 'earlier', 'later', 'dlq.earlier.workers']))
    },
  )

  it('SBY-01: a partition has no leader -> the point grows old, and the status names the partition', async () => {
    const regions = await Regions.start()
    const { admin } = regions.client
    await regions.done(admin.createTopic({ name: 'single', partitions: 3, replicationFactor: 1 }))
    await regions.untilPoint()
    const partition = [0, 1, 2].find((index) => regions.leaderOf('single', index) === 3)
    regions.stage.kill(3)
    await regions.stage.pass(20_000)
    const status = await regions.status()
    expect(status.pointAgeMs).toBeGreaterThan(19_000)
    expect(status.obstacle).toContain(`Partition ${partition} of single has no leader`)

    await regions.stage.start(3)
    await regions.untilPoint()
    expect(regions.report()!.obstacle).toBeNull()
  })

  it('SBY-02: drains, balances, elections and a new disk -> it never leads, votes or joins an ISR', async () => {
    const regions = await Regions.start()
    const { stage } = regions
    const { admin } = regions.client
    const configs = { 'unclean.leader.election.enable': 'true' }
    await regions.done(admin.createTopic({ name: 'orders', partitions: 3, replicationFactor: 1, configs }))
    const refused = (work: Promise<unknown>) => expect(regions.done(work)).rejects

    await refused(admin.createTopic({ name: 'four', replicationFactor: 4 })).toThrow('4 (standby)')
    await refused(admin.quorum.addVoter({ nodeId: 4 })).toThrow('never votes')
    await refused(admin.brokers.uncordon({ broker: 4 })).toThrow('is a standby')
    const [moved] = await regions.done(
      admin.reassignPartitions([{ topic: 'orders', partition: 0, replicas: [4] }]),
    )
    expect(moved!.error?.message).toContain('is a standby')
    await regions.done(admin.brokers.drain({ broker: 2 }))
    await regions.done(admin.brokers.uncordon({ broker: 2 }))
    await regions.done(admin.cluster.balance())
    stage.kill(4)
    await replaceDisks(stage, 4)
    await regions.untilPoint()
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
      const measure = async (regions: Regions): Promise<number> => {
        const { client, stage } = regions
        let slowestMs = 0
        const timed = async (work: Promise<unknown>): Promise<void> => {
          const startMs = stage.nowMs
          await regions.done(work)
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
      const prepared = async (startsStandbys: boolean): Promise<Regions> => {
        const regions = await Regions.start({ startsStandbys })
        const orders = await regions.topic('orders')
        await regions.done(regions.client.transaction((tx) => orders.send('first', { tx })))
        return regions
      }
      const aloneMs = await measure(await prepared(false))
      const regions = await prepared(true)
      if (fault === 'a cut link') regions.setBlocked(true)
      else if (fault === 'a stalled link') for (const id of [1, 2, 3]) regions.setLink(id, { bytesPerMs: 1 })
      else if (fault === 'a full disk')
        regions.stage.node(4).disk.faults = { ...HEALTHY_DISK, isFullForSegmentWrites: true }
      else regions.stage.node(4).pause()

      // Virtual time. One trip across the link would add 100 ms.
      expect(await measure(regions)).toBeLessThan(aloneMs + 40)
    },
  )

  it('SBY-03: it has the lowest id -> an ordinary broker takes the cuts', async () => {
    const regions = await Regions.start({ startsStandbys: false })
    const { stage, client } = regions
    await regions.done(client.admin.quorum.removeVoter({ nodeId: 1 }))
    await regions.done(client.admin.standbys.add({ nodeId: 1 }))
    await regions.untilPoint(1)
    const cutsOn = (id: number) => stage.node(id).server!.broker!.tasks.monitor.totals.has('standby-cut')
    expect([1, 2, 3].filter(cutsOn)).toEqual([2])
  })

  it('a throttle for reassignments -> it limits the first copy, and nothing afterwards', async () => {
    const settings = { 'follower.replication.throttled.rate': 20_000 }
    const regions = await Regions.start({ startsStandbys: false, settings })
    const orders = await regions.topic('orders')
    const timeToCopy = async (copy: () => Promise<void>): Promise<number> => {
      for (let i = 0; i < 60; i++) await regions.done(orders.send(large('a')))
      const startMs = regions.stage.nowMs
      await copy()
      return regions.stage.nowMs - startMs
    }
    expect(await timeToCopy(() => regions.addStandby())).toBeGreaterThan(10_000)
    expect(await timeToCopy(() => regions.untilPoint())).toBeLessThan(2_000)
  })

  it('a removed standby returns -> it stays out until it is added again with an empty disk', async () => {
    const regions = await Regions.start()
    const { stage } = regions
    const { standbys } = regions.client.admin
    await expect(regions.done(standbys.remove({ nodeId: 4 }))).rejects.toThrow('Stop it first')
    stage.kill(4)
    await stage.pass(10_000)
    await regions.done(standbys.remove({ nodeId: 4 }))
    stage.node(4).start()
    await stage.pass(20_000)
    expect([...imageOn(stage, 1).brokers.keys()].sort((a, b) => a - b)).toEqual([1, 2, 3])
    expect(imageOn(stage, 1).voters).toHaveLength(3)

    await regions.done(standbys.add({ nodeId: 4 }))
    await stage.pass(20_000)
    expect(imageOn(stage, 1).brokers.has(4)).toBe(false)
    stage.kill(4)
    stage.node(4).wipeDisk()
    await stage.start(4)
    await regions.untilPoint()
  })

  it('a node without the controller role -> it gets no point, and says why', async () => {
    const regions = await Regions.start({ startsStandbys: false })
    regions.stage.node(4).settings = {}
    await regions.done(regions.client.admin.standbys.add({ nodeId: 4 }))
    await regions.stage.start(4)
    await regions.stage.pass(3_000)
    expect(await regions.status()).toMatchObject({
      pointAgeMs: null,
      obstacle: expect.stringContaining('--peers'),
    })
  })

  it('the only replica is corrupt -> it is repaired from the standby', async () => {
    const regions = await Regions.start({ ordinary: 1 })
    const orders = await regions.topic('orders', { configs: { 'segment.bytes': '16384' } })
    const values = ['a', 'b', 'c', 'd', 'e'].map(large)
    for (const value of values) await regions.done(orders.send(value))
    await regions.untilPoint()
    const topicId = imageOn(regions.stage, 1).topicIds.get('orders')!
    await regions.stop(1)
    regions.corrupt(1, topicId)
    await regions.stage.start(1)

    expect(await regions.values('orders')).toEqual(values)
    expect(regions.stage.events).toContain('damage-repaired')
  })
})
