// The users of the cluster: producers that never stop, and the checks that their records, a committed offset and a timer still exist.
import type { Client } from '../../../src/client/client.ts'
import { randomExponential } from '../../../src/testing/process/random-choices.ts'
import type { SimulatedClient } from '../../../src/testing/simulation/simulated-cluster.ts'
import { demand } from '../invariants/violation.ts'
import { sleep } from '../run/operator.ts'
import { recordKey, type SentRecord } from './ledger.ts'
import {
  describeRefusal,
  LIMIT,
  type OperationsContext,
  repeatCommand,
  settle,
} from './operations-context.ts'
import { CACHE, EVENTS, ORDERS } from './operations-plan.ts'

const GROUP = 'billing'
const THINK_MS = 250
const VALUE_BYTES = 200
const PRODUCER = { deliveryTimeoutMs: 3_000, requestTimeoutMs: 2_000, maxBlockMs: 3_000 } as const
const KEEPS_ALL = { 'retention.ms': '-1', 'segment.bytes': '16384' }
const TIERED = { 'remote.storage.enable': 'true', 'segment.ms': '1000', 'local.retention.ms': '2000' }

export class Application {
  readonly #context: OperationsContext
  #process: SimulatedClient | null = null
  /** Null while a disaster may have changed them. */
  #stored: { readonly committedOffset: number; readonly timers: number } | null = null

  constructor(context: OperationsContext) {
    this.#context = context
  }

  get #client(): Client {
    return this.#process!.client
  }

  /** Creates the topics. The first writes create the internal ones, while the cluster has its first size. */
  async start(): Promise<void> {
    for (const name of this.#context.plan.topics) {
      await repeatCommand(this.#context, 'LIVENESS', (admin) =>
        admin.createTopic({
          ...{ name, partitions: partitionsOf(name), ifNotExists: true, ...LIMIT },
          configs: { ...KEEPS_ALL, ...(name === EVENTS && TIERED) },
          ...(name === CACHE && { replicationFactor: 1 }),
        }),
      )
    }
    this.restart()
    await this.checkWrites('LIVENESS')
  }

  restart(): void {
    const { world, plan, fleet, onFailure } = this.#context
    this.stop()
    const process = world.cluster.client({ name: 'application', bootstrapNodes: fleet.members })
    this.#process = process
    for (const topic of plan.topics)
      for (let partition = 0; partition < partitionsOf(topic); partition++)
        this.#produce(process, topic, partition).catch(onFailure)
  }

  stop(): void {
    if (this.#process === null) return
    this.#process.clock.halt()
    this.#context.world.network.onProcessKilled(this.#process.name)
  }

  /** The copies of the internal topics are not modelled, so nothing is expected of them after the loss of several. */
  forgetInternalState(): void {
    this.#stored = null
  }

  /** Everything that was acknowledged and is not excused can be read. @throws InvariantViolation */
  async checkReads(invariant: string, exempt: readonly string[] = []): Promise<void> {
    const expected = this.#context.ledger.expected.filter(([first]) => !exempt.includes(first!.topic))
    await Promise.all(expected.map((records) => this.#checkPartition(invariant, records)))
    const stored = this.#stored
    if (stored === null) return
    await settle(this.#context, invariant, async () => {
      const found = await this.#readInternalState()
      demand(
        found.committedOffset >= stored.committedOffset && found.timers >= stored.timers,
        invariant,
        () => `the internal topics had ${JSON.stringify(stored)}, and now have ${JSON.stringify(found)}`,
      )
      return null
    })
  }

  /** A healthy cluster has no hole in a log, not even where the loss is excused. @throws InvariantViolation */
  async checkWholeLog(invariant: string, topic: string): Promise<void> {
    await settle(this.#context, invariant, async () => {
      const [log] = (await this.#client.admin.describeTopic(topic, LIMIT)).partitions
      if (log === undefined || log.logStartOffset === null) return `${topic} has no leader`
      let from: number = log.logStartOffset
      while (from < log.highWatermark!) {
        const { nextOffset } = await this.#client.read({ topic, partition: 0, from, ...LIMIT })
        if (nextOffset === from) return `reads of ${topic} end at ${from}`
        from = nextOffset
      }
      return null
    })
  }

  /** Every kind of write succeeds: records, a transaction, a timer, a committed offset and metadata. @throws InvariantViolation */
  async checkWrites(invariant: string, exempt: readonly string[] = []): Promise<void> {
    const { plan, ledger } = this.#context
    const client = this.#client
    const repeat = (write: () => Promise<unknown>): Promise<void> =>
      settle(this.#context, invariant, () => write().then(() => null))
    const producer = client.producer(PRODUCER)
    const writes = plan.topics
      .filter((topic) => !exempt.includes(topic))
      .flatMap((topic) =>
        Array.from({ length: partitionsOf(topic) }, (_, partition) => ({ topic, partition })),
      )
    await Promise.all([
      ...writes.map((target) => repeat(() => this.#send(producer, target))),
      repeat(() => producer.send({ topic: ORDERS, value: 'reminder' }, { delay: '1d' })),
      repeat(() =>
        client.transaction((tx) => tx.send({ topic: ORDERS, partition: 0, value: 'transfer' }), {
          timeoutMs: 3_000,
          producer: PRODUCER,
        }),
      ),
    ])
    await producer.close()
    const set = { 'retention.bytes': String(2 ** 40 + ledger.nextSequence()) }
    await repeat(() => client.admin.alterConfigs({ topic: ORDERS, set, ...LIMIT }))
    await repeat(() => client.admin.groups.reset({ group: GROUP, topics: [ORDERS], to: 'end', ...LIMIT }))
    await repeat(async () => {
      this.#stored = await this.#readInternalState()
    })
  }

  async #readInternalState(): Promise<{ readonly committedOffset: number; readonly timers: number }> {
    const { groups, timers } = this.#client.admin
    const [{ partitions }, counts] = await Promise.all([groups.describe(GROUP, LIMIT), timers.count(LIMIT)])
    return {
      committedOffset: partitions.find(({ partition }) => partition === 0)?.position ?? -1,
      timers: counts[0]?.pending ?? 0,
    }
  }

  async #checkPartition(invariant: string, records: readonly SentRecord[]): Promise<void> {
    let checked = 0
    await settle(this.#context, invariant, async () => {
      while (checked < records.length) {
        const { topic, partition, offset: from } = records[checked]!
        const page = await this.#client.read({
          topic,
          partition,
          from,
          isolation: 'read_uncommitted',
          ...LIMIT,
        })
        if (page.nextOffset === from) return `reads end before ${recordKey(records[checked]!)}`
        const values = new Map(page.records.map(({ offset, value }) => [offset, value]))
        for (; checked < records.length && records[checked]!.offset < page.nextOffset; checked++) {
          const record = records[checked]!
          const found = new TextDecoder().decode(values.get(record.offset) ?? new Uint8Array(0)).trim()
          demand(
            found === String(record.sequence),
            invariant,
            () => `${recordKey(record)} was acknowledged as "${record.sequence}", and is now "${found}"`,
          )
        }
      }
      return null
    })
  }

  async #produce({ client, clock }: SimulatedClient, topic: string, partition: number): Promise<void> {
    const { world } = this.#context
    const random = world.randomStreams.stream(
      `producer-${world.cluster.clients.length}-${topic}-${partition}`,
    )
    const producer = client.producer(PRODUCER)
    while (!clock.isHalted) {
      await sleep(clock, THINK_MS * randomExponential(random))
      await this.#send(producer, { topic, partition }).catch((error: unknown) =>
        world.log(`application: ${describeRefusal(error)}`),
      )
    }
  }

  async #send(
    producer: ReturnType<Client['producer']>,
    target: { readonly topic: string; readonly partition: number },
  ): Promise<void> {
    const { ledger } = this.#context
    const sequence = ledger.nextSequence()
    const { offset, leaderEpoch } = await producer.send({
      ...target,
      value: String(sequence).padEnd(VALUE_BYTES),
    })
    ledger.acknowledge({ ...target, offset, leaderEpoch, sequence })
  }
}

function partitionsOf(topic: string): number {
  return topic === ORDERS ? 2 : 1
}
