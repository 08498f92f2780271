// A whole cluster on virtual time, with the topics `orders` and `refunds`, for tests of GroupConsumer.

import { type Log, type LogFields, silentLog } from '../../../src/base/log.ts'
import type {
  Client,
  ConsumerRecord,
  GroupConsumer,
  GroupConsumerOptions,
  Producer,
  RecordHandler,
  RunOptions,
  VltavaError,
} from '../../../src/index.ts'
import { type Simulation, simulate } from '../../../src/testing/index.ts'
import { errorOf } from '../../support/promises.ts'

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

export class Stage {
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
export function staged(
  {
    brokers = 1,
    partitions = 1,
    settings: given,
  }: {
    readonly brokers?: number
    readonly partitions?: number
    readonly settings?: Readonly<Record<string, number>>
  },
  scenario: (stage: Stage, sim: Simulation) => Promise<void>,
): () => Promise<void> {
  const topics = ['orders', 'refunds'].map((name) => ({ name, partitions }))
  const settings = { 'offsets.topic.num.partitions': 1, ...given }
  return async () => {
    await simulate({ seed: 1, brokers, topics, settings, faults: [], limitMs: 400_000 }, (sim) =>
      scenario(new Stage(sim), sim),
    )
  }
}
