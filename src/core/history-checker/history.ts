// A history lists what clients did and observed, in the model of Jepsen's Kafka workload (jepsen-io/jepsen,
// jepsen/src/jepsen/tests/kafka.clj). The simulator, the chaos command and users record it, and `checkHistory` checks it.

/** A topic partition, such as `orders/0`. Jepsen calls it a key; it is not a record key. */
export type TopicPartitionKey = string

/** The value of a record. It must be unique within its partition. */
export type HistoryValue = string | number

export type SeenRecord = readonly [offset: number, value: HistoryValue]

/** A send. The offset is absent if unknown. A known offset counts even if the operation did not complete as `ok`. */
export type SendMicroOp = readonly ['send', TopicPartitionKey, HistoryValue, (number | null)?]

/** A poll and, once it has completed, the records that it returned, by partition and in order. */
type PollMicroOp = readonly ['poll', Readonly<Record<TopicPartitionKey, readonly SeenRecord[]>>?]

export type SendOrPollMicroOp = SendMicroOp | PollMicroOp

export type HistoryOperation =
  | {
      readonly f: 'send' | 'poll' | 'txn'
      readonly steps: readonly SendOrPollMicroOp[]
      /** Partitions that a rebalance assigned to or revoked from this process during the operation. */
      readonly rebalanced?: readonly TopicPartitionKey[]
    }
  | {
      readonly f: 'assign' | 'subscribe'
      readonly keys: readonly TopicPartitionKey[]
      readonly seekToBeginning?: boolean
    }
  /** The process discarded its client, and with it its read positions. */
  | { readonly f: 'crash' }
  /** All faults are healed. Every acknowledged value must be read by the end of this phase (CHK-13). */
  | { readonly f: 'final-phase' }

/**
 * `invoke` begins an operation, and at most one of the others completes it. `ok`: it took effect. `fail`: it definitely did not.
 * `info`: it may have, or may still do so. An operation that never completes counts as `info`.
 */
export type HistoryEventType = 'invoke' | 'ok' | 'fail' | 'info'

export interface HistoryEvent {
  /** The event's 0-based position in the history. */
  readonly index: number
  /** Milliseconds on a monotonic clock that all processes share. */
  readonly timeMs: number
  /** The id of the logical client (a producer or consumer), which runs one operation at a time. */
  readonly process: number
  readonly type: HistoryEventType
  readonly operation: HistoryOperation
  /** The error code, for a failed (`fail`) or unknown (`info`) outcome. */
  readonly error?: string
}
