import { describe, expect, it } from 'vitest'
import { seededRandom } from '../../../src/base/random.ts'
import { encodeRecord } from '../../../src/core/groups/record-format.ts'
import { progressRecords } from '../../../src/core/groups/restored-progress.ts'
import { decodeShareState, SnapshotPatcher } from '../../../src/core/queues/snapshot.ts'
import type { ShareStateChange } from '../../../src/model/queues/share-state.ts'
import { cpu } from '../../formats/record/batches.ts'
import { Queue } from '../queues/partitions.ts'
import { TestShareGroup } from './test-share-group.ts'

/** A leader and its coordinator. */
class PatchedQueue {
  readonly coordinator = new TestShareGroup()
  readonly queue = new Queue(1_000_000, { backoffMs: 60_000, backoffJitterPercent: 50 })
  readonly patcher = new SnapshotPatcher()
  readonly topicId = this.coordinator.catalog.byName('t')!.topicId
  readonly stateEpoch: number
  sequence = 0

  constructor() {
    this.coordinator.work('w')
    this.stateEpoch = this.coordinator.load().stateEpoch
  }

  get context() {
    return { cpu, nowMs: this.queue.nowMs, wallMs: this.queue.nowMs }
  }

  next(): ShareStateChange {
    const { core } = this.queue
    const snapshot = { ...core.state, history: core.history.state, leaderEpoch: 0, epochs: [] }
    return this.patcher.next(snapshot, this.context)
  }

  write(state = this.next()): ShareStateChange {
    const { topicId, stateEpoch } = this
    this.coordinator.writeState({ topicId, partition: 0, stateEpoch, sequence: ++this.sequence, state })
    this.patcher.onConfirmed()
    return state
  }

  /** Cancels every fifth job, out of order. */
  cancel(count: number, { perWrite = 1, from = 0 } = {}): void {
    for (let i = 0; i < count; i++) {
      const offset = from + 5 * ((i * 7_919) % count) + 1
      this.queue.core.cancel(offset, offset, ['available', 'backoff'])
      this.queue.pass(1)
      if ((i + 1) % perWrite === 0) this.write()
    }
  }

  get logBytes(): number {
    const records = this.coordinator.log.map(({ record }) => encodeRecord(record))
    return records.reduce((sum, { key, value }) => sum + key.length + (value?.length ?? 0), 0)
  }

  /** Leaves the latest value of each key, in the reverse order, since a replay does not keep the order of keys either. */
  compact(): void {
    const latest = new Map(this.coordinator.log.map((one) => [encodeRecord(one.record).key.join(), one]))
    this.coordinator.log = [...latest.values()].filter(({ record }) => record.value !== null).reverse()
  }

  expectStored(): void {
    const source = { name: 't', topicId: this.topicId, ranges: [{ startOffset: 0, endOffset: 1_000_000 }] }
    const [, record] = progressRecords('g', this.coordinator.stored, { source, target: source })
    if (record?.type !== 'share-partition') expect.unreachable('the partition has no state')
    expect(decodeShareState(record.value!.state!, this.context)).toEqual(
      decodeShareState(this.queue.stored(), this.context),
    )
  }
}

describe('the patches of a share partition', () => {
  it.each([1, 10])(
    'ten times the cancellations, %i in each write -> about ten times the bytes',
    (perWrite) => {
      const [few, many] = [300, 3_000].map((count) => {
        const patched = new PatchedQueue()
        patched.cancel(count, { perWrite })
        patched.expectStored()
        return patched.logBytes
      })
      expect(many! / few!).toBeLessThan(15)
    },
  )

  it('jobs in backoff, whose remaining waits all shrink -> a small patch', () => {
    const patched = new PatchedQueue()
    patched.queue.take('w', 1_000)
    patched.queue.ack('w', 'release', 0, 999)
    patched.cancel(20)
    patched.queue.pass(500)
    patched.queue.core.cancel(500, 500, ['backoff'])
    expect(patched.write().snapshot.length).toBeLessThan(60)
    patched.expectStored()
  })

  it('no cancellation or no confirmation -> the whole snapshot', () => {
    const patched = new PatchedQueue()
    patched.queue.take('w', 400)
    for (let offset = 0; offset < 400; offset += 2) {
      patched.queue.ack('w', 'accept', offset)
      expect(patched.write().isPatch).toBeUndefined()
    }
    patched.cancel(2, { from: 1_000 })
    expect([patched.next().isPatch, patched.write().isPatch]).toEqual([true, undefined])
  })

  it('a state has lost an error text -> compaction leaves no record with it', () => {
    const patched = new PatchedQueue()
    const { queue, coordinator } = patched
    const hasText = () =>
      coordinator.log.some(({ record }) => Buffer.from(encodeRecord(record).value!).includes('alice'))
    queue.take('w', 1)
    queue.ack('w', 'reject', 0, 0, { error: 'no account for alice' })
    queue.core.onDeadLettersWritten(0, 0)
    patched.cancel(300)
    patched.compact()
    expect(hasText()).toBe(true)
    queue.core.onLogStart(1)
    patched.write()
    patched.compact()
    expect(hasText()).toBe(false)
  })

  it('a patch for another snapshot -> refused, and the state stays', () => {
    const patched = new PatchedQueue()
    patched.cancel(300)
    patched.queue.core.cancel(0, 0, ['available'])
    const patch = patched.write()
    expect(() => patched.write(patch)).toThrow(expect.objectContaining({ code: 'INVALID_RECORD_STATE' }))
    patched.expectStored()
  })

  it('compactions, and failovers that lose trailing tombstones -> every confirmed write is stored', () => {
    const patched = new PatchedQueue()
    const { coordinator } = patched
    const random = seededRandom(3)
    patched.cancel(300)
    for (let i = 0; i < 150; i++) {
      patched.cancel(1 + random.below(4), { from: 2_000 + 30 * i })
      if (random.below(2) === 0)
        while (coordinator.log.at(-1)!.record.value === null && random.below(8) > 0) coordinator.log.pop()
      patched.compact()
      coordinator.failOver()
      patched.expectStored()
      patched.cancel(random.below(6), { from: 20_000 + 30 * i })
      patched.expectStored()
    }
    coordinator.leave('w')
    coordinator.run((ctx) => coordinator.share.deleteTopics(['t'], ctx))
    patched.compact()
    expect(coordinator.log.filter(({ record }) => record.type.startsWith('share-pa'))).toEqual([])
  })
})
