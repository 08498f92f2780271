import { Readable, Writable } from 'node:stream'
import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { runLatency } from '../../../src/cli/bench/bench-runs.ts'
import { BenchStats } from '../../../src/cli/bench/bench-stats.ts'
import { BenchKeys, BenchValues } from '../../../src/cli/bench/load.ts'
import { runCommand } from '../../../src/cli/main.ts'
import type { Client } from '../../../src/client/client.ts'
import { startCluster, type TestCluster } from '../../../src/testing/index.ts'

let cluster: TestCluster
let client: Client
beforeAll(async () => {
  cluster = await startCluster({ brokers: 1, sockets: true })
  client = cluster.client()
})
afterAll(() => cluster.stop())

interface Ran {
  code: number
  stdout: string
  stderr: string
}

/** Runs the command at a terminal. @param interruptAt Ctrl-C comes when standard error shows this. */
async function bench(line: string, interruptAt?: RegExp): Promise<Ran> {
  const ran = { code: -1, stdout: '', stderr: '' }
  const controller = new AbortController()
  const sink = (name: 'stdout' | 'stderr'): Writable =>
    new Writable({
      write: (chunk: Buffer, _encoding, done) => {
        ran[name] += chunk.toString()
        if (interruptAt?.test(ran.stderr)) controller.abort()
        done()
      },
    })
  ran.code = await runCommand(['bench', ...line.split(' '), '-b', cluster.bootstrap], {
    stdin: Readable.from([]),
    stdout: sink('stdout'),
    stderr: sink('stderr'),
    isErrorTty: true,
    isInputTty: true,
    env: {},
    interrupted: controller.signal,
    requireGracefulStop: () => {},
    isOutputClosed: () => false,
  })
  return ran
}

async function figures(line: string): Promise<unknown> {
  const { code, stdout, stderr } = await bench(`${line} --json`)
  expect(code, stderr).toBe(0)
  return JSON.parse(stdout)
}

async function stored(topic: string): Promise<number> {
  const { partitions } = await client.admin.describeTopic(topic)
  return partitions.reduce((sum, { logEndOffset }) => sum + logEndOffset!, 0)
}

function refusal(text: string): Ran {
  return { code: 2, stdout: '', stderr: expect.stringContaining(text) }
}

describe('vltava bench', () => {
  it('produce, then consume -> both count the records that the topic holds', async () => {
    const counted = { records: 2_500, bytes: 75_000, failed: 0, partitions: 2, interrupted: false }
    expect(await figures('produce both -n 2500 -s 30 -p 2 --producers 3')).toMatchObject(counted)
    expect(await stored('both')).toBe(2_500)
    expect(await figures('consume both -d 1h')).toMatchObject(counted)
    expect(await figures('consume both -n 7')).toMatchObject({ records: 7, bytes: 210 })
  })

  it('--compression -> the topic holds smaller batches, and the figures count the plain bytes', async () => {
    expect(await figures('latency packed -n 1 -s 50000 -z gzip')).toMatchObject({ bytes: 50_000 })
    const { value } = await client.consumer({ topic: 'packed', from: 'beginning' }).batches().next()
    expect(value.sizeBytes).toBeLessThan(25_000)
  })

  it.each([
    ['produce', '--producers 3'],
    ['latency', '-z gzip'],
  ])(
    '%s --keys %s -> each key equally often and in one partition, and counted in the bytes',
    async (kind, options) => {
      const topic = `keyed-${kind}`
      const counted = { records: 120, bytes: 120 * (2 + 30) }
      expect(
        await figures(`${kind} ${topic} -n 120 -s 30 -p 4 --rate 2000 --keys 12 ${options}`),
      ).toMatchObject({ ...counted, keys: 12 })
      expect(await figures(`consume ${topic}`)).toMatchObject(counted)
      const placements: string[] = []
      for await (const { key, partition } of client.consumer({ topic, from: 'beginning' }))
        if (placements.push(`${Buffer.from(key!).toString()} ${partition}`) === 120) break
      const distinct = [...new Set(placements)].sort()
      expect(distinct.map((placement) => placement.slice(0, 2)).join(' ')).toBe(
        '00 01 02 03 04 05 06 07 08 09 10 11',
      )
      expect(placements.sort()).toEqual(distinct.flatMap((placement) => Array(10).fill(placement)))
    },
  )

  it('no --keys -> records without a key', async () => {
    expect(await figures('produce unkeyed -n 1')).toMatchObject({ keys: null, bytes: 100 })
    expect(
      (await client.consumer({ topic: 'unkeyed', from: 'beginning' })[Symbol.asyncIterator]().next()).value
        .key,
    ).toBeNull()
  })

  it('--keys -> named in the heading', async () => {
    expect((await bench('produce heading -n 1 --keys 1000')).stderr).toContain(
      'acks all, 1,000 keys, values of',
    )
  })

  it('records larger than a batch, and more than the buffer holds -> all sent', async () => {
    expect(await figures('produce large -n 50 -s 1000000 -p 1')).toMatchObject({ records: 50 })
  })

  it.each(['all', '1', '0'])(
    'latency with acks %s -> every record read, percentiles and a histogram',
    async (acks) => {
      const { code, stdout } = await bench(`latency acks-${acks} -n 40 --acks ${acks}`)
      expect(code).toBe(0)
      expect(stdout).toMatch(/^read 40 records in .*\nlatency: p50 .* ms +\d+ {2}#{40}/s)
    },
  )

  it.each(['produce', 'latency'])(
    '%s to a topic with a record -> refused, except with --append',
    async (kind) => {
      await client.admin.createTopic({ name: kind, partitions: 3 })
      await client.producer().send({ topic: kind, partition: 2, value: 'an order' })
      expect(await bench(`${kind} ${kind} -n 5`)).toEqual(refusal('name a new topic, or give --append'))
      expect(await stored(kind)).toBe(1)
      expect(await figures(`${kind} ${kind} -n 5 --append`)).toMatchObject({ records: 5, partitions: 3 })
      expect(await stored(kind)).toBe(6)
    },
  )

  it.each(['produce', 'latency'])(
    '%s, and Ctrl-C at its live line -> the figures so far, and 130',
    async (kind) => {
      const { code, stdout } = await bench(`${kind} stop-${kind} -d 1h --rate 100 --json`, /\r[1-9].* p99 /)
      expect(code).toBe(130)
      expect(JSON.parse(stdout)).toMatchObject({
        interrupted: true,
        failed: 0,
        latency: { p50Ms: expect.any(Number) },
      })
    },
  )

  it.each(['produce', 'latency'])(
    '%s of records that the topic refuses -> ends with the reason',
    async (kind) => {
      const { code, stdout, stderr } = await bench(`${kind} tight -d 1h -s 5000 -c max.message.bytes=2000`)
      expect(code).toBe(1)
      expect(stdout).toMatch(/^not \w+: [1-9]/m)
      expect(stderr).toContain('max.message.bytes')
    },
  )

  it.each([
    ['consume empty', 'fill it with "vltava bench produce empty"'],
    ['produce empty -p 2', '--partitions: topic empty exists with 1, got 2'],
    ['produce empty -c flush.messages=9', '--config flush.messages: topic empty exists with the default'],
  ])('%s -> refused', async (line, text) => {
    await client.admin.createTopic({ name: 'empty', partitions: 1, ifNotExists: true })
    expect(await bench(line)).toEqual(refusal(text))
  })

  it.each([
    '--size 15',
    '--rate 0',
    '--records 1e6',
    '--duration 10',
    '--producers 33',
    '--acks 2',
    '--keys 0',
    '--keys many',
    '--keys 1000000001',
  ])('latency %s -> refused, and no topic made', async (option) => {
    expect(await bench(`latency never ${option}`)).toEqual(refusal(`${option.split(' ')[0]}: must be`))
    expect((await client.admin.listTopics()).map(({ name }) => name)).not.toContain('never')
  })

  it('latency: acknowledged records that never arrive -> an error that counts them', async () => {
    await client.admin.createTopic({ name: 'silent', partitions: 1 })
    const consumer = client.consumer({ topic: 'silent' })
    consumer.pause()
    const load = { records: 3, durationMs: Infinity, sizeBytes: 16, rate: null }
    const writing = {
      topic: 'silent',
      load,
      keys: new BenchKeys(null),
      values: new BenchValues(16),
      producers: [client.producer()],
    }
    await expect(runLatency(writing, consumer, new BenchStats(), 0)).rejects.toThrow(
      '3 records did not reach',
    )
  })

  it('latency: values of other writers -> not counted', () => {
    const [own, other] = [new BenchValues(20), new BenchValues(20)]
    const values = [
      own.nextWithSendTime(1.5),
      other.nextWithSendTime(1.5),
      own.next(),
      Buffer.from('x'),
      null,
    ]
    expect(values.map((value) => own.scheduledSendTimeMsOf(value))).toEqual([1.5, null, null, null, null])
  })
})
