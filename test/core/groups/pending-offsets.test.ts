import { describe, expect, it } from 'vitest'
import { PARTITIONS_PER_GROUP_MAX } from '../../../src/model/limits.ts'
import { checkRandomCommits, start } from './pending-offsets-fixtures.ts'
import type { TestGroup } from './test-group.ts'

describe('pending offsets', () => {
  it('TX-25: plain and transactional commits, deletions, loads and compactions in any order -> the last committed record wins', () =>
    checkRandomCommits(20))

  const deletions: Readonly<Record<string, (core: TestGroup) => void>> = {
    group: (core) => core.run((ctx) => core.group.delete(ctx)),
    offset: (core) =>
      core.run((ctx) =>
        core.group.deleteOffsets(
          [0, 1].map((partition) => ({ topic: 't', partition })),
          ctx,
        ),
      ),
    topic: (core) => {
      core.catalog.topics.delete('t')
      core.run((ctx) => core.group.topicsChanged(ctx))
    },
  }
  it.each(Object.keys(deletions))(
    'TX-24: the %s is deleted before the marker -> nothing is pending, and the commit brings nothing back',
    (name) => {
      const [group, core] = start()
      core.commit(null, { 0: 1 })
      group.commit(7, { 0: 5, 1: 5 })
      deletions[name]!(core)
      expect(core.group.offsets.unstableCount).toBe(0)
      group.end(7, true)
      expect(core.offsets).toEqual([])
      group.failOver()
      expect(core.offsets).toEqual([])
    },
  )

  it('TX-27: the topic is recreated during a failover -> the old transaction skips no record of the new topic', () => {
    const [group, core] = start()
    core.commit(null, { 0: 1 })
    group.commit(7, { 0: 5, 1: 5 })
    core.catalog.topics.delete('t')
    core.catalog.set('t', 2)
    group.failOver()
    group.commit(8, { 1: 2 })
    group.end(7, true)
    group.failOver()
    expect(core.offsets).toEqual([0, 0])
    group.end(8, true)
    expect(core.offsets).toEqual([0, 2])
  })

  it.each([
    [{}, []],
    [{ 1: 3 }, [3]],
  ])(
    'the retention time passes with the offsets %o -> the group expires only after the marker',
    (stored, kept) => {
      const [group, core] = start()
      core.commit(null, stored)
      group.commit(7, { 0: 5 })
      core.run((ctx) => core.group.expireOffsets(1, ctx))
      expect([core.offsets, core.group.offsets.unstableCount]).toEqual([kept, 1])
      group.end(7, false)
      core.run((ctx) => core.group.expireOffsets(1, ctx))
      expect(core.group.exists).toBe(false)
    },
  )

  it('starting offsets, or a delayed lower offset of the transaction -> do not override a pending offset', () => {
    const [group, core] = start()
    group.commit(7, { 0: 5 })
    group.commit(7, { 0: 4 }, { rewind: false })
    core.commit(null, { 0: 0, 1: 0 }, { initial: true })
    group.end(7, true)
    expect([0, 1].map((partition) => core.group.offsets.get('t', partition)?.offset)).toEqual([5, 0])
  })

  it("TXN-11: a partition has moved -> its former owner's offset is refused; an offset without a member is not", () => {
    const [group, core] = start()
    core.beat('a')
    const member = { memberId: 'a', memberEpoch: core.claims.get('a')!.memberEpoch }
    for (const memberId of ['b', 'a', 'a']) core.beat(memberId)
    expect(core.beat('b')).toEqual([2, 3])
    expect(group.commit(7, { 0: 5, 3: 5 }, { member })).toEqual([null, 'STALE_MEMBER_EPOCH'])
    expect(core.group.offsets.isUnstable('t', 3)).toBe(false)
    expect(group.commit(7, { 3: 5 })).toEqual([null])
  })

  it('SEC-50: the memory budget is used up -> only one transaction at a time may replace a committed offset', () => {
    const [group, core] = start()
    core.commit(null, { 0: 1 })
    const bytesBefore = core.group.memoryBytes
    const full = { freeOffsetBytes: 0 }
    expect(group.commit(7, { 0: 5, 1: 5 }, full)).toEqual([null, 'GROUP_MAX_SIZE_REACHED'])
    expect(group.commit(7, { 0: 6 }, full)).toEqual([null])
    expect(group.commit(8, { 0: 7 }, full)).toEqual(['GROUP_MAX_SIZE_REACHED'])
    expect(core.group.memoryBytes).toBeGreaterThan(bytesBefore)
    group.end(7, true)
    expect([core.offsets, core.group.memoryBytes]).toEqual([[6], bytesBefore])
  })

  it('SEC-50: as many pending offsets as a group may have -> another partition is refused until the abort', () => {
    const [group, core] = start()
    core.catalog.set('t', PARTITIONS_PER_GROUP_MAX + 1)
    group.commit(7, new Array<number>(PARTITIONS_PER_GROUP_MAX).fill(1))
    const extra = { [PARTITIONS_PER_GROUP_MAX]: 1 }
    expect([core.commit(null, extra), group.commit(8, extra)].flat()).toEqual([
      'GROUP_MAX_SIZE_REACHED',
      'GROUP_MAX_SIZE_REACHED',
    ])
    group.end(7, false)
    expect(core.commit(null, extra)).toEqual([null])
  })
})
