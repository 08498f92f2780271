// A cluster on virtual time with the topic `t`. Node 1 is the only controller and holds no replica, so faults spare it.

import { expect } from 'vitest'
import type { TopicCounters } from '../../../src/broker/common/broker-counters.ts'
import type { FilteredReads } from '../../../src/broker/fetch/filtered-reads.ts'
import type { Client } from '../../../src/client/client.ts'
import type { ConsumerRecord, Receipt } from '../../../src/client/common/records.ts'
import { formatToken, parseToken, type TokenPosition } from '../../../src/client/common/token.ts'
import { text } from '../../../src/client/typed/codecs/schema-codecs.ts'
import type { RecordsOptions } from '../../../src/client/typed/common/record-stream.ts'
import type { Topic } from '../../../src/client/typed/topic.ts'
import { VltavaError } from '../../../src/model/errors.ts'
import { sleep } from '../../simulation/run/operator.ts'
import { type Stage, startStage } from '../../support/stage.ts'

export const topic = 't'

export interface Scene {
  readonly stage: Stage
  readonly client: Client
  /** Of partition 0. */
  readonly leader: number
  readonly followers: readonly [number, number]
  readonly observer: number
  readonly send: (value: string, partition?: number, dependsOn?: string) => Promise<Receipt>
  /** Keeps the leader's records from these replicas. */
  readonly starve: (...replicas: number[]) => void
  /** Writes a record with acks 1 to the leader alone, and kills that. */
  readonly lose: (send?: () => Promise<Receipt>) => Promise<Receipt>
  readonly sleep: (ms: number) => Promise<void>
  /** Resolves to the result and the virtual time that it took. */
  readonly timed: <T>(work: Promise<T>) => Promise<readonly [T, number]>
}

export interface SceneOptions {
  readonly seed?: number
  readonly partitions?: number
  readonly configs?: Readonly<Record<string, string>>
  readonly settings?: Readonly<Record<string, string | number>>
}

export async function play<T>(options: SceneOptions, body: (scene: Scene) => Promise<T>): Promise<T> {
  const { seed = 1, partitions = 1, configs = {}, settings = {} } = options
  const stage = await startStage({
    seed,
    nodes: 5,
    voters: 1,
    racks: 5,
    settings: { 'log.cleaner.backoff.ms': 1_000, ...settings },
  })
  const { cluster, network, kernel } = stage
  const { client, clock } = cluster.client()
  const run = async (): Promise<T> => {
    await client.admin.brokers.cordon({ broker: 1 })
    await client.admin.createTopic({ name: topic, partitions, replicationFactor: 3, observers: 1, configs })
    await sleep(clock, 500)
    const { leader, isr, observers } = (await client.admin.describeTopic(topic)).partitions[0]!
    const followers = isr.filter((id) => id !== leader) as [number, number]
    const producer = client.producer()
    const starve = (...replicas: number[]): void => {
      for (const id of replicas) network.blockOneWay(`node-${leader}`, `node-${id}`)
    }
    return body({
      ...{ stage, client, leader: leader!, followers, observer: observers[0]!, starve },
      send: (value, partition = 0, dependsOn?: string) =>
        producer.send({ topic, partition, value, dependsOn }),
      async lose(send = () => client.producer({ acks: 1 }).send({ topic, partition: 0, value: 'lost' })) {
        starve(...followers, ...observers)
        const receipt = await send()
        cluster.node(leader!).kill()
        return receipt
      },
      sleep: (ms) => sleep(clock, ms),
      async timed(work) {
        const startMs = kernel.nowMs
        return [await work, kernel.nowMs - startMs]
      },
    })
  }
  const result = await stage.done(run(), 300_000)
  await stage.done(Promise.all(cluster.clients.map((made) => made.client.close())))
  expect(
    cluster.clients
      .filter(({ timerCountingClock: counted }) => counted.pendingTimers > 0)
      .map(({ name }) => name),
  ).toEqual([])
  expect(stage.failures).toEqual([])
  return result
}

export const textOf = ({ value }: ConsumerRecord): string => new TextDecoder().decode(value!).trimEnd()

export const valuesOf = ({ records }: { readonly records: readonly ConsumerRecord[] }): string[] =>
  records.map(textOf)

export async function take(records: AsyncIterable<ConsumerRecord>, count: number): Promise<string[]> {
  const values: string[] = []
  for await (const record of records) if (values.push(textOf(record)) === count) break
  return values
}

/** The code and the message of the error. */
export const failureOf = (work: Promise<unknown>): Promise<string> =>
  work.then(
    () => 'no error',
    (error: unknown) => (error instanceof VltavaError ? `${error.code} ${error.message}` : String(error)),
  )

/** A well-formed token that no broker gave out. */
export const forged = (token: string, change: Partial<TokenPosition>): string =>
  formatToken([{ ...parseToken(token)[0]!, ...change }])

export const typed = (client: Client): Topic<string> => client.topic(topic, { value: text() })

interface Following {
  readonly values: readonly string[]
  /** As `failureOf`. */
  readonly end: Promise<string>
  close(): Promise<void>
}

export function follow(client: Client, options: RecordsOptions<string>): Following {
  const stream = typed(client).records(options)
  const values: string[] = []
  const run = async (): Promise<void> => {
    for await (const { value } of stream) values.push(value.trimEnd())
  }
  return { values, end: failureOf(run()), close: () => stream.close() }
}

export async function history(client: Client, options: RecordsOptions<string>): Promise<string[]> {
  const values: string[] = []
  for await (const { value } of typed(client).records({ ...options, follow: false }))
    values.push(value.trimEnd())
  return values
}

/** A copy of the first leader's counters for the topic, which must be the only one. */
export function countersOf({ stage, leader }: Scene): TopicCounters {
  const [counters] = stage.node(leader).server!.broker!.counters.topics.values()
  return structuredClone(counters!)
}

export function filteredReadsOf({ stage, leader }: Scene): FilteredReads {
  return stage.node(leader).server!.broker!.fetch.filteredReads
}
