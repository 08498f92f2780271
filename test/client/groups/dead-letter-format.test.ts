import { describe, expect, it } from 'vitest'
import { deadLetterHeaders } from '../../../src/client/groups/dead-letter-producer.ts'
import {
  deadLetterTopicName,
  parseDeadLetter,
  retryTopicName,
} from '../../../src/model/queues/dead-letter-format.ts'
import { topicNameValidationError } from '../../../src/model/topic-name.ts'

const RECORD = {
  topic: 'orders',
  partition: 1,
  offset: 2,
  leaderEpoch: 0,
  timestampMs: 3,
  key: null,
  value: null,
  headers: [],
}

function headersOf(thrown: unknown, { topic = 'orders', group = 'billing' } = {}) {
  const headers = deadLetterHeaders({ ...RECORD, topic }, { group, attempts: 4, thrown })
  return headers.map(({ key, value }) => ({ key, value: new TextEncoder().encode(value as string) }))
}

describe('the names of dead-letter and retry topics', () => {
  it('plain names -> joined by dots', () => {
    expect(deadLetterTopicName('shop.orders', 'billing.v2')).toBe('dlq.shop.orders.billing.v2')
    expect(retryTopicName('shop.orders', 'billing')).toBe('retry.shop.orders.billing')
  })

  it('pairs that could be confused -> valid names, and a retry topic for each', () => {
    const long = 'x'.repeat(249)
    const pairs = [
      ['a.b', 'c'],
      ['a', 'b.c'],
      ['a', 'b c'],
      ['a', 'b_c'],
      ['a', 'b:c'],
      [long, 'a'],
      [long, 'b'],
    ] as const
    expect(new Set(pairs.map(([topic, group]) => retryTopicName(topic, group))).size).toBe(pairs.length)
    for (const [topic, group] of pairs)
      for (const name of [retryTopicName, deadLetterTopicName])
        expect(topicNameValidationError(name(topic, group))).toBeNull()
  })
})

describe('the headers of a dead letter', () => {
  it.each([
    [new TypeError('a: b\nc'), { name: 'TypeError', message: 'a: b\nc', cause: null }],
    [
      new Error('a', { cause: new Error('b', { cause: 'c' }) }),
      { name: 'Error', message: 'a', cause: 'Error: b; caused by c' },
    ],
    ['a: b', { name: null, message: '"a: b"', cause: null }],
    [{ a: 'b: c' }, { name: null, message: '{"a":"b: c"}', cause: null }],
    [undefined, { name: null, message: 'undefined', cause: null }],
  ])('%s -> read back', (thrown, error) => {
    const source = { topic: 'orders', partition: 1, offset: 2, timestampMs: 3, group: 'billing', attempts: 4 }
    expect(parseDeadLetter({ headers: headersOf(thrown) })).toEqual({ ...source, error })
  })

  it('the longest names, error and cause -> within 4 KiB, with part of the cause', () => {
    const thrown = new Error('€'.repeat(5_000), { cause: new Error('€'.repeat(5_000)) })
    const headers = headersOf(thrown, { topic: 'x'.repeat(249), group: 'x'.repeat(255) })
    expect(headers.reduce((sum, { key, value }) => sum + key.length + value.length + 4, 0)).toBeLessThan(
      4_096,
    )
    expect(parseDeadLetter({ headers })!.error.cause).toHaveLength(300)
  })

  it('a missing or malformed header -> no dead letter', () => {
    const headers = headersOf('a')
    expect(parseDeadLetter({ headers: headers.slice(1) })).toBeNull()
    expect(
      parseDeadLetter({
        headers: [...headers, { key: 'vltava-dead-letter-offset', value: new Uint8Array() }],
      }),
    ).toBeNull()
  })
})
