import { describe, expect, it } from 'vitest'
import { seededRandom } from '../../../src/base/random.ts'
import { ISOLATION_LEVELS } from '../../../src/model/transactions.ts'
import { offsetsOf, randomScript } from '../../broker/scripted-log.ts'
import { topic } from './scene.ts'
import { FROM_FILES, playScript, readToEnd } from './transaction-script.ts'

describe.each([
  ['memory', 1, {}],
  ['files', 2, FROM_FILES],
])('interleaved transactions and an open one, from %s', (_, seed, options) => {
  it('the last N records -> N records, however many markers and aborted records lie between them', () =>
    playScript(
      `${randomScript(seededRandom(seed), 40)} B9 B9 B- A p`,
      { ...options, valueBytes: 400 },
      async ({ client, log }) => {
        for (const isolation of ISOLATION_LEVELS)
          for (const last of [1, 2, 3, 5, 8, 13, 34, 999]) {
            const expected = log.expected(0, isolation).slice(-last)
            expect(offsetsOf(await client.read({ topic, isolation, from: { last } }))).toEqual(expected)
            expect((await readToEnd(client.consumer({ topic, isolation, from: { last } }))).flat()).toEqual(
              expected,
            )
          }
      },
    ))
})
