import { expect } from 'vitest'
import { seededRandom } from '../../../src/base/random.ts'
import { GroupReplay } from '../../../src/broker/groups/group-replay.ts'
import type { OffsetCommitRequest } from '../../../src/core/groups/group.ts'
import type { GroupRecord } from '../../../src/core/groups/group-records.ts'
import { encodeRecord } from '../../../src/core/groups/record-format.ts'
import { StoredGroup } from '../../../src/core/groups/stored-group.ts'
import { BatchBuilder } from '../../../src/formats/record/batch-builder.ts'
import { buildMarker } from '../../../src/formats/record/special-batches.ts'
import { createNodeCpu } from '../../../src/io/platform/node/node-cpu.ts'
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

export function start(): readonly [TransactionalGroup, TestGroup] {
  const group = new TransactionalGroup()
  return [group, group.core]
}

export function checkRandomCommits(seedCount: number): void {
  for (let seed = 1; seed <= seedCount; seed++) {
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
}
