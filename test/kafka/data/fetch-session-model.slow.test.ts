// A client that merges the responses of its session must know exactly what a fetch without a session would tell it.
import fc from 'fast-check'
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest'
import { fetchApi } from '../../../src/formats/kafka-wire/apis/fetch.ts'
import { produceApi } from '../../../src/formats/kafka-wire/apis/produce.ts'
import {
  createTopicsApi,
  deleteRecordsApi,
  deleteTopicsApi,
} from '../../../src/formats/kafka-wire/apis/topics.ts'
import { batchOf, record } from '../../formats/record/batches.ts'
import { KafkaSocket } from '../kafka-socket.ts'
import { Nodes } from '../nodes.ts'
import { FOR_EVER_MS } from './calls.ts'
import { partitionsOf, SessionClient, topicsOf } from './session-client.ts'

const BATCH = batchOf([record('one')])
const PARTITIONS = 3
const nodes = new Nodes()
let address: string
let other: KafkaSocket
let runsCount = 0

beforeAll(async () => {
  address = (await nodes.start()).kafka!
  other = await KafkaSocket.open(address)
})
afterAll(() => nodes.stop())

const KINDS = {
  produce: 8,
  fetch: 8,
  consume: 8,
  seek: 5,
  forget: 2,
  deleteRecords: 2,
  toggleTopic: 1,
  reconnect: 1,
}

const steps = fc.array(
  fc.record({
    kind: fc.constantFrom(
      ...Object.entries(KINDS).flatMap(([kind, weight]) => Array<string>(weight).fill(kind)),
    ),
    topic: fc.nat(1),
    // The last one does not exist.
    partition: fc.nat(PARTITIONS),
    offset: fc.nat(2),
    maxBytes: fc.constantFrom(1, 2 * BATCH.length, 2 ** 20, 2 ** 20),
  }),
  { minLength: 60, maxLength: 60 },
)

type Step = (typeof steps extends fc.Arbitrary<infer Steps> ? Steps : never)[number]

class Run {
  readonly client: SessionClient
  readonly #names = ['a', 'b'].map((name) => `${name}-${runsCount++}`)
  /** The latest id of each topic, also after its deletion. */
  readonly #ids: string[] = []
  readonly #exists = [false, false]
  /** What the responses have told the client about each partition. */
  readonly #known = new Map<string, string>()

  constructor(client: SessionClient) {
    this.client = client
  }

  async take({ kind, topic, partition, offset, maxBytes }: Step): Promise<void> {
    const name = this.#names[topic]!
    const key = this.client.version >= 13 ? this.#ids[topic]! : name
    if (kind === 'seek') this.client.seek(key, partition, offset)
    if (kind === 'forget') this.client.forget(key, partition)
    if (kind === 'toggleTopic') await this.toggleTopic(topic)
    if (kind === 'fetch' || kind === 'consume') await this.fetch(maxBytes, kind === 'consume')
    if (kind === 'produce') {
      const topicData = [{ name, partitionData: [{ index: partition, records: BATCH }] }]
      await other.call(produceApi, 10, { acks: -1, timeoutMs: FOR_EVER_MS, topicData })
    }
    if (kind === 'deleteRecords') {
      const topics = [{ name, partitions: [{ partitionIndex: partition, offset: -1 }] }]
      await other.call(deleteRecordsApi, 2, { topics, timeoutMs: FOR_EVER_MS })
    }
    if (kind === 'reconnect') {
      this.client.kafka.close()
      this.client.kafka = await KafkaSocket.open(address)
      if (this.client.sessionEpoch > 0) expect((await this.client.fetch()).errorCode).toBe(70)
    }
  }

  async toggleTopic(topic: number): Promise<void> {
    const name = this.#names[topic]!
    const timeoutMs = FOR_EVER_MS
    const creates = !this.#exists[topic]
    this.#exists[topic] = creates
    if (creates) {
      const topics = [{ name, numPartitions: PARTITIONS, replicationFactor: 1 }]
      this.#ids[topic] = (await other.call(createTopicsApi, 7, { topics, timeoutMs })).topics[0]!.topicId
    } else await other.call(deleteTopicsApi, 5, { topicNames: [name], timeoutMs })
    const topics = topicsOf([0, 1, 2].map((partition) => ({ topic: name, partition, fetchOffset: 0 })))
    await vi.waitUntil(
      async () =>
        [...partitionsOf(await other.call(fetchApi, 12, { topics })).values()].every(
          ({ errorCode }) => errorCode === (creates ? 0 : 3),
        ),
      { timeout: FOR_EVER_MS, interval: 1 },
    )
  }

  /** @param advances whether the client moves past the records; if not, it has dropped the response */
  async fetch(maxBytes: number, advances: boolean): Promise<void> {
    const { client } = this
    const isFull = client.sessionEpoch === 0
    for (const key of this.#known.keys()) if (isFull || !client.positions.has(key)) this.#known.delete(key)
    const response = await client.fetch({ maxBytes })
    const got = partitionsOf(response)
    const truth = partitionsOf(
      await other.call(fetchApi, client.version, { topics: topicsOf(client.positions.values()) }),
    )
    expect([response.errorCode, response.sessionId > 0]).toEqual([0, isFull || truth.size > 0])
    if (isFull) expect([...got.keys()].sort()).toEqual([...truth.keys()].sort())
    for (const [key, { errorCode, highWatermark, logStartOffset, records }] of got) {
      const state = `${errorCode} ${highWatermark} ${logStartOffset}`
      if (errorCode === 0 && records.length === 0) expect(state, 'nothing new').not.toBe(this.#known.get(key))
      expect([...records]).toEqual([...truth.get(key)!.records.subarray(0, records.length)])
      this.#known.set(key, state)
      const { topic, partition, fetchOffset } = client.positions.get(key)!
      if (advances) client.seek(topic, partition, fetchOffset + records.length / BATCH.length)
    }
    const sizes = (fetched: typeof got): number[] => Array.from(fetched.values(), (p) => p.records.length)
    expect(sizes(got).some(Boolean)).toBe(sizes(truth).some(Boolean))
    if (maxBytes < 2 ** 20) return
    for (const [key, { errorCode, highWatermark, logStartOffset, records }] of truth) {
      expect(this.#known.get(key), key).toBe(`${errorCode} ${highWatermark} ${logStartOffset}`)
      expect([got.get(key)?.errorCode ?? 0, got.get(key)?.records.length ?? 0]).toEqual([
        errorCode,
        records.length,
      ])
    }
  }
}

describe('Kafka fetch sessions', () => {
  it.each([7, 12, 18])(
    'version %i, any steps -> the client knows what a full fetch says',
    async (version) => {
      const property = fc.asyncProperty(steps, async (taken) => {
        const run = new Run(new SessionClient(await KafkaSocket.open(address), version))
        for (const topic of [0, 1]) await run.toggleTopic(topic)
        for (const step of taken) await run.take(step)
        await run.fetch(2 ** 20, true)
        run.client.kafka.close()
      })
      await fc.assert(property, {
        seed: version,
        numRuns: 15,
        endOnFailure: true,
      })
    },
  )
})
