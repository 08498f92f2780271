// Groups as an operator sees them: Admin.groups on virtual time.

import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest'
import { LagMeter, RecordTimestampCache } from '../../../src/broker/requests/lag-meter.ts'
import type { GroupDescription } from '../../../src/client/admin/group-description.ts'
import type { ResetGroupOptions } from '../../../src/client/admin/group-reset.ts'
import type { Client } from '../../../src/client/client.ts'
import { OFFSETS_TOPIC } from '../../../src/model/group-names.ts'
import { GROUP_METRICS } from '../../../src/server/metrics/group-metrics.ts'
import { measureGroupLag } from '../../../src/server/metrics/lag-survey.ts'
import { NO_SCRAPE } from '../../server/metrics/no-scrape.ts'
import { type Stage, startStage } from '../../support/stage.ts'

let stage: Stage
let client: Client
const done = <T>(work: Promise<T>): Promise<T> => stage.done(work, 60_000)
const described = (): Promise<GroupDescription> => done(client.admin.groups.describe('g'))
const stored = async (): Promise<unknown> => (await described()).partitions.map(({ position }) => position)
const reset = async (options: Omit<ResetGroupOptions, 'group'>): Promise<readonly number[]> =>
  (await done(client.admin.groups.reset({ group: 'g', ...options }))).map(({ position }) => position)

/** Ten records in one compressed batch for each partition; offset n has the time of n minutes after 1970. */
async function fill(partitions: readonly number[] = [0, 1, 2]): Promise<void> {
  const producer = client.producer({ compression: 'gzip' })
  const sends = partitions.flatMap((partition) =>
    Array.from({ length: 10 }, (_, i) =>
      producer.send({ topic: 't', partition, value: 'v'.repeat(100), timestampMs: i * 60_000 }),
    ),
  )
  await done(Promise.all(sends))
}

beforeEach(async () => {
  stage = await startStage({ seed: 1, nodes: 3, settings: { 'offsets.topic.num.partitions': 3 } })
  client = stage.newClient()
  await done(
    client.admin.createTopic({
      name: 't',
      partitions: 3,
      replicationFactor: 1,
      configs: { 'retention.ms': '-1' },
    }),
  )
})

afterEach(() => {
  vi.restoreAllMocks()
  expect([...stage.failures, ...stage.logged]).toEqual([])
})

describe('Admin.groups', () => {
  it('looking and a dry run -> make no internal topic; a reset makes one, which only lists hide', async () => {
    const { admin } = client
    const names = async (internal?: boolean): Promise<unknown> =>
      (await done(admin.listTopics({ internal }))).map(({ name }) => name)
    expect(await done(admin.groups.list())).toEqual([])
    await expect(described()).rejects.toMatchObject({ code: 'GROUP_ID_NOT_FOUND' })
    await expect(reset({ to: 'end' })).rejects.toMatchObject({ code: 'GROUP_ID_NOT_FOUND' })
    await reset({ to: 'end', topics: ['t'], dryRun: true })
    expect(await names(true)).toEqual(['t'])
    for (const group of ['c', 'a', 'b']) await done(admin.groups.reset({ group, to: 'end', topics: ['t'] }))
    expect([await names(), await names(true)]).toEqual([['t'], [OFFSETS_TOPIC, 't']])
    expect((await done(admin.brokers.list())).map(({ replicas }) => replicas)).toEqual([4, 4, 4])
    expect((await done(admin.brokers.drain({ broker: 1 }))).stuck.map(({ topic }) => topic)).toContain(
      OFFSETS_TOPIC,
    )
    await done(admin.groups.delete('b'))
    await expect(done(admin.groups.delete('b'))).rejects.toMatchObject({ code: 'GROUP_ID_NOT_FOUND' })
    stage.node(1).kill()
    expect(await done(admin.groups.list())).toEqual(
      ['a', 'c'].map((group) => ({ group, kind: 'consumer', state: 'empty', members: 0 })),
    )
  })

  it('reset: each target -> its positions; a wrong one or a dry run -> no change', async () => {
    await fill()
    await done(client.admin.deleteRecords({ topic: 't', partition: 2, before: 4 }))
    for (const [options, positions] of [
      [{ to: 'end', topics: ['t'] }, [10, 10, 10]],
      [{ to: { by: -8 } }, [2, 2, 4]],
      [{ to: { by: 7 } }, [9, 9, 10]],
      [{ to: 'beginning' }, [0, 0, 4]],
      [{ to: { timestampMs: 1e9 } }, [10, 10, 10]],
      [{ to: { timestampMs: 299_000 } }, [5, 5, 5]],
      [{ to: { last: 3 } }, [7, 7, 7]],
      [{ to: 1, topics: [{ topic: 't', partition: 1 }] }, [7, 1, 7]],
    ] as const) {
      await reset(options)
      expect(await stored(), JSON.stringify(options)).toEqual(positions)
    }
    expect(await reset({ to: { by: 1 }, dryRun: true })).toEqual([8, 2, 8])
    await expect(reset({ to: 3 })).rejects.toThrow('from 4 to 10, not 3')
    await expect(reset({ to: 11 })).rejects.toThrow('from 0 to 10, not 11')
    await expect(reset({ to: 5, topics: ['t', { topic: 't', partition: 3 }] })).rejects.toThrow(
      'no partition 3',
    )
    await expect(reset({ to: 5, topics: ['t', 'u'] })).rejects.toMatchObject({
      code: 'UNKNOWN_TOPIC_OR_PARTITION',
    })
    expect(await stored()).toEqual([7, 1, 7])
  })

  it('lag: positions within batches, and a new partition -> the age of the very record, read once', async () => {
    await fill()
    const read = vi.spyOn(RecordTimestampCache.prototype, 'read')
    for (const [partition, to] of [2, 7, 10].entries())
      await reset({ to, topics: [{ topic: 't', partition }] })
    await done(client.admin.createPartitions('t', 4))
    await fill([3])
    await described()
    const group = await described()
    expect(read).toHaveBeenCalledTimes(3)
    const minutesNewer = (minutes: number): unknown => expect.closeTo(group.lagSeconds! - minutes * 60, 0)
    expect(group).toMatchObject({
      verdict: 'stopped',
      lag: 21,
      partitions: [
        { lag: 8, lagSeconds: minutesNewer(2) },
        { lag: 3, lagSeconds: minutesNewer(7) },
        { lag: 0, lagSeconds: 0 },
        { lag: 10, lagSeconds: group.lagSeconds, position: null },
      ],
    })
  })

  it('lag: a frozen leader -> its partition and the sum are unknown, the others are told', async () => {
    await fill()
    await reset({ to: 4, topics: ['t'] })
    const frozen = ((await described()).coordinator % 3) + 1
    const { partitions } = await done(client.admin.describeTopic('t'))
    stage.node(frozen).pause()
    expect(await described()).toMatchObject({
      lag: null,
      partitions: partitions.map(({ leader }) => ({ lag: leader === frozen ? null : 6 })),
    })
  })

  it('records arrive faster than they are handled, then stop -> falling behind in every view, then catching up', async () => {
    const { client: reader, clock } = stage.cluster.client()
    const consumer = reader.consumer({ group: 'g', topics: ['t'] })
    consumer.run(() => new Promise<void>((resolve) => clock.setTimer(500, resolve))).catch(() => {})
    await done(consumer.ready())
    const producer = client.producer()
    for (let second = 0; second < 25; second++) {
      await done(
        Promise.all(
          [0, 0, 1, 1, 2, 2].map((partition) => producer.send({ topic: 't', partition, value: 'v' })),
        ),
      )
      await stage.pass(1_000)
    }
    const views = async (): Promise<unknown> => {
      const { verdict, coordinator } = await described()
      const surveyed = (await done(client.admin.surveys.lags())).flatMap(({ answer }) => answer!.groups)
      const node = { broker: stage.node(coordinator).server!.broker, controller: null }
      const row = GROUP_METRICS.find(({ name }) => name === 'vltava_group_falling_behind')!
      const [sample] = await done(
        Promise.resolve(row.samples(node, { ...NO_SCRAPE, groups: () => measureGroupLag(node.broker) })),
      )
      return [verdict, surveyed[0]!.verdict, sample!.value]
    }
    expect(await views()).toEqual(['falling behind', 'falling behind', 1])
    expect((await described()).lagGrowthPerSecond).toBeGreaterThan(2)
    await stage.pass(15_000)
    expect((await described()).lagGrowthPerSecond).toBeLessThan(0)
    expect(await views()).toEqual(['catching up', 'catching up', 0])
  })

  it('an active group -> the measurement for its history replaces every sixth for its trend', async () => {
    await done(client.consumer({ group: 'g', topics: ['t'] }).ready())
    const measure = vi.spyOn(LagMeter.prototype, 'measure')
    await stage.pass(70_000)
    const purposes = measure.mock.calls
      .filter(([{ relay }]) => relay)
      .map(([{ skipsAges }]) => (skipsAges ? 'trend' : 'history'))
    const first = purposes.indexOf('history')
    expect(purposes.slice(first, first + 7)).toEqual(['history', ...Array(5).fill('trend'), 'history'])
  })

  it('a member that waits, then works, then leaves -> each verdict in turn, and no reset meanwhile', async () => {
    const consumer = client.consumer({ group: 'g', topics: ['t'] })
    await done(consumer.ready())
    for (const call of [
      () => reset({ to: 0 }),
      () => reset({ to: 0, dryRun: true }),
      () => done(client.admin.groups.delete('g')),
    ])
      await expect(call()).rejects.toMatchObject({ code: 'NON_EMPTY_GROUP' })
    const verdictAfter = async (ms: number): Promise<string> => {
      await stage.pass(ms)
      return (await described()).verdict
    }
    expect(await verdictAfter(31_000)).toBe('ok')
    await done(client.producer().send({ topic: 't', partition: 1, value: 'v' }))
    expect([await verdictAfter(1_000), await verdictAfter(10_000), await verdictAfter(20_000)]).toEqual([
      'ok',
      'catching up',
      'stalled',
    ])
    const running = consumer.run(() => {})
    expect(await verdictAfter(1_000)).toBe('ok')
    await done(Promise.all([consumer.close(), running]))
    expect(await verdictAfter(0)).toBe('stopped')
  })
})
