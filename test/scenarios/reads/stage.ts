// A cluster on virtual time with the topic `t`. Node 1 is the only controller and holds no replica, so faults spare it.
import { expect } from 'vitest'
import type { Client } from '../../../src/client/client.ts'
import type { ConsumerRecord, Receipt } from '../../../src/client/common/records.ts'
import { formatToken, parseToken, type TokenPosition } from '../../../src/client/common/token.ts'
import { VltavaError } from '../../../src/model/errors.ts'
import { sleep } from '../../simulation/run/operator.ts'
import { VirtualCluster } from '../virtual-cluster.ts'

export const topic = 't'

export interface Stage {
  readonly virtual: VirtualCluster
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

export interface StageOptions {
  readonly seed?: number
  readonly partitions?: number
  readonly configs?: Readonly<Record<string, string>>
  readonly settings?: Readonly<Record<string, string | number>>
}

export async function play<T>(options: StageOptions, scene: (stage: Stage) => Promise<T>): Promise<T> {
  const { seed = 1, partitions = 1, configs = {}, settings = {} } = options
  const virtual = new VirtualCluster({
    seed,
    nodes: 5,
    voters: 1,
    racks: 5,
    settings: { 'log.cleaner.backoff.ms': 1_000, ...settings },
  })
  const { cluster, network, kernel } = virtual
  for (const node of cluster.nodes) node.start()
  await virtual.untilAllReady()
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
    return scene({
      ...{ virtual, client, leader: leader!, followers, observer: observers[0]!, starve },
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
  const result = await virtual.done(run(), 300_000)
  await virtual.done(Promise.all(cluster.clients.map((made) => made.client.close())))
  expect(
    cluster.clients
      .filter(({ timerCountingClock: counted }) => counted.pendingTimers > 0)
      .map(({ name }) => name),
  ).toEqual([])
  expect(virtual.failures).toEqual([])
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
