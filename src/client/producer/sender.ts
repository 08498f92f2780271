// Sends a producer's batches to the leaders of their partitions, and handles the responses. It is the counterpart of Kafka's `Sender`.
//
// `producer.send()` only appends a record to a batch in the `Accumulator`, and wakes this loop. Each run of the loop (`#run`) does this:
// 1. It applies new metadata, and fails the batches that have passed their delivery deadline.
// 2. For each partition whose next batch is due, it finds the leader and checks that the connection can take more bytes.
// 3. With idempotence, it gives the batch a sequence number, by which the leader recognizes a retry and keeps the batches in order.
// 4. It sends the batches in produce requests (`#send`), and sleeps until the next batch is due or an event wakes it.
//
// The request arrives in src/broker/requests/produce-handler.ts, and the loop does not wait for it. After the response (`#handleResponse`),
// each batch is acknowledged, retried, split in two or failed, in the order of its partition's batches. An error is *definite* if the batch
// was certainly not appended.
//
// An *attempt* is one transmission of one batch. `queue.attempts` lists the current attempts of a partition's oldest batches, so the next
// batch to send is `queue.batches[queue.attempts.length]`. A *view* is the client's cached metadata of the cluster, a topic or a partition.
//
// An attempt is *pipelined* if an earlier batch of its partition was in flight when it started. `reenqueue(queue, notBeforeMs)` drops the
// partition's attempts, so that it sends again from its first batch; 0 means at once. The `stickyPartitioner` chooses the partition for
// records without a key, and `switchFrom` makes it leave a partition.

import { FREEZE_THRESHOLD_MS } from '../../base/async/deadlines.ts'
import { messageWithCauses } from '../../base/errors.ts'
import { fromWireError, type RequestOf, type ResponseOf, type WireError } from '../../formats/protocol/api.ts'
import { produce } from '../../formats/protocol/produce.ts'
import type { Connection } from '../../io/net/connection.ts'
import { type ErrorName, toVltavaError, VltavaError } from '../../model/errors.ts'
import type { NodeId } from '../../model/ids.ts'
import { TIMERS_TOPIC } from '../../model/topic-name.ts'
import { type BrokerView, leaderOf, noLeaderError, type PartitionView } from '../cluster/cluster-view.ts'
import { brokerTimeoutMs, isConnectionRefusal, retryAction } from '../cluster/retry.ts'
import { noSuchPartitionError } from '../cluster/start-position.ts'
import { WorkLoop } from '../cluster/work-loop.ts'
import type { Accumulator, PartitionQueue, SendAttempt } from './accumulator.ts'
import { groupBatchesIntoRequests, InFlightRequests, type SentBatch, Throttles } from './flow-control.ts'
import { ProducerIds } from './idempotence.ts'
import type { BatchAck, ProducerBatch } from './producer-batch.ts'
import type { ProducerContext } from './producer-context.ts'
import type { RecordAppender } from './record-appender.ts'

/**
 * How long an attempt still waits for its response once the metadata shows a new leader. An old leader that is alive responds within this
 * time, whereas one that is cut off would use up the whole request timeout. The old leader can no longer commit, so even without
 * idempotence a retry creates a duplicate only if the batch was committed just before the leader change.
 */
const REPLACED_LEADER_GRACE_MS = 500

/** With acks 0 there are no responses to limit the bytes in flight, so the socket buffer is limited instead. */
const ACKS_0_SOCKET_BUFFER_MAX_BYTES = 8 * 1024 * 1024

/**
 * With acks 1, a request can carry a *backlog*: the full batches that are queued behind the partition's first batch. This limits the size
 * of the batch and its backlog together, before compression. It is about the size of one batch that brokers accept by default.
 */
const BACKLOG_MAX_BYTES = 1024 * 1024

const NO_BACKLOG: readonly SendAttempt[] = []

/** While records are buffered, the sender runs at least this often, so a longer gap reveals a process pause. */
const SENDER_LOOP_MAX_INTERVAL_MS = 1_000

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

/** The batches that are collected for one broker before they are sent: at most one per partition, with its backlog. */
interface BrokerBatches {
  readonly broker: BrokerView
  readonly connection: Connection
  readonly batches: SentBatch[]
  /** How many more bytes the network can take now. More would queue in buffers and delay heartbeats and fetches. */
  readonly uploadCapacityBytes: number
  sizeBytes: number
}

export class Sender {
  /** Calls `#run`. The loop runs in a microtask, so the records that an application sends without awaiting in between share batches. */
  readonly loop: WorkLoop
  readonly #context: ProducerContext
  readonly #accumulator: Accumulator
  readonly #appender: RecordAppender
  readonly #onBufferFreed: () => void
  readonly #producerIds: ProducerIds
  readonly #throttles: Throttles
  readonly #wake = (): void => this.loop.wake()
  readonly #inFlight = new InFlightRequests()
  /** With acks 0: the connections whose socket buffer is full. Each wakes the loop when it drains or closes. */
  readonly #congestedConnections = new Set<Connection>()
  /** The attempts that are in flight to a leader that has been replaced, each with the time at which the sender gives it up. */
  readonly #oldLeaderAttemptDeadlines = new Map<SendAttempt, number>()
  /** The errors that apply to every record of their batch. Splitting such a batch would cost two round trips per record. */
  readonly #refusalsOfAllRecords = new WeakSet<VltavaError>()
  /** When the loop runs again at the latest; Infinity while no records are buffered. */
  #nextRunDueMs = Number.POSITIVE_INFINITY

  constructor(
    context: ProducerContext,
    accumulator: Accumulator,
    appender: RecordAppender,
    onBufferFreed: () => void,
  ) {
    this.#context = context
    this.#accumulator = accumulator
    this.#appender = appender
    this.#onBufferFreed = onBufferFreed
    this.#producerIds = new ProducerIds(context, (broker, error) => {
      if (error !== null) this.#onBrokerError(broker, error)
      this.loop.wake()
    })
    this.#throttles = new Throttles(context.environment, this.#wake, produce.key)
    this.loop = new WorkLoop(context, {
      run: (nowMs, metadataUpdated) => this.#run(nowMs, metadataUpdated),
      onDialFailed: (broker, error) => this.#onBrokerError(broker, error),
    })
  }

  /** Stops the loop, and fails every batch that is queued or in flight with the error. */
  close(error: VltavaError): void {
    this.loop.close()
    this.#throttles.close()
    for (const queue of [...this.#accumulator.nonEmptyQueues]) this.#failAll(queue, error)
  }

  /** One run of the loop. It ends by setting the timer for the earliest time at which anything is due. */
  #run(nowMs: number, metadataUpdated: boolean): void {
    const { options } = this.#context
    this.#appender.resetClockCache()
    this.#extendDeadlinesAfterPause(nowMs)
    if (metadataUpdated || nowMs >= this.#appender.nextDeadlineMs) {
      this.#appender.applyMetadata(nowMs)
      this.#handleLeaderChanges(nowMs)
    }
    this.#expireOldLeaderAttempts(nowMs)
    // A batch that a quota has held back gets a new delivery timeout, which counts from the end of the throttle time.
    for (const queue of this.#accumulator.queuesWithExpiredBatches(nowMs))
      this.#throttles.extendDeadlines(queue, options.deliveryTimeoutMs)
    this.#failExpiredBatches(nowMs)
    let dueMs = Math.min(this.#sendAll(nowMs), this.#throttles.nextThrottleEndMs(nowMs))
    for (const untilMs of this.#oldLeaderAttemptDeadlines.values()) dueMs = Math.min(dueMs, untilMs)
    const isIdle = this.#accumulator.bufferedRecords === 0
    this.#nextRunDueMs = isIdle ? Number.POSITIVE_INFINITY : nowMs + SENDER_LOOP_MAX_INTERVAL_MS
    dueMs = Math.min(dueMs, this.#nextRunDueMs)
    this.loop.wakeAt(Math.min(dueMs, this.#accumulator.nextDeliveryDeadlineMs, this.#appender.nextDeadlineMs))
  }

  /** Sends all ready batches. Returns when the next lingering or backed-off batch is due; Infinity if there is none. */
  #sendAll(nowMs: number): number {
    // Each iteration sends at most one batch per partition, which keeps the batches of a partition in order.
    for (let queues = [...this.#accumulator.sendableQueues]; queues.length > 0; )
      queues = this.#sendNextBatches(queues, nowMs)
    let earliestMs = Number.POSITIVE_INFINITY
    for (const queue of this.#accumulator.sendableQueues) {
      // A batch that is already due needs no timer: a new connection or freed in-flight capacity wakes the sender.
      const dueMs = Math.max(this.#nextSendAtMs(queue), this.#inFlight.sharingWaitEndMs(queue))
      if (dueMs > nowMs) earliestMs = Math.min(earliestMs, dueMs)
    }
    return earliestMs
  }

  /** When the partition's next batch is due: after it has lingered for more records, or after the backoff of a retry. */
  #nextSendAtMs(queue: PartitionQueue): number {
    return this.#accumulator.nextSendAtMs(queue, this.#inFlight.pipelinedLingerMaxMs(queue))
  }

  /**
   * Sends the next batch of each partition, if it is due. A small batch may be waiting to share a request with other partitions
   * (`waitingToShare`). It causes no request of its own yet, but is sent if another batch goes to its leader now.
   * @returns the partitions that sent a batch and have more
   */
  #sendNextBatches(queues: readonly PartitionQueue[], nowMs: number): PartitionQueue[] {
    const byBroker = new Map<NodeId, BrokerBatches>()
    const waitingToShare: PartitionQueue[] = []
    const sending: PartitionQueue[] = []
    for (const queue of queues) {
      // The callback of a failed record may have closed the producer, which empties the queues.
      if (!this.#accumulator.sendableQueues.has(queue) || this.#nextSendAtMs(queue) > nowMs) continue
      if (this.#inFlight.sharingWaitEndMs(queue) > nowMs) waitingToShare.push(queue)
      else if (this.#addToLeaderBatches(queue, byBroker, nowMs)) sending.push(queue)
    }
    if (sending.length === 0) return sending
    for (const queue of waitingToShare) {
      const hasRequest = (byBroker.get(queue.view!.leader!)?.batches.length ?? 0) > 0
      if (
        hasRequest &&
        this.#accumulator.sendableQueues.has(queue) &&
        this.#addToLeaderBatches(queue, byBroker, nowMs)
      )
        sending.push(queue)
    }
    for (const brokerBatches of byBroker.values()) this.#send(brokerBatches, nowMs)
    return sending.filter(({ attempts, batches }) => attempts.length > 0 && batches.length > attempts.length)
  }

  /**
   * Adds the partition's next batch to the batches for its leader. Returns false if the batch cannot be sent now. The batch needs, in this
   * order: a connection to the leader, room in the client's quota, room on the network link, room among the requests in flight, and a
   * sequence number.
   */
  #addToLeaderBatches(queue: PartitionQueue, byBroker: Map<NodeId, BrokerBatches>, nowMs: number): boolean {
    const { connections, options } = this.#context
    const broker =
      queue.attempts.length === 0 ? this.#findLeader(queue, nowMs) : this.#leaderIfUnchanged(queue, nowMs)
    if (broker === null) return false
    let brokerBatches = byBroker.get(broker.brokerId)
    if (brokerBatches === undefined) {
      const connection = connections.connectedTo(broker)
      if (connection === null) {
        if (queue.attempts.length === 0) this.#dialLeader(broker)
        return false
      }
      const uploadCapacityBytes = connection.transferMonitor?.uploadCapacityBytes ?? Number.POSITIVE_INFINITY
      brokerBatches = { broker, connection, batches: [], uploadCapacityBytes, sizeBytes: 0 }
      byBroker.set(broker.brokerId, brokerBatches)
    }
    this.#throttles.extendDeadlines(queue, options.deliveryTimeoutMs)
    const quotaBytes = this.#throttles.allowedInFlightBytes(brokerBatches.connection, nowMs)
    if (quotaBytes === 0) return false
    if (!this.#hasUploadCapacity(brokerBatches)) {
      const monitor = brokerBatches.connection.transferMonitor!
      this.#restartDeadlines(queue, monitor.uploadProgressAtMs)
      monitor.onUploadCapacity(this.#wake)
      return false
    }
    if (!this.#hasInFlightCapacity(brokerBatches, quotaBytes)) {
      if (options.acks === 0) this.#wakeOnceDrained(brokerBatches.connection)
      return false
    }
    if (!this.#assignSequence(queue, brokerBatches, nowMs)) return false
    this.#startAttempts(queue, brokerBatches, quotaBytes)
    return true
  }

  /**
   * Starts connecting to a leader. If the producer has not asked for a producer id yet, it asks a broker that is already connected. Any
   * broker can assign the id, so the first batch need not wait for that round trip after the leader is connected.
   */
  #dialLeader(leader: BrokerView): void {
    const { connections, metadata, transactional } = this.#context
    this.loop.dial(leader)
    if (transactional !== undefined || !this.#producerIds.needsFirstId) return
    for (const broker of metadata.view.brokers()) {
      const connection = broker.isStandby ? null : connections.connectedTo(broker)
      if (connection !== null) this.#producerIds.requestFirstId(broker, connection)
    }
  }

  /** Marks the partition's next batch as in flight, encodes it, and adds it to `brokerBatches`. */
  #startAttempts(queue: PartitionQueue, brokerBatches: BrokerBatches, quotaBytes: number): void {
    const { options } = this.#context
    const { leaderEpoch } = queue.view!
    const attempt = this.#accumulator.startAttempt(queue, leaderEpoch)
    let backlog = NO_BACKLOG
    // With acks 1 there are no sequence numbers, so a partition has only one request in flight. A leader without followers also responds
    // only after its fsync (ADR 80). One batch per response would be slow, so the request takes the backlog along.
    if (options.acks === 1) {
      const capacityBytes = Math.min(brokerBatches.uploadCapacityBytes, quotaBytes) - brokerBatches.sizeBytes
      const maxBytes = Math.min(BACKLOG_MAX_BYTES, options.maxRequestBytes, capacityBytes)
      backlog = this.#accumulator.startBacklogAttempts(queue, leaderEpoch, maxBytes)
    }
    let sizeBytes = attempt.batch.sealAndEncode().length
    for (const { batch } of backlog) sizeBytes += batch.sealAndEncode().length
    brokerBatches.batches.push({
      attempt,
      backlog,
      sizeBytes,
      topicId: queue.topic.view!.topicId,
      leaderEpoch,
    })
    brokerBatches.sizeBytes += sizeBytes
  }

  /** The leader of a partition that has nothing in flight. If there is none, the partition backs off or its batches fail. */
  #findLeader(queue: PartitionQueue, nowMs: number): BrokerView | null {
    const { metadata } = this.#context
    const { topic, partition } = queue
    const { name, view } = topic
    if (view === null) {
      this.#handleMissingTopic(queue, nowMs)
      return null
    }
    metadata.refreshIfOld(view, nowMs)
    if (queue.view === null) {
      const partitionsCount = view.partitions.length
      this.#failAll(queue, noSuchPartitionError(name, partition, partitionsCount))
      return null
    }
    const broker = leaderOf(metadata.view, view, partition)
    if (broker !== null) return broker
    queue.retryState.recordAttempt(queue.view.leaderEpoch)
    this.#couldNotSend(queue, noLeaderError(metadata.view, name, partition))
    this.#dialOtherReplicas(queue.view)
    return null
  }

  /** The leader that the in-flight batches were sent to; null if the leader has changed since. */
  #leaderIfUnchanged(
    { topic, partition, view, retryState }: PartitionQueue,
    nowMs: number,
  ): BrokerView | null {
    const { metadata } = this.#context
    if (topic.view === null || view?.leaderEpoch !== retryState.lastAttemptEpoch) return null
    metadata.refreshIfOld(topic.view, nowMs)
    return leaderOf(metadata.view, topic.view, partition)
  }

  /**
   * Gives the partition's next batch its producer epoch and sequence number, and returns whether the batch may be sent.
   * - A transactional producer uses the epoch of its transaction, and waits until the coordinator has assigned that epoch.
   * - Without idempotence the leader cannot check the order, so the batch waits until the partition has nothing in flight.
   * - An idempotent producer starts a new sequence, in a new epoch, if the old one may have a gap or may have expired at the leader. It
   *   does so only while the partition has nothing in flight.
   */
  #assignSequence(queue: PartitionQueue, { broker, connection }: BrokerBatches, nowMs: number): boolean {
    const { sequence, batches, attempts } = queue
    const { transactional } = this.#context
    if (transactional !== undefined) {
      const idAndEpoch = transactional.currentEpoch(this.#wake)
      if (idAndEpoch === null) return false
      if (!sequence.usesEpoch(idAndEpoch)) sequence.restart(idAndEpoch, batches)
    } else if (!this.#context.options.idempotence) {
      return attempts.length === 0
    } else if (attempts.length === 0) {
      const expired = sequence.expiryError(batches[0]!, nowMs)
      if (expired !== null) {
        this.#failFirstBatch(queue, expired)
        this.loop.wake()
        return false
      }
      if (sequence.needsNewEpoch(batches[0]!, nowMs)) {
        const idAndEpoch = this.#producerIds.nextEpoch(broker, connection)
        if (idAndEpoch === null) return false
        sequence.restart(idAndEpoch, batches)
      }
    }
    sequence.assignSequence(batches[attempts.length]!, nowMs)
    return true
  }

  /** Whether the network can take more bytes. One request is always allowed, so that another producer cannot starve this one. */
  #hasUploadCapacity({ broker, sizeBytes, uploadCapacityBytes }: BrokerBatches): boolean {
    if (sizeBytes < uploadCapacityBytes) return true
    return sizeBytes === 0 && this.#context.options.acks !== 0 && this.#inFlight.isIdle(broker.brokerId)
  }

  /** Whether the bytes and requests in flight to the broker are below their limits, including the limit that a quota imposes. */
  #hasInFlightCapacity({ broker, connection, sizeBytes }: BrokerBatches, quotaBytes: number): boolean {
    if (this.#context.options.acks !== 0)
      return this.#inFlight.hasCapacity(broker.brokerId, sizeBytes, quotaBytes)
    return connection.bufferedBytes + sizeBytes < ACKS_0_SOCKET_BUFFER_MAX_BYTES
  }

  #wakeOnceDrained(connection: Connection): void {
    if (this.#congestedConnections.has(connection)) return
    this.#congestedConnections.add(connection)
    const resume = (): void => {
      stopDrain()
      stopClose()
      this.#congestedConnections.delete(connection)
      this.loop.wake()
    }
    const stopDrain = connection.onDrain(resume)
    const stopClose = connection.onClose(resume)
  }

  /** Sends the batches that were collected for one broker, in one or more produce requests. The end of each request wakes the loop. */
  #send({ broker, connection, batches: all }: BrokerBatches, nowMs: number): void {
    const { acks, maxRequestBytes, requestTimeoutMs } = this.#context.options
    for (const batches of groupBatchesIntoRequests(all, maxRequestBytes)) {
      let bytes = 0
      let remainingMs = 0
      for (const sent of batches) {
        sent.attempt.sentAtMs = nowMs
        bytes += sent.sizeBytes
        const last = sent.backlog.at(-1) ?? sent.attempt
        remainingMs = Math.max(remainingMs, last.batch.deadlineMs - nowMs)
      }
      const timeoutMs = Math.max(1, Math.ceil(Math.min(requestTimeoutMs, remainingMs)))
      const body = produceRequest(this.#context, batches, timeoutMs)
      const payload = producePayload(batches)
      if (acks === 0) {
        this.#sendWithoutAck(batches, () => connection.notify(produce, body, payload))
        continue
      }
      const request = { brokerId: broker.brokerId, bytes, partitionCount: batches.length, sentAtMs: nowMs }
      this.#inFlight.onRequestSent(request)
      const ended = (): void => {
        this.#inFlight.onRequestEnded(request)
        this.loop.wake()
      }
      const onUploadProgress = (): void => {
        for (const { attempt } of batches)
          this.#restartDeadlines(attempt.queue, connection.transferMonitor!.uploadProgressAtMs)
      }
      connection.request(produce, body, { payload, timeoutMs, onUploadProgress }).then(
        ({ body: response }) => {
          if (response.partitions[0]?.error === null)
            this.#inFlight.onRequestSucceeded(request, this.#context.environment.clock.monotonicMs())
          this.#handleResponse(batches, response.partitions)
          ended()
        },
        (error: unknown) => {
          this.#requestFailed(batches, toVltavaError(error))
          ended()
        },
      )
    }
  }

  /** With acks 0 a batch is complete once it is passed to the socket. */
  #sendWithoutAck(batches: readonly SentBatch[], notify: () => boolean): void {
    try {
      if (!notify())
        throw new VltavaError('CONNECTION_FAILED', 'The connection closed before the batch was sent.')
      for (const { attempt } of batches) this.#attemptEnded(attempt, { offset: -1, leaderEpoch: -1 })
    } catch (error) {
      this.#requestFailed(batches, toVltavaError(error))
    }
    this.loop.wake()
  }

  #handleResponse(batches: readonly SentBatch[], results: readonly PartitionResult[]): void {
    if (results.length !== batches.length) {
      const detail = `The answer is about ${results.length} partitions, the request was about ${batches.length}.`
      this.#requestFailed(batches, new VltavaError('PROTOCOL_VIOLATION', detail, { definite: false }))
      return
    }
    for (let i = 0; i < batches.length; i++) {
      const result = results[i]!
      const { error, baseOffset, leaderEpoch, replicas } = result
      const { attempt, backlog, topicId } = batches[i]!
      const details = { clusterId: this.#context.metadata.view.clusterId!, topicId, replicas }
      const logAppendTimeMs = result.logAppendTimeMs < 0 ? undefined : result.logAppendTimeMs
      if (error === null) {
        let offset = baseOffset + attempt.batch.recordsCount
        this.#attemptEnded(attempt, { offset: baseOffset, leaderEpoch, logAppendTimeMs, details })
        for (const later of backlog) {
          this.#attemptEnded(later, { offset, leaderEpoch, logAppendTimeMs, details })
          offset += later.batch.recordsCount
        }
        this.#context.lastPositions.advance(topicId, attempt.queue.partition, { offset, leaderEpoch })
      } else {
        const refusal = refusalOf(error, result)
        if (result.allRecordsInvalid) this.#refusalsOfAllRecords.add(refusal)
        this.#requestFailed([batches[i]!], refusal)
      }
    }
  }

  #requestFailed(batches: readonly SentBatch[], error: VltavaError): void {
    for (const { attempt, backlog } of batches) {
      this.#attemptEnded(attempt, error)
      for (const later of backlog) this.#attemptEnded(later, error)
    }
  }

  #attemptEnded(attempt: SendAttempt, outcome: BatchAck | VltavaError): void {
    // `endAttempt` stores the outcome in the attempt. It returns false if the attempt has already ended, or is no longer current.
    if (this.#accumulator.endAttempt(attempt, outcome)) this.#handleResultsInOrder(attempt.queue)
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
    const { options } = this.#context
    if (options.acks !== 0) this.#accumulator.recycleBuffer(queue.batches[0]!)
    this.#removeFirstBatch(queue).succeed(ack)
    this.#onBufferFreed()
  }

  /**
   * Decides what follows the failure of a partition's first batch. The first case that applies wins:
   * - It shared a request with its backlog, which was refused for good: it is sent again alone.
   * - The error may come from its size or from one record: it is split in two.
   * - It has a sequence error: it is sent again if it was pipelined. Otherwise it fails in a transaction, and goes to
   *   `#handleSequenceError` outside one.
   * - Any other error: `retryAction` decides between a retry and a failure.
   */
  #handleFailure({ queue, batch, isPipelined }: SendAttempt, error: VltavaError): void {
    const { metadata, options } = this.#context
    const splittable = queue.topic.name === TIMERS_TOPIC ? SPLITTABLE_TIMER_ERRORS : SPLITTABLE_ERRORS
    // Only with acks 1 does a request take a partition's backlog along.
    const wasSentWithOthers = options.acks === 1 && (isPipelined || queue.attempts.length > 1)
    if (wasSentWithOthers && error.definite && retryAction(error) === 'fail') {
      // The error may belong to another batch of the request. Sent one by one, each gets its own result.
      this.#accumulator.reenqueue(queue, 0)
    } else if (
      splittable.has(error.code) &&
      batch.recordsCount > 1 &&
      !this.#refusalsOfAllRecords.has(error)
    ) {
      // The topic's configs may have changed since the metadata was fetched.
      metadata.requestRefresh()
      this.#accumulator.splitFirstBatch(queue)
    } else if (SEQUENCE_ERRORS.has(error.code)) {
      // A pipelined batch may simply have arrived before its predecessor.
      if (isPipelined) this.#accumulator.reenqueue(queue, 0)
      else if (this.#context.transactional === undefined) this.#handleSequenceError(queue, error)
      else this.#failFirstBatch(queue, error)
    } else {
      const action = retryAction(error)
      if (action === 'fail') this.#failFirstBatch(queue, error)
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
    this.#context.environment.log[level]('producer-sequence-broken', {
      topic: topic.name,
      partition,
      detail: messageWithCauses(error),
    })
    if (error.code !== 'OUT_OF_ORDER_SEQUENCE_NUMBER') this.#producerIds.discard()
    if (isDefinitelyNotAppended) this.#retry(queue, error, 'retry')
    else this.#failFirstBatch(queue, error)
  }

  #retry(queue: PartitionQueue, error: VltavaError, action: 'retry' | 'refresh'): void {
    const { environment, metadata, options } = this.#context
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
    this.#accumulator.reenqueue(
      queue,
      knowsNewLeader ? nowMs : nowMs + retryState.nextBackoffMs(options, random),
    )
    topic.stickyPartitioner.switchFrom(partition)
    if (action !== 'refresh' || knowsNewLeader) return
    // A leader that timed out may have been deposed without knowing it, so request metadata from it last.
    metadata.requestRefresh(error.code === 'REQUEST_TIMED_OUT' ? (view?.leader ?? null) : null)
  }

  /** Schedules a retry for a batch that could not be sent at all. */
  #couldNotSend(queue: PartitionQueue, error: VltavaError, unreachableBroker?: string): void {
    const { environment, metadata, options } = this.#context
    const { clock, random } = environment
    queue.batches[0]!.history.recordFailureBeforeSend(error, unreachableBroker)
    this.#accumulator.reenqueue(queue, clock.monotonicMs() + queue.retryState.nextBackoffMs(options, random))
    queue.topic.stickyPartitioner.switchFrom(queue.partition)
    metadata.requestRefresh()
  }

  #failExpiredBatches(nowMs: number): void {
    const { options } = this.#context
    for (const queue of this.#accumulator.queuesWithExpiredBatches(nowMs)) {
      while (queue.batches.length > 0 && queue.batches[0]!.deadlineMs <= nowMs) {
        const batch = queue.batches[0]!
        this.#removeAndFailFirstBatch(queue, batch.history.timeoutError(batch, options.deliveryTimeoutMs))
        this.#handleResultsInOrder(queue)
      }
    }
  }

  #failAll(queue: PartitionQueue, error: VltavaError): void {
    // Count the batches up front: a failed record's callback may send new records or close the producer.
    for (let left = queue.batches.length; left > 0 && queue.batches.length > 0; left--) {
      this.#failFirstBatch(queue, error)
    }
  }

  #failFirstBatch(queue: PartitionQueue, error: VltavaError): void {
    const batch = queue.batches[0]!
    this.#removeAndFailFirstBatch(queue, batch.history.finalError(batch, error))
  }

  #removeAndFailFirstBatch(queue: PartitionQueue, error: VltavaError): void {
    queue.sequence.onBatchFailed(queue.batches[0]!)
    this.#removeFirstBatch(queue).fail(error)
    this.#onBufferFreed()
  }

  /** Removes the batch, and moves keyless records on to another partition, unless a burst of them is filling this partition. */
  #removeFirstBatch(queue: PartitionQueue): ProducerBatch {
    if (!this.#accumulator.isInKeylessBurst(queue)) queue.topic.stickyPartitioner.switchFrom(queue.partition)
    return this.#accumulator.removeFirstBatch(queue)
  }

  /** For a topic that the metadata lacks: the partition backs off while the topic may still appear. After that, its records fail. */
  #handleMissingTopic(queue: PartitionQueue, nowMs: number): void {
    const { topic } = queue
    const error = this.#appender.missingTopicError(topic, nowMs)
    if (error === null) {
      const detail = `Topic "${topic.name}" is not known at the moment.`
      this.#couldNotSend(queue, new VltavaError('LEADER_NOT_AVAILABLE', detail))
      return
    }
    this.#failAll(queue, error)
    this.#appender.failRecordsAwaitingMetadata(topic, error)
  }

  /**
   * Handles a failure to connect to a broker, or to get a producer id from it. The waiting partitions that the broker leads back off, or
   * fail if the client was denied access. Those that it only replicates note its name for their error messages.
   */
  #onBrokerError(broker: BrokerView, error: VltavaError): void {
    const name = `broker ${broker.brokerId} (${broker.url})`
    const isDenied = isConnectionRefusal(error) || error.code === 'TOPIC_AUTHORIZATION_FAILED'
    // Iterate over a copy: the application's callback for a failed record may send new records.
    for (const queue of [...this.#accumulator.sendableQueues]) {
      const { view, attempts } = queue
      if (attempts.length > 0) continue
      if (view?.leader === broker.brokerId && isDenied) {
        this.#failAll(queue, error)
      } else if (view?.leader === broker.brokerId) {
        queue.retryState.recordAttempt(view.leaderEpoch)
        this.#couldNotSend(queue, error, name)
        this.#dialOtherReplicas(view)
      } else if (view?.replicas.includes(broker.brokerId) === true) {
        queue.batches[0]?.history.addUnreachableBroker(name)
      }
    }
  }

  /** Connects to an unavailable partition's other replicas, so that its error can list all unreachable brokers. */
  #dialOtherReplicas(partition: PartitionView): void {
    const { connections, metadata } = this.#context
    for (const id of partition.replicas) {
      const broker = metadata.view.broker(id)
      if (id === partition.leader || broker === null) continue
      if (connections.connectedTo(broker) === null) this.loop.dial(broker)
    }
  }

  /** Extends all delivery deadlines if the sender loop runs late because the process was paused. Call before expiring records. */
  #extendDeadlinesAfterPause(nowMs: number): void {
    const frozenMs = nowMs - this.#nextRunDueMs
    if (frozenMs < FREEZE_THRESHOLD_MS) return
    const { options } = this.#context
    // Cap deadlines at one delivery timeout from now, since records enqueued after the pause lost no time to it.
    const latestMs = nowMs + options.deliveryTimeoutMs
    for (const { batches } of this.#accumulator.nonEmptyQueues) {
      for (const batch of batches) batch.deadlineMs = Math.min(batch.deadlineMs + frozenMs, latestMs)
    }
    for (const topic of this.#appender.topicsAwaitingMetadata()) topic.extendMetadataWait(frozenMs, nowMs)
  }

  /**
   * Restarts the delivery timeout of a partition's batches while a slow network delays them: a full buffer takes over two minutes
   * at 2 Mbit/s. Does nothing if the first batch has had an error.
   * @param fromMs when the broker last reported upload progress
   */
  #restartDeadlines({ batches }: PartitionQueue, fromMs: number): void {
    const deadlineMs = fromMs + this.#context.options.deliveryTimeoutMs
    const first = batches[0]
    if (first === undefined || deadlineMs <= first.deadlineMs || first.history.lastError !== null) return
    for (const batch of batches) batch.deadlineMs = Math.max(batch.deadlineMs, deadlineMs)
  }

  /** For partitions with a new leader: cancels the backoff, and limits the wait for the old leader's responses. */
  #handleLeaderChanges(nowMs: number): void {
    for (const queue of this.#accumulator.nonEmptyQueues) {
      const { attempts, retryState, view } = queue
      const leaderEpoch = view?.leaderEpoch ?? -1
      if (attempts.length === 0) retryState.endBackoffIfNewLeader(leaderEpoch, nowMs)
      if (leaderEpoch <= retryState.lastAttemptEpoch) continue
      for (const attempt of attempts) {
        if (!this.#oldLeaderAttemptDeadlines.has(attempt))
          this.#oldLeaderAttemptDeadlines.set(attempt, nowMs + REPLACED_LEADER_GRACE_MS)
      }
    }
  }

  /** Ends the attempts that a replaced leader has not responded to in time, so that their batches are retried at the new leader. */
  #expireOldLeaderAttempts(nowMs: number): void {
    for (const [attempt, untilMs] of this.#oldLeaderAttemptDeadlines) {
      if (attempt.outcome === null && untilMs > nowMs) continue
      this.#oldLeaderAttemptDeadlines.delete(attempt)
      if (attempt.outcome !== null) continue
      const detail = `The leader of epoch ${attempt.queue.retryState.lastAttemptEpoch} was replaced while the request was in flight, and did not answer.`
      this.#attemptEnded(attempt, new VltavaError('NOT_LEADER_OR_FOLLOWER', detail))
    }
  }
}

/** @param timeoutMs the client's timeout for the response */
function produceRequest(
  { options, transactional }: ProducerContext,
  batches: readonly SentBatch[],
  timeoutMs: number,
): RequestOf<typeof produce> {
  return {
    acks: options.acks === 'all' ? -1 : options.acks,
    timeoutMs: brokerTimeoutMs(timeoutMs),
    transactionalId: transactional?.transactionalId ?? null,
    partitions: batches.map(({ topicId, attempt, leaderEpoch, sizeBytes }) => ({
      topicId,
      partition: attempt.queue.partition,
      currentLeaderEpoch: leaderEpoch,
      batchesBytes: sizeBytes,
      pipelined: attempt.isPipelined,
    })),
  }
}

function producePayload(batches: readonly SentBatch[]): Uint8Array[] {
  const payload: Uint8Array[] = []
  for (const { attempt, backlog } of batches) {
    payload.push(attempt.batch.sealAndEncode())
    for (const { batch } of backlog) payload.push(batch.sealAndEncode())
  }
  return payload
}

function refusalOf(error: WireError, { producerEvicted, invalidTimestamp }: PartitionResult): VltavaError {
  // The leader evicted this producer's state, so this send was definitely not appended. The batch's history tracks whether an
  // earlier send may have been.
  if (producerEvicted) return new VltavaError('UNKNOWN_PRODUCER_ID', error.detail, { definite: true })
  return invalidTimestamp ? new VltavaError('INVALID_TIMESTAMP', error.detail) : fromWireError(error)
}
