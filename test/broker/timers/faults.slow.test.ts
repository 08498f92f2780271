import { describe, expect, it } from 'vitest'
import { changeTopic } from '../../../src/formats/protocol/peer/metadata-changes.ts'
import { partitionForKey } from '../../../src/formats/record/key-partition.ts'
import { TIMER_ROUND_MAX } from '../../../src/model/limits.ts'
import { TIMERS_TOPIC, TRANSACTIONS_TOPIC } from '../../../src/model/topic-name.ts'
import type { SimulatedNode } from '../../../src/testing/simulation/simulated-node.ts'
import { cancel, cpu } from '../../core/timers/timer-batches.ts'
import { servicesOf } from '../../support/stage.ts'
import { WiredTimers } from './wired-timers.ts'

const HOUR_MS = 3_600_000
const DAY_MS = 24 * HOUR_MS
const idsOf = (count: number, prefix = 't'): string[] =>
  Array.from({ length: count }, (_, i) => `${prefix}${i}`)

async function blockedOf(wired: WiredTimers, topic: string) {
  const { targets } = await wired.stage.done(wired.timers.count({ partition: 0 }))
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
      const wired = await new WiredTimers({
        settings: { 'broker.session.timeout.ms': 1_000, 'broker.heartbeat.interval.ms': 200 },
      }).start()
      const { stage } = wired
      const failing = await stage.findTopic(topic)
      const ids: string[] = []
      for (let lagMs = 0; lagMs < 18; lagMs += 3) {
        const deliverAt = wired.nowMs + 300
        ids.push(`after ${lagMs}`)
        await wired.send({ id: ids.at(-1)!, deliverAt })
        await stage.pass(deliverAt + lagMs - wired.nowMs)
        const node = failing.leaders[0]!
        node[fault]()
        await stage.pass(fault === 'kill' ? 1_000 : 4_000)
        node.resume()
        node.start()
        await stage.pass(100)
        await stage.untilAllReady()
        await failing.untilFull()
        await stage.pass(1_000)
      }
      await stage.pass(3_000)
      expect((await wired.values()).map(String).sort()).toEqual(ids.sort())
      for (const { timestampMs, headers } of await wired.records())
        expect(timestampMs).toBeGreaterThanOrEqual(Number(headers['vltava-timer-due']))
      expect(await wired.pending()).toEqual({})
    },
  )
})

describe('Q-26: the clock', () => {
  it.each([30_000, DAY_MS])('of the leader jumps ahead by %i ms -> no timer is early', async (jumpMs) => {
    const wired = await new WiredTimers().start()
    await wired.send({ id: 'soon', delay: '1s' }, { id: 'at', deliverAt: wired.nowMs + 20_000 })
    await wired.stage.pass(1_500)
    wired.jumpClocks(jumpMs, [wired.leader])
    await wired.send({ id: 'delay', delay: '19s' })
    await wired.stage.pass(18_000)
    expect(await wired.values()).toEqual(['soon'])
    wired.jumpClocks(-jumpMs, [wired.leader])
    await wired.stage.pass(12_000)
    expect(await wired.values()).toEqual(['soon', 'at', 'delay'])
  })

  it('of the leader is behind when a delay begins, and is then corrected -> the timer is not early', async () => {
    const wired = await new WiredTimers().start()
    wired.jumpClocks(-50_000, [wired.leader])
    await wired.send({ id: 'a', delay: '15s' })
    wired.jumpClocks(50_000, [wired.leader])
    await wired.stage.pass(14_900)
    expect(await wired.values()).toEqual([])
    await wired.stage.pass(1_000)
    expect(await wired.values()).toEqual(['a'])
  })

  it('of the leader is behind, and a controller is down -> a delay is refused until most controllers agree', async () => {
    const wired = await new WiredTimers().start()
    const other = wired.stage.nodes.find((node) => node !== wired.leader)!
    other.kill()
    wired.jumpClocks(-HOUR_MS, [wired.leader])
    await wired.stage.pass(10_000)
    expect(await wired.trySend([{ id: 'a', delay: '10m' }])).toMatch(
      /^NOT_ENOUGH_REPLICAS: A delay cannot begin/,
    )
    await wired.send({ id: 'b', deliverAt: wired.nowMs + HOUR_MS })
    other.start()
    await wired.stage.pass(10_000)
    const earliestMs = wired.nowMs + 600_000
    await wired.send({ id: 'a', delay: '10m' })
    const { targets } = await wired.stage.done(wired.timers.count({ partition: 0 }))
    expect(targets[0]!.nextDueMs).toBeGreaterThanOrEqual(earliestMs)
  })

  it('of the only node jumps -> timers wait, with a warning, until a producer confirms the time', async () => {
    const wired = await new WiredTimers({ nodes: 1 }).start()
    await wired.send({ id: 'soon', delay: '1s' }, { id: 'later', delay: '1h' })
    await wired.stage.pass(1_500)
    wired.jumpClocks(DAY_MS)
    await wired.stage.pass(60_000)
    expect(await wired.values()).toEqual(['soon'])
    expect(wired.stage.events).toContain('timers-stalled')
    wired.skipTime(DAY_MS)
    await wired.send(cancel('any'))
    await wired.stage.pass(2_000)
    expect(await wired.values()).toEqual(['soon', 'later'])
  })

  it('of an idle cluster stays trusted while a far timer waits', async () => {
    const wired = await new WiredTimers({ nodes: 1 }).start()
    await wired.send({ id: 'far', delay: '50d' })
    // A restart hides the skipped time from the check for jumps, as if it had really passed.
    for (let days = 0; days < 50; days += 25) {
      await wired.stage.pass(1_000)
      wired.leader.kill()
      const node = wired.stage.node(1)
      node.clockSettings = { wallAheadMs: (days + 25) * DAY_MS }
      node.start()
      await wired.stage.untilAllReady()
    }
    await wired.stage.pass(2_000)
    expect(await wired.values()).toEqual(['far'])
  })
})

it('a write to the timer topic fails -> neither its timer nor its cancellation has an effect', async () => {
  const wired = await new WiredTimers({ nodes: 1 }).start()
  const { disk } = wired.leader
  await wired.send({ id: 'kept', delay: '20s' })
  disk.faults = { ...disk.faults, isFullForSegmentWrites: true }
  const failed = await wired.trySend([
    { id: 'failed', value: 'x'.repeat(500_000), delay: '1s' },
    cancel('kept'),
  ])
  expect(failed).toMatch(/^DISK_FULL/)
  disk.faults = { ...disk.faults, isFullForSegmentWrites: false }
  await wired.stage.pass(15_000)
  await wired.send({ id: 'next', delay: '1h' })
  await wired.stage.pass(6_000)
  expect([await wired.values(), await wired.pending()]).toEqual([['kept'], { jobs: 1 }])
  expect(wired.stage.logged.splice(0).filter((line) => !line.includes('disk-full'))).toEqual([])
})

describe('a target', () => {
  /** Broker 4 is no controller, and has only the topic `lonely`, whose other partition is on broker 1. */
  async function withLonelyTarget(): Promise<{ wired: WiredTimers; lonely: SimulatedNode; keys: string[] }> {
    const wired = new WiredTimers({ nodes: 4 })
    const lonely = wired.stage.node(4)
    await wired.stage.untilAllReady()
    await wired.stage.done(wired.stage.newClient().admin.brokers.cordon({ broker: 4 }))
    await wired.start()
    await wired.stage.done(wired.admin.brokers.uncordon({ broker: 4 }))
    const change = {
      type: 'create',
      name: 'lonely',
      partitions: 2,
      replicationFactor: null,
      configs: [],
      assignments: [[4], [1]],
    } as const
    await wired.stage.done(
      servicesOf(wired.leader).forward(changeTopic, { change, validateOnly: false, timeoutMs: 5_000 }),
    )
    await wired.stage.pass(100)
    const keys = [0, 1].map(
      (partition) => idsOf(9).find((key) => partitionForKey(cpu.encodeUtf8(key), 2) === partition)!,
    )
    return { wired, lonely, keys }
  }

  it.each(['dies', 'hangs', 'is cut off'] as const)(
    'whose leader %s -> blocks no other target or partition, and gets its timers later',
    async (fault) => {
      const { wired, lonely, keys } = await withLonelyTarget()
      const { stage } = wired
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
      else stage.network.blockOneWay(wired.leader.name, lonely.name)
      await wired.send(...timers)
      await stage.pass(fault === 'is cut off' ? 12_000 : 8_000)
      expect((await wired.values()).map(String).sort()).toEqual(idsOf(8))
      // The timers do not count as blocked during a retry, which a silent leader prolongs.
      for (let i = 0; i < 200 && (await blockedOf(wired, 'lonely'))?.blocked === 0; i++) await stage.pass(100)
      expect(await blockedOf(wired, 'lonely')).toMatchObject({
        blockedReason: expect.stringContaining('Partition 0 of lonely'),
      })
      expect(stage.events).toContain('timers-blocked')
      if (fault !== 'is cut off')
        expect(await blockedOf(wired, 'lonely')).toMatchObject({ pending: 8, blocked: 8 })
      lonely.resume()
      lonely.start()
      stage.network.heal()
      await stage.pass(30_000)
      expect((await wired.values('lonely')).map(String).sort()).toEqual(
        idsOf(8).flatMap((id) => [`${id}/0`, `${id}/1`]),
      )
    },
  )

  it('whose disk is full -> blocks no other target, and gets its timers when there is space', async () => {
    const { wired, lonely } = await withLonelyTarget()
    const { fileSystem } = lonely.disk
    const { totalBytes, availableBytes } = await wired.stage.done(fileSystem.space('/data'))
    fileSystem.capacityBytes = Math.ceil((totalBytes - availableBytes) / 0.99)
    await wired.stage.pass(10_000)
    const delays = idsOf(4).map((id, second) => ({ id, delay: `${second}s` }))
    await wired.send(...delays, ...delays.map((timer) => ({ ...timer, topic: 'lonely', partition: 0 })))
    await wired.stage.pass(3_500)
    expect(await wired.values()).toEqual(idsOf(4))
    expect(await blockedOf(wired, 'lonely')).toMatchObject({
      pending: 4,
      blockedReason: expect.stringContaining('full'),
    })
    fileSystem.capacityBytes = totalBytes
    await wired.stage.pass(20_000)
    expect(await wired.values('lonely')).toEqual(idsOf(4))
    expect(wired.stage.logged.splice(0).filter((line) => !line.includes('disk-full'))).toEqual([])
  })

  it('that no longer takes one timer -> the others pass it, and it follows when the config is restored', async () => {
    const wired = await new WiredTimers({ nodes: 1 }).start()
    const large = 'x'.repeat(5_000)
    await wired.send({ id: 'large', value: large, delay: '1s' }, { id: 'small', delay: '1s' })
    await wired.stage.done(wired.admin.alterConfigs({ topic: 'jobs', set: { 'max.message.bytes': '2000' } }))
    await wired.stage.pass(20_000)
    expect(await wired.values()).toEqual(['small'])
    expect(await blockedOf(wired, 'jobs')).toMatchObject({
      blocked: 1,
      blockedReason: expect.stringContaining('"large" makes a batch'),
    })
    expect(wired.leader.server!.broker!.featureProblems).toMatchObject([
      { code: 'timers-blocked', topics: ['jobs'] },
    ])
    await wired.stage.done(wired.admin.alterConfigs({ topic: 'jobs', delete: ['max.message.bytes'] }))
    await wired.stage.pass(200)
    expect(await wired.values()).toEqual(['small', large])
  })

  it('that is deleted -> its timers are dropped and counted, and a new topic with its name gets none', async () => {
    const wired = await new WiredTimers({ nodes: 1 }).start()
    await wired.send({ id: 'a', delay: '1s' }, { id: 'b', delay: '300d' })
    await wired.stage.done(wired.admin.deleteTopic('jobs'))
    await wired.createTopic('jobs')
    await wired.stage.pass(2_000)
    expect([await wired.records(), wired.timers.counts.dropped, wired.timers.memory.usedBytes]).toEqual([
      [],
      2,
      0,
    ])
    expect(wired.stage.events).toContain('timers-dropped')
  })
})

describe('Q-27', () => {
  it('many timers are due at once -> bounded rounds in order, in which another target has its share', async () => {
    const wired = await new WiredTimers({ nodes: 1 }).start()
    await wired.createTopic('other')
    const ids = idsOf(3 * TIMER_ROUND_MAX)
    const deliverAt = wired.nowMs + 1_000
    await wired.send(...ids.map((id) => ({ id, deliverAt })), { id: 'last', topic: 'other', deliverAt })
    await wired.stage.until(() => wired.timers.counts.published > 0)
    expect(wired.timers.counts.published).toBeLessThanOrEqual(TIMER_ROUND_MAX)
    expect(await wired.values('other')).toEqual(['last'])
    await wired.stage.pass(1_000)
    expect(await wired.values()).toEqual(ids)
  })

  it('a large batch with scattered due times is rewritten -> cancellations hold, and each other timer comes once', async () => {
    const wired = await new WiredTimers({ nodes: 1 }).start()
    const ids = idsOf(2_000)
    const firstMs = wired.nowMs + 1_000
    await wired.send(...ids.map((id, i) => ({ id, deliverAt: firstMs + 2_000 - i })))
    await wired.send(cancel('t0'))
    await wired.stage.pass(500)
    expect(wired.store.replicaOn(wired.leader)!.log.logEndOffset).toBeGreaterThanOrEqual(4_000)
    await wired.send(cancel('t1'))
    await wired.stage.pass(3_000)
    expect(await wired.values()).toEqual(ids.slice(2).reverse())
  })

  it('retention and compaction keep a far timer, and free the space of the finished ones around it', async () => {
    const settings = {
      'log.retention.ms': 1_000,
      'log.retention.check.interval.ms': 1_000,
      'log.cleaner.backoff.ms': 1_000,
    }
    const wired = await new WiredTimers({ nodes: 1, settings }).start()
    const { stage } = wired
    const node = wired.leader
    await stage.done(
      wired.admin.alterConfigs({
        topic: TIMERS_TOPIC,
        set: { 'segment.ms': '1000', 'retention.ms': '1', 'retention.bytes': '1' },
      }),
    )
    await wired.send(
      { id: 'far', delay: '1h' },
      ...idsOf(200).map((id) => ({ id, value: 'x'.repeat(5_000), delay: '0s' })),
    )
    const storedBytes = async (): Promise<number> => {
      const segments = await stage.done(
        wired.store.replicaOn(node)!.log.retentionStats.list({ sizes: true, needsNext: () => true }),
      )
      return segments.reduce((sum, { sizeBytes }) => sum + sizeBytes, 0)
    }
    expect(await storedBytes()).toBeGreaterThan(1_000_000)
    await stage.pass(10_000)
    expect(await storedBytes()).toBeLessThan(20_000)
    node.kill()
    node.start()
    await stage.untilAllReady()
    expect(await wired.pending()).toEqual({ jobs: 1 })
    expect(servicesOf(node).timers.counts.published).toBe(0)
  })
})
