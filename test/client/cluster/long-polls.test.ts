import { expect, it } from 'vitest'
import { type Deferred, deferred } from '../../../src/base/async/promises.ts'
import { countPolls, LongPolls } from '../../../src/client/cluster/long-polls.ts'
import { LONG_POLLS_MAX } from '../../../src/model/limits.ts'

it('long polls beyond the limit -> take short turns in order, lane by lane, and unwanted ones are not sent', async () => {
  const polls = new LongPolls()
  const connection = {}
  const sent = new Map<string, Deferred<void> & { readonly waitMs: number }>()
  const poll = (name: string, lane: 'idle-reader' | 'backlog' | null = 'idle-reader'): Promise<unknown> => {
    const send = (waitMs: number) => sent.set(name, { ...deferred<void>(), waitMs }).get(name)!.promise
    return polls
      .send(connection, { lane, maxWaitMs: 10_000, isWanted: () => name !== 'closed', send })
      .catch((error) => error)
  }
  const waitsOf = (...names: string[]) => names.map((name) => sent.get(name)?.waitMs)
  const earlier = Array.from({ length: LONG_POLLS_MAX }, (_, i) => poll(`parked-${i}`))
  for (let i = 0; i < 32; i++) earlier.push(poll(`turn-${i}`))
  const [closed] = [
    poll('closed'),
    poll('first'),
    poll('second'),
    poll('busy', 'backlog'),
    poll('session', null),
  ]
  expect(waitsOf('parked-0', 'turn-0', 'first', 'busy', 'session')).toEqual([
    10_000,
    125,
    undefined,
    125,
    10_000,
  ])
  expect([countPolls(polls.pollsOf(connection)), countPolls(polls.pollsOf({}))]).toEqual([sent.size, 0])

  sent.get('turn-0')!.reject(new Error('lost'))
  expect(await closed).toMatchObject({ code: 'CLOSED' })
  expect(waitsOf('closed', 'first', 'second')).toEqual([undefined, 125, undefined])
  for (const { resolve } of sent.values()) resolve()
  await Promise.all(earlier)
  expect([countPolls(polls.pollsOf(connection)), ...waitsOf('second')]).toEqual([1, 125])
})
