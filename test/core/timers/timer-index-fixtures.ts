import { expect } from 'vitest'
import { seededRandom } from '../../../src/base/random.ts'
import { storedKeyOf, toStoredRecord } from '../../../src/core/timers/stored-timer.ts'
import { TimerIndex } from '../../../src/core/timers/timer-index.ts'
import { BatchBuilder } from '../../../src/formats/record/batch-builder.ts'
import { writeBaseOffsetAndEpoch } from '../../../src/formats/record/batch-format.ts'
import { buildMarker } from '../../../src/formats/record/special-batches.ts'
import { cpu } from './timer-batches.ts'

export const TARGETS = ['A'.repeat(22), `${'A'.repeat(21)}B`]
const NOW_MS = Date.UTC(2030, 0, 1)

interface Written {
  readonly topicId: string
  readonly id: string
  readonly offset: number
  readonly dueMs: number | null
  readonly producerId: number | null
  state: 'open' | 'committed' | 'aborted'
}

export const newIndex = (): TimerIndex =>
  new TimerIndex(cpu, [
    [1, 2],
    [3, 4],
    [5, 6],
  ])
export const keyOf = (topicId: string, id: string): Uint8Array =>
  storedKeyOf(cpu.encodeUtf8(topicId), cpu.encodeUtf8(id))

function batchOf(records: readonly Omit<Written, 'state'>[]): Uint8Array {
  const builder = new BatchBuilder({ cpu, maxBytes: 2 ** 20 })
  for (const { topicId, id, dueMs } of records) {
    const storedKey = keyOf(topicId, id)
    const timer =
      dueMs === null ? null : { storedKey, dueMs, partition: null, key: null, value: null, headers: [] }
    builder.tryAppend(
      timer === null ? { key: storedKey, value: null, timestampMs: 0 } : toStoredRecord(timer, 0),
    )
  }
  const { offset: baseOffset, producerId } = records[0]!
  return builder.build({ baseOffset, producerId: producerId ?? -1, isTransactional: producerId !== null })
}

export function checkRandomRecords(seed: number): void {
  const random = seededRandom(seed)
  const index = newIndex()
  const log: Written[] = []
  for (let offset = 0; offset < 600; offset++) {
    const producerId = random.below(3)
    if (random.below(4) === 0) {
      const commit = random.below(2) === 0
      const marker = buildMarker({ producerId, producerEpoch: 0, commit, coordinatorEpoch: 0 }, 0, cpu)
      writeBaseOffsetAndEpoch(marker, 0, { baseOffset: offset, leaderEpoch: 0 })
      index.addBatch(marker)
      for (const each of log)
        if (each.producerId === producerId && each.state === 'open')
          each.state = commit ? 'committed' : 'aborted'
    } else {
      const isPlain = random.below(3) === 0
      const dueMs = random.below(3) === 0 ? null : NOW_MS + offset
      const record = {
        topicId: TARGETS[random.below(2)]!,
        id: `t${random.below(2)}`,
        offset,
        dueMs,
        producerId: isPlain ? null : producerId,
      }
      log.push({ ...record, state: isPlain ? 'committed' : 'open' })
      index.addBatch(batchOf([record]))
    }
    for (const [topicId, id] of TARGETS.flatMap(
      (target) =>
        [
          [target, 't0'],
          [target, 't1'],
        ] as const,
    )) {
      const records = log.filter(
        (each) => each.topicId === topicId && each.id === id && each.state !== 'aborted',
      )
      const last = records.findLast(({ state }) => state === 'committed')
      const found = index.find(topicId, cpu.encodeUtf8(id))
      expect(found && [found.offset, found.dueMs, index.isLatest(found)]).toEqual(
        last === undefined || last.dueMs === null ? null : [last.offset, last.dueMs, last === records.at(-1)],
      )
    }
    expect(index.uncommittedCount).toBe(log.filter(({ state }) => state === 'open').length)
  }
}
