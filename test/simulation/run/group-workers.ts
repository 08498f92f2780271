// The workers of one group. They join, work, seek, retry, stall, freeze, leave, die and come back, while the faults strike their
// coordinator.

import type { Random } from '../../../src/base/random.ts'
import type { GroupConsumer } from '../../../src/client/groups/group-consumer.ts'
import type { RecordHandler } from '../../../src/client/groups/run-options.ts'
import { VltavaError } from '../../../src/model/errors.ts'
import {
  randomChance,
  randomElement,
  randomExponential,
  randomIntBetween,
} from '../../../src/testing/process/random-choices.ts'
import type { SimulatedClient } from '../../../src/testing/simulation/simulated-cluster.ts'
import { GroupPromises } from '../invariants/group-promises.ts'
import { loginOf } from './access.ts'
import { sleep } from './operator.ts'
import type { SideLoadOptions } from './side-load.ts'
import { type Supervised, supervise } from './supervisor.ts'

const GROUP = 'workers'
const WORKERS = 3
const TIMEOUT_MS = 3_000

/** Has the internal topic made, before an operator can take away the brokers that it needs. */
export async function prepareGroups({ client, clock }: SimulatedClient, topic: string): Promise<void> {
  for (let isReady = false; !isReady; await sleep(clock, 100)) {
    const consumer = client.consumer({
      group: 'first',
      topics: [topic],
      from: 'beginning',
      requestTimeoutMs: TIMEOUT_MS,
    })
    isReady = await consumer.ready().then(
      () => true,
      () => false,
    )
    await consumer.close()
  }
}

interface Worker extends Supervised {
  readonly consumer: GroupConsumer
  /** For seeks and failures of handlers. A stream of its own leaves the other draws of a seed unchanged. */
  readonly handlerRandom: Random
}

export class GroupWorkers {
  readonly #options: SideLoadOptions
  readonly #promises: GroupPromises
  readonly #supervisor: SimulatedClient
  #isDone = false
  #lives = 0

  constructor(options: SideLoadOptions) {
    this.#options = options
    this.#promises = new GroupPromises(options.logStartOf)
    this.#supervisor = options.cluster.client()
  }

  async run(): Promise<void> {
    await Promise.all([
      this.#feed(),
      ...Array.from({ length: WORKERS }, (_, i) => this.#supervise(`worker-${i + 1}`)),
    ])
  }

  /** Ends when the group has processed and committed every acknowledged record. */
  async #feed(): Promise<void> {
    const { topic, isStopping, thinkMs } = this.#options
    const { client, clock } = this.#supervisor
    const random = this.#options.random('feed')
    const producer = client.producer({
      deliveryTimeoutMs: TIMEOUT_MS,
      requestTimeoutMs: 1_000,
      maxBlockMs: TIMEOUT_MS,
    })
    const ends = new Map<number, number>()
    while (!isStopping()) {
      const sends = Array.from({ length: randomIntBetween(random, 1, 6) }, async () => {
        const { partition, offset } = await producer.send({
          topic: topic.name,
          key: `k${random.below(12)}`,
          value: 'job',
        })
        ends.set(partition, Math.max(offset + 1, ends.get(partition) ?? 0))
      })
      await Promise.allSettled(sends)
      await sleep(clock, Math.max(150, thinkMs()) * randomExponential(random))
    }
    while ([...ends].some(([partition, end]) => !this.#promises.hasPassed(partition, end)))
      await sleep(clock, 100)
    this.#isDone = true
  }

  #supervise(name: string): Promise<void> {
    const { clock } = this.#supervisor
    const random = this.#options.random(name)
    const instanceId = randomChance(random, 20) ? name : null
    const options = { ...this.#options, role: 'worker', clock, random, isDone: () => this.#isDone }
    return supervise(options, () => this.#start(name, { instanceId, random }))
  }

  #start(
    name: string,
    { instanceId, random }: { readonly instanceId: string | null; readonly random: Random },
  ): Worker {
    const { cluster, topic, onTrace, onMark, onFailure } = this.#options
    const process = cluster.client({ name, options: loginOf(this.#options.plan, 'reader') })
    const member = `${name}#${++this.#lives}`
    const consumer: GroupConsumer = process.client.consumer({
      ...{ group: GROUP, topics: [topic.name], from: 'beginning', autoOffsetReset: 'earliest', instanceId },
      ...{
        requestTimeoutMs: TIMEOUT_MS,
        revokeTimeoutMs: 1_000,
        autoCommitIntervalMs: randomElement(random, [20, 200, 2_000]),
      },
      // As for the recorded consumers: a position without an epoch must not be reset by a replaced leader.
      verifyOutOfRangeMs: 120_000,
      assignor: randomElement(random, ['uniform', 'range'] as const),
      onAssigned: (assigned) =>
        this.#check(() => {
          const { memberEpoch, partitions } = consumer.health()
          for (const { partition } of assigned) {
            const start = partitions.find((held) => held.partition === partition)!.committed ?? 0
            onTrace(`${member} got ${partition} at ${start} in epoch ${memberEpoch}`)
            this.#promises.assigned(partition, { member, memberEpoch, start })
          }
        }),
      onRevoked: (_, { isLost }) => onMark(isLost ? 'worker lost partitions' : 'worker gave up partitions'),
      onCommitted: (positions) =>
        this.#check(() => {
          for (const { partition, offset } of positions) {
            onTrace(`${member} stored ${partition} at ${offset}`)
            this.#promises.committed(partition, member, offset)
          }
        }),
    })
    const worker = {
      process,
      consumer,
      handlerRandom: this.#options.random(`${member} handlers`),
      hasEnded: false,
    }
    this.#work(worker, random).catch((error: unknown) => {
      worker.hasEnded = true
      if (error instanceof VltavaError && error.code !== 'UNKNOWN_SERVER_ERROR')
        onTrace(`${member} fails: ${error.code} ${error.message}`)
      else onFailure(error)
    })
    return worker
  }

  async #work(worker: Worker, random: Random): Promise<void> {
    const { process, consumer, handlerRandom } = worker
    const takeTime = (): Promise<void> => {
      const stalls = !this.#options.isCalm() && randomChance(random, 1)
      return sleep(process.clock, (stalls ? 2_000 : 10) * randomExponential(random))
    }
    if (randomChance(random, 50))
      return consumer.run(this.#handler(worker, takeTime), {
        concurrency: randomElement(random, [1, 4]) * randomElement(handlerRandom, [1, 1, 2, 8]),
        maxAheadRecords: randomElement(handlerRandom, [4, 1_000]),
        retry: {
          attempts: randomElement(handlerRandom, [2, 10]),
          backoffMs: randomElement(handlerRandom, [1, 100]),
          backoffMaxMs: 400,
        },
      })
    for await (const record of consumer) {
      await takeTime()
      this.#promises.processed(record.partition, record.offset)
      if (!randomChance(random, 10)) continue
      await consumer.commit()
      this.#promises.committedByHand(record.partition, record.offset)
    }
  }

  /** Mostly processes its record. It may also throw, seek back to the record, or seek past it. */
  #handler({ consumer, handlerRandom: random }: Worker, takeTime: () => Promise<void>): RecordHandler {
    const { isCalm, onMark } = this.#options
    const troublePercent = randomElement(random, [5, 40])
    return async (record, { signal }) => {
      await takeTime()
      const { topic, partition, offset, leaderEpoch } = record
      // After an abort the next owner may have committed more, and a seek would take that back.
      const hasTrouble = !isCalm() && !signal.aborted && randomChance(random, troublePercent)
      const action = hasTrouble
        ? randomElement(random, ['throws', 'seeks back', 'seeks forward'] as const)
        : null
      if (action !== null) onMark(`handler ${action}`)
      if (action === 'throws') throw new Error('declined')
      if (action !== 'seeks back') this.#promises.processed(partition, offset)
      if (action === null) return
      const target = { offset: action === 'seeks back' ? offset : offset + 1, leaderEpoch }
      consumer.seek(randomChance(random, 50) ? record : { topic, partition }, target)
    }
  }

  /** The consumer would take a violation for an error of its callback. */
  #check(check: () => void): void {
    try {
      check()
    } catch (violation) {
      this.#options.onFailure(violation)
    }
  }
}
