import { describe, expect, it } from 'vitest'
import { append } from '../../../src/formats/protocol/keys.ts'
import { PermanentError } from '../../../src/index.ts'
import { errorOf, toArray } from '../../support/promises.ts'
import { increment, playKeys, range, storedValues, tap } from './scene.ts'

describe('append, get and update', () => {
  it('a key from absent to deleted -> receipts, gets, conflicts and streams agree on its version', () =>
    playKeys({ partitions: 3 }, async ({ numbers }) => {
      expect(await numbers.get('a')).toBeNull()
      const first = await numbers.append('a', [1, 2], { ifVersion: null, headers: { by: 'me' } })
      const { version, timestampMs } = first
      expect(first).toMatchObject({ firstOffset: 0, offset: 1, duplicate: false, token: version })
      expect(await numbers.get('a')).toMatchObject({
        key: 'a',
        value: 2,
        version,
        timestampMs,
        headers: { by: 'me' },
      })
      expect(await errorOf(numbers.append('a', [3], { ifVersion: null }))).toMatchObject({
        code: 'CONDITION_FAILED',
        definite: true,
        currentVersion: version,
      })
      expect(await numbers.update('a', () => null)).toMatchObject({ value: null, offset: 2 })
      expect(await numbers.get('a')).toBeNull()
      expect(await errorOf(numbers.append('a', [3], { ifVersion: version }))).toMatchObject({
        currentVersion: null,
      })
      const history = numbers.records({ follow: false })
      expect((await toArray(history)).slice(1).map(history.versionOf)).toEqual([version, null])
      const refusal = new Error('no funds')
      expect(await errorOf(numbers.update('a', () => Promise.reject(refusal)))).toBe(refusal)
      expect(await numbers.update('a', increment, { id: 'u' })).toMatchObject({ value: 1, duplicate: false })
      await numbers.update('a', increment)
      expect(await numbers.update('a', increment, { id: 'u' })).toMatchObject({ value: 1, duplicate: true })
    }))

  it('sends, an erasure and an update of one key, then close without an await -> all take effect, in order', () =>
    playKeys({}, async ({ client, numbers, other }) => {
      const key = 'a'
      await Promise.all([
        numbers.sendAll([{ key, value: 0 }]),
        numbers.erase(key),
        numbers.send(1, { key, id: 'i' }),
        numbers.send(2, { key }),
        numbers.update(key, increment),
        client.close(),
      ])
      const history = await toArray(other().records({ keys: [key], follow: false }))
      expect(history.flatMap(({ value }) => value ?? [])).toEqual([1, 2, 3])
    }))

  it('KEY-01: 100 appends for one version, in one request and in many -> one wins', () =>
    playKeys({}, async ({ numbers, other }) => {
      const { requests } = tap(append)
      for (const writers of [[numbers], range(10).map(other)]) {
        const { version } = await numbers.append('a', [-1])
        requests.length = 0
        const errors = await Promise.all(
          range(100).map((i) =>
            errorOf(writers[i % writers.length]!.append('a', [i], { ifVersion: version })),
          ),
        )
        const current = (await numbers.get('a'))!
        expect(requests).toHaveLength(writers.length)
        expect(errors[current.value]).toBeNull()
        expect(
          errors.filter((error) => error?.definite && error.currentVersion === current.version),
        ).toHaveLength(99)
      }
    }))

  it('KEY-14: ifEndOffset after a transaction marker, without the index -> nextOffset of a read matches', () =>
    playKeys(
      { configs: { 'key.index': 'false' }, settings: { 'transaction.state.log.num.partitions': 1 } },
      async ({ client, numbers }) => {
        const { token } = await client.transaction((tx) => numbers.send(1, { tx }))
        const { nextOffset } = await client.read({ topic: 't', after: token })
        expect(await errorOf(numbers.append(null, [9], { ifEndOffset: 1 }))).toMatchObject({
          endOffset: 2,
          definite: true,
        })
        await Promise.all([0, 1].map((i) => numbers.append(null, [2 + i], { ifEndOffset: nextOffset + i })))
        expect(await storedValues(numbers)).toEqual([1, 2, 3])
      },
    ))

  it('KEY-15: copies with the header of an id, by a send, an append and a replay -> stored', () =>
    playKeys({ settings: { 'offsets.topic.num.partitions': 1 } }, async ({ client, numbers }) => {
      const original = await numbers.send(1, { key: 'a', id: 'i' })
      const worker = numbers.consume('g', () => Promise.reject(new PermanentError('no')), {
        from: 'beginning',
        deadLetter: true,
      })
      await numbers.waitForGroup('g', original)
      await worker.close()
      await client.deadLetters.replay({ topic: 't', group: 'g', toSource: true })
      const { headers } = (await numbers.get('a'))!
      expect(headers['vltava-id']).toBe('i')
      await numbers.send(2, { key: 'a', headers })
      await numbers.append('a', [3], { headers })
      expect((await numbers.get('a'))!.headers['vltava-id']).toMatch(/^[\w-]{20}$/)
      expect({ ...(await numbers.send(4, { key: 'a', id: 'i' })) }).toEqual({ ...original, duplicate: true })
      expect(await storedValues(numbers)).toEqual([1, 1, 2, 3])
    }))
})
