// A transactional producer of the group "billing". It calls its coordinator directly, without retries.
import type { BrokerNode } from '../../../src/broker/broker-node.ts'
import { commitPositions } from '../../../src/formats/protocol/groups.ts'
import type {
  TransactionalProducerIdentity,
  TransactionMarker,
  TransactionVersion,
} from '../../../src/model/transactions.ts'
import { groupId, type WiredGroup } from './wired-group.ts'

export class WiredTransaction {
  producer: TransactionalProducerIdentity
  readonly #group: WiredGroup

  constructor(group: WiredGroup, transactionalId = 'invoicer') {
    this.#group = group
    this.producer = { transactionalId, producerId: -1, producerEpoch: -1 }
  }

  async init(): Promise<this> {
    const { transactionalId } = this.producer
    const request = { transactionalId, transactionTimeoutMs: 60_000, current: null, automatic: false }
    this.producer = {
      transactionalId,
      ...(await this.#ask((coordinator) => coordinator.initProducer(request))),
    }
    return this
  }

  /** AddOffsetsToTxn. */
  async addOffsets(): Promise<void> {
    const partitions = [await this.#broker.groups.offsetsPartitionOf(groupId)]
    await this.#ask((coordinator) => coordinator.addPartitions({ ...this.producer, partitions }))
  }

  /** Time stands still. Rejects also for the error of the position. */
  async sendOffset(memberId: string | null, offset: number): Promise<void> {
    const request = { ...this.#group.commitOf(memberId, offset), transaction: this.producer }
    const { error } = (await this.#group.wire.send(commitPositions, request)).positions[0]!
    if (error !== null) throw new Error(error.detail)
  }

  commitOffset(memberId: string | null, offset: number): Promise<void> {
    return this.#group.stage.done(this.sendOffset(memberId, offset))
  }

  /** Resolves when the decision is stored; the markers follow. */
  async end(commit: boolean, version: TransactionVersion = 2): Promise<void> {
    const next = await this.#ask((coordinator) => coordinator.end({ ...this.producer, commit, version }))
    this.producer = { ...this.producer, ...next }
  }

  /** Time stands still. By default the commit marker of the open version 2 transaction. */
  sendMarker(fields: Partial<TransactionMarker> = {}): Promise<void> {
    const { producerId, producerEpoch } = this.producer
    const marker = {
      producerId,
      producerEpoch: producerEpoch + 1,
      commit: true,
      coordinatorEpoch: 0,
      ...fields,
    }
    return this.#broker.groups.writeMarker(this.#group.store.partition, marker, 2)
  }

  get #broker(): BrokerNode {
    return this.#group.coordinator.server!.broker!
  }

  async #ask<T>(call: (coordinator: BrokerNode['transactions']) => Promise<T>): Promise<T> {
    const { stage } = this.#group
    const { brokerId } = await stage.done(
      this.#broker.transactions.find(this.producer.transactionalId, { create: true }),
    )
    return stage.done(call(stage.node(brokerId).server!.broker!.transactions))
  }
}
