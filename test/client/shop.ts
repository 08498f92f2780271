// A small application inside `simulate()`: the topics `orders` and `refunds`, and the group `billing`.
// The tests of groups, workers and transactions use it, because they need no access to the nodes.

import { z } from 'zod'
import { type Log, type LogFields, silentLog } from '../../src/base/log.ts'
import {
  bytes,
  type Client,
  type ConsumerRecord,
  type GroupConsumer,
  type GroupConsumerOptions,
  type IsolationLevel,
  json,
  type Producer,
  type ProducerRecord,
  type RecordHandler,
  type RunOptions,
  text,
  type VltavaError,
} from '../../src/index.ts'
import { parseDeadLetter } from '../../src/model/queues/dead-letter-format.ts'
import { type Simulation, simulate } from '../../src/testing/index.ts'
import { errorOf, toArray } from '../support/promises.ts'

export const ORDERS_0 = { topic: 'orders', partition: 0 } as const
export const BILLING = { group: 'billing', topics: ['orders'], from: 'beginning' } as const

export const textOf = (bytes: Uint8Array | null): string => new TextDecoder().decode(bytes ?? undefined)
export const placeOf = ({ topic, partition, offset }: ConsumerRecord): string =>
  `${topic}/${partition}@${offset}`
export const offsetsOf = (done: readonly string[]): number[] =>
  done.map((place) => Number(place.split('@')[1]))

export function logOfWarnings(onWarning: (event: string, fields: LogFields) => void): Log {
  const log: Log = { ...silentLog, warn: (event, fields = {}) => onWarning(event, fields), child: () => log }
  return log
}

export interface Worker {
  readonly consumer: GroupConsumer
  /** The places of the records whose handler has returned. */
  readonly done: readonly string[]
  readonly ended: Promise<VltavaError | null>
}

export function work(
  consumer: GroupConsumer,
  handler: RecordHandler = () => {},
  options: RunOptions = {},
): Worker {
  const done: string[] = []
  const running = consumer.run(async (record, context) => {
    await handler(record, context)
    done.push(placeOf(record))
  }, options)
  return { consumer, done, ended: errorOf(running) }
}

export class Shop {
  readonly sim: Simulation
  readonly client: Client
  readonly producer: Producer
  /** The acknowledged positions of the consumers that `options` has set up, by `topic/partition`. */
  readonly committed: Record<string, number> = {}
  /** The warnings of all members. */
  readonly warnings: { readonly event: string; readonly fields: LogFields }[] = []

  constructor(sim: Simulation) {
    this.sim = sim
    this.client = sim.client()
    this.producer = this.client.producer()
  }

  options(given: Partial<GroupConsumerOptions> = {}): GroupConsumerOptions {
    return {
      ...BILLING,
      onCommitted: (positions) => {
        for (const { topic, partition, offset } of positions) this.committed[`${topic}/${partition}`] = offset
      },
      ...given,
    }
  }

  /** A member with a client of its own. */
  member(given: Partial<GroupConsumerOptions> = {}): GroupConsumer {
    const log = logOfWarnings((event, fields) => this.warnings.push({ event, fields }))
    return this.sim.client({ log }).consumer(this.options(given))
  }

  /** The fields of the warnings with this name. */
  warned(name: string): readonly LogFields[] {
    return this.warnings.filter(({ event }) => event === name).map(({ fields }) => fields)
  }

  /** Writes records with these keys, or this many without one. */
  async fill(
    keys: number | readonly (string | null)[],
    to: { readonly topic?: string; readonly partition?: number; readonly value?: Uint8Array } = {},
  ): Promise<void> {
    const all = typeof keys === 'number' ? Array.from({ length: keys }, () => null) : keys
    await Promise.all(all.map((key) => this.producer.send({ ...ORDERS_0, key, value: 'v', ...to })))
  }

  /** The offsets at which a new member begins. */
  async resumesAt(): Promise<readonly number[]> {
    const next = this.member({ autoCommit: false })
    await next.ready()
    await this.sim.until(() => next.assignment().length > 0)
    const positions = await next.positions()
    await next.close()
    return positions.map(({ offset }) => offset)
  }

  async coordinator(): Promise<number> {
    return (await this.client.admin.describeTopic('__consumer_offsets')).partitions[0]!.leader!
  }

  /** @returns the virtual milliseconds until the condition holds. */
  async timeUntil(condition: () => boolean): Promise<number> {
    const startMs = this.sim.clock.monotonicMs()
    await this.sim.until(condition)
    return this.sim.clock.monotonicMs() - startMs
  }
}

/** Makes the body of a test. */
export function withShop(
  {
    brokers = 1,
    partitions = 1,
    settings: given,
  }: {
    readonly brokers?: number
    readonly partitions?: number
    readonly settings?: Readonly<Record<string, number>>
  },
  scenario: (shop: Shop, sim: Simulation) => Promise<void>,
): () => Promise<void> {
  const topics = ['orders', 'refunds'].map((name) => ({ name, partitions }))
  const settings = { 'offsets.topic.num.partitions': 1, ...given }
  return async () => {
    await simulate({ seed: 1, brokers, topics, settings, faults: [], limitMs: 400_000 }, (sim) =>
      scenario(new Shop(sim), sim),
    )
  }
}

export const withTransactions: typeof withShop = (options, scenario) =>
  withShop(
    { ...options, settings: { 'transaction.state.log.num.partitions': 1, ...options.settings } },
    scenario,
  )

export const refund = (value: string, partition = 0): ProducerRecord => ({
  topic: 'refunds',
  partition,
  value,
})

export const textTopic = (client: Client, name: string) => client.topic(name, { value: text() })

/** The values of a topic, partition by partition. */
export async function valuesOf(
  client: Client,
  topic = 'refunds',
  isolation: IsolationLevel = 'read_committed',
): Promise<string[]> {
  const records = await toArray(textTopic(client, topic).records({ follow: false, consumer: { isolation } }))
  return records.toSorted((a, b) => a.partition - b.partition).map(({ value }) => value)
}

export const Order = z.object({ id: z.number() })

export const ordersOf = ({ client }: Pick<Shop, 'client'>) => client.topic('orders', { value: json(Order) })

export const withIds = (...ids: number[]) => ids.map((id) => ({ value: { id } }))

export async function lettersIn({ client }: Pick<Shop, 'client'>, topic = 'dlq.orders.billing') {
  const records = await toArray(
    client.topic(topic, { value: bytes(), tombstones: true }).records({ follow: false }),
  )
  return records.map(({ raw }) => parseDeadLetter(raw))
}

export async function storedIds(shop: Pick<Shop, 'client'>): Promise<number[]> {
  return (await toArray(ordersOf(shop).records({ follow: false }))).map(({ value }) => value.id)
}

export async function recreateOrders({ client }: Shop, partitions: number): Promise<void> {
  await client.admin.deleteTopic('orders')
  await client.admin.createTopic({ name: 'orders', partitions })
  const producer = client.producer()
  await client.admin.describeTopic('orders')
  for (let i = 0; i < 2 * partitions; i++)
    await producer.send({ topic: 'orders', partition: i % partitions, value: 'v' })
}
