// How clients treat erased letters and replays, mostly before the brokers have removed them.
import { describe, expect, it } from 'vitest'
import { deferred } from '../../../src/base/async/promises.ts'
import { findErasures } from '../../../src/formats/protocol/erasure.ts'
import { PermanentError, text, VltavaError } from '../../../src/index.ts'
import { startLetters } from '../../broker/keys/erasable-topic.ts'
import { tap } from '../keys/scene.ts'
import { letter, sendAll } from './letters.ts'

const G = { topic: 't', group: 'g' } as const
type Scene = Awaited<ReturnType<typeof startLetters>>

/** Letters of ada and bob, and no worker. */
async function startWithLetters(options: Parameters<typeof startLetters>[0] = {}): Promise<Scene> {
  const scene = await startLetters(options)
  await scene.fail(['ada', 'bob'])
  await scene.worker!.close()
  return scene
}

async function listedValues({ client }: Scene, options = {}): Promise<string[]> {
  const { letters } = await client.deadLetters.list({ ...G, ...options })
  return letters.map(({ value }) => new TextDecoder().decode(value ?? undefined))
}

const hasPendingProblem = async ({ client }: Scene): Promise<boolean> =>
  (await client.admin.cluster.health()).notices.some(({ code }) => code === 'dead-letters-pending')

describe('an erased dead letter', () => {
  it.each(['t', 'dlq.t.g'])('erased in %s -> it is not listed, counted or replayed', async (name) => {
    const scene = await startWithLetters()
    const { client, storedIn } = scene
    await client.admin.alterConfigs({ topic: 'dlq.t.g', set: { 'key.index': 'true' } })
    await client.topic(name, { value: text() }).erase('ada')
    expect(await listedValues(scene, { all: true })).toEqual(['value of bob'])
    expect(await client.deadLetters.describe(G)).toMatchObject({ pending: 1, total: 1 })
    await expect(client.deadLetters.replay({ ...G, letter: { partition: 0, offset: 0 } })).rejects.toThrow(
      'There is no dead letter',
    )
    expect(await client.deadLetters.replay(G)).toMatchObject({ count: 1, unrecognized: 0, expired: 0 })
    expect(await storedIn('retry.t.g')).toEqual(['value of bob'])
    expect(await client.deadLetters.describe(G)).toMatchObject({ pending: 0, total: 1 })
  })

  it('its replay is waiting -> onAcknowledged of a queue worker does not get it', async () => {
    const { cluster, client, topic } = await startWithLetters()
    await client.deadLetters.replay(G)
    await topic.erase('ada')
    const offsets: number[] = []
    const worker = topic.work('g', () => {}, { onAcknowledged: ({ offset }) => void offsets.push(offset) })
    await worker.ready()
    await cluster.whenIdle()
    await worker.close()
    expect(offsets).toEqual([1])
  })

  it('the key fails again after its erasure -> the new letter counts', async () => {
    const scene = await startLetters()
    await scene.fail(['ada'])
    await scene.topic.erase('ada')
    await scene.topic.send('later', { key: 'ada' })
    await scene.cluster.whenIdle()
    expect(await listedValues(scene)).toEqual(['later'])
  })

  it('it has omitted its record -> a replay does not fetch that from the source', async () => {
    const { client, topic, writeLetter, storedIn } = await startLetters({ worker: false })
    for (const key of ['ada', 'bob']) await writeLetter(null, await topic.send(key, { key }))
    await topic.erase('ada')
    expect(await client.deadLetters.replay({ ...G, toSource: true })).toMatchObject({ count: 1 })
    expect(await storedIn('t')).toEqual(['bob', 'bob'])
  })

  it('erased between the check and the copy to the source -> only the others commit', async () => {
    const { client, topic, storedIn } = await startWithLetters()
    const { next } = tap(findErasures)
    const eraseAfterCheck: (typeof next)[number] = async (send, { keys }) => {
      const response = await send()
      // The cleaner's requests name no key while there is no marker.
      if (keys.length === 0) next.push(eraseAfterCheck)
      else await topic.erase('ada')
      return response
    }
    next.push(eraseAfterCheck)
    expect(await client.deadLetters.replay({ ...G, toSource: true })).toMatchObject({ count: 1 })
    expect(await storedIn('t')).toEqual(['value of bob', 'value of bob'])
    expect(await client.deadLetters.describe(G)).toMatchObject({ pending: 0 })
  })

  it('after the first page, and long after its marker has expired -> it is not counted', async () => {
    const { cluster, client, topic } = await startLetters({
      worker: false,
      configs: { 'retention.ms': '3600000' },
    })
    await topic.send('first', { key: 'ada' })
    const spec = { deadLetterTopic: 'dlq.t.g', source: { ...G, offset: 0 } }
    await sendAll(
      client,
      Array.from({ length: 1_200 }, (_, i) => letter('v', { ...spec, key: i === 1_100 ? 'ada' : 'bob' })),
    )
    await topic.erase('ada')
    expect(await client.deadLetters.describe(G)).toEqual({
      name: 'dlq.t.g',
      pending: 1_199,
      total: 1_199,
      expired: 0,
    })
    await cluster.advanceTime('1d')
    expect(await client.deadLetters.describe(G)).toMatchObject({ pending: 1_199 })
  })

  it.each([
    ['in a batch of its own', false],
    ['in the batch of a skipped letter', true],
  ])('the last pending one, %s -> the health check stops reporting it', async (_, sharesBatch) => {
    const scene = await startLetters({ worker: false })
    const { cluster, client, topic } = scene
    await topic.send('first', { key: 'ada' })
    const letters = ['bob', 'ada'].map((key) =>
      letter('v', { deadLetterTopic: 'dlq.t.g', source: { ...G, offset: 0 }, key }),
    )
    for (const batch of sharesBatch ? [letters] : letters.map((one) => [one])) await sendAll(client, batch)
    await client.deadLetters.skip({ ...G, limit: 1 })
    expect(await hasPendingProblem(scene)).toBe(true)
    await topic.erase('ada')
    await cluster.advanceTime('1d')
    expect(await hasPendingProblem(scene)).toBe(false)
  })
})

describe('the source of a letter', () => {
  it('has no key index -> a replay and its worker send no request for erasures', async () => {
    const { cluster, client, fail } = await startLetters({ configs: { 'key.index': 'false' } })
    const { requests } = tap(findErasures)
    await fail(['ada'])
    await client.deadLetters.replay(G)
    await cluster.whenIdle()
    expect([(await client.deadLetters.describe(G)).total, requests]).toEqual([2, []])
  })

  it('is deleted -> its letters are replayed', async () => {
    const scene = await startWithLetters()
    await scene.client.admin.deleteTopic('t')
    expect(await scene.client.deadLetters.replay(G)).toMatchObject({ count: 2 })
  })

  it('is unavailable -> listing and replaying fail, and nothing is copied', async () => {
    const { cluster, storedIn } = await startWithLetters()
    const { deadLetters } = cluster.client({ log: null, requestTimeoutMs: 500 })
    const refuse = () => Promise.reject(new VltavaError('LEADER_NOT_AVAILABLE'))
    tap(findErasures).next.push(...Array.from({ length: 1_000 }, () => refuse))
    await expect(deadLetters.list(G)).rejects.toThrow('Partition 0 of "t" must confirm')
    await expect(deadLetters.replay(G)).rejects.toThrow('Partition 0 of "t" must confirm')
    expect(await storedIn('retry.t.g')).toEqual([])
  })

  it('is unavailable, but not selected -> the letters of another source are listed and replayed', async () => {
    const { cluster, client, writeLetter } = await startWithLetters({ deadLetterTopic: 'failed' })
    const other = client.topic('other', { value: text() })
    await other.create({ partitions: 1 })
    await writeLetter('cy', await other.send('v', { key: 'cy' }))
    const { deadLetters } = cluster.client({ log: null, requestTimeoutMs: 500 })
    const refuse = () => Promise.reject(new VltavaError('LEADER_NOT_AVAILABLE'))
    tap(findErasures).next.push(...Array.from({ length: 1_000 }, () => refuse))
    const selection = { deadLetterTopic: 'failed', topic: 'other', group: 'g' }
    expect((await deadLetters.list(selection)).letters).toMatchObject([{ offset: 2 }])
    expect(await deadLetters.replay({ ...selection, toSource: true })).toMatchObject({ count: 1 })
  })
})

describe.each(['work', 'consume', 'consumeBatches'] as const)('a replay for %s', (method) => {
  async function startWithReplays(): Promise<Scene> {
    const scene = await startWithLetters({ kind: method === 'work' ? 'work' : 'consume' })
    await scene.client.deadLetters.replay(G)
    return scene
  }

  async function runWorker(
    { topic }: Scene,
    handle: (key: string | null, attempt: number) => unknown,
  ): Promise<void> {
    const options = { deadLetter: true, retry: { attempts: 2, backoff: '10ms' } } as const
    const worker =
      method === 'consumeBatches'
        ? topic.consumeBatches(
            'g',
            async (records, { attempt }) => {
              for (const { key } of records) await handle(key, attempt)
            },
            options,
          )
        : topic[method as 'consume']('g', ({ key, attempt }) => handle(key, attempt), options)
    await worker.ready()
  }

  it('erased before its delivery -> the handler gets only the others', async () => {
    const scene = await startWithReplays()
    await scene.topic.erase('ada')
    const handled: unknown[] = []
    await runWorker(scene, (key) => handled.push(key))
    await scene.cluster.whenIdle()
    expect(handled).toEqual(['bob'])
  })

  it('erased between two attempts -> it gets no second attempt, and no new letter', async () => {
    const scene = await startWithReplays()
    const handled: unknown[] = []
    const bobHandled = deferred<void>()
    await runWorker(scene, async (key) => {
      handled.push(key)
      if (key === 'bob') return bobHandled.resolve()
      await scene.topic.erase('ada')
      throw new Error('again')
    })
    await bobHandled.promise
    await scene.cluster.advanceTime('5s')
    expect(handled.map(String).sort()).toEqual(['ada', 'bob'])
    expect((await scene.client.read({ topic: 'dlq.t.g', partition: 0, from: 0 })).nextOffset).toBe(2)
  })

  it('erased and deleted with its marker during the last attempt -> no new letter of that key', async () => {
    const scene = await startWithReplays()
    const removed = deferred<void>()
    await runWorker(scene, async (key) => {
      if (key === 'ada') {
        await scene.topic.erase('ada')
        await scene.client.admin
          .deleteRecords({ topic: 't', partition: 0, before: 'end' })
          .then(() => removed.resolve(), removed.reject)
      }
      throw new PermanentError('again')
    })
    await removed.promise
    await scene.cluster.advanceTime('5s')
    expect(await scene.storedIn('dlq.t.g')).toEqual(['value of bob', 'value of bob'])
  })

  it('its source cannot be checked for a while -> it waits, and loses no attempt', async () => {
    const scene = await startWithReplays()
    const refuse = () => Promise.reject(new VltavaError('INVALID_REQUEST'))
    tap(findErasures).next.push(refuse, refuse, refuse)
    const handled: unknown[] = []
    const done = deferred<void>()
    await runWorker(scene, (key, attempt) => handled.push(`${key} ${attempt}`) === 2 && done.resolve())
    await done.promise
    expect(handled.map(String).sort()).toEqual(['ada 1', 'bob 1'])
  })
})

describe('a handler that fails after its record was erased and deleted', () => {
  it.each<[string, (scene: Scene) => Promise<unknown>]>([
    [
      'with its marker',
      ({ client }) => client.admin.deleteRecords({ topic: 't', partition: 0, before: 'end' }),
    ],
    ['with its topic', ({ client }) => client.admin.deleteTopic('t')],
    [
      'with its topic, whose name is used again',
      async ({ client, topic }) => {
        await client.admin.deleteTopic('t')
        await topic.create({ partitions: 1, keyIndex: true })
      },
    ],
  ])('%s -> no dead letter', async (_, remove) => {
    const scene = await startLetters({ worker: false })
    const { cluster, topic, storedIn } = scene
    const removed = deferred<void>()
    const worker = topic.consume(
      'g',
      async () => {
        await topic.erase('ada')
        await remove(scene).then(() => removed.resolve(), removed.reject)
        throw new PermanentError('too late')
      },
      { deadLetter: true },
    )
    await topic.send('secret', { key: 'ada' })
    await removed.promise
    await worker.close()
    await cluster.whenIdle()
    expect(await storedIn('dlq.t.g')).toEqual([])
  })
})

it('a handler fails after its record was deleted without an erasure -> a dead letter', async () => {
  const { cluster, client, topic, storedIn } = await startLetters({ worker: false })
  const failed = deferred<void>()
  const handle = async (): Promise<void> => {
    await client.admin.deleteRecords({ topic: 't', partition: 0, before: 'end' })
    throw new PermanentError('too late')
  }
  topic.consume('g', handle, { deadLetter: true, onError: () => failed.resolve() })
  await topic.send('kept', { key: 'ada' })
  await failed.promise
  await cluster.whenIdle()
  expect(await storedIn('dlq.t.g')).toEqual(['kept'])
})
