// What an idempotent producer adds to its batches, so that a leader can recognize a retry and keep the batches in order: a producer id with
// an epoch (`ProducerIds`), and sequence numbers for each partition (`PartitionSequence`).
import { assert } from '../../base/assert.ts'
import { initProducerId } from '../../formats/protocol/produce.ts'
import { PRODUCER_EPOCH_MAX, sequenceAfter } from '../../formats/record/batch-format.ts'
import type { Connection } from '../../io/net/connection.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import type { LeaderEpoch } from '../../model/ids.ts'
import type { BrokerView } from '../cluster/cluster-view.ts'
import type { ProducerBatch } from './producer-batch.ts'
import type { ProducerContext, ProducerIdAndEpoch } from './producer-context.ts'

/**
 * Numbers one partition's batches. A batch that fails can leave a gap in the sequence, so the partition then restarts at 0 in a new
 * producer epoch. But a batch that may have been appended keeps its numbers, because the leader could otherwise not recognize its retry as
 * a duplicate. Only the first queued batch needs that check: a leader appends no later batch without it (ADR 28).
 */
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

/** The fraction of producer.id.expiration.ms that the client relies on. The rest is a margin for requests in transit. */
const USABLE_ID_LIFETIME_FRACTION = 0.5

/** Called when an init-producer-id request completes; `error` is null if the producer can continue. */
type OnInitProducerIdDone = (broker: BrokerView, error: VltavaError | null) => void

/**
 * Obtains the producer id and allocates its epochs. Each partition's run of sequence numbers gets its own epoch, so no two batches ever
 * have the same id, epoch and sequence number, even if the producer drops a topic and later uses it again.
 */
export class ProducerIds {
  readonly #context: ProducerContext
  readonly #onRequestDone: OnInitProducerIdDone
  /** Connections with an init-producer-id request in flight. Each leader is asked, so a hung broker blocks no other. */
  readonly #connectionsAwaitingId = new Set<Connection>()
  /** The producer id with its next unused epoch; null until an id is obtained. */
  #nextIdAndEpoch: ProducerIdAndEpoch | null = null
  #idReceivedAtMs = 0
  #hasRequestedId = false

  constructor(context: ProducerContext, onRequestDone: OnInitProducerIdDone) {
    this.#context = context
    this.#onRequestDone = onRequestDone
  }

  /** Allocates an unused producer epoch. Without a valid producer id, it requests one from the broker and returns null. */
  nextEpoch(broker: BrokerView, connection: Connection): ProducerIdAndEpoch | null {
    const idAndEpoch = this.#unexpiredIdAndEpoch
    if (idAndEpoch === null) {
      this.#requestProducerId(broker, connection)
      return null
    }
    const { producerEpoch } = idAndEpoch
    this.#nextIdAndEpoch =
      producerEpoch === PRODUCER_EPOCH_MAX ? null : { ...idAndEpoch, producerEpoch: producerEpoch + 1 }
    return idAndEpoch
  }

  get needsFirstId(): boolean {
    return this.#context.options.idempotence && !this.#hasRequestedId
  }

  /** Requests the id before it is needed. If that fails or hangs, `nextEpoch` asks the leader. */
  requestFirstId(broker: BrokerView, connection: Connection): void {
    if (this.needsFirstId) this.#requestProducerId(broker, connection)
  }

  /** Forgets the producer id, so that the next call of `nextEpoch` requests a new one. */
  discard(): void {
    this.#nextIdAndEpoch = null
  }

  get #unexpiredIdAndEpoch(): ProducerIdAndEpoch | null {
    const ageMs = this.#context.environment.clock.monotonicMs() - this.#idReceivedAtMs
    return this.#nextIdAndEpoch !== null && ageMs < this.#nextIdAndEpoch.validForMs
      ? this.#nextIdAndEpoch
      : null
  }

  #requestProducerId(broker: BrokerView, connection: Connection): void {
    if (this.#connectionsAwaitingId.has(connection)) return
    this.#connectionsAwaitingId.add(connection)
    this.#hasRequestedId = true
    const { requestTimeoutMs, deliveryTimeoutMs } = this.#context.options
    connection.request(initProducerId, {}, { timeoutMs: Math.min(requestTimeoutMs, deliveryTimeoutMs) }).then(
      ({ body: { producerId, expirationMs } }) => {
        this.#connectionsAwaitingId.delete(connection)
        // Several leaders may have been asked, so keep the first id while it is valid. A failed batch that is still on its way is refused
        // only by a newer epoch of the same id, and not by another id.
        if (this.#unexpiredIdAndEpoch === null) {
          this.#nextIdAndEpoch = {
            producerId,
            producerEpoch: 0,
            validForMs: expirationMs * USABLE_ID_LIFETIME_FRACTION,
          }
          this.#idReceivedAtMs = this.#context.environment.clock.monotonicMs()
        }
        this.#onRequestDone(broker, null)
      },
      (thrown: unknown) => {
        this.#connectionsAwaitingId.delete(connection)
        this.#onRequestDone(broker, toVltavaError(thrown))
      },
    )
  }
}
