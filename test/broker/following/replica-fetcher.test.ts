import { describe, expect, it } from 'vitest'
import { ReassignmentThrottle } from '../../../src/broker/following/reassignment-throttle.ts'
import { ReplicaFetcher } from '../../../src/broker/following/replica-fetcher.ts'
import type { FollowerRole } from '../../../src/broker/partition/follower-role.ts'
import type { Partition } from '../../../src/broker/partition/partition.ts'
import { ManualClock } from '../../../src/testing/process/manual-clock.ts'
import { testContext } from '../test-context.ts'

describe('ReplicaFetcher', () => {
  // A real clock moves within one turn, and a virtual one does not. So the simulation cannot find this.
  it.each([1, 2, 3])('a pause ends after look %i at the clock -> the partition is fetched', (looks) => {
    const clock = new ManualClock()
    let looksLeft = looks
    let dials = 0
    const role = {
      stateMachine: { awaitsComparison: false },
      get remainingBackoffMs(): number {
        return looksLeft-- > 0 ? 5 : 0
      },
      nextFetch: (): object | null => (role.remainingBackoffMs > 0 ? null : {}),
      replica: { setLeaderLiveness: () => {} },
      logChanges: {},
      log: { health: { corruptRanges: [] } },
    }
    const context = testContext({
      environment: { clock },
      peers: { connect: () => new Promise(() => dials++) },
    })
    const fetcher = new ReplicaFetcher(context, 2, new ReassignmentThrottle(context, () => null))
    fetcher.add({ key: 't/0' } as unknown as Partition, role as unknown as FollowerRole)
    clock.advance(1_000)
    expect(dials).toBe(1)
  })
})
