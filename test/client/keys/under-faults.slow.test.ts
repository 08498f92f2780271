import { describe, expect, it, onTestFinished } from 'vitest'
import { deferred } from '../../../src/base/async/promises.ts'
import { seededRandom } from '../../../src/base/random.ts'
import { append, getKeys } from '../../../src/formats/protocol/keys.ts'
import { text, UNCHANGED } from '../../../src/index.ts'
import { startCluster } from '../../../src/testing/index.ts'
import { failureOf, forged } from '../../scenarios/reads/scene.ts'
import { errorOf, never, toArray } from '../../support/promises.ts'
import { sweepSeeds } from '../../support/sweeps.ts'
import { delayFirstAttempt } from './fault-fixtures.ts'
import { connectionLost, INDEXED, increment, numbersOf, playKeys, range, storedValues, tap } from './scene.ts'

describe('append under faults', () => {
  it.each([{ ifVersion: null }, { ifEndOffset: 0 }, {}])(
    'KEY-03: %j, a lost response, a failover and later writes -> the first receipt',
    (condition) =>
      playKeys(
        {
          configs: {
            'key.index': String(!('ifEndOffset' in condition)),
            'cleanup.policy': 'compact',
            'min.compaction.lag.ms': '600000',
            'segment.ms': '1000',
          },
        },
        async ({ numbers, other, stage, leader, sleep }) => {
          tap(append).next.push(async (send) => {
            await send()
            for (const value of [3, 4]) await sleep(2_000).then(() => other().send(value, { key: 'a' }))
            stage.node(leader).kill()
            return await connectionLost()
          })
          expect(await numbers.append('a', [1, 2], condition)).toMatchObject({
            firstOffset: 0,
            offset: 1,
            leaderEpoch: 0,
            duplicate: false,
          })
          expect(await storedValues(numbers)).toEqual([1, 2, 3, 4])
        },
      ),
  )

  it('KEY-04: a repeat and a conflict of an uncommitted record -> no result until a failover has decided', () =>
    playKeys({}, async ({ numbers, other, stage, leader, followers, starve, sleep }) => {
      await numbers.get('a')
      starve(...followers)
      expect(await errorOf(numbers.send(1, { key: 'a', id: 'i', timeout: 200 }))).toMatchObject({
        definite: false,
      })
      const rival = other()
      const calls = [rival.append('a', [2], { ifVersion: null }), rival.send(3, { key: 'a', id: 'i' })]
      expect(await Promise.race([...calls, sleep(500)])).toBeUndefined()
      stage.node(leader).kill()
      expect(await Promise.all(calls)).toMatchObject([{ offset: 0 }, { offset: 1, duplicate: false }])
      expect(await storedValues(numbers)).toEqual([2, 3])
    }))

  it('KEY-05: the same with a version, which cannot return -> definite', () =>
    playKeys({}, async (scene) => {
      const { version } = await scene.numbers.append('a', [0])
      const deliver = delayFirstAttempt(scene)
      expect(await errorOf(scene.numbers.append('a', [1], { ifVersion: version }))).toMatchObject({
        code: 'CONDITION_FAILED',
        definite: true,
      })
      await deliver()
      expect(await storedValues(scene.numbers)).toEqual([0, 100, null])
    }))

  it('KEY-07: a version of another topic, partition or epoch, or of a deleted topic -> a token error', () =>
    playKeys({ partitions: 2 }, async ({ client, numbers, stage }) => {
      const { version, partition } = await numbers.append('a', [1])
      const failure = (ifVersion: string, topic = numbers) => failureOf(topic.append('a', [2], { ifVersion }))
      await numbersOf(client, 'u').create({ configs: INDEXED })
      expect(await failure(version, numbersOf(client, 'u'))).toMatch(/^INVALID_TOKEN .*another topic/)
      expect(await failure(forged(version, { partition: 1 - partition }))).toMatch(
        /^INVALID_TOKEN .*partition/,
      )
      expect(await failure(forged(version, { offset: 9 }))).toMatch(/^INVALID_TOKEN .*beyond the end/)
      expect(await failure(forged(version, { leaderEpoch: 9 }))).toMatch(/^INVALID_TOKEN .*restored/)
      const operator = stage.newClient()
      await operator.admin.deleteTopic('t')
      await numbersOf(operator).create({ partitions: 2, configs: INDEXED })
      const fresh = await numbersOf(operator).append('a', [1])
      expect(await failure(fresh.version)).toBe('no error')
      expect(await failure(version)).toMatch(/^INVALID_TOKEN .*created again/)
      expect(await failureOf(numbers.get('a', { after: version }))).toMatch(/^INVALID_TOKEN/)
      expect(await storedValues(numbers)).toEqual([1, 2])
    }))

  it('a topic is created again after a lost response -> the retry does not go to the new one', () =>
    playKeys({}, async ({ client, numbers }) => {
      tap(append).next.push(async (send) => {
        await send()
        await client.admin.deleteTopic('t')
        await numbers.create({ configs: INDEXED })
        return await connectionLost()
      })
      expect(await errorOf(numbers.append('a', [1]))).toMatchObject({
        code: 'UNKNOWN_TOPIC_ID',
        definite: false,
      })
      expect(await errorOf(numbersOf(client, 'missing').append('a', [1]))).toMatchObject({
        code: 'UNKNOWN_TOPIC_OR_PARTITION',
        definite: true,
      })
    }))

  it.each(sweepSeeds([1, 2, 3]))(
    'seed %i: an async codec, lost messages and a paused leader -> each key in order, once',
    (seed) =>
      playKeys({ seed, partitions: 3 }, async ({ client, numbers, sleep, stage, leader }) => {
        const random = seededRandom(seed)
        const encode = (value: number) => sleep(random.below(20)).then(() => String(value))
        const slow = client.topic('t', { value: { encode, decode: () => 0 } })
        const { next } = tap(append)
        for (const fault of range(40).map(() => random.below(4)))
          next.push((send) =>
            fault === 0 ? connectionLost() : fault === 1 ? send().then(connectionLost) : send(),
          )
        const calls = []
        for (const i of range(200)) {
          calls.push(slow.append(`k${i % 8}`, [i], { timeout: '20s' }))
          if (i === 100) stage.node(leader).pause()
          await sleep(random.below(5))
        }
        await Promise.all(calls)
        stage.node(leader).resume()
        const records = await toArray(numbers.records({ follow: false }))
        for (const k of range(8))
          expect(records.filter(({ key }) => key === `k${k}`).map(({ value }) => value)).toEqual(
            range(25).map((i) => 8 * i + k),
          )
      }),
  )

  it('a key in an open transaction -> its calls wait, and those of other keys do not', () =>
    playKeys({ settings: { 'transaction.state.log.num.partitions': 1 } }, async ({ client, numbers }) => {
      const [waiting] = await client.transaction(async (tx) => {
        await numbers.send(10, { key: 'a', tx })
        // The timeout must fall between two retries. With one in flight, the outcome would rightly be unknown.
        const blocked = errorOf(numbers.append('a', [0], { ifVersion: null, timeout: 1_015 }))
        const updating = numbers.update('a', increment)
        expect(await Promise.race([blocked, numbers.update('b', increment)])).toMatchObject({ value: 1 })
        expect(await blocked).toMatchObject({ code: 'KEY_IN_TRANSACTION', definite: true })
        return [updating]
      })
      expect(await waiting).toMatchObject({ value: 11 })
    }))

  it.each(['ABORTED', 'CLOSED'])(
    '%s -> every call ends, and only the one in flight is not definite',
    (code) =>
      playKeys({}, async ({ client, numbers, stage, leader }) => {
        const controller = new AbortController()
        const { signal } = controller
        const sent = deferred<void>()
        tap(append).next.push(() => {
          sent.resolve()
          return never()
        })
        const calls: Promise<unknown>[] = [
          numbers.update('b', never, { signal }),
          numbers.append('a', [1], { signal }),
        ]
        await sent.promise
        stage.node(leader).pause()
        const stuck = client.topic('t', { value: { encode: never, decode: () => 0 } })
        calls.push(
          numbers.append('a', [2], { signal }),
          numbers.get('a', { signal }),
          stuck.append('c', [1], { signal }),
          numbers.sendAll([{ key: 'a', value: 3, id: 'i' }], { signal }),
        )
        const errors = Promise.all(calls.map(errorOf))
        if (code === 'ABORTED') controller.abort()
        else await client.close({ timeoutMs: 100 })
        expect(await errors).toMatchObject(calls.map((_, i) => ({ code, definite: i !== 1 })))
      }),
  )

  it('close -> waits for an append in progress', () =>
    playKeys({}, async ({ client, numbers, other }) => {
      await Promise.all([numbers.append('a', [1]), client.close()])
      expect(await other().get('a')).toMatchObject({ value: 1 })
      expect(await errorOf(numbers.append('a', [2]))).toMatchObject({ code: 'CLOSED' })
    }))

  it('more bytes than fit into a window, a request or a response -> all are stored and read', () =>
    playKeys({}, async ({ client }) => {
      const texts = client.topic('t', { value: text() })
      await texts.sendAll(range(12).map((i) => ({ key: `k${i}`, id: 'i', value: 'x'.repeat(900_000 + i) })))
      const found = await Promise.all(range(12).map((i) => texts.get(`k${i}`)))
      expect(found.map((record) => record!.value.length - 900_000)).toEqual(range(12))
    }))
})

describe('with a token for some keys', () => {
  it('a denied key in a shared request, a repeated update and a stale version -> each call gets its own result', async () => {
    const auth = { user: 'ada', password: 'a long password' }
    const cluster = await startCluster({ brokers: 1, settings: { login: 'required' } })
    onTestFinished(() => cluster.stop())
    await cluster.client().admin.users.create({ name: auth.user, password: auth.password })
    const { admin } = cluster.client({ auth })
    await admin.createTopic({ name: 't', partitions: 1, configs: INDEXED })
    const scopes = (['read', 'write'] as const).map(
      (access) => ({ resource: 'topic-key', name: 't', keyPrefix: 'u/', access }) as const,
    )
    const { token } = await admin.tokens.create({ scopes })
    const numbers = numbersOf(cluster.client({ auth: { token } }))
    const keys = ['u/a', 'other', 'u/b']
    const errors = [null, { code: 'TOPIC_AUTHORIZATION_FAILED', definite: true }, null]
    expect(await Promise.all(keys.map((key) => errorOf(numbers.append(key, [1]))))).toMatchObject(errors)
    expect(await Promise.all(keys.map((key) => errorOf(numbers.get(key))))).toMatchObject(errors)
    const { version } = await numbers.update('u/a', increment, { id: 'i' })
    expect(await numbers.update('u/a', increment, { id: 'i' })).toMatchObject({ value: 2, duplicate: true })
    await admin.deleteTopic('t')
    await admin.createTopic({ name: 't', partitions: 1, configs: INDEXED })
    expect(await failureOf(numbers.append('u/a', [1], { ifVersion: version }))).toMatch(/^INVALID_TOKEN/)
  })
})

describe('update under faults', () => {
  it('8 clients with 25 updates of one key each, and lost responses -> each applies once', () =>
    playKeys({}, async ({ numbers, other }) => {
      const { next } = tap(append)
      for (const i of range(200)) next.push((send) => (i % 5 === 0 ? send().then(connectionLost) : send()))
      const receipts = await Promise.all(
        range(8)
          .map(other)
          .flatMap((topic) => range(25).map(() => topic.update('a', increment))),
      )
      expect(receipts.map(({ value }) => value)).toEqual(receipts.map(({ offset }) => offset + 1))
      expect(await storedValues(numbers)).toEqual(range(200).map(increment))
    }))

  it('KEY-05: the first round is stored during the second -> applied once, with the value of the first', () =>
    playKeys({}, async (scene) => {
      const deliver = delayFirstAttempt(scene)
      const receipt = await scene.numbers.update('a', async (value) => {
        if (value === 100) await deliver()
        return increment(value)
      })
      expect(receipt).toMatchObject({ value: 1, offset: 2, duplicate: false })
      expect(await storedValues(scene.numbers)).toEqual([100, null, 1])
    }))

  it('KEY-05: the first round arrives after the second was stored and deleted -> not applied again', () =>
    playKeys({}, async (scene) => {
      const deliver = delayFirstAttempt(scene)
      expect(await scene.numbers.update('a', increment)).toMatchObject({ value: 101 })
      await deliver()
      expect(await storedValues(scene.numbers)).toEqual([100, 101, null])
    }))

  it('KEY-05: the function throws while the first round may still be stored -> not definite', () =>
    playKeys({}, async (scene) => {
      delayFirstAttempt(scene)
      const cause = new Error('taken')
      const updating = scene.numbers.update('a', (value) => (value === null ? 1 : Promise.reject(cause)))
      expect(await errorOf(updating)).toMatchObject({ code: 'HANDLER_FAILED', definite: false, cause })
    }))

  it('KEY-05: the function returns UNCHANGED while the first round may still be stored -> not definite', () =>
    playKeys({}, async (scene) => {
      delayFirstAttempt(scene)
      const updating = scene.numbers.update('a', (value) => (value === null ? 1 : UNCHANGED))
      expect(await errorOf(updating)).toMatchObject({ code: 'CONDITION_FAILED', definite: false })
    }))

  it('a conflict in every round, or a function that hangs -> a definite error, and the next update runs', () =>
    playKeys({}, async ({ numbers }) => {
      const losing = errorOf(
        numbers.update('a', () => numbers.append('a', [7]).then(() => 0), { attempts: 3 }),
      )
      const hanging = errorOf(numbers.update('a', never, { timeout: '2s' }))
      await numbers.update('a', increment)
      expect(await losing).toMatchObject({ code: 'CONDITION_FAILED', definite: true })
      expect(await hanging).toMatchObject({ code: 'REQUEST_TIMED_OUT', definite: true })
      expect(await storedValues(numbers)).toEqual([7, 7, 7, 8])
    }))
})

describe('get under faults', () => {
  it('a lagging replica -> never older than a token or an own send; the leader replaces it unless it is named', () =>
    playKeys({}, async ({ client, numbers, other, observer, starve, stage }) => {
      const named = { readFrom: observer, maxWait: '1s' } as const
      await numbers.append('a', [1])
      expect(await numbers.get('a', named)).toMatchObject({ value: 1 })
      const { rack } = (await client.admin.describeCluster()).brokers.find(
        ({ brokerId }) => brokerId === observer,
      )!
      starve(observer)
      const { token: after } = await numbers.send(2, { key: 'a' })
      expect(await other().get('a', named)).toMatchObject({ value: 1 })
      expect(await failureOf(numbers.get('a', named))).toMatch(/^REPLICA_BEHIND/)
      expect(await failureOf(other().get('a', { ...named, after }))).toMatch(/^REPLICA_BEHIND/)
      expect(await failureOf(numbers.get('a', { readFrom: 1 }))).toMatch(/has no replica/)
      const { addresses } = tap(getKeys)
      const near = numbersOf(stage.newClient({ options: { rack } }))
      expect(await near.get('a', { readFrom: 'nearest', after })).toMatchObject({ value: 2 })
      expect(await near.get('a', { readFrom: 'nearest' })).toMatchObject({ value: 2 })
      expect(addresses.map((address) => address.includes(`node-${observer}`))).toEqual([true, false, false])
    }))

  it.each(['leader', 'any', 'named'] as const)(
    'KEY-07: an election loses the last write, read from %s -> its version is a token error, and get recovers',
    (from) =>
      playKeys({}, async ({ client, numbers, other, lose, observer }) => {
        const readFrom = from === 'named' ? observer : from
        await numbers.append('a', [1])
        const { token } = await lose(() =>
          client.producer({ acks: 1 }).send({ topic: 't', key: 'a', value: '2' }),
        )
        const [found, failure] = await Promise.all([
          numbers.get('a', { readFrom }),
          failureOf(numbers.get('a', { readFrom, after: token })),
        ])
        expect(found).toMatchObject({ value: 1 })
        expect(failure).toMatch(/^TOKEN_TRUNCATED/)
        expect(await other().append('a', [3])).toMatchObject({ offset: 1 })
        expect(await errorOf(numbers.append('a', [4], { ifVersion: token }))).toMatchObject({
          code: 'TOKEN_TRUNCATED',
          definite: true,
        })
      }),
  )
})
