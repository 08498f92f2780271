import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { deferred } from '../../../src/base/async/promises.ts'
import { KeyLookup } from '../../../src/broker/keys/key-lookup.ts'
import { confirmLeader } from '../../../src/formats/protocol/peer/keys.ts'
import { errorOf } from '../../support/promises.ts'
import {
  CONTROLLER,
  clientOfLeader,
  INSUFFICIENT,
  pay,
  replaceLeader,
  type StaleCall,
  stale,
} from './replaced-leader.ts'
import { connectionLost, increment, type KeyScene, type Numbers, playKeys, range, tap } from './scene.ts'

describe('a replaced leader that clients still reach', () => {
  it.each<StaleCall>([
    ['KEY-23: the same with an id', 100, (topic) => topic.update('a', pay, { id: 'i' }), { value: 20 }],
    [
      'KEY-23: a function that returns nothing',
      100,
      (topic) => topic.update('a', (cents) => (cents || undefined) as number),
      { value: 100 },
    ],
    [
      'KEY-23: the same in the last attempt',
      100,
      (topic) => errorOf(topic.update('a', pay, { attempts: 1 })),
      { code: 'CONDITION_FAILED', definite: true, cause: INSUFFICIENT },
    ],
    ['KEY-23: ifVersion', null, (topic) => topic.append('a', [1], { ifVersion: null }), { offset: 2 }],
  ])('%s -> decided by the new value %s', (_, value, call, expected) =>
    stale(value, async (topic) => expect(await call(topic)).toMatchObject(expected)),
  )

  it('the function throws on the new value too -> its error, after one more call', () =>
    stale(50, async (topic) => {
      const change = vi.fn(pay)
      await expect(topic.update('a', change)).rejects.toBe(INSUFFICIENT)
      expect(change.mock.calls).toEqual([[0], [50]])
    }))

  it('KEY-22: a majority of the old ISR still follows it -> no confirmation', () =>
    playKeys({ configs: { 'min.insync.replicas': '1' } }, async (scene) => {
      const topic = await clientOfLeader(scene)
      await replaceLeader(scene, 100, [scene.followers[1]])
      expect(await topic.get('a')).toMatchObject({ value: 100 })
    }))

  it('KEY-22: the responses of an earlier round arrive late -> they confirm no later get', () =>
    playKeys({}, async (scene) => {
      const topic = await clientOfLeader(scene)
      const released = deferred<void>()
      const { next } = tap(confirmLeader)
      for (const _ of scene.followers)
        next.push((send) => send().then((response) => released.promise.then(() => response)))
      const earlier = topic.get('a')
      await scene.sleep(20)
      await replaceLeader(scene, 100)
      const later = topic.get('a')
      await scene.sleep(20)
      released.resolve()
      expect(await Promise.all([earlier, later])).toMatchObject([{ value: 0 }, { value: 100 }])
    }))
})

describe('a leader that was not replaced', () => {
  async function expectConfirmed(topic: Numbers): Promise<void> {
    const timeout = '1s'
    expect(await topic.get('a', { timeout })).toMatchObject({ value: 0 })
    expect(await errorOf(topic.append('a', [1], { ifVersion: null, timeout }))).toMatchObject({
      code: 'CONDITION_FAILED',
      definite: true,
    })
    const change = vi.fn(pay)
    await expect(topic.update('a', change, { timeout })).rejects.toBe(INSUFFICIENT)
    expect(change).toHaveBeenCalledOnce()
  }

  it.each<[string, (scene: KeyScene) => unknown]>([
    [
      'the controller and the observer are down',
      ({ stage, observer, sleep }) => {
        for (const id of [CONTROLLER, observer]) stage.node(id).kill()
        return sleep(20_000)
      },
    ],
    ['an in-sync follower is silent', ({ stage, followers }) => stage.node(followers[0]).pause()],
    [
      'the ISR is below its minimum',
      ({ stage, followers, sleep }) => {
        for (const id of followers) stage.node(id).kill()
        return sleep(10_000)
      },
    ],
  ])('%s -> confirmed', (_, fault) =>
    playKeys({}, async (scene) => {
      const topic = await clientOfLeader(scene)
      await fault(scene)
      await expectConfirmed(topic)
    }),
  )

  it('nobody confirms -> a definite error instead of a refusal, unless the same request commits an item', () =>
    playKeys({}, async (scene) => {
      const topic = await clientOfLeader(scene)
      scene.stage.node(CONTROLLER).kill()
      tap(confirmLeader).next.push(...range(200).map(() => connectionLost))
      const timeout = '5s'
      const create = () => errorOf(topic.append('a', [1], { ifVersion: null, timeout }))
      const calls = [
        errorOf(topic.update('a', pay, { timeout })),
        create(),
        errorOf(topic.get('a', { timeout })),
      ]
      for (const call of calls)
        expect(await call).toMatchObject({ code: 'LEADER_NOT_AVAILABLE', definite: true })
      expect(await Promise.all([create(), topic.append('a', [null])])).toMatchObject([
        { code: 'CONDITION_FAILED' },
        { offset: 1 },
      ])
    }))

  it('successful updates -> no round; concurrent gets -> one request for each follower', () =>
    playKeys({ partitions: 12 }, async ({ numbers }) => {
      const { requests } = tap(confirmLeader)
      const keys = range(60).map(String)
      await Promise.all(keys.map((key) => numbers.update(key, increment)))
      expect(requests).toEqual([])
      await Promise.all(keys.map((key) => numbers.get(key)))
      expect(requests.flatMap(({ partitions }) => partitions)).toHaveLength(12 * 2)
      // Each of four brokers has three peers.
      expect(requests.length).toBeLessThanOrEqual(4 * 3)
    }))

  it('KEY-08: a transaction writes the key again and commits during the lookup -> never its first value', () =>
    playKeys(
      { settings: { 'transaction.state.log.num.partitions': 1 } },
      async ({ client, numbers, other, sleep }) => {
        const [started, committed] = [deferred<void>(), deferred<void>()]
        const spy = vi.spyOn(KeyLookup.prototype, 'latestRecord').mockImplementationOnce(async function (
          this: KeyLookup,
          ...args
        ) {
          started.resolve()
          await committed.promise
          return await this.latestRecord(...args)
        })
        onTestFinished(() => spy.mockRestore())
        const [found] = await client.transaction(async (tx) => {
          await numbers.send(1, { key: 'a', tx })
          const getting = other().get('a')
          await started.promise
          await numbers.send(2, { key: 'a', tx })
          return [getting]
        })
        await sleep(200)
        committed.resolve()
        expect(await found).toMatchObject({ value: 2 })
      },
    ))
})
