// The producer id, epoch and sequence by which a leader deduplicates the batches of an idempotent producer.
import {
  type BatchFields,
  baseSequenceOf,
  lastOffsetDeltaOf,
  producerEpochOf,
  producerIdOf,
} from './batch-format.ts'

export type ProducerHeaderFields = Pick<BatchFields, 'producerId' | 'producerEpoch' | 'baseSequence'> & {
  readonly isTransactional?: boolean | undefined
}

export interface BatchSequence extends ProducerHeaderFields {
  /** The number of records that the producer sent in the batch. Compaction does not change it. */
  readonly count: number
}

/** The base sequence of a marker, and of the offsets that a group coordinator writes for a transaction. */
export const NO_SEQUENCE = -1

/** A producer epoch is an int16. */
export const PRODUCER_EPOCH_MAX = 2 ** 15 - 1

/** Sequence numbers count the records of one producer epoch in one partition. After 2^31-1 comes 0. */
export function sequenceAfter(sequence: number, count: number): number {
  return (sequence + count) % 2 ** 31
}

export function sequenceOf(bytes: Uint8Array, position: number): BatchSequence | null {
  const producerId = producerIdOf(bytes, position)
  if (producerId < 0) return null
  return {
    producerId,
    producerEpoch: producerEpochOf(bytes, position),
    baseSequence: baseSequenceOf(bytes, position),
    count: lastOffsetDeltaOf(bytes, position) + 1,
  }
}
