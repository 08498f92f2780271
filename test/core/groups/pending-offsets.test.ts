import { describe, expect, it } from 'vitest'
import { seededRandom } from '../../../src/base/random.ts'
import { GroupReplay } from '../../../src/broker/groups/group-replay.ts'
import type { OffsetCommitRequest } from '../../../src/core/groups/group.ts'
import type { GroupRecord } from '../../../src/core/groups/group-records.ts'
import { encodeRecord } from '../../../src/core/groups/record-format.ts'
import { StoredGroup } from '../../../src/core/groups/stored-group.ts'
import { BatchBuilder } from '../../../src/formats/record/batch-builder.ts'
import { buildMarker } from '../../../src/formats/record/transaction-marker.ts'
import { createNodeCpu } from '../../../src/io/platform/node/node-cpu.ts'
import { PARTITIONS_PER_GROUP_MAX } from '../../../src/model/limits.ts'
import { TestGroup } from './test-group.ts'

const cpu = createNodeCpu()

interface RecordEntry {
  readonly record: GroupRecord
  /** -1 outside a transaction. */
  readonly producerId: number
  outcome: 'open' | 'committed' | 'aborted'
}
type Entry = RecordEntry | { readonly producerId: number; readonly commit: boolean }

function toBatch(entry: Entry): Uint8Array {
  const producer = { producerId: entry.producerId, producerEpoch: 0 }
  if ('commit' in entry) return buildMarker({ ...entry, ...producer, coordinatorEpoch: 0 }, 0, cpu)
  const builder = new BatchBuilder({ cpu, maxBytes: 1_000 })
  builder.tryAppend({ ...encodeRecord(entry.record), timestampMs: 0 })
  return builder.build(entry.producerId < 0 ? {} : { ...producer, isTransactional: true })
}

/** A group whose log also holds transactions. */
class TransactionalGroup {
  readonly core = new TestGroup()
  #entries: Entry[] = []

  commit(
    producerId: number,
    offsets: Readonly<Record<number, number>>,
    { member = null as OffsetCommitRequest['member'], rewind = true, freeOffsetBytes = 1e9 } = {},
  ): readonly (string | null)[] {
    const { core } = this
    const { topicId } = core.catalog.byName('t')!
    const positions = Object.entries(offsets).map(([partition, offset]) => ({
      topicId,
      partition: Number(partition),
      offset,
      leaderEpoch: 0,
      rewind,
    }))
    this.#collect(-1)
    const errors = core.run((ctx) =>
      core.group.commit({ member, initial: false, positions, producerId }, new Map(), {
        ...ctx,
        freeOffsetBytes,
      }),
    )
    this.#collect(producerId)
    return errors.map((error) => error?.code ?? null)
  }

  end(producerId: number, commit: boolean): void {
    for (const entry of this.records)
      if (entry.producerId === producerId && entry.outcome === 'open')
        entry.outcome = commit ? 'committed' : 'aborted'
    this.#entries.push({ producerId, commit })
    this.core.group.offsets.endTransaction(producerId, commit)
  }

  get records(): readonly RecordEntry[] {
    this.#collect(-1)
    return this.#entries.filter((entry) => 'record' in entry)
  }

  /** Below the last stable offset, keeps only the last committed record of each key. */
  compact(): void {
    const { records } = this
    const firstOpen = records.findIndex(({ outcome }) => outcome === 'open')
    const stable = firstOpen < 0 ? records : records.slice(0, firstOpen)
    const dropped = new Set<Entry>(stable)
    const committed = stable.filter(({ outcome }) => outcome === 'committed')
    for (const last of new Map(
      committed.map((entry) => [encodeRecord(entry.record).key.join(), entry]),
    ).values())
      dropped.delete(last)
    this.#entries = this.#entries.filter((entry) => !dropped.has(entry))
  }

  failOver(): void {
    this.#collect(-1)
    const replay = new GroupReplay()
    for (const entry of this.#entries) replay.addBatch(toBatch(entry))
    replay.flush()
    this.core.failOver(replay.groups.get('g') ?? new StoredGroup())
  }

  #collect(producerId: number): void {
    for (const { record } of this.core.log.splice(0))
      this.#entries.push({ record, producerId, outcome: producerId < 0 ? 'committed' : 'open' })
  }
}

function start(): readonly [TransactionalGroup, TestGroup] {
  const group = new TransactionalGroup()
  return [group, group.core]
}

describe('pending offsets', () => {
  it('TX-25: plain and transactional commits, deletions, loads and compactions in any order -> the last committed record wins', () => {
    for (let seed = 1; seed <= 100; seed++) {
      const random = seededRandom(seed)
      const [group, core] = start()
      const history = new Set<RecordEntry>()
      for (let step = 1; step <= 60; step++) {
        const [producerId, partition, choice] = [random.below(3), random.below(2), random.below(14)]
        if (choice < 5) group.commit(producerId, { [partition]: step })
        else if (choice < 9) group.end(producerId, choice < 8)
        else if (choice === 9) core.commit(null, { [partition]: step })
        else if (choice === 10) core.run((ctx) => core.group.deleteOffsets([{ topic: 't', partition }], ctx))
        else if (choice === 11) group.compact()
        else group.failOver()
        for (const entry of group.records) history.add(entry)
        const own = [...history].flatMap(({ record, outcome }) =>
          record.type === 'offset' && record.partition === partition && outcome !== 'aborted'
            ? [{ offset: record.value?.offset, outcome }]
            : [],
        )
        const { offsets } = core.group
        expect(
          [offsets.get('t', partition)?.offset, offsets.isUnstable('t', partition)],
          `seed ${seed}, step ${step}`,
        ).toEqual([
          own.findLast(({ outcome }) => outcome === 'committed')?.offset,
          own.at(-1)?.outcome === 'open',
        ])
      }
      core.run((ctx) => core.group.delete(ctx))
      expect([core.group.exists, core.group.offsets.memoryBytes]).toEqual([false, 0])
    }
  })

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
