import { expect, it } from 'vitest'
import type { ReadOptions } from '../../../src/client/session/read-options.ts'
import { play, valuesOf } from '../../scenarios/reads/scene.ts'
import { errorOf } from '../../support/promises.ts'

it('read with a key -> only its records, or a refusal', () =>
  play({ partitions: 2 }, async ({ client }) => {
    const producer = client.producer()
    const keys = ['ada', 'bob', 'eve', '']
    await Promise.all([...keys, ...keys].map((key) => producer.send({ topic: 't', key, value: `${key}!` })))
    for (const key of keys)
      for (const reader of [client, client.session()])
        expect(valuesOf(await reader.read({ topic: 't', key }))).toEqual([`${key}!`, `${key}!`])
    for (const options of [
      { key: null },
      { key: undefined },
      { keys: ['bob'] },
      { partition: 0 },
      { from: { last: 1 } },
    ]) {
      const reading = client.read({ topic: 't', key: 'ada', ...options } as ReadOptions)
      expect(await errorOf(reading)).toMatchObject({
        code: 'INVALID_ARGUMENT',
        message: expect.stringContaining('key'),
      })
    }
  }))
