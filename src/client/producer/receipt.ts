import { assert } from '../../base/assert.ts'
import { type EpochPosition, VltavaError } from '../../model/errors.ts'
import type { ClusterId, LeaderEpoch, Offset, PartitionIndex, TopicId } from '../../model/ids.ts'
import type { Receipt, ReceiptReplica } from '../common/records.ts'
import { formatToken, type TokenPosition, topicIdentity } from '../common/token.ts'
import type { TopicPartition } from '../common/topic-partition.ts'

/** The acknowledgement of a batch, with the offset of its first record. */
export interface BatchAck extends EpochPosition {
  /** The timestamp that the leader gave all records, on a topic with LogAppendTime. */
  readonly logAppendTimeMs?: number | undefined
  /** What a receipt needs for its replica list and consistency token; absent with acks 0. */
  readonly details?:
    | {
        readonly clusterId: ClusterId
        readonly topicId: TopicId
        readonly replicas: readonly ReceiptReplica[]
      }
    | undefined
}

/** Only five fields are own properties, because users deep-compare receipts. `replicas` and `token` are getters. */
export class BatchReceipt implements Receipt {
  // `declare` avoids initializing each field to undefined first, which matters with one receipt per record.
  declare readonly topic: string
  declare readonly partition: PartitionIndex
  declare readonly offset: Offset
  declare readonly leaderEpoch: LeaderEpoch
  declare readonly timestampMs: number
  readonly #details: BatchAck['details']

  constructor(batch: TopicPartition, ack: BatchAck, index: number, timestampMs: number) {
    this.topic = batch.topic
    this.partition = batch.partition
    this.offset = ack.offset < 0 ? -1 : ack.offset + index
    this.leaderEpoch = ack.leaderEpoch
    this.timestampMs = ack.logAppendTimeMs ?? timestampMs
    this.#details = ack.details
  }

  /** Returns the log position just after the record, for a consistency token. Throws INVALID_ARGUMENT with acks 0. */
  static tokenPositionOf(receipt: Receipt): TokenPosition {
    assert(receipt instanceof BatchReceipt, 'receipts come from a producer')
    const details = receipt.#details
    if (details === undefined)
      throw new VltavaError(
        'INVALID_ARGUMENT',
        'delayed' in receipt
          ? 'The receipt of a delayed job has no token, because the job is not in the log yet.'
          : 'A receipt of acks 0 has no token, since no broker answered; use acks 1 or "all".',
      )
    const { topic: name, partition, leaderEpoch, offset } = receipt
    return {
      topic: topicIdentity(details.clusterId, { name, topicId: details.topicId }),
      partition,
      leaderEpoch,
      offset: offset + 1,
    }
  }

  /** Returns undefined for a copy of a receipt, such as one that went through JSON. */
  static topicIdOf(receipt: object): TopicId | undefined {
    return #details in receipt ? receipt.#details?.topicId : undefined
  }

  get replicas(): readonly ReceiptReplica[] {
    return this.#details?.replicas.map(({ id, flushed }) => ({ id, flushed })) ?? []
  }

  get token(): string {
    return formatToken([BatchReceipt.tokenPositionOf(this)])
  }
}
