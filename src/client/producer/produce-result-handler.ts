// Decides what becomes of a batch after an attempt to send it: the batch is acknowledged, retried, split in two, or failed. A partition can
// have several batches in flight, and their results are handled in the order of the batches. An attempt is *pipelined* if it started while
// an earlier batch of its partition was in flight.
//
// The `backlog` of a sent batch is the later batches of its partition in the same request, which the leader appends together with it or not
// at all. An error is definite if the batch was certainly not appended.
import { messageWithCauses } from '../../base/error-causes.ts'
import type { ResponseOf } from '../../formats/protocol/api.ts'
import { fromWireError, type WireError } from '../../formats/protocol/error-schema.ts'
import type { produce } from '../../formats/protocol/produce.ts'
import type { ErrorName } from '../../model/error-codes.ts'
import { VltavaError } from '../../model/errors.ts'
import { TIMERS_TOPIC } from '../../model/topic-name.ts'
import type { LastPositions } from '../cluster/last-positions.ts'
import { retryAction } from '../cluster/retry.ts'
import type { ClientEnvironment } from '../common/client-options.ts'
import type { TransactionalEpochs } from './partition-sequence.ts'
import type { SentBatch } from './produce-plan.ts'
import type { ProducerBatch } from './producer-batch.ts'
import type { ProducerIds } from './producer-ids.ts'
import type { BatchAck } from './receipt.ts'
import type { RecordAppender, RecordAppenderOptions } from './record-appender.ts'
import type { PartitionQueue, SendAttempt } from './topic-queue.ts'

export interface ProduceResultHandlerOptions
  extends Pick<RecordAppenderOptions, 'metadata' | 'accumulator' | 'options'> {
  readonly environment: ClientEnvironment
  readonly lastPositions: LastPositions
  readonly appender: RecordAppender
  readonly transactional: TransactionalEpochs | null
  readonly onBufferFreed: () => void
}

/** Errors caused by the batch size or by a single record, so that splitting the batch may help. */
const SPLITTABLE_ERRORS: ReadonlySet<ErrorName> = new Set<ErrorName>([
  'MESSAGE_TOO_LARGE',
  'INVALID_RECORD',
  'INVALID_TIMESTAMP',
])

/**
 * A batch of timers is also split after these errors, which may concern only some of its records. It mixes target topics, whose ACLs
 * differ, and has cancellations, which a full broker still takes.
 */
const SPLITTABLE_TIMER_ERRORS: ReadonlySet<ErrorName> = new Set<ErrorName>([
  ...SPLITTABLE_ERRORS,
  'TOPIC_AUTHORIZATION_FAILED',
  'POLICY_VIOLATION',
])

/** Errors which mean that a batch's producer id, epoch or sequence number is not what the leader expects. */
const SEQUENCE_ERRORS: ReadonlySet<ErrorName> = new Set<ErrorName>([
  'OUT_OF_ORDER_SEQUENCE_NUMBER',
  'INVALID_PRODUCER_EPOCH',
  'UNKNOWN_PRODUCER_ID',
])

type PartitionResult = ResponseOf<typeof produce>['partitions'][number]

function refusalOf(error: WireError, { producerEvicted, invalidTimestamp }: PartitionResult): VltavaError {
  // The leader evicted this producer's state, so this send was definitely not appended. The batch's history tracks whether an
  // earlier send may have been.
  if (producerEvicted) return new VltavaError('UNKNOWN_PRODUCER_ID', error.detail, { definite: true })
  return invalidTimestamp ? new VltavaError('INVALID_TIMESTAMP', error.detail) : fromWireError(error)
}

export class ProduceResultHandler {
  readonly #options: ProduceResultHandlerOptions
  readonly #producerIds: ProducerIds
  /** The errors that apply to every record of their batch. Splitting such a batch would cost two round trips per record. */
  readonly #refusalsOfAllRecords = new WeakSet<VltavaError>()

  constructor(options: ProduceResultHandlerOptions, producerIds: ProducerIds) {
    this.#options = options
    this.#producerIds = producerIds
  }

  handleResponse(batches: readonly SentBatch[], results: readonly PartitionResult[]): void {
    if (results.length !== batches.length) {
      const detail = `The answer is about ${results.length} partitions, the request was about ${batches.length}.`
      this.requestFailed(batches, new VltavaError('PROTOCOL_VIOLATION', detail, { definite: false }))
      return
    }
    for (let i = 0; i < batches.length; i++) {
      const result = results[i]!
      const { error, baseOffset, leaderEpoch, replicas } = result
      const { attempt, backlog, topicId } = batches[i]!
      const details = { clusterId: this.#options.metadata.view.clusterId!, topicId, replicas }
      const logAppendTimeMs = result.logAppendTimeMs < 0 ? undefined : result.logAppendTimeMs
      if (error === null) {
        let offset = baseOffset + attempt.batch.recordsCount
        this.attemptEnded(attempt, { offset: baseOffset, leaderEpoch, logAppendTimeMs, details })
        for (const later of backlog) {
          this.attemptEnded(later, { offset, leaderEpoch, logAppendTimeMs, details })
          offset += later.batch.recordsCount
        }
        this.#options.lastPositions.advance(topicId, attempt.queue.partition, { offset, leaderEpoch })
      } else {
        const refusal = refusalOf(error, result)
        if (result.allRecordsInvalid) this.#refusalsOfAllRecords.add(refusal)
        this.requestFailed([batches[i]!], refusal)
      }
    }
  }

  requestFailed(batches: readonly SentBatch[], error: VltavaError): void {
    for (const { attempt, backlog } of batches) {
      this.attemptEnded(attempt, error)
      for (const later of backlog) this.attemptEnded(later, error)
    }
  }

  attemptEnded(attempt: SendAttempt, outcome: BatchAck | VltavaError): void {
    if (this.#options.accumulator.endAttempt(attempt, outcome)) this.#handleResultsInOrder(attempt.queue)
  }

  /** Handles a partition's produce results in batch order. A failure waits until no later batch is in flight. */
  #handleResultsInOrder(queue: PartitionQueue): void {
    const { attempts } = queue
    for (let first = attempts[0]; first !== undefined && first.outcome !== null; first = attempts[0]) {
      if (!(first.outcome instanceof VltavaError)) this.#handleAck(queue, first.outcome)
      else if (attempts.some(({ outcome }) => outcome === null)) return
      else this.#handleFailure(first, first.outcome)
    }
  }

  #handleAck(queue: PartitionQueue, ack: BatchAck): void {
    queue.sequence.onBatchAcknowledged(queue.batches[0]!, queue.retryState.lastAttemptEpoch)
    const { accumulator, options } = this.#options
    if (options.acks !== 0) accumulator.recycleBuffer(queue.batches[0]!)
    this.#removeFirstBatch(queue).succeed(ack)
    this.#options.onBufferFreed()
  }

  #handleFailure({ queue, batch, isPipelined }: SendAttempt, error: VltavaError): void {
    const { accumulator, metadata, options } = this.#options
    const splittable = queue.topic.name === TIMERS_TOPIC ? SPLITTABLE_TIMER_ERRORS : SPLITTABLE_ERRORS
    // Only with acks 1 does a request take a partition's backlog along.
    const wasSentWithOthers = options.acks === 1 && (isPipelined || queue.attempts.length > 1)
    if (wasSentWithOthers && error.definite && retryAction(error) === 'fail') {
      // The error may belong to another batch of the request. Sent one by one, each gets its own result.
      accumulator.reenqueue(queue, 0)
    } else if (
      splittable.has(error.code) &&
      batch.recordsCount > 1 &&
      !this.#refusalsOfAllRecords.has(error)
    ) {
      // The topic's configs may have changed since the metadata was fetched.
      metadata.requestRefresh()
      accumulator.splitFirstBatch(queue)
    } else if (SEQUENCE_ERRORS.has(error.code)) {
      // A pipelined batch may simply have arrived before its predecessor.
      if (isPipelined) accumulator.reenqueue(queue, 0)
      else if (this.#options.transactional === null) this.#handleSequenceError(queue, error)
      else this.failFirstBatch(queue, error)
    } else {
      const action = retryAction(error)
      if (action === 'fail') this.failFirstBatch(queue, error)
      else this.#retry(queue, error, action)
    }
  }

  /** Retries with a new sequence only if the batch was definitely not appended; otherwise that could duplicate it. */
  #handleSequenceError(queue: PartitionQueue, rejection: VltavaError): void {
    const { sequence, topic, partition, retryState, batches } = queue
    const error = sequence.onSequenceRejected(rejection, retryState.lastAttemptEpoch)
    const { isDefinitelyNotAppended } = batches[0]!.history
    // Log at debug level if the leader merely evicted the producer's state and the batch can be resent.
    const level = error.code === 'UNKNOWN_PRODUCER_ID' && isDefinitelyNotAppended ? 'debug' : 'warn'
    this.#options.environment.log[level]('producer-sequence-broken', {
      topic: topic.name,
      partition,
      detail: messageWithCauses(error),
    })
    if (error.code !== 'OUT_OF_ORDER_SEQUENCE_NUMBER') this.#producerIds.discard()
    if (isDefinitelyNotAppended) this.#retry(queue, error, 'retry')
    else this.failFirstBatch(queue, error)
  }

  #retry(queue: PartitionQueue, error: VltavaError, action: 'retry' | 'refresh'): void {
    const { environment, accumulator, metadata, options } = this.#options
    const { log, clock, random } = environment
    const { topic, partition, retryState, view } = queue
    const { failures } = retryState
    log.debug('produce-retry', {
      topic: topic.name,
      partition,
      failures,
      code: error.code,
      detail: error.message,
    })
    // If a newer leader is already known, skip the backoff and the refresh.
    const knowsNewLeader = action === 'refresh' && (view?.leaderEpoch ?? -1) > retryState.lastAttemptEpoch
    const nowMs = clock.monotonicMs()
    accumulator.reenqueue(queue, knowsNewLeader ? nowMs : nowMs + retryState.nextBackoffMs(options, random))
    topic.stickyPartitioner.switchFrom(partition)
    if (action !== 'refresh' || knowsNewLeader) return
    // A leader that timed out may have been deposed without knowing it, so request metadata from it last.
    metadata.requestRefresh(error.code === 'REQUEST_TIMED_OUT' ? (view?.leader ?? null) : null)
  }

  /** Schedules a retry for a batch that could not be sent at all. */
  couldNotSend(queue: PartitionQueue, error: VltavaError, unreachableBroker?: string): void {
    const { environment, accumulator, metadata, options } = this.#options
    const { clock, random } = environment
    queue.batches[0]!.history.recordFailureBeforeSend(error, unreachableBroker)
    accumulator.reenqueue(queue, clock.monotonicMs() + queue.retryState.nextBackoffMs(options, random))
    queue.topic.stickyPartitioner.switchFrom(queue.partition)
    metadata.requestRefresh()
  }

  /** Records an unreachable replica of the partition, so that a delivery error can name it. */
  recordUnreachableReplica(queue: PartitionQueue, broker: string): void {
    queue.batches[0]?.history.addUnreachableBroker(broker)
  }

  failExpiredBatches(nowMs: number): void {
    const { accumulator, options } = this.#options
    for (const queue of accumulator.queuesWithExpiredBatches(nowMs)) {
      while (queue.batches.length > 0 && queue.batches[0]!.deadlineMs <= nowMs) {
        const batch = queue.batches[0]!
        this.#removeAndFailFirstBatch(queue, batch.history.timeoutError(batch, options.deliveryTimeoutMs))
        this.#handleResultsInOrder(queue)
      }
    }
  }

  failAll(queue: PartitionQueue, error: VltavaError): void {
    // Count the batches up front: a failed record's callback may send new records or close the producer.
    for (let left = queue.batches.length; left > 0 && queue.batches.length > 0; left--) {
      this.failFirstBatch(queue, error)
    }
  }

  failFirstBatch(queue: PartitionQueue, error: VltavaError): void {
    const batch = queue.batches[0]!
    this.#removeAndFailFirstBatch(queue, batch.history.finalError(batch, error))
  }

  #removeAndFailFirstBatch(queue: PartitionQueue, error: VltavaError): void {
    queue.sequence.onBatchFailed(queue.batches[0]!)
    this.#removeFirstBatch(queue).fail(error)
    this.#options.onBufferFreed()
  }

  /** Removes the batch, and moves keyless records on to another partition, unless a burst of them is filling this partition. */
  #removeFirstBatch(queue: PartitionQueue): ProducerBatch {
    if (!this.#options.accumulator.isInKeylessBurst(queue))
      queue.topic.stickyPartitioner.switchFrom(queue.partition)
    return this.#options.accumulator.removeFirstBatch(queue)
  }
}
