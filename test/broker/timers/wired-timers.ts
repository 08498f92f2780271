// A virtual cluster with the timer topic, driven through the brokers' own services.

import { expect, onTestFinished } from 'vitest'
import type { BrokerNode } from '../../../src/broker/broker-node.ts'
import type { ProduceOptions } from '../../../src/broker/requests/produce-handler.ts'
import type { Client } from '../../../src/client/client.ts'
import type { AssignedBatchHeaderFields } from '../../../src/formats/record/batch-builder.ts'
import { isControl, isTransactional, producerIdOf } from '../../../src/formats/record/batch-format.ts'
import { forEachBatch, readRecords } from '../../../src/formats/record/batch-reader.ts'
import { readMarker } from '../../../src/formats/record/special-batches.ts'
import { errorNameForCode } from '../../../src/model/errors.ts'
import { TIMERS_TOPIC } from '../../../src/model/topic-name.ts'
import { UNRESTRICTED } from '../../../src/security/acl/permissions.ts'
import type { SimulatedNode } from '../../../src/testing/simulation/simulated-node.ts'
import { cpu, type TimerInput, timerBatch } from '../../core/timers/timer-batches.ts'
import { Stage, servicesOf, type VirtualTopic } from '../../support/stage.ts'

interface Published {
  readonly partition: number
  readonly key: string | null
  readonly value: string | null
  readonly headers: Readonly<Record<string, string | null>>
  readonly timestampMs: number
  readonly isCommitted: boolean
}

const text = (bytes: Uint8Array | null): string | null => bytes && cpu.decodeUtf8(bytes)

export class WiredTimers {
  readonly stage: Stage
  admin!: Client['admin']
  store!: VirtualTopic
  readonly #replicationFactor: number
  #wallOffsetMs = 0

  constructor({
    nodes = 3,
    voters = Math.min(nodes, 3),
    seed = 1,
    settings = {},
  }: { nodes?: number; voters?: number; seed?: number; settings?: Record<string, number> } = {}) {
    const partitions = { 'transaction.state.log.num.partitions': 1, 'timer.topic.num.partitions': 1 }
    this.stage = new Stage({ seed, nodes, voters, settings: { ...partitions, ...settings } })
    this.#replicationFactor = Math.min(nodes, 3)
    for (const node of this.stage.nodes) node.start()
    onTestFinished(() => expect(this.stage.logged).toEqual([]))
  }

  /** Creates the timer topic, and the target `jobs`. */
  async start(): Promise<this> {
    const { stage } = this
    await stage.untilAllReady()
    const services = servicesOf(stage.node(1))
    this.#wallOffsetMs = services.environment.clock.wallMs() - stage.nowMs
    this.admin = stage.newClient().admin
    await stage.done(services.timers.prepare())
    await stage.done(services.transactions.find('any', { create: true }))
    await this.createTopic('jobs')
    this.store = await stage.findTopic(TIMERS_TOPIC)
    return this
  }

  /** The true time, whatever is done to the clocks of the nodes. */
  get nowMs(): number {
    return Math.floor(this.#wallOffsetMs + this.stage.nowMs)
  }

  get leader(): SimulatedNode {
    return this.store.leaders[0]!
  }

  get timers(): BrokerNode['timers'] {
    return servicesOf(this.leader).timers
  }

  async createTopic(
    name: string,
    options: Partial<Parameters<Client['admin']['createTopic']>[0]> = {},
  ): Promise<void> {
    await this.stage.done(
      this.admin.createTopic({ name, partitions: 1, replicationFactor: this.#replicationFactor, ...options }),
    )
    await this.stage.pass(100)
  }

  /** Resolves to `stored` or the error. Time stands still. */
  async produce(batches: Uint8Array, options: Partial<ProduceOptions> = {}): Promise<string> {
    const target = { topicId: this.store.id, partition: 0, currentLeaderEpoch: -1, pipelined: false, batches }
    const { partitions } = await servicesOf(this.leader).produce.append([target], {
      principal: 'User:ada',
      permissions: UNRESTRICTED,
      acks: -1,
      timeoutMs: 5_000,
      ...options,
    })
    const { error } = partitions[0]!
    return error === null ? 'stored' : `${errorNameForCode(error.code)}: ${error.detail}`
  }

  trySend(
    timers: readonly TimerInput[],
    fields: AssignedBatchHeaderFields & Partial<ProduceOptions> = {},
  ): Promise<string> {
    return this.stage.done(this.produce(timerBatch(timers, this.nowMs, fields), fields))
  }

  async send(...timers: readonly TimerInput[]): Promise<void> {
    expect(await this.trySend(timers)).toBe('stored')
  }

  /** Writes the timers in a transaction, and returns the function that ends it. */
  async sendInTransaction(
    transactionalId: string,
    ...timers: readonly TimerInput[]
  ): Promise<(commit: boolean) => Promise<void>> {
    const coordinator = async (): Promise<BrokerNode['transactions']> => {
      const { brokerId } = await servicesOf(this.leader).transactions.find(transactionalId, { create: true })
      return servicesOf(this.stage.node(brokerId)).transactions
    }
    const request = { transactionalId, transactionTimeoutMs: 600_000, current: null, automatic: false }
    const producer = {
      transactionalId,
      ...(await this.stage.done(coordinator().then((it) => it.initProducer(request)))),
    }
    expect(await this.trySend(timers, { ...producer, baseSequence: 0, isTransactional: true })).toBe('stored')
    return async (commit) => {
      await this.stage.done(coordinator().then((it) => it.end({ ...producer, commit, version: 2 })))
      await this.stage.pass(500)
    }
  }

  async pending(): Promise<Record<string, number>> {
    const { targets } = await this.stage.done(this.timers.count({ partition: 0 }))
    return Object.fromEntries(targets.map(({ topic, pending }) => [topic, pending]))
  }

  /** All records in the logs of the topic's leaders, also those of open and aborted transactions. */
  async records(topic = 'jobs'): Promise<Published[]> {
    const { image } = servicesOf(this.leader)
    const { topicId, partitions } = image.topics.get(image.topicIds.get(topic)!)!
    const records: Published[] = []
    for (const { partition, leader } of partitions) {
      if (leader === null) continue
      const { registry } = servicesOf(this.stage.node(leader))
      const role = registry.require(registry.keyOf(topicId, partition)).requireLeader()
      const open = new Map<number, { isCommitted: boolean }[]>()
      for (let offset = 0; offset < role.highWatermark; ) {
        const read = role.read({
          offset,
          maxBytes: 2 ** 20,
          atLeastOneBatch: true,
          isolation: 'highWatermark',
        })
        const { batches } = read instanceof Promise ? await this.stage.done(read) : read
        for (const bytes of batches)
          forEachBatch(bytes, (position, sizeBytes) => {
            const batch = bytes.subarray(position, position + sizeBytes)
            const producerId = producerIdOf(batch, 0)
            const decoded = readRecords(batch, { cpu })
            offset = decoded.at(-1)!.offset + 1
            if (isControl(batch, 0)) {
              for (const record of open.get(producerId) ?? [])
                record.isCommitted = readMarker(batch, 0)!.commit
              open.delete(producerId)
              return
            }
            const added = decoded.map(({ key, value, headers, timestampMs }) => ({
              partition,
              key: text(key),
              value: text(value),
              headers: Object.fromEntries(headers.map((header) => [header.key, text(header.value)])),
              timestampMs,
              isCommitted: !isTransactional(batch, 0),
            }))
            open.set(producerId, [...(open.get(producerId) ?? []), ...added])
            records.push(...added)
          })
      }
    }
    return records
  }

  /** What a read_committed consumer gets. */
  async values(topic = 'jobs'): Promise<(string | null)[]> {
    return (await this.records(topic)).filter(({ isCommitted }) => isCommitted).map(({ value }) => value)
  }

  /** Moves the true time, by which producers stamp their records. */
  skipTime(byMs: number): void {
    this.#wallOffsetMs += byMs
  }

  jumpClocks(byMs: number, nodes = this.stage.nodes): void {
    for (const node of nodes) node.currentIncarnation!.clock.jumpWall(byMs)
  }
}
