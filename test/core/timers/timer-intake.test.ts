import { describe, expect, it } from 'vitest'
import {
  decodeSchedule,
  idOf,
  readTimer,
  type Timer,
  toPublishedRecord,
} from '../../../src/core/timers/stored-timer.ts'
import { readDueTime } from '../../../src/core/timers/timer-headers.ts'
import { type IntakeContext, toStoredBatch } from '../../../src/core/timers/timer-intake.ts'
import { BatchBuilder } from '../../../src/formats/record/batch-builder.ts'
import { readBatchHeader, visitRecords } from '../../../src/formats/record/batch-reader.ts'
import { refusedRecordsOf } from '../../../src/formats/record/batch-validation.ts'
import { partitionForKey } from '../../../src/formats/record/key-partition.ts'
import { toVltavaError } from '../../../src/model/errors.ts'
import { TIMER_DELAY_MAX_MS } from '../../../src/model/limits.ts'
import { cpu, type TimerInput, timerBatch } from './timer-batches.ts'

const NOW_MS = Date.UTC(2030, 0, 1)
const TARGET = { topicId: 'A'.repeat(22), partitionsCount: 3, hasKeyIndex: false, batchMaxBytes: 1_000 }
const CONTEXT: IntakeContext = {
  cpu,
  nowMs: NOW_MS,
  isTimeConfirmed: true,
  partition: 0,
  partitionsCount: 1,
  baseOffset: 40,
  denialOf: (name) => (name.startsWith('secret') ? 'No right.' : null),
  findTarget: (name) =>
    name.includes('missing') ? null : { ...TARGET, name, needsKeys: name === 'compacted' },
  shortageFor: () => null,
  principal: 'User:ada',
  userStamp: null,
  kindsOf: () => [],
  firstRunOf: () => ({ dueMs: NOW_MS + 7, doneUntilMs: NOW_MS - 7 }),
}

function store(timers: readonly TimerInput[], context: Partial<IntakeContext> = {}): Timer[] {
  const stored: Timer[] = []
  const batch = toStoredBatch(timerBatch(timers, NOW_MS), undefined, { ...CONTEXT, ...context })
  visitRecords(batch, (cursor) => stored.push(readTimer(cursor, cpu)))
  return stored
}

function errorOf(...args: Parameters<typeof store>): ReturnType<typeof toVltavaError> {
  try {
    store(...args)
  } catch (thrown) {
    return toVltavaError(thrown)
  }
  return expect.unreachable()
}

describe('the due time', () => {
  it.each([
    [String(NOW_MS + 5), null, 5],
    [`${NOW_MS}.25`, null, 1],
    [String(NOW_MS - 5_000), null, -5_000],
    ['2030-01-01T00:00:01Z', null, 1_000],
    ['2030-01-01T01:30+01:30', null, 0],
    ['2029-12-31 19:00:00.000001-0500', null, 1],
    ['2030-01-01T01:00:00,5+01:00[Europe/Prague]', null, 500],
    [null, '1h30m', 5_400_000],
    [null, '0ms', 0],
    [null, '366d', TIMER_DELAY_MAX_MS],
  ])('at %s, delay %s -> in %i ms', (at, delay, inMs) => {
    expect(readDueTime(at, delay, NOW_MS)).toBe(NOW_MS + inMs)
  })

  it('every day of five years, with a leap day -> as Date has it', () => {
    for (let timeMs = Date.UTC(2096, 0, 1); timeMs < Date.UTC(2101, 0, 1); timeMs += 86_400_001)
      expect(readDueTime(new Date(timeMs).toISOString(), null, timeMs)).toBe(timeMs)
  })

  it.each([
    [null, null, 'has no due time'],
    [String(NOW_MS), '1s', 'has both'],
    [String(NOW_MS / 1_000), null, 'Multiply seconds by 1000'],
    [`${NOW_MS / 1_000}.5`, null, 'Multiply seconds by 1000'],
    [String(NOW_MS * 1_000), null, 'A number counts milliseconds'],
    [String(NOW_MS + TIMER_DELAY_MAX_MS + 1), null, 'beyond the longest delay of 366 days'],
    ['2030-01-01T09:00:00', null, 'has no time zone'],
    ['2030-02-29T09:00:00Z', null, 'no valid time'],
    ['2030-01-01T24:00:00Z', null, 'no valid time'],
    ['0030-01-01T09:00:00Z', null, 'no valid time'],
    ['2030-01-01', null, 'is neither'],
    ['', null, 'is neither'],
    [null, '600', 'no duration with a unit'],
    [null, '-1s', 'no duration with a unit'],
    [null, '367d', 'beyond the longest delay'],
  ])('at %s, delay %s -> refused: %s', (at, delay, problem) => {
    expect(readDueTime(at, delay, NOW_MS)).toContain(problem)
  })
})

describe('a batch for the timer topic', () => {
  const valid = { id: 'a', delay: '1s' }

  it.each<[TimerInput, string, string]>([
    [{ topic: null }, 'INVALID_RECORD', 'no header vltava-target-topic'],
    [{ topic: 'missing' }, 'INVALID_RECORD', 'does not exist'],
    [{ topic: 'a b' }, 'INVALID_RECORD', 'no topic name'],
    [{ topic: '__consumer_offsets' }, 'INVALID_RECORD', 'internal topic'],
    [{ topic: '__vltava_timers' }, 'INVALID_RECORD', 'internal topic'],
    [{ topic: 'secret' }, 'TOPIC_AUTHORIZATION_FAILED', 'No right.'],
    [{ topic: 'secret-missing' }, 'TOPIC_AUTHORIZATION_FAILED', 'No right.'],
    [{ topic: 'secret', value: null }, 'TOPIC_AUTHORIZATION_FAILED', 'No right.'],
    [{ topic: 'compacted' }, 'INVALID_RECORD', 'needs a key'],
    [{ partition: 3 }, 'INVALID_RECORD', 'has 3 partitions'],
    [{ partition: -1 }, 'INVALID_RECORD', 'no partition number'],
    [{ value: 'x'.repeat(1_000) }, 'MESSAGE_TOO_LARGE', 'jobs takes at most 1000'],
    [{ id: '' }, 'INVALID_RECORD', 'no timer id'],
    [{ id: 'é'.repeat(128) }, 'INVALID_RECORD', 'no timer id'],
    [{ id: Uint8Array.of(0xff, 0x41) }, 'INVALID_RECORD', 'no timer id'],
    [{ tombstone: 'true' }, 'INVALID_RECORD', 'with a null value'],
    [{ delay: 'soon' }, 'INVALID_RECORD', 'vltava-delay="soon"'],
    [{ headers: [['vltava-delay', '2s']] }, 'INVALID_RECORD', 'twice'],
    [{ headers: [['vltava-target-keys', 'k']] }, 'INVALID_RECORD', 'unknown header'],
  ])('with %j -> %s for that record', (fault, code, message) => {
    const error = errorOf([valid, { ...valid, ...fault }])
    expect(error).toMatchObject({ code, message: expect.stringContaining(message) })
    expect(refusedRecordsOf(error)).toMatchObject({ errors: [{ index: 1 }], isWholeBatch: false })
  })

  it('whose records all have one fault -> refused as a whole, so that the client need not split it', () => {
    expect(refusedRecordsOf(errorOf([{ value: null }, { value: null }]))?.isWholeBatch).toBe(true)
  })

  it("from a client with another partitioner -> refused, and a keyless record's id belongs where it was sent", () => {
    const partition = (partitionForKey(cpu.encodeUtf8('a'), 6) + 1) % 6
    const context = { partition, partitionsCount: 6 }
    expect(errorOf([valid], context).message).toContain('partitioner=murmur2_random')
    const ids = store([{ delay: '1s' }, { delay: '1s' }], context).map(idOf)
    expect(ids.map((id) => partitionForKey(id, 6))).toEqual([partition, partition])
    expect(ids[0]).not.toEqual(ids[1])
  })

  it('keeps its producer, and tells empty keys and values from null ones', () => {
    const fields = { producerId: 7, producerEpoch: 2, baseSequence: 5, isTransactional: true }
    const stored = toStoredBatch(timerBatch([valid, valid], NOW_MS, fields), undefined, CONTEXT)
    expect(readBatchHeader(stored, 0)).toMatchObject({ ...fields, recordsCount: 2 })
    expect(
      store([
        { ...valid, key: '', value: '', partition: 2 },
        { ...valid, value: null, tombstone: 'true' },
      ]),
    ).toMatchObject([
      { key: new Uint8Array(0), value: new Uint8Array(0), partition: 2, dueMs: NOW_MS + 1_000 },
      { key: null, value: null, partition: null },
    ])
  })

  it("takes a record that just fits into the target's batches, and refuses one more byte", () => {
    const withValue = (bytes: number): TimerInput[] => [
      { ...valid, value: 'x'.repeat(bytes), headers: [['é', 'v']] },
    ]
    const builder = new BatchBuilder({ cpu, maxBytes: TARGET.batchMaxBytes })
    builder.tryAppend(toPublishedRecord(store(withValue(500))[0]!, NOW_MS, cpu))
    const fittingBytes = 500 + TARGET.batchMaxBytes - builder.sizeBytes
    expect(store(withValue(fittingBytes))).toHaveLength(1)
    expect(errorOf(withValue(fittingBytes + 1)).code).toBe('MESSAGE_TOO_LARGE')
  })
})

describe('a schedule', () => {
  it('is stored with its definition, its progress and its sender', () => {
    const { schedule, ...timer } = store([
      { id: 's', key: 'k', value: 'v', cron: ' 0  9 * * * ', skipIfLate: '1m' },
    ])[0]!
    expect([timer.dueMs, schedule!.doneUntilMs, timer.headers]).toEqual([NOW_MS + 7, NOW_MS - 7, []])
    expect([timer.key!, timer.value!].map((bytes) => cpu.decodeUtf8(bytes))).toEqual(['k', 'v'])
    expect(cpu.decodeUtf8(schedule!.definition)).toBe('["0 9 * * *","UTC",null,60000,"User:ada"]')
    expect(decodeSchedule(schedule!.definition, cpu)).toMatchObject({
      skipIfLateMs: 60_000,
      principal: 'User:ada',
    })
  })

  it.each<[TimerInput, string]>([
    [{ every: '1h' }, 'without a key'],
    [{ cron: '0 9 * * ? *' }, 'Leave out the year'],
    [{ cron: '* /5 * * * *' }, 'makes two fields'],
    [{ cron: '* * * *' }, 'five or six fields'],
    [{ cron: '0 0 0 1 1 * 2040' }, 'five or six fields'],
    [{ cron: '2040-01-01T00:00:00' }, 'five or six fields'],
    [{ cron: '0 0 1 * +1#5' }, 'five or six fields'],
    [{ cron: `${'0,'.repeat(200)}0 * * * *` }, 'more than 256'],
    [{ cron: '@daily', timeZone: '' }, 'IANA name'],
    [{ cron: '@daily', timeZone: 'BST' }, 'IANA name'],
    [{ cron: '@daily', timeZone: '+01:00' }, 'IANA name'],
    [{ cron: '@daily', every: '1h' }, 'both vltava-cron and vltava-every'],
    [{ every: '1h', delay: '1h' }, 'both vltava-every and vltava-delay'],
    [{ every: '1h', timeZone: 'UTC' }, 'needs vltava-cron'],
    [{ delay: '1h', skipIfLate: '1h' }, 'needs vltava-cron or vltava-every'],
    [{ every: '999ms' }, 'from 1s to 366d'],
    [{ every: '367d' }, 'from 1s to 366d'],
    [{ every: '1h', skipIfLate: '600' }, 'with a unit'],
  ])('%j -> refused: %s', (timer, problem) => {
    expect(errorOf([timer])).toMatchObject({
      code: 'INVALID_RECORD',
      message: expect.stringContaining(problem),
    })
  })
})
