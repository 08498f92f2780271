import { describe, expect, it } from 'vitest'
import { ReplicaFetcher, type ReplicaFetcherOptions } from '../../../src/broker/following/replica-fetcher.ts'
import type { FollowerRole } from '../../../src/broker/partition/follower-role.ts'
import type { Partition } from '../../../src/broker/partition/partition.ts'
import { ManualClock } from '../../../src/testing/process/manual-clock.ts'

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
    const fetcher = new ReplicaFetcher({
      environment: { clock },
      settings: {},
      throttle: { appliesTo: () => false, waitMs: () => 0, charge() {} },
      connect: () => new Promise(() => dials++),
    } as unknown as ReplicaFetcherOptions)
    fetcher.add({ key: 't/0' } as unknown as Partition, role as unknown as FollowerRole)
    clock.advance(1_000)
    expect(dials).toBe(1)
  })
})
