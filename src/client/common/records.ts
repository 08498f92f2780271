// The records of the public API: what a producer takes and answers, and what a consumer reads.
import type { VltavaError } from '../../model/errors.ts'
import type { LeaderEpoch, NodeId, Offset, PartitionIndex } from '../../model/ids.ts'
import type { RecordHeader } from '../../record/batch-builder.ts'

/** A named value beside a record. */
export interface ProducerHeader {
  readonly key: string
  /** Text is sent as UTF-8. */
  readonly value: string | Uint8Array | null
}

/** A record as `send` and `enqueue` take it. Other fields are ignored, and the producer warns once about each. */
export interface ProducerRecord {
  readonly topic: string
  /** Text is sent as UTF-8. Records of one key go to one partition. Default null: no key. */
  readonly key?: string | Uint8Array | null | undefined
  /** Text is sent as UTF-8. null is a tombstone; null and empty are different. */
  readonly value: string | Uint8Array | null
  /** Names may repeat and keep their order. Default none. */
  readonly headers?: readonly ProducerHeader[] | undefined
  /** Default: by the key or, without one, the partitions take turns. */
  readonly partition?: PartitionIndex | undefined
  /** Milliseconds since 1970, 0 to 2^53-1. Default: now. */
  readonly timestampMs?: number | undefined
  /** The token of the records that this one answers. Consumers with `causal: true` deliver it after them. */
  readonly dependsOn?: string | null | undefined
}

/** A replica that holds a record. */
export interface ReceiptReplica {
  readonly id: NodeId
  /** Whether the record is on its disk (fsync). */
  readonly flushed: boolean
}

/** The outcome of an accepted record. */
export interface Receipt {
  readonly topic: string
  readonly partition: PartitionIndex
  /** Where the record stands in the partition. -1 with `acks: 0`, where no broker answers. */
  readonly offset: Offset
  /** The leader epoch that was stamped on the record. -1 with `acks: 0`. */
  readonly leaderEpoch: LeaderEpoch
  /** The time in the record, milliseconds since 1970. */
  readonly timestampMs: number
  /**
   * The replicas that the leader knew to hold the record when it acknowledged, itself first. Empty with `acks: 0`, and from a
   * broker of 0.1.0. Like `token` it is a getter, so copies and JSON leave it out.
   */
  readonly replicas: readonly ReceiptReplica[]
  /**
   * Names the record for `after`, `dependsOn` and sessions. It fits a cookie, a header or a URL.
   * @throws VltavaError INVALID_ARGUMENT with `acks: 0`.
   */
  readonly token: string
}

/** Called exactly once for a record that was taken, with either the error or the receipt. */
export type OnSettled = (error: VltavaError | null, receipt: Receipt | null) => void

/**
 * A record that was read. `key`, `value` and header values are views on the message they arrived in: they stay valid
 * and unchanged for as long as they are held, but hold the whole message (up to 16 MiB) in memory. Copy them with
 * `new Uint8Array(value)` where few are kept for long; in Node they are Buffers, whose `slice()` does not copy.
 */
export interface ConsumerRecord {
  readonly topic: string
  readonly partition: PartitionIndex
  readonly offset: Offset
  /**
   * The epoch of the leader that wrote the record. To go on behind it later, start at
   * `{ offset: offset + 1, leaderEpoch }`.
   */
  readonly leaderEpoch: LeaderEpoch
  /** Milliseconds since 1970. */
  readonly timestampMs: number
  readonly key: Uint8Array | null
  readonly value: Uint8Array | null
  readonly headers: readonly RecordHeader[]
}
