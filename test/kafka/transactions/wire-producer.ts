// A transactional producer that sends exactly the requests that a test names, and retries none.
import assert from 'node:assert/strict'
import { initProducerIdApi, produceApi } from '../../../src/formats/kafka-wire/apis/produce.ts'
import {
  addOffsetsToTxnApi,
  addPartitionsToTxnApi,
  endTxnApi,
} from '../../../src/formats/kafka-wire/apis/transactions.ts'
import type { TransactionalProducerIdentity, TransactionVersion } from '../../../src/model/transactions.ts'
import { batchOf, record, utf8 } from '../../formats/record/batches.ts'
import type { KafkaSocket } from '../kafka-socket.ts'

export type Caller = Pick<KafkaSocket, 'call'>

export interface WireProducerOptions {
  readonly transactionalId: string
  readonly protocol: TransactionVersion
  readonly topic: { readonly name: string; readonly topicId: string }
  readonly coordinator: Caller
  readonly leaderOf: (partition: number) => Caller
  readonly timestampMs: number
}

interface SendOptions {
  readonly partition?: number
  readonly version?: number
  /** Default: the one after the last accepted batch. */
  readonly sequence?: number
}

/** Requests resolve to their error code. */
export class WireProducer {
  identity: TransactionalProducerIdentity
  coordinator: Caller
  readonly #options: WireProducerOptions
  #nextSequences: number[] = []

  constructor(options: WireProducerOptions) {
    this.#options = options
    this.coordinator = options.coordinator
    this.identity = { transactionalId: options.transactionalId, producerId: -1, producerEpoch: -1 }
  }

  /** Keeps the present epoch, sequences and connection, as a request does that the network delays. */
  snapshot(): WireProducer {
    const copy = new WireProducer({ ...this.#options, coordinator: this.coordinator })
    copy.identity = this.identity
    copy.#nextSequences = [...this.#nextSequences]
    return copy
  }

  async init({ version = 5, transactionTimeoutMs = 600_000 } = {}): Promise<number> {
    const response = await this.coordinator.call(initProducerIdApi, version, {
      ...this.identity,
      transactionTimeoutMs,
    })
    if (response.errorCode === 0) this.#startEpoch(response)
    return response.errorCode
  }

  async addPartitions(partitions: readonly number[], version = 3): Promise<number> {
    const { resultsByTopicV3AndBelow } = await this.coordinator.call(addPartitionsToTxnApi, version, {
      ...addPartitionsFields(this.identity),
      v3AndBelowTopics: [{ name: this.#options.topic.name, partitions }],
    })
    return resultsByTopicV3AndBelow[0]!.resultsByPartition[0]!.partitionErrorCode
  }

  async addOffsets(groupId: string, version = 4): Promise<number> {
    return (await this.coordinator.call(addOffsetsToTxnApi, version, { ...this.identity, groupId })).errorCode
  }

  /** The value is also the key. */
  async send(value: string, { partition = 0, version, sequence }: SendOptions = {}): Promise<number> {
    const { protocol, topic, leaderOf, timestampMs } = this.#options
    const baseSequence = sequence ?? this.#nextSequences[partition] ?? 0
    const records = batchOf([record(value, { key: utf8(value), timestampMs })], {
      ...this.identity,
      baseSequence,
      isTransactional: true,
    })
    const { responses } = await leaderOf(partition).call(produceApi, version ?? (protocol === 1 ? 11 : 13), {
      transactionalId: this.identity.transactionalId,
      acks: -1,
      timeoutMs: 20_000,
      topicData: [{ ...topic, partitionData: [{ index: partition, records }] }],
    })
    const { errorCode } = responses[0]!.partitionResponses[0]!
    if (errorCode === 0) this.#nextSequences[partition] = baseSequence + 1
    return errorCode
  }

  /** Writes the value to each partition as the protocol requires, and throws on any error. */
  async write(value: string, partitions: readonly number[] = [0]): Promise<void> {
    if (this.#options.protocol === 1) assert.equal(await this.addPartitions(partitions), 0)
    for (const partition of partitions) assert.equal(await this.send(value, { partition }), 0)
  }

  async end(outcome: 'commit' | 'abort', version = this.#options.protocol === 1 ? 4 : 5): Promise<number> {
    const response = await this.coordinator.call(endTxnApi, version, {
      ...this.identity,
      committed: outcome === 'commit',
    })
    if (response.errorCode === 0 && version >= 5) this.#startEpoch(response)
    return response.errorCode
  }

  #startEpoch({ producerId, producerEpoch }: Record<'producerId' | 'producerEpoch', number>): void {
    this.identity = { ...this.identity, producerId, producerEpoch }
    this.#nextSequences = []
  }
}

export function addPartitionsFields({
  transactionalId,
  producerId,
  producerEpoch,
}: TransactionalProducerIdentity) {
  return {
    v3AndBelowTransactionalId: transactionalId,
    v3AndBelowProducerId: producerId,
    v3AndBelowProducerEpoch: producerEpoch,
  }
}
