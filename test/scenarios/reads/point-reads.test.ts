import { describe, expect, it } from 'vitest'
import { failureOf, play, topic, valuesOf } from './scene.ts'

describe('client.read', () => {
  it('a lost record -> TOKEN_TRUNCATED on every replica, before and after another takes its offset', () =>
    play({}, async ({ client, send, lose, followers, observer }) => {
      const kept = await send('a')
      const { token: after, leaderEpoch } = await lose()
      for (const next of ['b', 'c']) {
        for (const readFrom of [observer, ...followers, 'any', 'leader'] as const) {
          const read = client.read({ topic, after, readFrom, maxWaitMs: 300_000 })
          expect(await failureOf(read)).toMatch(/^TOKEN_TRUNCATED .*offset 1, leader epoch 0/)
        }
        await send(next)
      }
      expect(valuesOf(await client.read({ topic, after: kept.token }))).toEqual(['a', 'b', 'c'])
      const diverged = await client
        .read({ topic, from: { offset: 2, leaderEpoch } })
        .catch((error: unknown) => error)
      expect(diverged).toMatchObject({ code: 'LOG_TRUNCATED', divergence: { offset: 1, leaderEpoch } })
    }))
})
