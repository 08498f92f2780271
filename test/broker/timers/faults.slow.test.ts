import { describe, expect, it } from 'vitest'
import { changeTopic } from '../../../src/formats/protocol/topics.ts'
import { partitionForKey } from '../../../src/formats/record/key-partition.ts'
import { TIMER_ROUND_MAX } from '../../../src/model/limits.ts'
import { TIMERS_TOPIC, TRANSACTIONS_TOPIC } from '../../../src/model/topic-name.ts'
import type { SimulatedNode } from '../../../src/testing/simulation/simulated-node.ts'
import { cancel, cpu } from '../../core/timers/timer-batches.ts'
import { VirtualTopic } from '../../scenarios/virtual-topic.ts'
import { servicesOf, TimerStage } from './timer-stage.ts'

const HOUR_MS = 3_600_000
const DAY_MS = 24 * HOUR_MS
const idsOf = (count: number, prefix = 't'): string[] =>
  Array.from({ length: count }, (_, i) => `${prefix}${i}`)

async function blockedOf(stage: TimerStage, topic: string) {
  const { targets } = await stage.virtual.done(stage.timers.count({ partition: 0 }))
  return targets.find((target) => target.topic === topic)
}

describe('Q-26: a failover around the due time', () => {
  it.each([
    [TIMERS_TOPIC, 'kill'],
    [TIMERS_TOPIC, 'pause'],
    [TRANSACTIONS_TOPIC, 'kill'],
    ['jobs', 'kill'],
  ] as const)(
    'the leader of %s, by %s, at each step of the transaction -> once, and not early',
    async (topic, fault) => {
      const stage = await new TimerStage({
        settings: { 'broker.session.timeout.ms': 1_000, 'broker.heartbeat.interval.ms': 200 },
      }).start()
      const { virtual } = stage
      const failing = await VirtualTopic.find(virtual, topic)
      const ids: string[] = []
      for (let lagMs = 0; lagMs < 18; lagMs += 3) {
        const deliverAt = stage.nowMs + 300
        ids.push(`after ${lagMs}`)
        await stage.send({ id: ids.at(-1)!, deliverAt })
        await virtual.pass(deliverAt + lagMs - stage.nowMs)
        const node = failing.leaders[0]!
        node[fault]()
        await virtual.pass(fault === 'kill' ? 1_000 : 4_000)
        node.resume()
        node.start()
        await virtual.pass(100)
        await virtual.untilAllReady()
        await failing.untilFull()
        await virtual.pass(1_000)
      }
      await virtual.pass(3_000)
      expect((await stage.values()).map(String).sort()).toEqual(ids.sort())
      for (const { timestampMs, headers } of await stage.records())
        expect(timestampMs).toBeGreaterThanOrEqual(Number(headers['vltava-timer-due']))
      expect(await stage.pending()).toEqual({})
    },
  )
})

describe('Q-26: the clock', () => {
  it.each([30_000, DAY_MS])('of the leader jumps ahead by %i ms -> no timer is early', async (jumpMs) => {
    const stage = await new TimerStage().start()
    await stage.send({ id: 'soon', delay: '1s' }, { id: 'at', deliverAt: stage.nowMs + 20_000 })
    await stage.virtual.pass(1_500)
    stage.jumpClocks(jumpMs, [stage.leader])
    await stage.send({ id: 'delay', delay: '19s' })
    await stage.virtual.pass(18_000)
    expect(await stage.values()).toEqual(['soon'])
    stage.jumpClocks(-jumpMs, [stage.leader])
    await stage.virtual.pass(12_000)
    expect(await stage.values()).toEqual(['soon', 'at', 'delay'])
  })

  it('of the leader is behind when a delay begins, and is then corrected -> the timer is not early', async () => {
    const stage = await new TimerStage().start()
    stage.jumpClocks(-50_000, [stage.leader])
    await stage.send({ id: 'a', delay: '15s' })
    stage.jumpClocks(50_000, [stage.leader])
    await stage.virtual.pass(14_900)
    expect(await stage.values()).toEqual([])
    await stage.virtual.pass(1_000)
    expect(await stage.values()).toEqual(['a'])
  })

  it('of the leader is behind, and a controller is down -> a delay is refused until most controllers agree', async () => {
    const stage = await new TimerStage().start()
    const other = stage.virtual.cluster.nodes.find((node) => node !== stage.leader)!
    other.kill()
    stage.jumpClocks(-HOUR_MS, [stage.leader])
    await stage.virtual.pass(10_000)
    expect(await stage.trySend([{ id: 'a', delay: '10m' }])).toMatch(
      /^NOT_ENOUGH_REPLICAS: A delay cannot begin/,
    )
    await stage.send({ id: 'b', deliverAt: stage.nowMs + HOUR_MS })
    other.start()
    await stage.virtual.pass(10_000)
    const earliestMs = stage.nowMs + 600_000
    await stage.send({ id: 'a', delay: '10m' })
    const { targets } = await stage.virtual.done(stage.timers.count({ partition: 0 }))
    expect(targets[0]!.nextDueMs).toBeGreaterThanOrEqual(earliestMs)
  })

  it('of the only node jumps -> timers wait, with a warning, until a producer confirms the time', async () => {
    const stage = await new TimerStage({ nodes: 1 }).start()
    await stage.send({ id: 'soon', delay: '1s' }, { id: 'later', delay: '1h' })
    await stage.virtual.pass(1_500)
    stage.jumpClocks(DAY_MS)
    await stage.virtual.pass(60_000)
    expect(await stage.values()).toEqual(['soon'])
    expect(stage.virtual.events).toContain('timers-stalled')
    stage.skipTime(DAY_MS)
    await stage.send(cancel('any'))
    await stage.virtual.pass(2_000)
    expect(await stage.values()).toEqual(['soon', 'later'])
  })

  it('of an idle cluster stays trusted while a far timer waits', async () => {
    const stage = await new TimerStage({ nodes: 1 }).start()
    await stage.send({ id: 'far', delay: '50d' })
    // A restart hides the skipped time from the check for jumps, as if it had really passed.
    for (let days = 0; days < 50; days += 25) {
      await stage.virtual.pass(1_000)
      stage.leader.kill()
      const node = stage.virtual.cluster.node(1)
      node.clockSettings = { wallAheadMs: (days + 25) * DAY_MS }
      node.start()
      await stage.virtual.untilAllReady()
    }
    await stage.virtual.pass(2_000)
    expect(await stage.values()).toEqual(['far'])
  })
})

it('a write to the timer topic fails -> neither its timer nor its cancellation has an effect', async () => {
  const stage = await new TimerStage({ nodes: 1 }).start()
  const { disk } = stage.leader
  await stage.send({ id: 'kept', delay: '20s' })
  disk.faults = { ...disk.faults, isFullForSegmentWrites: true }
  const failed = await stage.trySend([
    { id: 'failed', value: 'x'.repeat(500_000), delay: '1s' },
    cancel('kept'),
  ])
  expect(failed).toMatch(/^DISK_FULL/)
  disk.faults = { ...disk.faults, isFullForSegmentWrites: false }
  await stage.virtual.pass(15_000)
  await stage.send({ id: 'next', delay: '1h' })
  await stage.virtual.pass(6_000)
  expect([await stage.values(), await stage.pending()]).toEqual([['kept'], { jobs: 1 }])
  expect(stage.virtual.logged.splice(0).filter((line) => !line.includes('disk-full'))).toEqual([])
})

describe('a target', () => {
  /** Broker 4 is no controller, and has only the topic `lonely`, whose other partition is on broker 1. */
  async function withLonelyTarget(): Promise<{ stage: TimerStage; lonely: SimulatedNode; keys: string[] }> {
    const stage = new TimerStage({ nodes: 4 })
    const lonely = stage.virtual.cluster.node(4)
    await stage.virtual.untilAllReady()
    await stage.virtual.done(stage.virtual.cluster.client().client.admin.brokers.cordon({ broker: 4 }))
    await stage.start()
    await stage.virtual.done(stage.admin.brokers.uncordon({ broker: 4 }))
    const change = {
      type: 'create',
      name: 'lonely',
      partitions: 2,
      replicationFactor: null,
      configs: [],
      assignments: [[4], [1]],
    } as const
    await stage.virtual.done(
      servicesOf(stage.leader).forward(changeTopic, { change, validateOnly: false, timeoutMs: 5_000 }),
    )
    await stage.virtual.pass(100)
    const keys = [0, 1].map(
      (partition) => idsOf(9).find((key) => partitionForKey(cpu.encodeUtf8(key), 2) === partition)!,
    )
    return { stage, lonely, keys }
  }

  it.each(['dies', 'hangs', 'is cut off'] as const)(
    'whose leader %s -> blocks no other target or partition, and gets its timers later',
    async (fault) => {
      const { stage, lonely, keys } = await withLonelyTarget()
      const { virtual } = stage
      const timers = idsOf(8).flatMap((id, second) => [
        { id, delay: `${second}s` },
        ...keys.map((key, partition) => ({
          id: `${id}/${partition}`,
          topic: 'lonely',
          key,
          delay: `${second}s`,
        })),
      ])
      if (fault === 'dies') lonely.kill()
      else if (fault === 'hangs') lonely.pause()
      else virtual.network.blockOneWay(stage.leader.name, lonely.name)
      await stage.send(...timers)
      await virtual.pass(fault === 'is cut off' ? 12_000 : 8_000)
      expect((await stage.values()).map(String).sort()).toEqual(idsOf(8))
      // The timers do not count as blocked during a retry, which a silent leader prolongs.
      for (let i = 0; i < 200 && (await blockedOf(stage, 'lonely'))?.blocked === 0; i++)
        await virtual.pass(100)
      expect(await blockedOf(stage, 'lonely')).toMatchObject({
        blockedReason: expect.stringContaining('Partition 0 of lonely'),
      })
      expect(virtual.events).toContain('timers-blocked')
      if (fault !== 'is cut off')
        expect(await blockedOf(stage, 'lonely')).toMatchObject({ pending: 8, blocked: 8 })
      lonely.resume()
      lonely.start()
      virtual.network.heal()
      await virtual.pass(30_000)
      expect((await stage.values('lonely')).map(String).sort()).toEqual(
        idsOf(8).flatMap((id) => [`${id}/0`, `${id}/1`]),
      )
    },
  )

  it('whose disk is full -> blocks no other target, and gets its timers when there is space', async () => {
    const { stage, lonely } = await withLonelyTarget()
    const { fileSystem } = lonely.disk
    const { totalBytes, availableBytes } = await stage.virtual.done(fileSystem.space('/data'))
    fileSystem.capacityBytes = Math.ceil((totalBytes - availableBytes) / 0.99)
    await stage.virtual.pass(10_000)
    const delays = idsOf(4).map((id, second) => ({ id, delay: `${second}s` }))
    await stage.send(...delays, ...delays.map((timer) => ({ ...timer, topic: 'lonely', partition: 0 })))
    await stage.virtual.pass(3_500)
    expect(await stage.values()).toEqual(idsOf(4))
    expect(await blockedOf(stage, 'lonely')).toMatchObject({
      pending: 4,
      blockedReason: expect.stringContaining('full'),
    })
    fileSystem.capacityBytes = totalBytes
    await stage.virtual.pass(20_000)
    expect(await stage.values('lonely')).toEqual(idsOf(4))
    expect(stage.virtual.logged.splice(0).filter((line) => !line.includes('disk-full'))).toEqual([])
  })

  it('that no longer takes one timer -> the others pass it, and it follows when the config is restored', async () => {
    const stage = await new TimerStage({ nodes: 1 }).start()
    const large = 'x'.repeat(5_000)
    await stage.send({ id: 'large', value: large, delay: '1s' }, { id: 'small', delay: '1s' })
    await stage.virtual.done(
      stage.admin.alterConfigs({ topic: 'jobs', set: { 'max.message.bytes': '2000' } }),
    )
    await stage.virtual.pass(20_000)
    expect(await stage.values()).toEqual(['small'])
    expect(await blockedOf(stage, 'jobs')).toMatchObject({
      blocked: 1,
      blockedReason: expect.stringContaining('"large" makes a batch'),
    })
    expect(stage.leader.server!.broker!.featureProblems).toMatchObject([
      { code: 'timers-blocked', topics: ['jobs'] },
    ])
    await stage.virtual.done(stage.admin.alterConfigs({ topic: 'jobs', delete: ['max.message.bytes'] }))
    await stage.virtual.pass(200)
    expect(await stage.values()).toEqual(['small', large])
  })

  it('that is deleted -> its timers are dropped and counted, and a new topic with its name gets none', async () => {
    const stage = await new TimerStage({ nodes: 1 }).start()
    await stage.send({ id: 'a', delay: '1s' }, { id: 'b', delay: '300d' })
    await stage.virtual.done(stage.admin.deleteTopic('jobs'))
    await stage.createTopic('jobs')
    await stage.virtual.pass(2_000)
    expect([await stage.records(), stage.timers.counts.dropped, stage.timers.memory.usedBytes]).toEqual([
      [],
      2,
      0,
    ])
    expect(stage.virtual.events).toContain('timers-dropped')
  })
})

describe('Q-27', () => {
  it('many timers are due at once -> bounded rounds in order, in which another target has its share', async () => {
    const stage = await new TimerStage({ nodes: 1 }).start()
    await stage.createTopic('other')
    const ids = idsOf(3 * TIMER_ROUND_MAX)
    const deliverAt = stage.nowMs + 1_000
    await stage.send(...ids.map((id) => ({ id, deliverAt })), { id: 'last', topic: 'other', deliverAt })
    await stage.virtual.until(() => stage.timers.counts.published > 0)
    expect(stage.timers.counts.published).toBeLessThanOrEqual(TIMER_ROUND_MAX)
    expect(await stage.values('other')).toEqual(['last'])
    await stage.virtual.pass(1_000)
    expect(await stage.values()).toEqual(ids)
  })

  it('a large batch with scattered due times is rewritten -> cancellations hold, and each other timer comes once', async () => {
    const stage = await new TimerStage({ nodes: 1 }).start()
    const ids = idsOf(2_000)
    const firstMs = stage.nowMs + 1_000
    await stage.send(...ids.map((id, i) => ({ id, deliverAt: firstMs + 2_000 - i })))
    await stage.send(cancel('t0'))
    await stage.virtual.pass(500)
    expect(stage.store.replicaOn(stage.leader)!.log.logEndOffset).toBeGreaterThanOrEqual(4_000)
    await stage.send(cancel('t1'))
    await stage.virtual.pass(3_000)
    expect(await stage.values()).toEqual(ids.slice(2).reverse())
  })

  it('retention and compaction keep a far timer, and free the space of the finished ones around it', async () => {
    const settings = {
      'log.retention.ms': 1_000,
      'log.retention.check.interval.ms': 1_000,
      'log.cleaner.backoff.ms': 1_000,
    }
    const stage = await new TimerStage({ nodes: 1, settings }).start()
    const { virtual } = stage
    const node = stage.leader
    await virtual.done(
      stage.admin.alterConfigs({
        topic: TIMERS_TOPIC,
        set: { 'segment.ms': '1000', 'retention.ms': '1', 'retention.bytes': '1' },
      }),
    )
    await stage.send(
      { id: 'far', delay: '1h' },
      ...idsOf(200).map((id) => ({ id, value: 'x'.repeat(5_000), delay: '0s' })),
    )
    const storedBytes = async (): Promise<number> => {
      const segments = await virtual.done(
        stage.store.replicaOn(node)!.log.retentionStats.list({ sizes: true, needsNext: () => true }),
      )
      return segments.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0)
    }
    expect(await storedBytes()).toBeGreaterThan(1_000_000)
    await virtual.pass(10_000)
    expect(await storedBytes()).toBeLessThan(20_000)
    node.kill()
    node.start()
    await virtual.untilAllReady()
    expect(await stage.pending()).toEqual({ jobs: 1 })
    expect(servicesOf(node).timers.counts.published).toBe(0)
  })
})
