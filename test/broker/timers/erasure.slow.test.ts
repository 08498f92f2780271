import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { AssertionError } from '../../../src/base/assert.ts'
import { deferred } from '../../../src/base/async/promises.ts'
import { Peers } from '../../../src/broker/cluster/peers.ts'
import { eraseKeys } from '../../../src/formats/protocol/erasure.ts'
import { partitionForKey } from '../../../src/formats/record/key-partition.ts'
import { text } from '../../../src/index.ts'
import type { MemoryFileSystem } from '../../../src/io/storage/files/memory-file-system.ts'
import { KeyIndex } from '../../../src/io/storage/keys/key-index.ts'
import { VltavaError } from '../../../src/model/errors.ts'
import { TIMERS_TOPIC } from '../../../src/model/topic-name.ts'
import { startCluster } from '../../../src/testing/index.ts'
import { cancel, cpu } from '../../core/timers/timer-batches.ts'
import { filesContaining } from '../../io/storage/file-search.ts'
import { servicesOf, startStage } from '../../support/stage.ts'
import { WiredTimers } from './wired-timers.ts'

const FAST_FAILOVER = { 'broker.session.timeout.ms': 1_000, 'broker.heartbeat.interval.ms': 200 }
const topic = 'users'
const key = 'ada'

async function start(options: ConstructorParameters<typeof WiredTimers>[0] = {}) {
  const wired = await new WiredTimers(options).start()
  await wired.createTopic(topic, { configs: { 'key.index': 'true' } })
  const { stage } = wired
  const users = stage.newClient().topic(topic, { value: text() })
  const run = <T>(work: Promise<T>) => stage.done(work, 60_000)
  /** The committed records of the key from its last marker on, which is null. */
  const sinceMarker = async () => {
    const records = (await wired.records(topic)).filter((record) => record.key === key && record.isCommitted)
    return records.slice(records.findLastIndex(({ value }) => value === null)).map(({ value }) => value)
  }
  return { wired, stage, users, run, sinceMarker }
}

/** Lets the test decide on each request between brokers that has the API's name. */
function intercept(
  api: string,
  decide: (body: unknown, send: () => Promise<unknown>) => Promise<unknown> | null,
) {
  const toBroker = Reflect.get(Peers.prototype, 'toBroker')
  const spy = vi.spyOn(Peers.prototype, 'toBroker').mockImplementation(function (this: Peers, ...args) {
    const send = () => toBroker.apply(this, args)
    return ((args[1].name === api ? decide(args[2], send) : null) ?? send()) as ReturnType<typeof send>
  })
  onTestFinished(() => spy.mockRestore())
}

/** Holds back the first matching request, as a slow network would. With `failsAtOnce`, its sender does not wait for it. */
function holdFirst(
  api: string,
  { matches = (() => true) as (body: unknown) => boolean, failsAtOnce = false } = {},
) {
  const gate = deferred<void>()
  const held = {
    sent: null as Promise<unknown> | null,
    release: () => gate.resolve(),
    refusesLater: false,
    refusedCount: 0,
  }
  intercept(api, (body, send) => {
    if (held.refusesLater)
      return Promise.reject(new VltavaError('CONNECTION_LOST', `Request ${++held.refusedCount}.`))
    if (held.sent !== null || !matches(body)) return null
    held.sent = gate.promise.then(send)
    return failsAtOnce ? Promise.reject(new VltavaError('CONNECTION_LOST')) : held.sent
  })
  return held
}

describe('an erasure and the timers of its key', () => {
  it('the key index is not open yet -> the erasure succeeds at a retry', async () => {
    const cluster = await startCluster({ brokers: 1 })
    onTestFinished(() => cluster.stop())
    const users = cluster.client().topic(topic, { value: text() })
    await users.create({ partitions: 1, keyIndex: true })
    await users.send('delayed', { key, delay: '1d' })
    const isOpen = vi.spyOn(KeyIndex.prototype, 'isOpen', 'get').mockImplementation(() => {
      reopen()
      return false
    })
    const hasher = vi.spyOn(KeyIndex.prototype, 'hasher', 'get').mockImplementation(() => {
      throw new AssertionError('the key index is open')
    })
    const reopen = (): void => {
      for (const spy of [isOpen, hasher]) spy.mockRestore()
    }
    onTestFinished(reopen)
    expect(await users.erase(key)).toMatchObject({ offset: 0 })
  })

  it('one of each kind -> none is published, the others are, and a day later no file has a value', async () => {
    const cluster = await startCluster({ brokers: 3 })
    onTestFinished(() => cluster.stop())
    const client = cluster.client()
    const users = client.topic(topic, { value: text() })
    const other = client.topic('other', { value: text() })
    for (const each of [users, other]) await each.create({ partitions: 2, keyIndex: true })
    await users.send('secret timer', { key, delay: '1h' })
    await users.send('secret far timer', { key, delay: '300d' })
    const receipt = await users.send('secret job', { key, id: 'job', delay: '1h' })
    await users.schedule('plain', 'secret schedule', { key, every: '6h' })
    await users.schedule('unique', 'secret unique', { key, every: '6h', skipIfUnfinished: true })
    await users.send('other key', { key: 'bob', delay: '1h' })
    await users.send('no key', { delay: '1h' })
    await other.send('other topic', { key, delay: '1h' })
    await users.erase(key)
    expect((await users.job({ queue: 'q', receipt }).status()).state).toBe('cancelled')
    await users.send('later timer', { key, delay: '1h' })
    await users.send('later job', { key, id: 'job', delay: '1h' })
    await cluster.advanceTime('1d')
    const values: string[] = []
    for (const each of [users, other])
      for await (const { value } of each.records({ follow: false })) values.push(value)
    expect(values.sort()).toEqual(['later job', 'later timer', 'no key', 'other key', 'other topic'])
    expect(await users.erasureStatus(key)).toMatchObject({ complete: true })
    for (const nodeId of [1, 2, 3])
      expect(filesContaining(cluster.fileSystem(nodeId) as MemoryFileSystem, '/data', ['secret'])).toEqual([])
  })

  it('more timers than one request reads, in scattered batches, after a failover -> all of that key end', async () => {
    const { wired, stage, users, run } = await start({ settings: FAST_FAILOVER })
    const timers = (from: number) =>
      Array.from({ length: 6_000 }, (_, i) => ({
        ...{ id: `t${from + i}`, topic, delay: `${3_600 + i}s` },
        key: i % 100 === 0 ? 'bob' : key,
      }))
    await wired.send(...timers(0))
    wired.leader.kill()
    await stage.pass(5_000)
    await wired.send(...timers(6_000))
    await run(users.erase(key))
    await stage.pass(1_000)
    expect(await wired.pending()).toEqual({ [topic]: 120 })
  })

  it('a blocked timer -> ends too', async () => {
    const { wired, stage, users, run } = await start()
    await wired.send({ id: 'large', topic, key, delay: '2s', value: 'x'.repeat(5_000) })
    await run(wired.admin.alterConfigs({ topic, set: { 'max.message.bytes': '2048' } }))
    await stage.pass(4_000)
    expect([...wired.timers.localCounts()]).toMatchObject([{ blocked: 1 }])
    await run(users.erase(key))
    expect(await wired.pending()).toEqual({})
  })

  it('a job whose publication has failed, and which its topic now rules out -> ends too', async () => {
    const { wired, stage, users, run } = await start()
    let attempts = 0
    intercept('append', () => Promise.reject(new VltavaError('CONNECTION_LOST', `Attempt ${++attempts}.`)))
    await run(users.send('x'.repeat(5_000), { key, id: 'a', delay: '1s' }))
    await stage.until(() => attempts > 0)
    await run(wired.admin.alterConfigs({ topic, set: { 'max.message.bytes': '2048' } }))
    await run(users.erase(key))
    expect(await wired.pending()).toEqual({})
  })

  it('a client never stops adding timers of the key -> the erasure ends the earlier ones, and returns', async () => {
    const { wired, users, run } = await start()
    await wired.send({ id: 'old', topic, key, delay: '1h' })
    let count = 0
    intercept('erase-timers', (_, send) =>
      users.send('new', { key, timerId: `new${count++}`, delay: '1h' }).then(send),
    )
    await run(users.erase(key))
    expect([count, await wired.pending()]).toEqual([2, { [topic]: 1 }])
  })

  it('a schedule runs between the two rounds -> its successor ends', async () => {
    const { wired, stage, users, run, sinceMarker } = await start()
    await run(users.schedule('s', 'run', { key, every: '1s' }))
    const held = holdFirst('erase-timers', { matches: (body) => !JSON.stringify(body).includes('null') })
    const erased = users.erase(key)
    await stage.pass(1_500)
    held.release()
    await run(erased)
    await stage.pass(3_000)
    expect([await sinceMarker(), await wired.pending()]).toEqual([[null], {}])
  })
})

describe('an erasure during a publication', () => {
  const SENDS = {
    timer: (users: Users) => users.send('value', { key, timerId: 'a', delay: '1s' }),
    schedule: (users: Users) => users.schedule('a', 'value', { key, every: '2s' }),
    job: (users: Users) => users.send('value', { key, id: 'a', delay: '1s' }),
    'unique schedule': (users: Users) =>
      users.schedule('a', 'value', { key, every: '2s', skipIfUnfinished: true }),
  }
  type Users = Awaited<ReturnType<typeof start>>['users']
  const send = (kind: keyof typeof SENDS, users: Users): Promise<unknown> => SENDS[kind](users)

  it.each([
    ['timer', 'produce', false],
    ['timer', 'produce', true],
    ['schedule', 'produce', false],
    ['job', 'append', false],
    ['unique schedule', 'append', false],
    ['unique schedule', 'append', true],
  ] as const)(
    'a %s whose %s is slow (cancelled meanwhile: %s) -> it lies before the marker',
    async (kind, api, isCancelled) => {
      const { wired, stage, users, run, sinceMarker } = await start()
      const held = holdFirst(api)
      await run(send(kind, users))
      await stage.until(() => held.sent !== null)
      if (isCancelled) await wired.send(cancel('a', topic))
      const erased = users.erase(key)
      await stage.pass(500)
      held.release()
      await run(erased)
      await stage.pass(5_000)
      expect([await wired.values(topic), await sinceMarker(), await wired.pending()]).toEqual([
        ['value', null],
        [null],
        {},
      ])
    },
  )

  it.each([
    ['job', 'its sender gives up'],
    ['job', 'its sender is deposed'],
    ['unique schedule', 'its sender gives up'],
    ['unique schedule', 'its sender is deposed'],
  ] as const)(
    'the append of a %s arrives after the marker, because %s -> it stores nothing',
    async (kind, fault) => {
      const { wired, stage, users, run, sinceMarker } = await start({ settings: FAST_FAILOVER })
      const held = holdFirst('append', { failsAtOnce: fault === 'its sender gives up' })
      await run(send(kind, users))
      await stage.until(() => held.sent !== null)
      const { leader } = wired
      if (fault === 'its sender is deposed') {
        leader.pause()
        // The erasure must meet the job's timer at the next leader, before that has published it.
        held.refusesLater = true
        await stage.until(() => held.refusedCount > 0)
        held.refusesLater = false
      }
      await run(users.erase(key))
      leader.resume()
      await stage.pass(3_000)
      held.release()
      await run(held.sent!)
      await stage.pass(5_000)
      expect([await sinceMarker(), await wired.pending()]).toEqual([[null], {}])
    },
  )
})

describe('an erasure and an open transaction', () => {
  it.each([
    ['adds a timer', { id: 'new', key }, true, [null, 'new']],
    ['cancels the timer', cancel('old'), false, [null]],
    ['replaces the timer', { id: 'old', key }, false, [null]],
    ['replaces the timer', { id: 'old', key }, true, [null]],
  ])('it %s (%j), and commits later: %s', async (_, timer, commit, expected) => {
    const { wired, stage, users, run, sinceMarker } = await start()
    await wired.send({ id: 'old', topic, key, delay: '5s' })
    const end = await wired.sendInTransaction('tx', { ...timer, topic, delay: '5s' })
    await run(users.erase(key))
    await end(commit)
    await stage.pass(8_000)
    expect(await sinceMarker()).toEqual(expected)
  })

  it.each([true, false])(
    'it gives the timer another key -> the erasure waits for its end (commit: %s)',
    async (commit) => {
      const { wired, stage, users, run } = await start()
      await wired.send({ id: 'a', topic, key, delay: '8s' })
      const end = await wired.sendInTransaction('tx', {
        id: 'a',
        value: 'of bob',
        topic,
        key: 'bob',
        delay: '8s',
      })
      const erased = users.erase(key)
      await stage.pass(1_000)
      expect(await wired.values(topic)).toEqual([])
      await end(commit)
      await run(erased)
      await stage.pass(10_000)
      expect(await wired.values(topic)).toEqual(commit ? [null, 'of bob'] : [null])
    },
  )
})

describe('an erasure that must end no timer', () => {
  it('it is repeated with its id -> a later timer stays', async () => {
    const { wired, users, run } = await start()
    await run(users.erase(key, { id: 'once' }))
    await wired.send({ id: 'later', topic, key, delay: '1h' })
    expect(await run(users.erase(key, { id: 'once' }))).toMatchObject({ duplicate: true })
    expect(await wired.pending()).toEqual({ [topic]: 1 })
  })

  it.each(['first', 'second'])(
    'the %s round of a failed attempt arrives after the retry -> a later timer stays',
    async (round) => {
      const { wired, stage, users, run } = await start()
      await wired.send({ id: 'a', topic, key, delay: '1h' })
      const matches = (body: unknown) =>
        JSON.stringify(body).includes('"endBelow":null') === (round === 'first')
      const held = holdFirst('erase-timers', { matches, failsAtOnce: true })
      await run(users.erase(key))
      expect(await wired.pending()).toEqual({})
      await wired.send({ id: 'a', topic, key, delay: '1h' })
      held.release()
      await run(held.sent!)
      await stage.pass(1_000)
      expect(await wired.pending()).toEqual({ [topic]: 1 })
    },
  )

  it('a second call with its id overtakes it -> a timer that follows that call stays', async () => {
    const { wired, stage, users, run } = await start()
    const held = holdFirst('erase-timers')
    const slow = stage.newClient().topic(topic, { value: text() }).erase(key, { id: 'once' })
    await stage.until(() => held.sent !== null)
    await run(users.erase(key, { id: 'once' }))
    await wired.send({ id: 'later', topic, key, delay: '1h' })
    held.release()
    expect(await run(slow)).toMatchObject({ duplicate: true })
    expect(await wired.pending()).toEqual({ [topic]: 1 })
  })

  it('no key index, the wrong partition or the wrong broker -> refused, and the timer stays', async () => {
    const { wired, stage, run } = await start()
    await wired.createTopic('wide', { partitions: 2, configs: { 'key.index': 'true' } })
    await wired.send(...['jobs', 'wide', topic].map((name) => ({ id: 'a', topic: name, key, delay: '1h' })))
    const { image, peers } = servicesOf(wired.leader)
    const erase = async (name: string, partition: number, isAtLeader: boolean) => {
      const { topicId, partitions } = image.topics.get(image.topicIds.get(name)!)!
      const { leader, replicas } = partitions[partition]!
      const items = [{ key: cpu.encodeUtf8(key), id: Uint8Array.of(1) }]
      const request = {
        timeoutMs: 1_000,
        partitions: [{ topicId, partition, currentLeaderEpoch: -1, items }],
      }
      const brokerId = replicas.find((id) => (id === leader) === isAtLeader)!
      const { body } = await run(peers.toBroker(brokerId, eraseKeys, request, { timeoutMs: 2_000 }))
      return (body.partitions[0]!.error ?? body.partitions[0]!.items[0]!.error)?.detail
    }
    expect(await erase('jobs', 0, true)).toMatch(/needs a key index/)
    expect(await erase('wide', 1 - partitionForKey(cpu.encodeUtf8(key), 2), true)).toMatch(
      /belongs to partition/,
    )
    expect(await erase(topic, 0, false)).toMatch(/does not lead/)
    await stage.pass(1_000)
    expect(await wired.pending()).toEqual({ jobs: 1, wide: 1, [topic]: 1 })
  })
})

describe('an erasure without the leader of the timers', () => {
  it('that leader is unreachable -> a retriable error, and no marker', async () => {
    const { wired, users, run } = await start()
    intercept('erase-timers', () => Promise.reject(new VltavaError('CONNECTION_FAILED')))
    const error = await run(users.erase(key, { timeout: '2s' }).catch((thrown: unknown) => thrown))
    expect(error).toMatchObject({
      retriable: true,
      message: expect.stringContaining('partition 0 of __vltava_timers'),
    })
    expect(await wired.values(topic)).toEqual([])
  })
})

describe('an erasure at a broker that knows no timer topic', () => {
  async function startWithoutTimers() {
    const settings = { 'timer.topic.num.partitions': 1, 'timer.topic.replication.factor': 1 }
    const stage = await startStage({ seed: 1, nodes: 3, voters: 1, settings })
    const client = stage.newClient()
    const users = client.topic(topic, { value: text() })
    await stage.done(users.create({ partitions: 3, replicationFactor: 1, keyIndex: true }))
    await stage.pass(100)
    const { image } = servicesOf(stage.node(1))
    const { partitions } = image.topics.get(image.topicIds.get(topic)!)!
    const keyAt = (nodeId: number) =>
      'abcdefghijklmnop'
        .split('')
        .find((name) => partitions[partitionForKey(cpu.encodeUtf8(name), 3)]!.leader === nodeId)!
    return { stage, client, users, keyAt }
  }

  it('its metadata is behind -> it catches up, and ends the first timer of the cluster', async () => {
    const { stage, client, users, keyAt } = await startWithoutTimers()
    const [controller, , behind] = stage.nodes
    await stage.done(users.append(keyAt(3), ['value']))
    stage.network.setLink(controller!.name, behind!.name, { latency: { minMs: 200, meanMs: 201 } })
    await stage.done(users.send('value', { key: keyAt(3), delay: '1h' }))
    expect(servicesOf(behind!).newestImage.topicIds.has(TIMERS_TOPIC)).toBe(false)
    await stage.done(users.erase(keyAt(3)))
    expect(await stage.done(client.admin.timers.count())).toEqual([])
  })

  it('the controller is down -> the key is erased all the same', async () => {
    const { stage, users, keyAt } = await startWithoutTimers()
    await stage.done(users.append(keyAt(3), ['value']))
    stage.node(1).kill()
    expect(await stage.done(users.erase(keyAt(3)))).toMatchObject({ offset: 1 })
  })
})
