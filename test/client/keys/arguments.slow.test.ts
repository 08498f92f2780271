import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { bytes, type Client } from '../../../src/index.ts'
import { startCluster } from '../../../src/testing/index.ts'
import { failureOf } from '../../scenarios/reads/scene.ts'
import { errorOf } from '../../support/promises.ts'
import { INDEXED, increment, type Numbers, numbersOf, range, storedValues } from './scene.ts'

let cluster: Awaited<ReturnType<typeof startCluster>>
let client: Client
let t: Numbers

beforeAll(async () => {
  cluster = await startCluster({ brokers: 1 })
  client = cluster.client()
  t = numbersOf(client)
  await t.create({ partitions: 2, configs: INDEXED })
})
afterAll(() => cluster.stop())

const wrong = (value: unknown): never => value as never
const RECORD = { topic: 't', value: '1' }

describe('an id or a condition is never ignored', () => {
  it.each<[string, () => Promise<unknown>]>([
    ['"ifVersion" must be', () => t.append('a', [1], wrong({ ifVersion: undefined }))],
    ['"ifEndOffset" must be', () => t.append('a', [1], wrong({ ifEndOffset: undefined }))],
    ['no option "ifversion"', () => t.append('a', [1], wrong({ ifversion: null }))],
    ['not both', () => t.append('a', [1], { ifVersion: null, ifEndOffset: 0 })],
    ['"ifVersion" needs a key', () => t.append(null, [1], { ifVersion: null })],
    ['needs a key or "partition"', () => t.append(null, [1], { ifEndOffset: 0 })],
    ['the id chooses', () => t.append(null, [1], { id: 'i', partition: 0 })],
    ['the key is undefined', () => t.append(wrong(undefined), [1])],
    ['at least one value', () => t.append('a', [])],
    ['append: headers must be', () => t.append('a', [1], wrong({ headers: [] }))],
    ['the key has 4097 bytes', () => t.get('k'.repeat(4097))],
    ['leave out "readFrom"', () => t.get('a', { linearizable: true, readFrom: 'any' })],
    ['"linearizable" must be', () => t.get('a', wrong({ linearizable: 'yes' }))],
    ['get: needs a key', () => t.get(wrong(null))],
    ['needs a function', () => t.update('a', wrong(1))],
    ['update: there is no option "ifVersion"', () => t.update('a', increment, wrong({ ifVersion: null }))],
    ['not empty, got null', () => t.send(1, wrong({ id: null }))],
    ['not empty, got ""', () => t.send(1, { id: '' })],
    ['the id has 1025 bytes', () => t.send(1, { id: 'i'.repeat(1025) })],
    ['leave out "delay"', () => t.append('a', [1], wrong({ id: 'i', delay: 0 }))],
    ['leave out "timestamp"', () => t.send(1, wrong({ id: 'i', timestamp: 1 }))],
    ['leave out "tx"', () => client.transaction((tx) => t.append('a', [1], wrong({ tx })))],
    ['outside of a transaction', () => client.transaction((tx) => t.send(1, wrong({ id: 'i', tx })))],
    ['without "tx"', () => client.transaction((tx) => t.sendAll(wrong([{ value: 1, id: 'i' }]), { tx }))],
    ['send: there is no option "ifVersion"', () => t.send(1, wrong({ key: 'a', ifVersion: null }))],
    ['index 1: it has no "id"', () => t.sendAll(wrong([{ value: 1, id: 'i' }, { value: 2 }]))],
    ['every record has one', () => t.sendAll(wrong([{ value: 1 }, { value: 2, id: 'i' }]))],
    ['sendAll: there is no option "id"', () => t.sendAll([{ value: 1 }], wrong({ id: 'i' }))],
    ['there is no option "id"', () => client.producer().send(RECORD, wrong({ id: 'i' }))],
    ['no record field "ifVersion"', () => client.producer().send(wrong({ ...RECORD, ifVersion: null }))],
    ['there is no option "ifEndOffset"', () => client.session().send(RECORD, wrong({ ifEndOffset: 0 }))],
    ['of a typed topic', () => client.transaction((tx) => tx.send(RECORD, wrong({ id: 'i' })))],
  ])('INVALID_ARGUMENT: %s', async (message, call) => {
    expect(await errorOf(call())).toMatchObject({
      code: 'INVALID_ARGUMENT',
      definite: true,
      message: expect.stringContaining(message),
    })
    expect(await storedValues(t)).toEqual([])
  })

  it('a topic without the index -> KEY_INDEX_REQUIRED', async () => {
    const plain = numbersOf(client, 'plain')
    await plain.create()
    for (const call of [
      plain.get('a'),
      plain.append('a', [1]),
      plain.append('a', [1], { ifVersion: null }),
      plain.send(1, { id: 'i' }),
      plain.append('a', [1], { id: 'i', ifEndOffset: 0 }),
    ].map(errorOf))
      expect(await call).toMatchObject({ code: 'KEY_INDEX_REQUIRED', definite: true })
  })

  it('an empty version, or a partition that does not exist -> refused', async () => {
    expect(await failureOf(t.append('a', [1], { ifVersion: '' }))).toMatch(/^INVALID_TOKEN/)
    expect(await failureOf(t.append(null, [1], { partition: 2 }))).toMatch(/^UNKNOWN_TOPIC_OR_PARTITION/)
  })

  it('more than 128 MiB in progress -> BUFFER_FULL, until calls end', async () => {
    const blobs = client.topic('t', { value: bytes() })
    const value = new Uint8Array(8_000_000)
    const controller = new AbortController()
    const calls = range(17).map(() => errorOf(blobs.append('a', [value], { signal: controller.signal })))
    controller.abort()
    expect((await Promise.all(calls)).map((error) => error?.code)).toEqual([
      ...range(16).map(() => 'ABORTED'),
      'BUFFER_FULL',
    ])
    expect(await errorOf(blobs.append('a', [value]))).toMatchObject({
      code: 'MESSAGE_TOO_LARGE',
      definite: true,
    })
  })
})
