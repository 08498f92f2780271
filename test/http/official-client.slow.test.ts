// The TypeScript client of Durable Streams, with its defaults, against a gateway and a topic with the default configs.
import { join } from 'node:path'
import { DurableStream, IdempotentProducer, stream } from '@durable-streams/client'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { deferred } from '../../src/base/async/promises.ts'
import type { Gateway } from '../../src/server/gateway/gateway.ts'
import { type EmbeddedBroker, startBroker } from '../../src/server/start-broker.ts'
import { startGateway } from '../cli/gateway-support.ts'
import { range } from '../client/keys/scene.ts'
import { makeDirectory, removeDirectory } from '../end-to-end/command.ts'

interface Row {
  readonly row: number
}

let directory: string
let broker: EmbeddedBroker
let gateway: Gateway
let streamCount = 0

beforeAll(async () => {
  directory = makeDirectory('official-client')
  broker = await startBroker({ dataDir: join(directory, 'data'), log: null })
  await broker.client().admin.createTopic({ name: 'chats', keyIndex: true })
  gateway = await startGateway({ connection: { bootstrap: broker.url }, streams: ['chats'] })
})

afterAll(async () => {
  await gateway?.stop()
  await broker?.stop()
  removeDirectory(directory)
})

const create = (contentType = 'application/json'): Promise<DurableStream> =>
  DurableStream.create({ url: `${gateway.url}/v1/topics/chats/streams/${streamCount++}`, contentType })

const rowText = (row: number, bytes = 0): string => JSON.stringify({ row, text: 'x'.repeat(bytes) })

function producerOf(
  handle: DurableStream,
  options: ConstructorParameters<typeof IdempotentProducer>[2] = {},
) {
  const errors: Error[] = []
  const producer = new IdempotentProducer(handle, 'writer', {
    ...options,
    onError: (error) => errors.push(error),
  })
  return { producer, errors }
}

/** Reads until the stream is closed. */
async function follow(
  url: string,
  options: Omit<Parameters<typeof stream>[0], 'url'> = {},
): Promise<number[]> {
  const rows: number[] = []
  for await (const { row } of (await stream<Row>({ url, ...options })).jsonStream()) rows.push(row)
  return rows
}

/** Reads what is there now, as the guide does. */
async function readPages(url: string, offset = '-1'): Promise<number[][]> {
  const pages: number[][] = []
  for (let isUpToDate = false; !isUpToDate; ) {
    const response = await stream<Row>({ url, offset, live: false })
    pages.push((await response.json()).map(({ row }) => row))
    offset = response.offset
    isUpToDate = response.upToDate
  }
  return pages
}

describe('the official client: writing', () => {
  it.each([
    [10_000, 200],
    [10_000, 800],
    [8, 900_000],
    [2, 4_190_000],
  ])(
    'its producer, with %i messages of %i bytes -> all, once and in order, in every mode of reading',
    async (count, bytes) => {
      const handle = await create()
      const { producer, errors } = producerOf(handle)
      const readers = ([true, 'long-poll', 'sse'] as const).map((live) => follow(handle.url, { live }))
      for (const row of range(count)) producer.append(rowText(row, bytes))
      await producer.close()
      expect(errors).toEqual([])
      for (const rows of await Promise.all([...readers, follow(handle.url)]))
        expect(rows).toEqual(range(count))
      expect((await readPages(handle.url)).flat()).toEqual(range(count))
    },
  )

  it.each(['text/plain', 'application/octet-stream'])(
    'writable() with several full batches of %s -> all',
    async (type) => {
      const handle = await create(type)
      const lines = range(10_000).map((row) => `${row} ${'ž'.repeat(250)}\n`)
      const read = async (live: true | 'sse'): Promise<string> => {
        let text = ''
        for await (const part of (await handle.stream({ live })).textStream()) text += part
        return text
      }
      const readers = [read(true), read('sse')]
      await ReadableStream.from(lines).pipeTo(handle.writable())
      expect((await Promise.all(readers)).map((text) => text === lines.join(''))).toEqual([true, true])
    },
  )

  it('append() 10,000 times at once, which it joins into one request -> all', async () => {
    const handle = await create()
    await Promise.all(range(10_000).map((row) => handle.append(rowText(row, 200))))
    expect((await readPages(handle.url)).flat()).toEqual(range(10_000))
  })

  it('batches that overtake the first, which is then sent twice -> once and in order', async () => {
    const handle = await create()
    const overtaken = deferred<void>()
    let requestCount = 0
    const unreliable: typeof fetch = async (url, init) => {
      const isFirst = requestCount++ === 0
      if (isFirst) await overtaken.promise
      const response = await fetch(url, init)
      overtaken.resolve()
      return isFirst ? await fetch(url, init) : response
    }
    const { producer, errors } = producerOf(handle, { fetch: unreliable })
    for (const row of range(6_000)) producer.append(rowText(row, 1_000))
    await producer.flush()
    expect([errors, (await readPages(handle.url)).flat()]).toEqual([[], range(6_000)])
  })

  it('the stream is closed after the first batch -> the producer reports an error, and does not retry for ever', async () => {
    const handle = await create()
    let requestCount = 0
    const counting: typeof fetch = (url, init) =>
      ++requestCount > 10 ? Promise.reject(new Error('too many requests')) : fetch(url, init)
    const { producer, errors } = producerOf(handle, { fetch: counting })
    producer.append(rowText(0))
    await producer.flush()
    await handle.close()
    producer.append(rowText(1))
    await producer.flush()
    expect([requestCount, errors.length]).toEqual([2, 1])
  })
})

describe('the official client: reading', () => {
  it('2,500 short appends -> one page with live: false, and the rest from a saved offset in every mode', async () => {
    const handle = await create()
    const { producer } = producerOf(handle, { maxBatchBytes: 1 })
    for (const row of range(2_500)) producer.append(rowText(row))
    await producer.flush()
    const first = await handle.stream<Row>({ live: false })
    expect([(await first.json()).length, first.upToDate]).toEqual([2_500, true])
    await producer.close(rowText(2_500))
    for (const live of [false, true, 'long-poll', 'sse'] as const)
      expect(await follow(handle.url, { offset: first.offset, live })).toEqual([2_500])
  })

  it('more than a page -> json() has only the first with live: false, and a loop over the offsets has all', async () => {
    const handle = await create()
    for (const row of range(3)) await handle.append(rowText(row, 700_000))
    const first = await handle.stream<Row>({ live: false })
    expect([(await first.json()).length < 3, first.upToDate]).toEqual([true, false])
    expect((await readPages(handle.url)).flat()).toEqual(range(3))
    expect((await (await handle.stream<Row>()).json()).length).toBe(3)
  })

  it('a long poll -> its data has an ETag', async () => {
    const handle = await create()
    const isPolling = deferred<void>()
    const etags: (string | null)[] = []
    const watching: typeof fetch = async (url, init) => {
      const isPoll = new Request(url).url.includes('live=long-poll')
      if (isPoll) isPolling.resolve()
      const response = await fetch(url, init)
      if (isPoll) etags.push(response.headers.get('etag'))
      return response
    }
    const reading = follow(handle.url, { live: 'long-poll', fetch: watching })
    await isPolling.promise
    await handle.close({ body: rowText(0) })
    expect([await reading, etags]).toEqual([[0], [expect.stringMatching(/^".+"$/)]])
  })

  it.each(['long-poll', 'sse'] as const)(
    'the stream is deleted during a read with %s -> the reader gets an error',
    async (live) => {
      const handle = await create()
      await handle.append(rowText(0))
      const response = await handle.stream<Row>({ live })
      const ended = response.closed.catch((error: unknown) => error)
      const reader = response.jsonStream().getReader()
      await reader.read()
      const next = reader.read().catch((error: unknown) => error)
      await handle.append(rowText(1))
      await next
      await handle.delete()
      await expect(reader.read()).rejects.toMatchObject({ status: 404 })
      expect(await ended).toMatchObject({ status: 404 })
    },
  )
})
