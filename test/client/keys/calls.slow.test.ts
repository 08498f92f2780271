import { describe, expect, it } from 'vitest'
import { append, getKeys } from '../../../src/formats/protocol/keys.ts'
import { bytes } from '../../../src/index.ts'
import { errorOf } from '../../support/promises.ts'
import { connectionLost, numbersOf, playKeys, range, storedValues, tap } from './scene.ts'

describe('append, get and update', () => {
  it.each([{}, { keys: ['a'] }, { keys: ['a', 'b'], follow: true }])(
    'versionOf a record of records(%j), in and after the loop -> a condition that holds once',
    (options) =>
      playKeys({ partitions: 3 }, async ({ numbers }) => {
        const { version } = await numbers.append('a', [1])
        const history = numbers.records({ follow: false, ...options })
        const loop = history[Symbol.asyncIterator]()
        const { value: record } = await loop.next()
        expect(history.versionOf(record)).toBe(version)
        await history.close()
        const ifVersion = history.versionOf(record)
        await numbers.append('a', [2], { ifVersion })
        expect((await errorOf(numbers.append('a', [3], { ifVersion })))?.code).toBe('CONDITION_FAILED')
      }),
  )

  it('sendAll with ids from a generator, then gets -> each stored once, and one request for each leader', () =>
    playKeys({ partitions: 6 }, async ({ client, numbers }) => {
      function* records(count: number) {
        const reused = { value: 0, key: '', id: 'i' }
        for (const value of range(count)) yield Object.assign(reused, { value, key: `k${value}` })
      }
      await numbers.sendAll(records(50))
      expect((await numbers.sendAll(records(100))).map(({ duplicate }) => duplicate)).toEqual(
        range(100).map((i) => i < 50),
      )
      const { addresses } = tap(getKeys)
      expect(await Promise.all(range(100).map(async (i) => (await numbers.get(`k${i}`))?.value))).toEqual(
        range(100),
      )
      expect(addresses).toEqual([...new Set(addresses)])
      const keyless = await Promise.all([
        numbers.send(1, { id: 'j' }),
        numbersOf(client).send(2, { id: 'j' }),
      ])
      expect(keyless[1]).toMatchObject({ duplicate: true, version: keyless[0].version })
      const blobs = client.topic('t', { key: bytes(), value: bytes() })
      const buffer = Uint8Array.of(200)
      const appending = blobs.append(buffer, [buffer])
      buffer[0] = 0
      await appending
      expect([...(await blobs.get(Uint8Array.of(200)))!.value]).toEqual([200])
    }))

  it('the version of a deletion -> holds until the key is written, also if that deletes it again', () =>
    playKeys({}, async ({ numbers }) => {
      const first = await numbers.append('a', [1, null])
      const second = await numbers.append('a', [2, null], { ifVersion: first.version })
      const conflict = { code: 'CONDITION_FAILED', definite: true, currentVersion: null }
      expect(await errorOf(numbers.append('a', [9], { ifVersion: first.version }))).toMatchObject(conflict)
      expect(await errorOf(numbers.append('b', [9], { ifVersion: second.version }))).toMatchObject(conflict)
      tap(append).next.push((send) => send().then(connectionLost))
      await numbers.append('a', [3], { ifVersion: second.version })
      expect(await storedValues(numbers)).toEqual([1, null, 2, null, 3])
    }))

  it('an optional id -> drops a repeat if it is set, and counts as absent if not', () =>
    playKeys({}, async ({ numbers }) => {
      const duplicates = []
      for (const id of ['i', 'i', undefined, undefined]) {
        duplicates.push((await numbers.send(1, { key: 'a', id, timeout: '5s' })).duplicate)
        await numbers.append('b', [2], { id })
        await numbers.update('c', () => 3, { id })
      }
      await numbers.send(4, { id: undefined })
      await numbers.sendAll([{ value: 5, id: undefined }])
      expect(duplicates).toEqual([false, true, undefined, undefined])
      expect(await storedValues(numbers)).toEqual([1, 2, 3, 1, 2, 3, 1, 2, 3, 4, 5])
    }))
})
