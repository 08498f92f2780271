// A worker of a consumer group keeps a failed record in memory, where no broker can erase it.
import { describe, expect, it } from 'vitest'
import { findErasures } from '../../../src/formats/protocol/erasure.ts'
import { PermanentError, text, VltavaError } from '../../../src/index.ts'
import { tap } from '../keys/scene.ts'
import { run } from './job-queue.ts'

type World = Parameters<Parameters<typeof run>[0]>[0]

const OPTIONS = { from: 'beginning', deadLetter: true, retry: { attempts: 3, backoff: '1s' } } as const

const letterCount = async ({ client }: World): Promise<number> =>
  (await client.read({ topic: 'dlq.jobs.g', partition: 0, from: 0 })).nextOffset

describe.each(['consume', 'consumeBatches'] as const)('a worker of %s', (method) => {
  async function consume(topic: World['jobs'], handle: (value: string) => unknown): Promise<void> {
    const worker =
      method === 'consume'
        ? topic.consume('g', ({ value }) => handle(value), OPTIONS)
        : topic.consumeBatches(
            'g',
            async (records) => {
              for (const { value } of records) await handle(value)
            },
            OPTIONS,
          )
    await topic.waitForGroup('g', { timeout: '1m' })
    await worker.close()
  }

  it.each([
    ['a retry', Error],
    ['a dead letter', PermanentError],
  ])('a record is erased before %s -> it gets none, and a later record of its key runs', (_, Failure) =>
    run(async (world) => {
      const { jobs, started } = world
      await jobs.send('secret', { key: 'ada' })
      await consume(jobs, async (value) => {
        started.push(value)
        if (value !== 'secret') return
        await jobs.erase('ada')
        throw new Failure('no')
      })
      await jobs.send('later', { key: 'ada' })
      await consume(jobs, (value) => started.push(value))
      expect([started, await letterCount(world)]).toEqual([['secret', 'later'], 0])
    }),
  )

  it('the check before a dead letter fails for a while -> the letter waits, and the handler does not run again', () =>
    run(async (world) => {
      const { requests, next } = tap(findErasures)
      const refuse = () => Promise.reject(new VltavaError('INVALID_REQUEST'))
      next.push(refuse, refuse)
      await world.jobs.send('reject', { key: 'ada' })
      await consume(world.jobs, (value) => world.handler({ value, signal: new AbortController().signal }))
      expect([world.started, await letterCount(world)]).toEqual([['reject'], 1])
      expect(requests.filter(({ keys }) => keys.length > 0)).toHaveLength(3)
    }))

  it.each([
    ['succeeds at once', 'jobs', 'ada', 'fine'],
    ['fails without a key', 'jobs', null, 'throw'],
    ['fails in a topic without a key index', 'plain', 'ada', 'throw'],
  ])('a record %s -> no request for erasures', (_, name, key, value) =>
    run(async ({ client, handler, started }) => {
      const { requests } = tap(findErasures)
      const topic = client.topic(name, { value: text() })
      if (name === 'plain') await topic.create({ partitions: 1 })
      await topic.send(value, { key })
      await consume(topic, () => handler({ value, signal: new AbortController().signal }))
      expect([started.length, requests]).toEqual([value === 'fine' ? 1 : 3, []])
    }),
  )
})

it('a batch is split after an erasure -> no part has the erased record', () =>
  run(async ({ jobs, started }) => {
    await jobs.sendAll(['a', 'b', 'c', 'ada'].map((key) => ({ key, value: key })))
    jobs.consumeBatches(
      'g',
      async (records) => {
        if (started.push(records.map(({ value }) => value).join(' ')) > 1) return
        await jobs.erase('ada')
        throw new PermanentError('no')
      },
      OPTIONS,
    )
    await jobs.waitForGroup('g')
    expect([started[0], started.slice(1).join(' ')]).toEqual(['a b c ada', 'a b c'])
  }))

it('the commit refuses the output of an erased record -> the worker passes it without a dead letter', () =>
  run(async ({ client, jobs, started }) => {
    await client
      .topic('out', { value: text() })
      .create({ partitions: 1, configs: { 'message.timestamp.after.max.ms': '1000' } })
    await jobs.sendAll(['ada', 'bob'].map((key) => ({ key, value: key })))
    jobs.consume(
      'g',
      async ({ value, tx, timestampMs }) => {
        started.push(value)
        if (value === 'ada') await jobs.erase('ada')
        await tx.send({ topic: 'out', value, timestampMs: timestampMs + 86_400_000 })
      },
      { ...OPTIONS, exactlyOnce: true },
    )
    await jobs.waitForGroup('g', { timeout: '1m' })
    const { records } = await client.read({ topic: 'dlq.jobs.g', partition: 0, from: 0 })
    expect([started, records.map(({ key }) => new TextDecoder().decode(key!))]).toEqual([
      ['ada', 'bob'],
      ['bob'],
    ])
  }))
