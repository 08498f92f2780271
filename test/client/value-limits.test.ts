import { describe, expect, it } from 'vitest'
import { recordFromJson } from '../../src/cli/records/record-json.ts'
import { deadLetterHeaders } from '../../src/client/groups/dead-letter-producer.ts'
import { json, msgpack } from '../../src/client/node.ts'
import { RECORD_HEADERS_MAX } from '../../src/model/limits.ts'
import { expectCleanClose, makeHarness } from './harness.ts'

function nested(depth: number): unknown {
  let value: unknown = 1
  for (let level = 0; level < depth; level++) value = level % 2 === 0 ? [value] : { a: value }
  return value
}

const TOO_DEEP = /nested more than 1000 levels deep/

describe('deep values', () => {
  it.each([
    ['json', json()],
    ['msgpack', msgpack()],
  ])('%s -> 1,000 levels are encoded, and more are refused with the limit', (_, codec) => {
    const value = [nested(999), nested(999)]
    expect(JSON.stringify(codec.decode(Buffer.from(codec.encode(value) as string)))).toBe(
      JSON.stringify(value),
    )
    for (const depth of [1_001, 100_000]) expect(() => codec.encode(nested(depth))).toThrow(TOO_DEEP)
  })

  it('a stored value beyond the limit -> json() reads it', () => {
    expect(json().decode(Buffer.from(`${'['.repeat(100_000)}${']'.repeat(100_000)}`))).toHaveLength(1)
  })

  it.each(['value', 'partition', 'timestamp', 'keyEncoding'])(
    'in the field %s of a JSON line -> a usage error',
    (name) => {
      const line = `{"value":null,"${name}":${'['.repeat(100_000)}${']'.repeat(100_000)}}`
      expect(() => recordFromJson(Buffer.from(line))).toThrow(TOO_DEEP)
    },
  )

  it('a stored value that overflows the stack -> msgpack() names the cause and the remedy', () => {
    expect(() => msgpack().decode(Buffer.alloc(1_000_000, 0x91))).toThrow(/nested too deeply.*bytes\(\)/)
  })
})

it('one header too many -> the producer, a typed topic and a JSON line refuse the record with the limit', async () => {
  const harness = await makeHarness()
  const { client } = harness
  const headers = Array.from({ length: RECORD_HEADERS_MAX + 1 }, (_, i) => ({ key: `${i}`, value: '' }))
  const message = 'The record has 100001 headers; at most 100000 are allowed. Put such data into the value.'
  const refusal = { code: 'RECORD_TOO_LARGE', message }
  await expect(client.producer().send({ topic: 'orders', value: 'a', headers })).rejects.toMatchObject(
    refusal,
  )
  const named = Object.fromEntries(headers.map(({ key, value }) => [key, value]))
  await expect(client.topic('orders', { value: json() }).send(1, { headers: named })).rejects.toMatchObject(
    refusal,
  )
  expect(() => recordFromJson(Buffer.from(JSON.stringify({ value: 'a', headers })))).toThrow(message)
  await expectCleanClose(harness)
})

it('a stored record has too many headers to copy -> its dead letter says that it lacks them', () => {
  const headers = Array.from({ length: RECORD_HEADERS_MAX }, () => ({ key: 'a', value: null }))
  const record = {
    topic: 't',
    partition: 0,
    offset: 7,
    leaderEpoch: 0,
    timestampMs: 1,
    key: null,
    value: null,
    headers,
  }
  const letter = deadLetterHeaders(record, { group: 'g', attempts: 1, thrown: new Error('failed') })
  expect(letter.length).toBeLessThan(20)
  expect(letter).toContainEqual({
    key: 'vltava-dead-letter-omitted',
    value: expect.stringContaining('100000 headers'),
  })
})
