import { describe, expect, it } from 'vitest'
import { LeaderBalancer } from '../../src/controller/leader-balancer.ts'
import { type ClusterImage, EMPTY_IMAGE } from '../../src/core/metadata/cluster-image.ts'
import { decideFenceBroker } from '../../src/core/metadata/decisions/decide-brokers.ts'
import { ManualClock } from '../../src/testing/process/manual-clock.ts'
import {
  clusterOf,
  contextOf,
  decided,
  epochOf,
  registered,
  withFencing,
  withTopic,
} from '../core/metadata/cluster-fixture.ts'
import { contextWith } from './context-fixture.ts'

describe('LeaderBalancer: now and then', () => {
  it('checks after each interval, and no more once it is stopped', () => {
    const clock = new ManualClock()
    let checks = 0
    const context = contextWith({ clock, settings: { balanceIntervalMs: 1_000 } })
    const balancer = new LeaderBalancer(context, EMPTY_IMAGE, () => checks++)
    clock.advance(999)
    expect(checks).toBe(0)
    clock.advance(1)
    clock.advance(1_000)
    expect(checks).toBe(2)
    balancer.stop()
    clock.advance(5_000)
    expect([checks, clock.pendingTimers]).toEqual([2, 0])
  })

  it('another interval -> counts from the change on; the same one -> the check stays where it was', () => {
    const clock = new ManualClock()
    let checks = 0
    const settings = { balanceIntervalMs: 1_000 }
    const context = contextWith({ clock, settings })
    const balancer = new LeaderBalancer(context, EMPTY_IMAGE, () => checks++)
    const settingsChanged = (): void => balancer.onImage(EMPTY_IMAGE)
    clock.advance(900)
    settingsChanged()
    clock.advance(100)
    expect(checks).toBe(1)
    clock.advance(900)
    settings.balanceIntervalMs = 300
    settingsChanged()
    clock.advance(299)
    expect(checks).toBe(1)
    clock.advance(301)
    expect(checks).toBe(3)
    settings.balanceIntervalMs = 0
    settingsChanged()
    clock.advance(10_000)
    expect(checks).toBe(3)
    settings.balanceIntervalMs = 50
    settingsChanged()
    clock.advance(50)
    expect(checks).toBe(4)
  })
})

describe('LeaderBalancer: after brokers came back', () => {
  const MINUTES = 60_000

  /** Brokers 1 to 3 are alive, and broker 1 leads what the other two are the preferred replicas of. */
  const restarted = withTopic(
    clusterOf([1, 2, 3]),
    [1, 2, 3].map((id) => ({ replicas: [id, ...[1, 2, 3].filter((other) => other !== id)], leader: 1 })),
  )

  /** @returns the times of the checks, in seconds */
  function follow(first: ClusterImage, intervalMs = 10 * MINUTES) {
    const clock = new ManualClock()
    const checks: number[] = []
    let isEven = false
    let image = first
    const balance = (): void => {
      checks.push(clock.monotonicMs() / 1_000)
      if (!isEven) return
      image = withTopic(clusterOf([1, 2, 3]), [{ replicas: [1, 2, 3] }])
      balancer.onImage(image)
    }
    const settings = { balanceIntervalMs: intervalMs }
    const balancer = new LeaderBalancer(contextWith({ clock, settings }), image, balance)
    const show = (change: (image: ClusterImage) => ClusterImage): void => {
      image = change(image)
      balancer.onImage(image)
    }
    const balanceWorks = (): void => {
      isEven = true
    }
    return { clock, checks, show, balanceWorks }
  }

  const fence =
    (brokerId: number) =>
    (image: ClusterImage): ClusterImage => {
      const due = {
        brokerId,
        brokerEpoch: epochOf(image, brokerId),
        evidence: 'link-closed' as const,
        detail: '',
      }
      return decided(image, decideFenceBroker(contextOf(image), due))
    }
  const comeBack =
    (brokerId: number, run: number) =>
    (image: ClusterImage): ClusterImage =>
      withFencing(registered(image, brokerId, { run }), brokerId, { fenced: false })

  it('all are there -> balanced once, a quiet moment later', () => {
    const { clock, checks, balanceWorks } = follow(restarted)
    balanceWorks()
    clock.advance(9 * MINUTES)
    expect(checks).toEqual([5])
  })

  it('others still come up -> not before they are there', () => {
    const { clock, checks, show, balanceWorks } = follow(fence(2)(fence(3)(restarted)))
    balanceWorks()
    clock.advance(4_000)
    show(comeBack(2, 2))
    clock.advance(20_000)
    show(comeBack(3, 3))
    clock.advance(5 * MINUTES)
    expect(checks).toEqual([29])
  })

  it('one stays away -> the others lead their parts all the same, after a longer wait', () => {
    const { clock, checks, balanceWorks } = follow(fence(3)(restarted))
    balanceWorks()
    clock.advance(5 * MINUTES)
    expect(checks).toEqual([30])
  })

  it('replicas have to catch up first -> tried again, more and more rarely', () => {
    const { clock, checks } = follow(restarted)
    clock.advance(4 * MINUTES)
    expect(checks).toEqual([5, 15, 35, 75, 135, 195])
  })

  it('a broker comes and goes -> its leaderships do not follow it each time', () => {
    const { clock, checks, show } = follow(restarted)
    for (let run = 2; run < 32; run++) {
      clock.advance(10_000)
      show((image) => comeBack(2, run)(fence(2)(image)))
    }
    expect(checks.length).toBeLessThan(3)
  })

  it('nothing is elsewhere, or the interval is 0 -> nothing is done', () => {
    const even = follow(withTopic(clusterOf([1, 2]), [{ replicas: [1, 2] }, { replicas: [2, 1] }]))
    const off = follow(restarted, 0)
    for (const { clock, checks } of [even, off]) {
      clock.advance(9 * MINUTES)
      expect(checks).toEqual([])
    }
  })
})
