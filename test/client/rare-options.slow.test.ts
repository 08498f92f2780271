// Public methods and options that the tests of their features have no use for.

import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { WebSocket } from 'ws'
import { type Client, text, VltavaError } from '../../src/client/node.ts'
import {
  resolveCreateReaderOptions,
  resolveReaderConsumerOptions,
} from '../../src/client/reader/reader-options.ts'
import { type CreateReaderOptions, createReader, type Reader } from '../../src/client/reader.ts'
import { RecordingLog, type StartClusterOptions, startCluster } from '../../src/testing/index.ts'
import { toArray } from '../support/promises.ts'
import { holdTransaction } from './admin/held-transaction.ts'
import { KINDS, startTables } from './table/tables.ts'

async function setUp(options: StartClusterOptions = {}) {
  const cluster = await startCluster({ brokers: 1, ...options })
  onTestFinished(() => cluster.stop())
  const client = cluster.client()
  const topic = client.topic('t', { value: text() })
  await topic.create({ keyIndex: true, replicationFactor: 1 })
  return { cluster, client, admin: client.admin, topic }
}

/** Leaves the queue q with one dead letter. */
async function failOneJob(client: Client): Promise<void> {
  const topic = client.topic('t', { value: text() })
  await topic.send('fails')
  await topic.work('q', () => Promise.reject(new Error('no')), { retry: { attempts: 1 }, limit: 1 }).done
}

describe('admin', () => {
  it('alterReplicationFactor with validateOnly -> checks the factor, and changes nothing', async () => {
    const { admin } = await setUp({ brokers: 2 })
    const validate = (replicationFactor: number) =>
      admin.alterReplicationFactor({ topic: 't', replicationFactor, validateOnly: true, wait: true })
    await expect(validate(3)).rejects.toMatchObject({ code: 'INVALID_REPLICATION_FACTOR' })
    await validate(2)
    expect((await admin.describeTopic('t')).partitions[0]!.replicas).toHaveLength(1)
  })

  it('queues.describe without countDelayedAndDead -> only those two counts are unknown', async () => {
    const { cluster, client, admin, topic } = await setUp()
    await failOneJob(client)
    await topic.send('waits')
    await topic.send('later', { delay: '1h' })
    await cluster.whenIdle()
    expect(await admin.queues.describe('q')).toMatchObject({ waiting: 1, delayed: 1, dead: 1 })
    expect(await admin.queues.describe('q', { countDelayedAndDead: false })).toMatchObject({
      waiting: 1,
      delayed: null,
      dead: null,
    })
  })

  it("queues.pin with maxBackoff and lockDuration -> they hold against a worker's", async () => {
    const { client, admin, topic } = await setUp()
    await failOneJob(client)
    await admin.queues.pin('q', { maxBackoff: '2m', lockDuration: '45s' })
    await topic.send('a')
    await topic.work('q', () => {}, {
      limit: 1,
      lockDuration: '20s',
      retry: { attempts: 2, maxBackoff: '1h' },
    }).done
    expect((await admin.queues.describe('q')).topics[0]!.policy).toMatchObject({
      backoffMaxMs: 120_000,
      lockDurationMs: 45_000,
    })
  })

  it('timers.list and stream with schedulesOnly -> no delayed records', async () => {
    const { admin, topic } = await setUp()
    await topic.send('once', { delay: '1h' })
    await topic.schedule('daily', 'again', { every: '1d' })
    const streamed: unknown[] = []
    for await (const timer of admin.timers.stream({ schedulesOnly: true })) streamed.push(timer)
    expect(streamed).toMatchObject([{ timerId: 'daily' }])
    expect((await admin.timers.list({ schedulesOnly: true })).timers).toEqual(streamed)
  })
})

it('deadLetters.stream with an open transaction -> fails after the letters before it', async () => {
  const { cluster, client } = await setUp()
  await failOneJob(client)
  await cluster.whenIdle()
  const commit = await holdTransaction(client, 'open', [{ topic: 'dlq.t.q', value: 'open' }])
  await client.producer().send({ topic: 'dlq.t.q', value: 'hidden' })
  const events: unknown[] = []
  const streaming = async (): Promise<void> => {
    for await (const { offset } of client.deadLetters.stream({ topic: 't', group: 'q' })) events.push(offset)
  }
  await expect(streaming()).rejects.toMatchObject({ code: 'TRANSACTION_STILL_OPEN' })
  expect(events).toEqual([0])
  await commit()
})

it('queues.jobs with an open transaction -> fails rather than leave out waiting jobs', async () => {
  const { client } = await setUp()
  await failOneJob(client)
  const commit = await holdTransaction(client, 'open', [{ topic: 't', value: 'open' }])
  await client.producer().send({ topic: 't', value: 'hidden' })
  const list = () => client.admin.queues.jobs('q', { state: 'waiting' })
  await expect(list()).rejects.toMatchObject({ code: 'TRANSACTION_STILL_OPEN' })
  await commit()
  expect((await list()).jobs).toHaveLength(2)
})

describe('writes', () => {
  it('dependsOn in append, update, enqueue and a send with an id -> stored as by a plain send', async () => {
    const { client, topic } = await setUp()
    const { token: dependsOn } = await topic.send('cause')
    await topic.send('send', { dependsOn })
    await topic.send('id', { id: 'a', dependsOn })
    await topic.append('k', ['append'], { dependsOn })
    await topic.update('k', () => 'update', { dependsOn })
    await new Promise((resolve) =>
      client.producer().enqueue({ topic: 't', value: 'enqueue', dependsOn }, resolve),
    )
    const [, plain, ...others] = (await client.read({ topic: 't' })).records
    expect(plain!.headers).toHaveLength(1)
    expect(others.map(({ headers }) => headers)).toEqual(
      Array(4).fill(expect.arrayContaining([...plain!.headers])),
    )
  })

  it('tx.enqueue and tx.writable -> the records commit in order', async () => {
    const { client, topic } = await setUp()
    const errors: unknown[] = []
    await client.transaction(async (tx) => {
      for (const value of ['a', 'b']) {
        await tx.writable()
        tx.enqueue({ topic: 't', value }, (error) => void errors.push(error))
      }
    })
    expect(errors).toEqual([null, null])
    expect(await toArray(topic.records({ follow: false }))).toMatchObject([{ value: 'a' }, { value: 'b' }])
  })

  it('tx.commitOffsets with options -> refused, and the transaction does not commit', async () => {
    const { client } = await setUp()
    const args = ['g', [{ topic: 't', partition: 0, offset: 0 }], { signal: AbortSignal.abort() }]
    const committing = client.transaction((tx) => tx.commitOffsets(...(args as [never, never])))
    await expect(committing).rejects.toThrow('tx.commitOffsets: there is no option "signal"')
  })

  it('sendAll in an exactly-once worker -> only the output of the attempt that succeeds', async () => {
    const { client, topic } = await setUp()
    const output = client.topic('output', { value: text() })
    await output.create()
    topic.consume(
      'g',
      async ({ tx, attempt }) => {
        await output.sendAll([{ value: `a${attempt}` }, { value: `b${attempt}` }], { tx })
        if (attempt === 1) throw new Error('again')
      },
      { exactlyOnce: true, from: 'beginning', retry: { attempts: 2, backoff: 1 } },
    )
    await topic.waitForGroup('g', await topic.send('input'))
    expect(await toArray(output.records({ follow: false }))).toMatchObject([{ value: 'a2' }, { value: 'b2' }])
  })
})

it('batch.sizeBytes: the stored size, after compression', async () => {
  const { client } = await setUp()
  for (const compression of ['none', 'gzip'] as const)
    await client.producer({ compression }).send({ topic: 't', value: 'a'.repeat(5_000) })
  const kilobytes: number[] = []
  for await (const batch of client.consumer({ topic: 't', from: 'beginning' }).batches())
    if (kilobytes.push(Math.ceil(batch.sizeBytes / 1_000)) === 2) break
  expect(kilobytes).toEqual([6, 1])
})

it.each(KINDS)(
  'a table of a %s that is cut off -> onProblem, and entries() keeps the last values',
  async (kind) => {
    const tables = await startTables(kind)
    await tables.write({ b: '2', a: '1' })
    const problems: unknown[] = []
    const table = await tables.open({ onProblem: (problem) => void problems.push(problem) })
    tables.cutOff()
    await tables.stage.until(() => problems.length > 0)
    expect(problems[0]).toMatchObject({ partition: 0, error: expect.any(VltavaError) })
    expect([...table.entries()]).toEqual(Object.entries({ a: '1', b: '2' }))
  },
)

describe('createReader', () => {
  function open(options: CreateReaderOptions): Reader {
    vi.stubGlobal('WebSocket', WebSocket)
    onTestFinished(() => void vi.unstubAllGlobals())
    const reader = createReader({ log: null, ...options })
    onTestFinished(() => reader.close())
    return reader
  }

  it('tls: true and a broker without TLS -> gives up after bootstrapTimeoutMs, and never reads in plain text', async () => {
    const { cluster, topic } = await setUp({ sockets: true })
    await topic.send('a')
    const read = (options: Partial<CreateReaderOptions>) =>
      toArray(
        open({ ...options, bootstrap: cluster.bootstrap })
          .topic('t', { value: text() })
          .records({ follow: false }),
      )
    expect(await read({ tls: false })).toMatchObject([{ value: 'a' }])
    await expect(read({ tls: true, bootstrapTimeoutMs: 100 })).rejects.toMatchObject({
      code: 'BOOTSTRAP_UNREACHABLE',
    })
  })

  it('the settings of the full client -> passed on; its private key -> refused, and not shown', () => {
    const resolve = (options: object) =>
      resolveCreateReaderOptions({ bootstrap: 'broker:7101', ...options }, new RecordingLog())
    const settings = {
      clientId: 'page',
      connectTimeoutMs: 101,
      bootstrapTimeoutMs: 102,
      requestTimeoutMs: 103,
      retryBackoffMs: 4,
      retryBackoffMaxMs: 5,
      metadataMaxAgeMs: 1_006,
    }
    expect(resolve(settings)).toMatchObject({ settings })
    expect(() => resolve({ tls: { key: 'PRIVATE' } })).toThrow(
      /^(?!.*PRIVATE).*install certificates in the browser/s,
    )
  })

  it("the durations of a loop's consumer -> milliseconds", () => {
    const given = { topic: 't', problemAfter: '2s', requestTimeout: '1m', verifyOutOfRange: '3s' } as const
    expect(resolveReaderConsumerOptions(given)).toMatchObject({
      problemAfterMs: 2_000,
      requestTimeoutMs: 60_000,
      verifyOutOfRangeMs: 3_000,
    })
  })
})
