// How places, turns and logins are divided, without sockets.

import { describe, expect, it, onTestFinished } from 'vitest'
import { type Deferred, deferred } from '../../src/base/async/promises.ts'
import { FairSet } from '../../src/base/fair-set.ts'
import type { Client } from '../../src/client/client.ts'
import type { Router } from '../../src/http/router.ts'
import { createNodeClock } from '../../src/io/platform/node/node-clock.ts'
import { createNodeHashing } from '../../src/io/platform/node/node-crypto.ts'
import { VltavaError } from '../../src/model/errors.ts'
import { oneStretchAtATime } from '../../src/server/gateway/caller-clients.ts'
import { type Credentials, identityOf, idOf } from '../../src/server/gateway/credentials.ts'
import { FairTurns } from '../../src/server/gateway/fair-turns.ts'
import { sourceOf } from '../../src/server/gateway/http-server.ts'
import { type Sender, TokenRouters } from '../../src/server/gateway/token-routers.ts'
import { nextTurn } from '../support/promises.ts'

const base64 = (value: object): string => Buffer.from(JSON.stringify(value)).toString('base64url')
const tokenOf = (user: string, key: string | undefined, serial: number = 0): Credentials => ({
  token: `${base64({ alg: 'HS256', kid: 'vltava.v1' })}.${base64({ sub: `User:${user}`, scopes: [{ key }, { key }] })}.${serial}`,
})

/** The first letter of an item is its outer name, and the second its inner one. */
function setOf(items: string): FairSet<string> {
  const set = new FairSet<string>()
  for (const item of items.split(' ')) set.add(item, [item[0]!, item[1]!])
  return set
}

describe('FairSet', () => {
  it.each([
    ['ax1 ax2 bx1', 'bx', 'ax1 ax2'],
    ['ax1 bx1', 'bx', 'bx1'],
    ['ax1 ay1 az1 bx1 bx2', 'bx', 'ax1'],
    ['ax1 ay1 ay2 bx1', 'ax', 'ay1 ay2'],
    ['ax1 ay1 bx1', 'ay', 'ay1'],
  ])('%s, and %s asks -> the largest share is %s', (items, asking, expected) => {
    expect([...setOf(items).largestShare(asking.split(''))].join(' ')).toBe(expected)
  })

  it('a caller with many inner names -> it gets no more turns than another', () => {
    const set = setOf('ax1 ax2 ay1 az1 bx1 bx2')
    expect(Array.from({ length: 6 }, () => set.takeNext()[0]).join(' ')).toBe('ax1 bx1 ay1 bx2 az1 ax2')
    expect([set.size, set.firstNewLevel(['a', 'x'])]).toEqual([0, 0])
  })
})

it('FairTurns: slow tasks hold all turns and the inner spare ones -> a new caller starts at once, and a waiting one is next', async () => {
  const ends = new Map<string, Deferred<void>>()
  const turns = new FairTurns<string>(2, (task) => ends.set(task, deferred()).get(task)!.promise)
  for (const task of ['ax1', 'ax2', 'ax3', 'au1', 'av1', 'aw1', 'az1', 'bx1'])
    turns.add(task, [task[0]!, task[1]!])
  expect([...ends.keys()]).toEqual(['ax1', 'ax2', 'au1', 'av1', 'aw1', 'bx1'])
  for (const task of ['ax1', 'ax2']) ends.get(task)!.resolve()
  await nextTurn()
  expect([...ends.keys()].slice(6)).toEqual(['ax3', 'az1'])
})

it.each([
  ['::ffff:10.0.0.1', '10.0.0.1', true],
  ['10.0.0.1', '10.0.0.2', false],
  ['10.0.0.1:50000', '10.0.0.1', true],
  ['[2001:db8::1]:50000', '2001:db8::1', true],
  ['2001:db8::1', '2001:db8::2:3', true],
  ['2001:db8::1', '2001:db8:0:1::1', false],
])('the addresses %s and %s -> one caller: %s', (one, other, isSame) => {
  expect(sourceOf(one) === sourceOf(other)).toBe(isSame)
})

it.each<[Credentials, string, string]>([
  [{ user: 'ada', password: 'x' }, 'User:ada', ''],
  [tokenOf('ada', undefined), 'User:ada', ''],
  [tokenOf('web', 'bob'), 'User:web', 'bob'],
  [{ token: `h.${base64({ sub: 'ada', scopes: [{ key: 'k' }] })}.s` }, 'User:ada', ''],
  [{ token: 'no JWT' }, 'User:', ''],
])('the credentials %j -> user %s, keys "%s"', (credentials, user, keys) => {
  expect(identityOf(credentials)).toEqual([user, keys])
})

it('passwords to hash at the same time -> one at a time', async () => {
  const ends: Deferred<Uint8Array>[] = []
  const hashing = oneStretchAtATime({
    ...createNodeHashing(),
    stretch: () => ends[ends.push(deferred()) - 1]!.promise,
  })
  const params = { salt: new Uint8Array(1), iterations: 4_096 }
  const [first] = ['a', 'b', 'c'].map((password) => hashing.stretch('SHA-256', password, params))
  await nextTurn()
  expect(ends).toHaveLength(1)
  ends[0]!.resolve(Uint8Array.of(7))
  await nextTurn()
  expect([await first, ends.length]).toEqual([Uint8Array.of(7), 2])
})

describe('TokenRouters', () => {
  /** A password "slow…" and the anonymous login are refused, the former only at the end of the test. A live read never ends. */
  function start(clientsMax: number) {
    const slow = deferred<void>()
    const seen = { logins: 0, closed: [] as string[], callers: new Set<string>() }
    const routers = new TokenRouters({
      clock: { ...createNodeClock(), monotonicMs: () => 0 },
      clientsMax,
      async connect(credentials) {
        seen.logins++
        const id = idOf(credentials)
        if (id.includes(':slow')) await slow.promise
        if (id === '' || id.includes(':slow')) throw new VltavaError('SASL_AUTHENTICATION_FAILED', 'refused')
        return { close: async () => void seen.closed.push(id) } as Client
      },
      createRouter() {
        const router = {
          isIdle: true,
          close: async () => {},
          async handle({ url }: Request, caller: string) {
            seen.callers.add(caller)
            router.isIdle &&= url.endsWith('/short')
            return { status: 200 }
          },
        }
        return router as unknown as Router
      },
    })
    onTestFinished(() => {
      slow.resolve()
      return routers.close()
    })
    const send = (credentials: Credentials | null, kind: string = 'short', sender: Sender = ['proxy', '']) =>
      routers
        .handle(new Request(`http://localhost/${kind}`), {
          credentials,
          sender,
          isLiveRead: kind === 'live',
          onLogin() {},
        })
        .then(
          ({ status }) => status,
          ({ code }) => code,
        )
    return { send, seen }
  }

  it.each(['live', 'upload'])(
    'HTTP-12: one user fills the places with tokens for a %s -> others get theirs, and it takes none back',
    async (kind) => {
      const { send, seen } = start(10)
      const statuses = []
      for (let i = 0; i < 11; i++) statuses.push(await send(tokenOf('greedy', `key-${i}`), kind))
      expect(statuses.indexOf('BUSY')).toBe(kind === 'live' ? 9 : 10)
      expect([
        await send(tokenOf('ada', undefined), kind),
        await send(tokenOf('bob', undefined), kind),
      ]).toEqual([200, 200])
      expect(await send(tokenOf('greedy', 'more'), kind)).toBe('BUSY')
      expect(seen.closed.map((token) => identityOf({ token })[0])).toEqual(
        seen.closed.map(() => 'User:greedy'),
      )
    },
  )

  it('HTTP-12: one end user fills the places with its tokens -> another end user of that user gets one', async () => {
    const { send } = start(10)
    for (let i = 0; i < 9; i++) await send(tokenOf('web', 'eve', i), 'live')
    expect([await send(tokenOf('web', 'eve', 9), 'live'), await send(tokenOf('web', 'ada'), 'live')]).toEqual(
      ['BUSY', 200],
    )
  })

  it("a user mints tokens -> one caller in the router's budgets, and at most 16 more for its end users", async () => {
    const { send, seen } = start(1_000)
    await send({ user: 'web', password: 'x' })
    for (let i = 0; i < 5; i++) await send(tokenOf('web', undefined, i))
    expect([...seen.callers]).toEqual(['User:web'])
    for (let i = 0; i < 6; i++) await send(tokenOf('web', `key-${i % 3}`, i))
    expect(seen.callers.size).toBe(4)
    for (let i = 0; i < 100; i++) await send(tokenOf('web', `key-${i}`))
    expect(seen.callers.size).toBe(17)
  })

  it('HTTP-12: slow logins with any names fill the turns and the queue -> other senders and a known password are served', async () => {
    const { send, seen } = start(1)
    const hook = { user: 'hook', password: 'right' }
    await send(hook)
    await send(tokenOf('evicts', undefined))
    const flood = Array.from({ length: 1_100 }, (_, i) =>
      send({ user: i % 2 ? 'hook' : `user-${i}`, password: `slow ${i}` }),
    )
    expect(await Promise.race(flood)).toBe('BUSY')
    expect(seen.logins - 2).toBe(32 + 8)
    expect(await send(tokenOf('ada', undefined), 'short', ['proxy', 'other'])).toBe(200)
    expect(await send(tokenOf('bob', undefined), 'short', ['other', ''])).toBe(200)
    expect(await send(hook)).toBe(200)
  })

  it('requests without credentials on a locked cluster -> they share one refusal of a broker', async () => {
    const { send, seen } = start(10)
    for (let i = 0; i < 5; i++) expect(await send(null)).toBe('UNAUTHORIZED')
    expect(seen.logins).toBe(1)
  })
})
