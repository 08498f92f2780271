import { describe, expect, it } from 'vitest'
import { ParkedFetches, PendingDeletions } from '../../../src/broker/partition/delayed-requests.ts'
import { VltavaError } from '../../../src/model/errors.ts'

function deletionAt(deletions: PendingDeletions, offset: number): string[] {
  const outcomes: string[] = []
  deletions.add({ offset, settle: (error) => outcomes.push(error?.code ?? 'deleted') })
  return outcomes
}

describe('PendingDeletions', () => {
  it('REP-44: all in-sync replicas start at the offset -> settled; one does not, or has not said -> waits', () => {
    const starts = new Map([[2, 5]])
    const leader = { isBelowMinIsr: false, followerLogStartOffset: (id: number) => starts.get(id) ?? -1 }
    const deletions = new PendingDeletions(leader)
    const outcomes = deletionAt(deletions, 5)
    deletions.release(() => [2, 3])
    expect([outcomes, deletions.replicasStartingBelow(5, [2, 3])]).toEqual([[], [3]])
    starts.set(3, 4)
    deletions.release(() => [2, 3])
    expect(outcomes).toEqual([])
    starts.set(3, 6)
    deletions.release(() => [2, 3])
    deletions.release(() => [2, 3])
    expect(outcomes).toEqual(['deleted'])
  })

  it('REP-44: too few in sync -> waits, for others may be elected that have not deleted it', () => {
    const leader = { isBelowMinIsr: true, followerLogStartOffset: () => 9 }
    const deletions = new PendingDeletions(leader)
    const outcomes = deletionAt(deletions, 5)
    deletions.release(() => [])
    expect(outcomes).toEqual([])
    leader.isBelowMinIsr = false
    deletions.release(() => [2])
    expect(outcomes).toEqual(['deleted'])
  })

  it('the leadership ends -> every deletion that waits fails, once', () => {
    const deletions = new PendingDeletions({ isBelowMinIsr: false, followerLogStartOffset: () => -1 })
    const outcomes = deletionAt(deletions, 1)
    for (let i = 0; i < 2; i++) deletions.failAll(new VltavaError('NOT_LEADER_OR_FOLLOWER', 'over'))
    expect(outcomes).toEqual(['NOT_LEADER_OR_FOLLOWER'])
  })
})

describe('ParkedFetches', () => {
  it('fetches come and go -> each that is parked wakes once, oldest first', () => {
    const waitList = new ParkedFetches()
    const woken: string[] = []
    const [a, b, c] = ['a', 'b', 'c'].map((name) => ({ wake: () => woken.push(name) }))
    for (const fetch of [a!, a!, b!]) waitList.add(fetch)
    waitList.wakeAll()
    waitList.remove(a!)
    for (const fetch of [c!, b!]) waitList.add(fetch)
    waitList.wakeAll()
    expect(woken).toEqual(['a', 'b', 'b', 'c'])
    for (const fetch of [b!, c!]) waitList.remove(fetch)
    expect(waitList.isEmpty).toBe(true)
  })

  it('a watcher removes another during a change -> only the remaining ones are notified', () => {
    const waitList = new ParkedFetches()
    const notified: string[] = []
    const removed = { onChange: () => notified.push('removed') }
    waitList.watch({ onChange: () => waitList.unwatch(removed) })
    waitList.wakeAll()
    waitList.watch(removed)
    waitList.watch({ onChange: () => notified.push('kept') })
    waitList.wakeAll()
    expect(notified).toEqual(['kept'])
  })
})
