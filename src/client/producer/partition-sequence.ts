// Assigns producer epochs and sequence numbers to one partition's batches, as an idempotent producer must. A batch that fails can leave a
// gap in the sequence, so the partition then restarts at 0 in a new producer epoch. But a batch that may have been appended keeps its
// numbers, because the leader could otherwise not recognize its retry as a duplicate. Only the first queued batch needs that check: a
// leader appends no later batch without it (ADR 28).
import { assert } from '../../base/assert.ts'
import { sequenceAfter } from '../../formats/record/batch-sequence.ts'
import { VltavaError } from '../../model/errors.ts'
import type { LeaderEpoch } from '../../model/ids.ts'
import type { ProducerBatch } from './producer-batch.ts'

/** A producer id and epoch, used for one sequence starting at 0. */
export interface ProducerIdAndEpoch {
  readonly producerId: number
  readonly producerEpoch: number
  /** How long brokers are guaranteed to retain the producer's state after it has sent a batch. */
  readonly validForMs: number
  readonly isTransactional?: boolean
}

/** Makes a producer transactional. Only the coordinator raises its epoch, which all partitions of one transaction share. */
export interface TransactionalEpochs {
  readonly transactionalId: string
  /** The same object throughout a transaction. Returns null until the coordinator has assigned it, and then calls back. */
  currentEpoch(onAssigned: () => void): ProducerIdAndEpoch | null
}

export class PartitionSequence {
  #idAndEpoch: ProducerIdAndEpoch | null = null
  #nextSequence = 0
  /** The reason for a possible sequence gap before the queue's first batch; null if there is none. */
  #sequenceGapReason: string | null = null
  #lastAckLeaderEpoch: LeaderEpoch = -1
  #lastSequenceAssignedAtMs = 0

  get isContiguous(): boolean {
    return this.#sequenceGapReason === null
  }

  usesEpoch(idAndEpoch: ProducerIdAndEpoch): boolean {
    return this.#idAndEpoch === idAndEpoch
  }

  /** Whether the queue's first batch needs a new producer epoch and can safely get one. */
  needsNewEpoch(first: ProducerBatch, nowMs: number): boolean {
    if (this.#idAndEpoch === null) return true
    if (mustKeepSequence(first)) return false
    return (
      this.#sequenceGapReason !== null ||
      nowMs - (first.assignedSequence?.atMs ?? this.#lastSequenceAssignedAtMs) >= this.#idAndEpoch.validForMs
    )
  }

  /** Starts a new sequence. Its first batch makes the leader fence older epochs of the producer id. */
  restart(idAndEpoch: ProducerIdAndEpoch, batches: readonly ProducerBatch[]): void {
    this.#idAndEpoch = idAndEpoch
    this.#nextSequence = 0
    this.#sequenceGapReason = null
    for (const batch of batches) batch.assignedSequence = null
  }

  /** Assigns the next sequence number to a batch that has none. No records may be added to it afterwards. */
  assignSequence(batch: ProducerBatch, nowMs: number): void {
    if (batch.assignedSequence !== null) return
    assert(this.#idAndEpoch !== null, 'a sequence has an epoch before its first batch')
    const { producerId, producerEpoch, isTransactional = false } = this.#idAndEpoch
    batch.assignedSequence = {
      producerId,
      producerEpoch,
      isTransactional,
      baseSequence: this.#nextSequence,
      atMs: nowMs,
    }
    this.#nextSequence = sequenceAfter(this.#nextSequence, batch.recordsCount)
    this.#lastSequenceAssignedAtMs = nowMs
  }

  /** An error if retrying is unsafe, because the leader may have appended the batch and expired the producer's state (TXN-05). */
  expiryError(first: ProducerBatch, nowMs: number): VltavaError | null {
    if (!mustKeepSequence(first)) return null
    const { producerId, atMs } = first.assignedSequence!
    if (nowMs - atMs < this.#idAndEpoch!.validForMs) return null
    return new VltavaError(
      'UNKNOWN_PRODUCER_ID',
      `The batch was first sent ${Math.round(nowMs - atMs)} ms ago, so producer id ${producerId} may have expired and a retry ` +
        'could store it twice. Keep deliveryTimeoutMs below half of producer.id.expiration.ms.',
    )
  }

  onBatchAcknowledged(batch: ProducerBatch, leaderEpoch: LeaderEpoch): void {
    if (batch.assignedSequence === null) return
    this.#sequenceGapReason = null
    this.#lastAckLeaderEpoch = leaderEpoch
  }

  onBatchFailed(batch: ProducerBatch): void {
    if (batch.assignedSequence !== null)
      this.#sequenceGapReason ??= 'An earlier batch has failed, and its records were told so.'
  }

  /** Records a sequence error of the queue's first batch, and returns it with an explanation of its cause. */
  onSequenceRejected(rejection: VltavaError, leaderEpoch: LeaderEpoch): VltavaError {
    if (rejection.code === 'UNKNOWN_PRODUCER_ID') {
      this.#sequenceGapReason = 'The partition had evicted this producer.'
      return rejection
    }
    this.#sequenceGapReason ??=
      rejection.code === 'OUT_OF_ORDER_SEQUENCE_NUMBER' && leaderEpoch !== this.#lastAckLeaderEpoch
        ? 'The new leader has lost a batch of this producer, by an unclean election or a deletion; "vltava explain" shows elections.'
        : 'No batch was lost: another client uses this producer id, or this is a bug.'
    return new VltavaError(rejection.code, `${rejection.message} ${this.#sequenceGapReason}`, {
      cause: rejection,
    })
  }
}

function mustKeepSequence(batch: ProducerBatch): boolean {
  return batch.assignedSequence !== null && !batch.history.isDefinitelyNotAppended
}
