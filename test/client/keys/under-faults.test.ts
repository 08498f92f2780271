import { describe, expect, it } from 'vitest'
import { wireError } from '../../../src/formats/protocol/api.ts'
import { append } from '../../../src/formats/protocol/keys.ts'
import { errorOf } from '../../support/promises.ts'
import { delayFirstAttempt } from './fault-fixtures.ts'
import { connectionLost, playKeys, range, storedValues, tap } from './scene.ts'

describe('append under faults', () => {
  it('KEY-05: "if absent" is refused while its first attempt is delayed -> not definite', () =>
    playKeys({}, async (scene) => {
      const deliver = delayFirstAttempt(scene)
      expect(await errorOf(scene.numbers.append('a', [1], { ifVersion: null }))).toMatchObject({
        code: 'CONDITION_FAILED',
        definite: false,
        currentVersion: expect.any(String),
      })
      await deliver()
      expect(await storedValues(scene.numbers)).toEqual([100, null, 1])
    }))

  it('KEY-05: refusals until the timeout -> definite, unless an earlier attempt was lost', () =>
    playKeys({}, async ({ numbers }) => {
      const { next } = tap(append)
      const refuse = () =>
        Promise.resolve({ body: { partitions: [{ error: wireError('STORAGE_ERROR'), items: [] }] } })
      for (const first of [refuse, connectionLost]) {
        next.unshift(first, ...range(20).map(() => refuse))
        expect(await errorOf(numbers.append('a', [1], { timeout: '1s' }))).toMatchObject({
          code: 'STORAGE_ERROR',
          definite: first === refuse,
        })
      }
    }))
})
