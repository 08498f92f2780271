// Decides what becomes of a batch: acknowledged, sent again, or given up. It updates the accumulator and tells the owners
// of the records.
import { messageWithCauses } from '../../base/error-causes.ts'
import type { ErrorName } from '../../model/error-codes.ts'
import { VltavaError } from '../../model/errors.ts'
import type { ResponseOf } from '../../protocol/api.ts'
import { errorOfWire } from '../../protocol/error-schema.ts'
import type { produce } from '../../protocol/produce.ts'
import type { MetadataCache } from '../cluster/metadata-cache.ts'
import { retryAction } from '../cluster/retry.ts'
import type { ClientEnvironment } from '../common/client-options.ts'
import type { Accumulator } from './accumulator.ts'
import type { SentBatch } from './produce-plan.ts'
import type { ProducerBatch } from './producer-batch.ts'
import type { ProducerIds } from './producer-ids.ts'
import type { ResolvedProducerOptions } from './producer-options.ts'
import type { BatchPlace } from './receipt.ts'
import type { RecordIntake } from './record-intake.ts'
import type { Attempt, PartitionQueue } from './topic-queue.ts'

export interface BatchOutcomesOptions {
  readonly environment: ClientEnvironment
  readonly metadata: MetadataCache
  readonly accumulator: Accumulator
  readonly intake: RecordIntake
  readonly options: ResolvedProducerOptions
  /** Called after records were settled, which frees room in the buffer. */
  readonly onRoom: () => void
}

/** A broker that refuses a batch for one of these may accept its halves: the size, or a single record, is at fault. */
const REFUSED_AS_A_WHOLE: ReadonlySet<ErrorName> = new Set<ErrorName>(['MESSAGE_TOO_LARGE', 'INVALID_RECORD'])

/** The leader cannot fit the batch to the earlier ones of this producer. */
const OUT_OF_SEQUENCE: ReadonlySet<ErrorName> = new Set<ErrorName>([
  'OUT_OF_ORDER_SEQUENCE_NUMBER',
  'INVALID_PRODUCER_EPOCH',
  'UNKNOWN_PRODUCER_ID',
])

export class BatchOutcomes {
  readonly #options: BatchOutcomesOptions
  readonly #ids: ProducerIds

  constructor(options: BatchOutcomesOptions, ids: ProducerIds) {
    this.#options = options
    this.#ids = ids
  }

  answered(batches: readonly SentBatch[], results: ResponseOf<typeof produce>['partitions']): void {
    if (results.length !== batches.length) {
      const detail = `The answer is about ${results.length} partitions, the request was about ${batches.length}.`
      this.requestFailed(batches, new VltavaError('PROTOCOL_VIOLATION', detail, { definite: false }))
      return
    }
    for (let i = 0; i < batches.length; i++) {
      const { error, baseOffset, leaderEpoch, replicas, producerEvicted } = results[i]!
      const { attempt, topicId } = batches[i]!
      const answer = { clusterId: this.#options.metadata.view.clusterId!, topicId, replicas }
      if (error === null) this.ended(attempt, { offset: baseOffset, leaderEpoch, answer })
      // This attempt was refused for certain. The history of the batch knows about the earlier ones.
      else if (producerEvicted)
        this.ended(attempt, new VltavaError('UNKNOWN_PRODUCER_ID', error.detail, { definite: true }))
      else this.ended(attempt, errorOfWire(error))
    }
  }

  requestFailed(batches: readonly SentBatch[], error: VltavaError): void {
    for (const { attempt } of batches) this.ended(attempt, error)
  }

  ended(attempt: Attempt, outcome: BatchPlace | VltavaError): void {
    if (this.#options.accumulator.end(attempt, outcome)) this.#advance(attempt.queue)
  }

  /** Acts on the outcomes in the order of the batches. A failure waits for the attempts behind it, whose outcomes count too. */
  #advance(queue: PartitionQueue): void {
    const { attempts } = queue
    for (let first = attempts[0]; first !== undefined && first.outcome !== null; first = attempts[0]) {
      if (!(first.outcome instanceof VltavaError)) this.#acknowledged(queue, first.outcome)
      else if (attempts.some(({ outcome }) => outcome === null)) return
      else this.#failed(first, first.outcome)
    }
  }

  #acknowledged(queue: PartitionQueue, place: BatchPlace): void {
    queue.sequence.acknowledged(queue.batches[0]!, queue.retry.triedEpoch)
    const { accumulator, options } = this.#options
    if (options.acks !== 0) accumulator.recycle(queue.batches[0]!)
    this.#remove(queue).succeed(place)
    this.#options.onRoom()
  }

  /** Splits the first batch, gives it up, or has it sent again. */
  #failed({ queue, batch, isPipelined }: Attempt, error: VltavaError): void {
    const { accumulator, metadata } = this.#options
    if (REFUSED_AS_A_WHOLE.has(error.code) && batch.recordsCount > 1) {
      // The settings of the topic may have changed since the metadata was fetched.
      metadata.requestRefresh()
      accumulator.split(queue)
    } else if (OUT_OF_SEQUENCE.has(error.code)) {
      // A pipelined batch may only have overtaken the one before it.
      if (isPipelined) accumulator.putBack(queue, 0)
      else this.#outOfSequence(queue, error)
    } else {
      const action = retryAction(error)
      if (action === 'fail') this.giveUp(queue, error)
      else this.#retry(queue, error, action)
    }
  }

  /** A batch that is certainly in no log begins a new sequence. Any other could be stored twice that way, and fails. */
  #outOfSequence(queue: PartitionQueue, refusal: VltavaError): void {
    const { sequence, topic, partition, retry, batches } = queue
    const error = sequence.refused(refusal, retry.triedEpoch)
    const { isDefinite } = batches[0]!.history
    // An eviction that only costs a new producer id is routine.
    const level = error.code === 'UNKNOWN_PRODUCER_ID' && isDefinite ? 'debug' : 'warn'
    this.#options.environment.log[level]('producer-sequence-broken', {
      topic: topic.name,
      partition,
      detail: messageWithCauses(error),
    })
    if (error.code !== 'OUT_OF_ORDER_SEQUENCE_NUMBER') this.#ids.discard()
    if (isDefinite) this.#retry(queue, error, 'retry')
    else this.giveUp(queue, error)
  }

  #retry(queue: PartitionQueue, error: VltavaError, action: 'retry' | 'refresh'): void {
    const { environment, accumulator, metadata, options } = this.#options
    const { log, clock, random } = environment
    const { topic, partition, retry, view } = queue
    const { failures } = retry
    log.debug('produce-retry', {
      topic: topic.name,
      partition,
      failures,
      code: error.code,
      detail: error.message,
    })
    // The metadata shows a newer leader already: neither a pause nor a refresh is needed.
    const knowsNewLeader = action === 'refresh' && (view?.leaderEpoch ?? -1) > retry.triedEpoch
    const nowMs = clock.monotonicMs()
    accumulator.putBack(queue, knowsNewLeader ? nowMs : nowMs + retry.pauseAfterFailureMs(options, random))
    topic.sticky.endTurn(partition)
    if (action !== 'refresh' || knowsNewLeader) return
    // A leader that cannot get a record acknowledged may have been replaced without knowing it, so it is asked last.
    metadata.requestRefresh(error.code === 'REQUEST_TIMED_OUT' ? (view?.leader ?? null) : null)
  }

  /**
   * No attempt was possible; the first batch is tried again after a pause.
   * @param broker names the broker that could not be reached, if that was the reason.
   */
  couldNotSend(queue: PartitionQueue, error: VltavaError, broker?: string): void {
    const { environment, accumulator, metadata, options } = this.#options
    const { clock, random } = environment
    queue.batches[0]!.history.couldNotSend(error, broker)
    accumulator.putBack(queue, clock.monotonicMs() + queue.retry.pauseAfterFailureMs(options, random))
    queue.topic.sticky.endTurn(queue.partition)
    metadata.requestRefresh()
  }

  /** Notes for the error message that another replica of the partition could not be reached. */
  notReachable(queue: PartitionQueue, broker: string): void {
    queue.batches[0]?.history.notReachable(broker)
  }

  expire(nowMs: number): void {
    const { accumulator, options } = this.#options
    for (const queue of accumulator.expired(nowMs)) {
      while (queue.batches.length > 0 && queue.batches[0]!.deadlineMs <= nowMs) {
        const batch = queue.batches[0]!
        this.#fail(queue, batch.history.timeoutError(batch, options.deliveryTimeoutMs))
        this.#advance(queue)
      }
    }
  }

  /** Gives up every batch that the queue holds now. */
  giveUpAll(queue: PartitionQueue, error: VltavaError): void {
    // Counted first: a callback of a failed record may send new ones, or close the producer.
    for (let left = queue.batches.length; left > 0 && queue.batches.length > 0; left--) {
      this.giveUp(queue, error)
    }
  }

  /** Gives up the first batch. */
  giveUp(queue: PartitionQueue, error: VltavaError): void {
    const batch = queue.batches[0]!
    this.#fail(queue, batch.history.finalError(batch, error))
  }

  #fail(queue: PartitionQueue, error: VltavaError): void {
    queue.sequence.givenUp(queue.batches[0]!)
    this.#remove(queue).fail(error)
    this.#options.onRoom()
  }

  /** Removes the first batch, for the caller to settle, and ends the partition's turn unless a full batch will soon. */
  #remove(queue: PartitionQueue): ProducerBatch {
    if (!this.#options.accumulator.isFlooded(queue)) queue.topic.sticky.endTurn(queue.partition)
    return this.#options.accumulator.remove(queue)
  }
}
