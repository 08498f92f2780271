import { expect, it } from 'vitest'
import { rateLimitText } from '../../../src/client/admin/queues/queue-text.ts'
import { parseRate } from '../../../src/model/queues/queue-policy.ts'

it('a printed rate limit -> is read as the same', () => {
  for (const max of [1, 1_000_000])
    for (const perMs of [1, 1_500, 60_000, 5_400_000, 86_400_000])
      for (const burst of [undefined, 1, 1_000_000])
        expect(parseRate(rateLimitText({ max, perMs, burst }))).toEqual({ max, perMs, burst })
})

it.each(['1,500/s', '1,500 records/s', '1500/1000ms'])(
  '%s, as other commands print it -> is read',
  (text) => {
    expect(parseRate(text)).toEqual({ max: 1_500, perMs: 1_000 })
  },
)

it.each(['1,5/s', '5/s burst', '5/s burst 0', '5/s burst 1.5', '5/s burst 1000001', '5 burst 5'])(
  '%s -> is refused',
  (text) => {
    expect(parseRate(text)).toBeUndefined()
  },
)
