import { describe, expect, it, onTestFinished } from 'vitest'
import { nextTimeline, type Timeline } from '../../console/traffic/timeline.ts'
import { BrokerCounters } from '../../src/broker/common/broker-counters.ts'
import type { ClusterImage } from '../../src/core/metadata/cluster-image.ts'
import type { TopicId } from '../../src/model/ids.ts'
import { TrafficSampler } from '../../src/server/metrics/traffic-history.ts'
import { type StartClusterOptions, startCluster } from '../../src/testing/cluster/test-cluster.ts'
import { ManualClock } from '../../src/testing/process/manual-clock.ts'

const TOPIC_ID = 'orders-id' as TopicId
const MINUTE_MS = 60_000

/** Samplers on clocks of their own, and a page that polls them. */
function stage() {
  const image = { topicIds: new Map([['orders', TOPIC_ID]]) } as unknown as ClusterImage
  const brokers = new Map<number, { clock: ManualClock; counters: BrokerCounters; sampler: TrafficSampler }>()
  let nowMs = 0
  let timeline: Timeline | null = null
  return {
    start: (brokerId: number, skewMs = 0) => {
      const clock = new ManualClock({ monotonicMs: 777 * brokerId, wallMs: 1.8e12 + nowMs + skewMs })
      const counters = new BrokerCounters()
      const sampler = new TrafficSampler({ counters, image }, { clock, process: { memoryMaxBytes: 2 ** 28 } })
      sampler.start()
      brokers.set(brokerId, { clock, counters, sampler })
      return { clock, sampler }
    },
    /** The leader gets 100 records a second. */
    run: (durationMs: number, leader: number): void => {
      for (const endMs = nowMs + durationMs; nowMs < endMs; nowMs += 1_000) {
        const counted = brokers.get(leader)!.counters.topic(TOPIC_ID)
        counted.messagesIn += 100
        counted.bytesIn += 1_000
        for (const { clock } of brokers.values()) clock.advance(1_000)
      }
    },
    poll: ({ withoutHistory = 0 } = {}) => {
      const results = [...brokers].map(([brokerId, { sampler }]) => ({
        brokerId,
        answer: {
          ...sampler.survey('orders'),
          ...(brokerId === withoutHistory && { steps: [] }),
          receivedAtMs: nowMs,
        },
      }))
      timeline = nextTimeline(timeline, results, nowMs)
      return { ...timeline, rates: timeline.points.map(({ rates }) => rates && Math.round(rates.recordsIn)) }
    },
  }
}

describe('traffic charts', () => {
  it('a leader moves, and a wall clock jumps -> the first poll has a level hour', () => {
    const { start, run, poll } = stage()
    const { clock } = start(1)
    start(2)
    run(70 * MINUTE_MS + 13_000, 1)
    clock.jumpWall(-12_345_678)
    run(10 * MINUTE_MS, 2)
    const { rates, lateBrokers } = poll()
    expect([rates, lateBrokers]).toEqual([Array(119).fill(100), []])
  })

  it('clocks that differ by hours -> every record appears once, within a step of its time', () => {
    const { start, run, poll } = stage()
    start(1)
    start(2, 7_215_000)
    run(5 * MINUTE_MS, 1)
    run(5 * MINUTE_MS + 15_000, 2)
    const { rates } = poll()
    expect(rates).toEqual([...Array(9).fill(100), 125, 75, ...Array(9).fill(100)])
  })

  it('a broker restarts while the page is open -> no spike, and the time before it is marked', () => {
    const { start, run, poll } = stage()
    start(1)
    start(2)
    run(5 * MINUTE_MS, 2)
    poll()
    start(2)
    run(2_000, 2)
    const { rates, lateBrokers } = poll()
    expect([new Set(rates), lateBrokers]).toEqual([new Set([0]), [{ brokerId: 2, sinceMs: 5 * MINUTE_MS }]])
    run(2_000, 2)
    expect(poll().rates.at(-1)).toBe(100)
  })

  it('the only broker restarts -> a gap', () => {
    const { start, run, poll } = stage()
    start(1)
    const pollAfter = (act: () => void) => {
      act()
      run(2_000, 1)
      return poll().rates
    }
    pollAfter(() => run(10_000, 1))
    pollAfter(() => {})
    pollAfter(() => start(1))
    expect(pollAfter(() => {})).toEqual([100, null, 100])
  })

  it.each([
    [0, 31],
    [2, 150],
  ])('an open page, broker %i without history -> keeps %i of its own samples', (withoutHistory, kept) => {
    const { start, run, poll } = stage()
    start(1)
    start(2)
    for (let i = 0; i < 150; i++) {
      poll({ withoutHistory })
      run(2_000, 2)
    }
    const { live, rates } = poll({ withoutHistory })
    expect([live.length, new Set(rates)]).toEqual([kept, new Set([100])])
  })

  it('a stopped sampler -> no timer', () => {
    const { clock, sampler } = stage().start(1)
    clock.advance(5 * MINUTE_MS)
    expect(clock.pendingTimers).toBe(1)
    sampler.stop()
    expect(clock.pendingTimers).toBe(0)
  })
})

describe('surveys.traffic and surveys.groupHistory', () => {
  async function start(settings: StartClusterOptions['settings'] = {}) {
    const cluster = await startCluster({ brokers: 1, settings })
    onTestFinished(() => cluster.stop())
    const client = cluster.client()
    const { admin } = client
    const write = async (topic: string): Promise<void> => {
      await admin.createTopic({ name: topic })
      await cluster.client().producer().send({ topic, value: 'x' })
    }
    return {
      cluster,
      admin,
      write,
      survey: async (topic: string | null) => (await admin.surveys.traffic(topic))[0]!,
    }
  }

  it('a topic is deleted and created again -> it starts from zero, and the total keeps both', async () => {
    const { admin, write, survey } = await start()
    await write('orders')
    await admin.groups.reset({ group: 'g', topics: ['orders'], to: 'end' })
    await admin.deleteTopic('orders')
    expect((await survey('orders')).error?.code).toBe('UNKNOWN_TOPIC_OR_PARTITION')
    await write('orders')
    expect([(await survey('orders')).answer?.recordsIn, (await survey(null)).answer?.recordsIn]).toEqual([
      1, 2,
    ])
  })

  it('SEC-37: the history of a group -> only for a user who may describe it and all its topics, also former ones', async () => {
    const { cluster, admin, write } = await start({ login: 'required', authorizer: 'on' })
    const auth = { user: 'ana', password: 'a long password' }
    await admin.users.create({ name: auth.user, password: auth.password })
    const allow = (resource: 'topic' | 'group', name: string) =>
      admin.acls.add({ principal: 'User:ana', operation: 'describe', resource, name })
    await allow('topic', 'open')
    for (const topic of ['open', 'secret', 'former']) await write(topic)
    const groups = { plain: ['open'], mixed: ['open', 'secret'], moved: ['open', 'former'], hidden: ['open'] }
    for (const [group, topics] of Object.entries(groups)) {
      if (group !== 'hidden') await allow('group', group)
      await admin.groups.reset({ group, topics, to: 'beginning' })
      await admin.surveys.groupHistory(group)
    }
    await admin.deleteTopic('former')
    const { surveys } = cluster.client({ auth }).admin
    const results = Object.keys(groups).map((group) => surveys.groupHistory(group).catch(({ code }) => code))
    const withheld = { history: null, absence: 'acls' }
    expect(await Promise.all(results)).toMatchObject([
      { history: { failed: 0 } },
      withheld,
      withheld,
      'GROUP_AUTHORIZATION_FAILED',
    ])
  })

  it('SEC-37: a user who may describe one topic -> its traffic alone; a hidden topic looks like a missing one', async () => {
    const { cluster, admin, write } = await start({ login: 'required', authorizer: 'on' })
    const auth = { user: 'ana', password: 'a long password' }
    await admin.users.create({ name: auth.user, password: auth.password })
    await admin.acls.add({ principal: 'User:ana', operation: 'describe', resource: 'topic', name: 'open' })
    for (const topic of ['open', 'secret']) await write(topic)
    const { surveys } = cluster.client({ auth }).admin
    const results = await Promise.all(
      ['open', 'secret', 'absent', null].map((topic) => surveys.traffic(topic)),
    )
    expect(results.flat().map(({ answer, error }) => answer?.recordsIn ?? error?.code)).toEqual([
      1,
      'TOPIC_AUTHORIZATION_FAILED',
      'TOPIC_AUTHORIZATION_FAILED',
      'CLUSTER_AUTHORIZATION_FAILED',
    ])
  })
})
