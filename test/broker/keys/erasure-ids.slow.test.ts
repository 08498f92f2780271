import { describe, expect, it, onTestFinished } from 'vitest'
import { createHandler } from '../../../src/http/handler.ts'
import { type Topic, text } from '../../../src/index.ts'
import { startCluster } from '../../../src/testing/index.ts'
import { toArray } from '../../support/promises.ts'

const id = 'request-1'

async function start() {
  const cluster = await startCluster({ brokers: 1, settings: { 'key.index.max.bytes': 16_384 } })
  onTestFinished(() => cluster.stop())
  const client = cluster.client()
  const topic = client.topic('t', { value: text(), tombstones: true })
  await topic.create({ partitions: 1, keyIndex: true })
  const handler = createHandler({ client, topics: ['t'], authorize: () => true, eraseExpired: false })
  onTestFinished(() => handler.close())
  /** Afterwards, the entries of all earlier records are in files of the index. */
  const fillTail = async (): Promise<void> => {
    await topic.sendAll(Array.from({ length: 100 }, (_, i) => ({ key: `other ${i}`, value: '' })))
    await topic.get('other 99')
  }
  return { cluster, topic, handler, fillTail }
}

type Setup = Awaited<ReturnType<typeof start>>
type Write = (setup: Setup) => Promise<{ readonly duplicate?: boolean }>

const historyOf = async (topic: Topic<string | null>) =>
  (await toArray(topic.records({ follow: false, keys: ['ada'] }))).map(({ value }) => value)

const WRITES: readonly [string, Write, string | null][] = [
  ['an append', ({ topic }) => topic.append('ada', ['v'], { id }), 'v'],
  ['a tombstone', ({ topic }) => topic.append('ada', [null], { id }), null],
  ['an update', ({ topic }) => topic.update('ada', () => 'v', { id }), 'v'],
  ['a send', ({ topic }) => topic.send('v', { key: 'ada', id }), 'v'],
  ['a unique job', ({ topic }) => topic.send('v', { key: 'ada', id, unique: 'until-finished' }), 'v'],
  [
    'a delayed job',
    async ({ topic, cluster }) => {
      const receipt = await topic.send('v', { key: 'ada', id, delay: '1s' })
      await cluster.advanceTime('5s')
      return receipt
    },
    'v',
  ],
  [
    'an Idempotency-Key',
    async ({ handler }) => {
      const request = { method: 'POST', body: 'v', headers: { 'idempotency-key': id } }
      const response = await handler(new Request('http://localhost/v1/topics/t/records?key=ada', request))
      return (await response.json()) as { duplicate: boolean }
    },
    'v',
  ],
]

describe.each(['memory', 'files'])('an erasure and a write with one id, with the index in %s', (place) => {
  const settle = (setup: Setup) => (place === 'files' ? setup.fillTail() : null)

  it.each(WRITES)(
    '%s, then the erasure -> it erases once, and the id of the write is refused',
    async (_, write) => {
      const setup = await start()
      const { topic } = setup
      await write(setup)
      await settle(setup)
      const { offset, duplicate } = await topic.erase('ada', { id })
      expect([duplicate, await historyOf(topic)]).toEqual([false, [null]])
      await settle(setup)
      expect(await topic.erase('ada', { id })).toMatchObject({ offset, duplicate: true })
      await expect(topic.append('ada', ['again'], { id })).rejects.toMatchObject({
        code: 'DUPLICATE_RESOURCE',
      })
      expect(await historyOf(topic)).toEqual([null])
    },
  )

  it.each(WRITES)('the erasure, then %s -> it is stored once', async (_, write, value) => {
    const setup = await start()
    const { topic } = setup
    await topic.erase('ada', { id })
    await settle(setup)
    expect((await write(setup)).duplicate).toBe(false)
    await settle(setup)
    expect(await topic.erase('ada', { id })).toMatchObject({ offset: 0, duplicate: true })
    expect((await write(setup)).duplicate).toBe(true)
    expect(await historyOf(topic)).toEqual([null, value])
  })
})

describe('an erasure and a write with one id', () => {
  it('other erasures and writes of the key lie between -> a repeat finds its own marker', async () => {
    const { topic, fillTail } = await start()
    await topic.erase('ada', { id })
    await topic.erase('ada', { id: 'second' })
    await topic.append('ada', ['v'], { id })
    await topic.erase('ada', { id: 'third' })
    await fillTail()
    expect(await topic.erase('ada', { id })).toMatchObject({ offset: 0, duplicate: true })
  })

  it('an Idempotency-Key of an erased record -> 409', async () => {
    const { topic, handler } = await start()
    await topic.append('ada', ['secret'], { id })
    await topic.erase('ada')
    const request = { method: 'POST', body: 'v', headers: { 'idempotency-key': id } }
    const response = await handler(new Request('http://localhost/v1/topics/t/records?key=ada', request))
    expect(response.status).toBe(409)
  })

  it('two of each arrive at once, from four clients -> one of each is stored', async () => {
    const { cluster, topic } = await start()
    const topics = [0, 1, 2, 3].map(() => cluster.client().topic('t', { value: text() }))
    await Promise.all(topics.map((one) => one.get('ada')))
    const receipts = await Promise.all(
      topics.map((one, i) => (i < 2 ? one.append('ada', ['v'], { id }) : one.erase('ada', { id }))),
    )
    expect(receipts.map(({ offset }) => offset)).toEqual([0, 0, 1, 1])
    expect(await topic.append('bob', ['v'])).toMatchObject({ offset: 2 })
  })
})
