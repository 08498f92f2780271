// The public types of records, partitions and receipts, which producers and consumers share.
import type { RecordHeader } from '../../formats/record/batch-builder.ts'
import { VltavaError } from '../../model/errors.ts'
import type { LeaderEpoch, NodeId, Offset, PartitionIndex } from '../../model/ids.ts'
import { RECORD_HEADERS_MAX } from '../../model/limits.ts'

/** A header of a record to send. */
export interface ProducerHeader {
  /** The name of the header. */
  readonly key: string
  /** Strings are encoded as UTF-8. */
  readonly value: string | Uint8Array | null
}

/** A record for `send` and `enqueue`. Other fields are refused, except `offset` and `leaderEpoch` of a consumed record. */
export interface ProducerRecord {
  /** The topic to write to. */
  readonly topic: string
  /** Strings are encoded as UTF-8. Records with the same key go to the same partition. Default null: no key. */
  readonly key?: string | Uint8Array | null | undefined
  /** Strings are encoded as UTF-8. null is a tombstone, which differs from an empty value. */
  readonly value: string | Uint8Array | null
  /** Header keys may repeat, and their order is preserved. Default: none. */
  readonly headers?: readonly ProducerHeader[] | undefined
  /** Default: chosen by the hash of the key; records without a key rotate through the partitions. */
  readonly partition?: PartitionIndex | undefined
  /** Milliseconds since 1970, 0 to 2^53-1. Default: now. */
  readonly timestampMs?: number | undefined
  /** A token of the records that this one causally depends on. Consumers with `causal: true` deliver it after them. */
  readonly dependsOn?: string | null | undefined
}

/** A replica that has stored a record. */
export interface ReceiptReplica {
  /** The broker that hosts the replica. */
  readonly id: NodeId
  /** Whether the replica has fsynced the record. */
  readonly flushed: boolean
}

/** The acknowledgement of a produced record, like Kafka's `RecordMetadata`. */
export interface Receipt {
  /** The topic that the record was written to. */
  readonly topic: string
  /** The partition that the record was written to. */
  readonly partition: PartitionIndex
  /** The record's offset in the partition. -1 with `acks: 0`, since the broker sends no response. */
  readonly offset: Offset
  /** The leader epoch in which the record was appended. -1 with `acks: 0`. */
  readonly leaderEpoch: LeaderEpoch
  /**
   * The record's timestamp, in milliseconds since 1970. On a topic with `message.timestamp.type=LogAppendTime` it is the leader's
   * time, except with `acks: 0`.
   */
  readonly timestampMs: number
  /**
   * The replicas known to have the record when it was acknowledged, the leader first. Empty with `acks: 0`.
   * Like `token`, this is a getter, so object spread and JSON omit it.
   */
  readonly replicas: readonly ReceiptReplica[]
  /**
   * A consistency token that identifies the record for `after`, `dependsOn` and sessions. Safe for cookies, headers and URLs.
   * @throws VltavaError INVALID_ARGUMENT with `acks: 0`
   */
  readonly token: string
}

/** A delivery callback. Called exactly once for each enqueued record, with either an error or the receipt. */
export type OnSettled = (error: VltavaError | null, receipt: Receipt | null) => void

/**
 * A consumed record. `key`, `value` and header values are views into the fetch response: they stay valid and unchanged, but keep
 * the whole response (up to 16 MiB) in memory. To retain a few of them for long, copy them with `new Uint8Array(value)`; in Node
 * they are Buffers, whose `slice()` does not copy. With the option `reuseBuffers`, they are valid only until the loop requests the next record or batch.
 */
export interface ConsumerRecord {
  /** The topic that holds the record. */
  readonly topic: string
  /** The partition that holds the record. */
  readonly partition: PartitionIndex
  /** The record's offset in its partition. */
  readonly offset: Offset
  /** The epoch of the leader that wrote the record. To resume after it, start at `{ offset: offset + 1, leaderEpoch }`. */
  readonly leaderEpoch: LeaderEpoch
  /** Milliseconds since 1970: the producer's timestamp, or the leader's on a topic with `LogAppendTime`. */
  readonly timestampMs: number
  /** The key; null if the record has none. */
  readonly key: Uint8Array | null
  /** The value; null for a tombstone. */
  readonly value: Uint8Array | null
  /** The headers, in the order in which they were sent. */
  readonly headers: readonly RecordHeader[]
}

/** A partition of a topic. */
export interface TopicPartition {
  /** The name of the topic. */
  readonly topic: string
  /** The number of the partition, from 0. */
  readonly partition: PartitionIndex
}

/** The open transaction that a `read_committed` consumer waits for. */
export interface BlockingTransaction {
  /** Its transactional id; null if ACLs hide it, its coordinator did not respond, or the transaction is hanging. */
  readonly transactionalId: string | null
  /** The producer id in its batches. */
  readonly producerId: number
  /** The offset of its first record. No record from there on is delivered until it ends. */
  readonly firstOffset: Offset
  /** How long it has been open. */
  readonly ageMs: number
}

/** For example: `transaction "billing-1", open for 42 s at offset 17`. */
export function describeBlockingTransaction(transaction: BlockingTransaction): string {
  const { transactionalId, producerId, firstOffset, ageMs } = transaction
  const name =
    transactionalId === null
      ? `a transaction of producer ${producerId}`
      : `transaction ${JSON.stringify(transactionalId)}`
  return `${name}, open for ${Math.round(ageMs / 1_000)} s at offset ${firstOffset}`
}

/** Call it before the headers of an outgoing record are copied or encoded. */
export function checkHeadersCount(count: number): void {
  if (count <= RECORD_HEADERS_MAX) return
  throw new VltavaError(
    'RECORD_TOO_LARGE',
    `The record has ${count} headers; at most ${RECORD_HEADERS_MAX} are allowed. Put such data into the value.`,
  )
}
