// biome-ignore-all lint/suspicious/noExplicitAny: each row has a schema of its own
import { afterAll, beforeAll, describe, expect, expectTypeOf, it } from 'vitest'
import { z } from 'zod'
import { type Codec, json, msgpack, text, UNCHANGED, type UpdateReceipt } from '../../../src/index.ts'
import { startCluster } from '../../../src/testing/index.ts'
import { increment, numbersOf } from './scene.ts'

let cluster: Awaited<ReturnType<typeof startCluster>>

beforeAll(async () => {
  cluster = await startCluster({ brokers: 1 })
  await numbersOf(cluster.client()).create({ keyIndex: true, partitions: 1 })
})
afterAll(() => cluster.stop())

const Counter = z.object({ n: z.number() })

describe('a topic with schemas', () => {
  it('each way to write -> no field that the schema removes reaches the log', async () => {
    const client = cluster.client()
    const schema = z.object({ n: z.number(), cents: z.number().transform((cents) => cents / 100) })
    const topic = client.topic('secrets', { value: json(schema) })
    await topic.create({ keyIndex: true, compact: true, partitions: 1 })
    const value = { n: 1, cents: 500, password: 'secret' }
    const key = 'k'
    await topic.send(value, { key })
    await topic.send(value, { key, id: 'once' })
    await topic.sendAll([{ key, value }])
    await topic.append(key, [value])
    await client.transaction((tx) => topic.send(value, { key, tx }))
    await (await topic.table()).set(key, value)
    await topic.send(value, { key, delay: 0 })
    const stored: string[] = []
    for await (const record of client.topic('secrets', { value: text() }).records({ from: 'beginning' }))
      if (stored.push(record.value) === 7) break
    expect(new Set(stored)).toEqual(new Set(['{"n":1,"cents":500}']))
  })

  it.each<[string, Codec<any>, unknown, unknown]>([
    ['lowercased', text(z.string().toLowerCase()), 'Ada', 'ADA'],
    ['stripped', json(Counter), { n: 1, x: 'a' }, { n: 1, x: 'b' }],
    ['reordered', msgpack(Counter.extend({ x: z.string() })), { x: 'a', n: 1 }, { n: 1, x: 'a' }],
  ])('a key that is %s -> every lookup finds it by another spelling', async (name, codec, key, other) => {
    const topic = cluster.client().topic(name, { key: codec, value: json<number>() })
    await topic.create({ keyIndex: true, compact: true, partitions: 3 })
    await topic.send(1, { key })
    await topic.update(other, increment)
    expect((await topic.get(key))?.value).toBe(2)
    expect((await topic.table({ keys: [other] })).get(key)).toBe(2)
    const read: number[] = []
    for await (const { value } of topic.records({ keys: [other], follow: false })) read.push(value)
    expect(read.at(-1)).toBe(2)
    await topic.erase(other)
    expect(await topic.get(key)).toBeNull()
  })

  it('an update by an older schema -> refused, unless it writes nothing or deletes the key', async () => {
    const client = cluster.client()
    await client.topic('t', { value: json() }).append('old', [{ n: 1, plan: 'pro' }])
    const topic = client.topic('t', { value: json(Counter), tombstones: true })
    await expect(topic.update('old', () => ({ n: 2 }))).rejects.toMatchObject({
      code: 'INVALID_VALUE',
      definite: true,
      message: expect.stringContaining('plan'),
    })
    expect(await topic.update('old', () => UNCHANGED)).toMatchObject({ value: { n: 1 } })
    expect(await topic.update('old', () => null)).toMatchObject({ value: null })
    await expect(topic.update('old', () => null, { replace: true } as never)).rejects.toMatchObject({
      code: 'INVALID_ARGUMENT',
    })
  })
})

describe('update whose function returns UNCHANGED', () => {
  it('an absent and a present key -> nothing is stored, and the result has the stored value', async () => {
    const topic = cluster.client().topic('t', { value: json(Counter) })
    expect(await topic.update('u', async () => UNCHANGED)).toEqual({
      unchanged: true,
      value: null,
      version: null,
    })
    const createOnce = () => topic.update('u', (one) => (one !== null && one.n++ > 0 ? UNCHANGED : { n: 1 }))
    const created = await createOnce()
    if (!created.unchanged) expectTypeOf(created).toEqualTypeOf<UpdateReceipt<{ n: number }>>()
    expect(await createOnce()).toEqual({ unchanged: true, value: { n: 1 }, version: created.version })
    expect((await topic.get('u'))?.version).toBe(created.version)
  })

  it('KEY-23: for a stale value, or because its own id is stored -> it runs again, or returns the original', async () => {
    const numbers = numbersOf(cluster.client())
    const change = (value: number | null) =>
      value === null ? numbers.append('s', [1]).then(() => UNCHANGED) : increment(value)
    expect(await numbers.update('s', change, { id: 'i' })).toMatchObject({ value: 2, duplicate: false })
    expect(await numbers.update('s', () => UNCHANGED, { id: 'i' })).toMatchObject({
      value: 2,
      duplicate: true,
    })
    expect(await numbers.update('s', () => UNCHANGED, { id: 'j' })).toMatchObject({
      value: 2,
      unchanged: true,
    })
  })
})
