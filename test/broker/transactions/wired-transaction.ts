// The transactional id "billing" of a virtual cluster, driven request by request through the brokers' own services.

import { expect, onTestFinished } from 'vitest'
import type { BrokerNode } from '../../../src/broker/broker-node.ts'
import type { ProduceOptions } from '../../../src/broker/requests/produce-handler.ts'
import { BatchBuilder } from '../../../src/formats/record/batch-builder.ts'
import { forEachBatch, visitRecords } from '../../../src/formats/record/batch-reader.ts'
import { readMarker } from '../../../src/formats/record/special-batches.ts'
import { createNodeCpu } from '../../../src/io/platform/node/node-cpu.ts'
import { errorNameForCode } from '../../../src/model/errors.ts'
import { TRANSACTIONS_TOPIC } from '../../../src/model/topic-name.ts'
import type { TransactionalProducerIdentity, TransactionVersion } from '../../../src/model/transactions.ts'
import { UNRESTRICTED } from '../../../src/security/acl/permissions.ts'
import type { SimulatedNode } from '../../../src/testing/simulation/simulated-node.ts'
import { Stage, servicesOf, type VirtualTopic } from '../../support/stage.ts'

export const transactionalId = 'billing'
const cpu = createNodeCpu()

export function batchOf(value: string, fields: Parameters<BatchBuilder['build']>[0]): Uint8Array {
  const builder = new BatchBuilder({ cpu, maxBytes: 1_000 })
  builder.tryAppend({ key: null, value: new TextEncoder().encode(value), timestampMs: Date.UTC(2026, 0, 1) })
  return builder.build(fields)
}

export class WiredTransaction {
  readonly stage: Stage
  readonly version: TransactionVersion
  /** A partition whose first leader is not the first coordinator. */
  orders!: VirtualTopic
  store!: VirtualTopic
  producer!: TransactionalProducerIdentity

  constructor(version: TransactionVersion = 2, settings: Readonly<Record<string, number>> = {}) {
    this.version = version
    this.stage = new Stage({
      seed: 1,
      nodes: 3,
      settings: { 'transaction.state.log.num.partitions': 1, ...settings },
    })
    for (const node of this.stage.nodes) node.start()
    onTestFinished(() => expect(this.stage.logged).toEqual([]))
  }

  async start(transactionTimeoutMs = 60_000): Promise<this> {
    await this.startCluster()
    await this.init({ transactionTimeoutMs })
    return this
  }

  /** Creates the topics, but no transactional id. */
  async startCluster(): Promise<this> {
    const { stage } = this
    await stage.untilAllReady()
    this.orders = await stage.createTopic({ name: 'orders', partitions: 2 })
    await stage.done(servicesOf(stage.node(1)).transactions.find(transactionalId, { create: true }))
    await stage.pass(200)
    this.store = await stage.findTopic(TRANSACTIONS_TOPIC)
    if (this.orders.leaders[0] === this.coordinatorNode) this.orders.partition = 1
    return this
  }

  get coordinatorNode(): SimulatedNode {
    return this.store.leaders[0]!
  }

  get coordinator(): BrokerNode['transactions'] {
    return servicesOf(this.coordinatorNode).transactions
  }

  get leader(): BrokerNode {
    return servicesOf(this.orders.leaders[0]!)
  }

  get target() {
    return { topicId: this.orders.id, partition: this.orders.partition }
  }

  /** The offsets that read_committed consumers cannot read yet. */
  get unstableOffsets(): number {
    const { highWatermark, lastStableOffset } = this.#role.bounds
    return highWatermark - lastStableOffset
  }

  async init(overrides: Partial<Parameters<typeof this.coordinator.initProducer>[0]> = {}): Promise<void> {
    const request = {
      transactionalId,
      transactionTimeoutMs: 60_000,
      current: null,
      automatic: false,
      ...overrides,
    }
    this.producer = {
      transactionalId: request.transactionalId,
      ...(await this.stage.done(this.coordinator.initProducer(request))),
    }
  }

  add(): Promise<void> {
    return this.stage.done(this.coordinator.addPartitions({ ...this.producer, partitions: [this.target] }))
  }

  /** Resolves to `stored` or the error. Time stands still. */
  async send(
    value: string | Uint8Array,
    baseSequence = 0,
    options: Partial<ProduceOptions & TransactionalProducerIdentity> = {},
  ): Promise<string> {
    const request = {
      acks: -1,
      timeoutMs: 20_000,
      transactionVersion: this.version,
      ...this.producer,
      ...options,
    } as const
    const batches =
      typeof value === 'string' ? batchOf(value, { ...request, baseSequence, isTransactional: true }) : value
    const { partitions } = await this.leader.produce.append(
      [{ ...this.target, currentLeaderEpoch: -1, pipelined: baseSequence > 0, batches }],
      { principal: 'User:ada', permissions: UNRESTRICTED, ...request },
    )
    const { error } = partitions[0]!
    return error === null ? 'stored' : errorNameForCode(error.code)
  }

  write(...args: Parameters<WiredTransaction['send']>): Promise<string> {
    return this.stage.done(this.send(...args))
  }

  async begin(value: string, baseSequence = 0): Promise<void> {
    if (this.version === 1) await this.add()
    expect(await this.write(value, baseSequence)).toBe('stored')
  }

  async end(commit: boolean, producer = this.producer): Promise<void> {
    this.producer = {
      ...producer,
      ...(await this.stage.done(this.coordinator.end({ ...producer, commit, version: this.version }))),
    }
  }

  async state(): Promise<string> {
    return (await this.stage.done(this.coordinator.describe(transactionalId))).state
  }

  async untilComplete(limitMs?: number): Promise<string> {
    await this.state()
    await this.stage.until(() => [...this.coordinator.openTransactions()].length === 0, limitMs)
    return await this.state()
  }

  async replaceCoordinator(
    fault: (node: SimulatedNode) => void = (node) => node.kill(),
  ): Promise<SimulatedNode> {
    const old = this.coordinatorNode
    fault(old)
    await this.stage.until(() => (this.store.leaders[0] ?? old) !== old)
    await this.stage.pass(300)
    return old
  }

  /** The values and markers of the leader's log. */
  async log(): Promise<string[]> {
    const read = this.#role.read({
      offset: 0,
      isolation: 'logEndOffset',
      maxBytes: 1_000_000,
      atLeastOneBatch: true,
    })
    const entries: string[] = []
    for (const bytes of (await this.stage.done(Promise.resolve(read))).batches)
      forEachBatch(bytes, (position, sizeBytes) => {
        const marker = readMarker(bytes, position)
        if (marker !== null) entries.push(marker.commit ? 'COMMIT' : 'ABORT')
        else
          visitRecords(
            bytes.subarray(position, position + sizeBytes),
            (cursor) => void entries.push(new TextDecoder().decode(cursor.value()!)),
          )
      })
    return entries
  }

  get #role() {
    return this.orders.replicaOn(this.orders.leaders[0]!)!.leader!
  }
}
