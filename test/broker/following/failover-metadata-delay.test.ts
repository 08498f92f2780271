import { setImmediate as nextTurn } from 'node:timers/promises'
import { describe, expect, it } from 'vitest'
import { ThresholdWaiters } from '../../../src/base/async/waiting.ts'
import type { ReplicaFetchers } from '../../../src/broker/following/replica-fetchers.ts'
import { FailoverMetadataDelay } from '../../../src/broker/requests/cluster-metadata.ts'
import { ManualClock } from '../../../src/testing/process/manual-clock.ts'
import { clusterOf, withFencing } from '../../core/metadata/cluster-fixture.ts'
import { testContext } from '../test-context.ts'

const BEFORE = clusterOf([1, 2, 3])
const AFTER = withFencing(BEFORE, 2, { fenced: true })
const NEVER = Number.POSITIVE_INFINITY

describe('metadata about a leader whose link broke 100 ms ago', () => {
  it.each([
    ['is replaced', 2, 300, 300, 300],
    ['is replaced, and the partitions take their new roles later', 2, 200, 300, 300],
    ['was replaced before the request, and the partitions are changing roles', 2, 100, 300, 300],
    ['is replaced, and the partitions never take their new roles', 2, 100, NEVER, 2_100],
    ['stays', 2, NEVER, NEVER, 2_000],
    ['leads nothing that was asked for', 3, 100, 300, 100],
    ['is lost, but leads nothing that was asked for', 3, 300, 300, 100],
  ])('the leader %s', async (_, askedLeader, replacedAtMs, appliedAtMs, answeredAtMs) => {
    const clock = new ManualClock()
    const startMs = clock.monotonicMs()
    const elapsedMs = (): number => clock.monotonicMs() - startMs
    const images = new ThresholdWaiters(clock)
    const context = testContext({
      environment: { clock },
      newestImage: () => (elapsedMs() < replacedAtMs ? BEFORE : AFTER),
      image: () => (elapsedMs() < appliedAtMs ? BEFORE : AFTER),
    })
    const fetchers = {
      get connectionLostAtMsByLeader() {
        return new Map(elapsedMs() < replacedAtMs ? [[2, startMs]] : [])
      },
    } as unknown as ReplicaFetchers
    const doubts = new FailoverMetadataDelay(context, fetchers, (timeoutMs) =>
      images.waitUntilReached(elapsedMs() + 1, timeoutMs),
    )
    clock.advance(100)
    const answered = doubts.whenFailoversComplete((leaderId) => leaderId === askedLeader).then(elapsedMs)
    while (elapsedMs() < 3_000) {
      await nextTurn()
      clock.advance(100)
      if (elapsedMs() <= 300) images.advanceTo(elapsedMs())
    }
    expect(await answered).toBe(answeredAtMs)
  })

  it('is not delayed further once the broker stops', async () => {
    let waits = 0
    const context = testContext({ newestImage: () => AFTER, image: () => BEFORE })
    const fetchers = { connectionLostAtMsByLeader: new Map([[2, -100]]) } as unknown as ReplicaFetchers
    const delay = new FailoverMetadataDelay(context, fetchers, async () => {
      context.tasks.cancel()
      if (++waits > 1) throw new Error('waited after the stop')
    })
    await delay.whenFailoversComplete(() => true)
    expect(waits).toBe(1)
  })
})
