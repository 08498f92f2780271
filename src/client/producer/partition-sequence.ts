// Numbers the batches of one partition. One rule keeps duplicates out: a batch that may be in a log keeps its numbers until it
// is settled. Only the first batch of the queue decides, because a leader appends no later one without it (ADR 28).
import { assert } from '../../base/assert.ts'
import { VltavaError } from '../../model/errors.ts'
import type { LeaderEpoch } from '../../model/ids.ts'
import { sequenceAfter } from '../../record/batch-sequence.ts'
import type { ProducerBatch } from './producer-batch.ts'

/** A producer id with an epoch, for one sequence from 0. */
export interface EpochGrant {
  readonly producerId: number
  readonly producerEpoch: number
  /** How long after a batch the brokers surely remember its producer. */
  readonly trustedMs: number
}

export class PartitionSequence {
  #grant: EpochGrant | null = null
  #nextSequence = 0
  /** Why the leader may not expect the first batch of the queue; null while it does. */
  #gap: string | null = null
  /** The leader epoch of the last acknowledgement. */
  #acknowledgedIn: LeaderEpoch = -1
  /** When the newest batch got its numbers. */
  #usedAtMs = 0

  get isUnbroken(): boolean {
    return this.#gap === null
  }

  /** Whether the first batch of the queue needs a new epoch, and may get one. */
  mustRestart(first: ProducerBatch, nowMs: number): boolean {
    if (this.#grant === null) return true
    if (keepsStamp(first)) return false
    return this.#gap !== null || nowMs - (first.stamp?.atMs ?? this.#usedAtMs) >= this.#grant.trustedMs
  }

  /** Begins a sequence. With its first batch the leader fences the older epochs of the id. */
  restart(grant: EpochGrant, batches: readonly ProducerBatch[]): void {
    this.#grant = grant
    this.#nextSequence = 0
    this.#gap = null
    for (const batch of batches) batch.stamp = null
  }

  /** Gives the next numbers to a batch without any. The batch must take no more records. */
  stamp(batch: ProducerBatch, nowMs: number): void {
    if (batch.stamp !== null) return
    assert(this.#grant !== null, 'a sequence has an epoch before its first batch')
    const { producerId, producerEpoch } = this.#grant
    batch.stamp = { producerId, producerEpoch, baseSequence: this.#nextSequence, atMs: nowMs }
    this.#nextSequence = sequenceAfter(this.#nextSequence, batch.recordsCount)
    this.#usedAtMs = nowMs
  }

  /** The error for a batch that must not be sent again, because the leader may have stored and forgotten it (TXN-05). */
  expiryError(first: ProducerBatch, nowMs: number): VltavaError | null {
    if (!keepsStamp(first)) return null
    const { producerId, atMs } = first.stamp!
    if (nowMs - atMs < this.#grant!.trustedMs) return null
    return new VltavaError(
      'UNKNOWN_PRODUCER_ID',
      `The batch was first sent ${Math.round(nowMs - atMs)} ms ago, so producer id ${producerId} may have expired and a retry ` +
        'could store it twice. Keep deliveryTimeoutMs below half of producer.id.expiration.ms.',
    )
  }

  acknowledged(batch: ProducerBatch, leaderEpoch: LeaderEpoch): void {
    if (batch.stamp === null) return
    this.#gap = null
    this.#acknowledgedIn = leaderEpoch
  }

  givenUp(batch: ProducerBatch): void {
    if (batch.stamp !== null) this.#gap ??= 'An earlier batch has failed, and its records were told so.'
  }

  /** The leader of this epoch refused the numbers of the first batch. @returns the error with its cause in words. */
  refused(refusal: VltavaError, leaderEpoch: LeaderEpoch): VltavaError {
    if (refusal.code === 'UNKNOWN_PRODUCER_ID') {
      this.#gap = 'The partition had evicted this producer.'
      return refusal
    }
    this.#gap ??=
      refusal.code === 'OUT_OF_ORDER_SEQUENCE_NUMBER' && leaderEpoch !== this.#acknowledgedIn
        ? 'The new leader has lost a batch of this producer, by an unclean election or a deletion; "vltava explain" shows elections.'
        : 'No batch was lost: another client uses this producer id, or this is a bug.'
    return new VltavaError(refusal.code, `${refusal.message} ${this.#gap}`, { cause: refusal })
  }
}

function keepsStamp(batch: ProducerBatch): boolean {
  return batch.stamp !== null && !batch.history.isDefinite
}
