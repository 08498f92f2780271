// Sends a producer's batches to the leaders of their partitions. It is the counterpart of Kafka's `Sender`.
//
// `producer.send()` only appends a record to a batch in the `Accumulator`, and wakes this loop. The accumulator keeps a `PartitionQueue` of
// batches for each partition, oldest first. Each run of the loop (`#run`) does this:
//
// 1. It applies new metadata, and fails the batches that have passed their delivery deadline.
// 2. For each partition whose next batch is due, it finds the leader and checks that the connection can take more bytes.
// 3. With idempotence, it gives the batch a sequence number, by which the leader recognizes a retry and keeps the batches in order.
// 4. It sends the batches in produce requests, and sleeps until the next batch is due or an event wakes it.
//
// The loop never waits for a response. `ProduceResultHandler` gets the responses, and completes, retries or fails each batch. At the
// broker, the request arrives in src/broker/requests/produce-flow.ts.
//
// An *attempt* is one transmission of one batch. `queue.attempts` lists the current attempts of the queue's oldest batches, so the next
// batch to send is `queue.batches[queue.attempts.length]`. A *view* is the client's cached metadata of the cluster, a topic or a partition.
import { produce } from '../../formats/protocol/produce.ts'
import type { Connection } from '../../io/net/connection.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import type { NodeId } from '../../model/ids.ts'
import type { ConnectionPool } from '../cluster/client-context.ts'
import { type BrokerView, leaderOf, noLeaderError, type PartitionView } from '../cluster/cluster-view.ts'
import { isConnectionRefusal } from '../cluster/retry.ts'
import { noSuchPartitionError } from '../cluster/start-position.ts'
import { WorkLoop } from '../cluster/work-loop.ts'
import { DeliveryDeadlines } from './delivery-deadlines.ts'
import {
  buildProducePayload,
  buildProduceRequest,
  groupBatchesIntoRequests,
  InFlightRequests,
  type SentBatch,
} from './produce-plan.ts'
import { ProduceResultHandler, type ProduceResultHandlerOptions } from './produce-result-handler.ts'
import { ProducerIds } from './producer-ids.ts'
import { Throttles } from './throttles.ts'
import type { PartitionQueue, SendAttempt } from './topic-queue.ts'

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

export interface SenderOptions extends ProduceResultHandlerOptions {
  readonly connections: ConnectionPool
}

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
  readonly #options: SenderOptions
  readonly #producerIds: ProducerIds
  readonly #resultHandler: ProduceResultHandler
  readonly #throttles: Throttles
  readonly #deadlines: DeliveryDeadlines
  readonly #wake = (): void => this.loop.wake()
  readonly #inFlight = new InFlightRequests()
  /** With acks 0: the connections whose socket buffer is full. Each wakes the loop when it drains or closes. */
  readonly #congestedConnections = new Set<Connection>()
  /** The attempts that are in flight to a leader that has been replaced, each with the time at which the sender gives it up. */
  readonly #oldLeaderAttemptDeadlines = new Map<SendAttempt, number>()

  constructor(options: SenderOptions) {
    const { environment, connections, metadata } = options
    this.#options = options
    this.#producerIds = new ProducerIds(environment, options.options, (broker, error) => {
      if (error !== null) this.#onBrokerError(broker, error)
      this.loop.wake()
    })
    this.#throttles = new Throttles(environment, this.#wake)
    this.#deadlines = new DeliveryDeadlines(options)
    this.#resultHandler = new ProduceResultHandler(options, this.#producerIds)
    this.loop = new WorkLoop({
      clock: environment.clock,
      connections,
      metadata,
      run: (nowMs, metadataUpdated) => this.#run(nowMs, metadataUpdated),
      onDialFailed: (broker, error) => this.#onBrokerError(broker, error),
    })
  }

  /** Stops the loop, and fails every batch that is queued or in flight with the error. */
  close(error: VltavaError): void {
    this.loop.close()
    this.#throttles.close()
    for (const queue of [...this.#options.accumulator.nonEmptyQueues])
      this.#resultHandler.failAll(queue, error)
  }

  /** One run of the loop. It ends by setting the timer for the earliest time at which anything is due. */
  #run(nowMs: number, metadataUpdated: boolean): void {
    const { accumulator, appender, options } = this.#options
    appender.resetClockCache()
    this.#deadlines.extendForProcessPause(nowMs)
    if (metadataUpdated || nowMs >= appender.nextDeadlineMs) {
      appender.applyMetadata(nowMs)
      this.#handleLeaderChanges(nowMs)
    }
    this.#expireOldLeaderAttempts(nowMs)
    for (const queue of accumulator.queuesWithExpiredBatches(nowMs))
      this.#throttles.extendDeadlines(queue, options.deliveryTimeoutMs)
    this.#resultHandler.failExpiredBatches(nowMs)
    let dueMs = Math.min(this.#sendAll(nowMs), this.#throttles.nextThrottleEndMs(nowMs))
    for (const untilMs of this.#oldLeaderAttemptDeadlines.values()) dueMs = Math.min(dueMs, untilMs)
    dueMs = Math.min(dueMs, this.#deadlines.scheduleNextSenderLoop(nowMs))
    this.loop.wakeAt(Math.min(dueMs, accumulator.nextDeliveryDeadlineMs, appender.nextDeadlineMs))
  }

  /** Sends all ready batches. Returns when the next lingering or backed-off batch is due; Infinity if there is none. */
  #sendAll(nowMs: number): number {
    const { accumulator } = this.#options
    // Each iteration sends at most one batch per partition, which keeps the batches of a partition in order.
    for (let queues = [...accumulator.sendableQueues]; queues.length > 0; )
      queues = this.#sendNextBatches(queues, nowMs)
    let earliestMs = Number.POSITIVE_INFINITY
    for (const queue of accumulator.sendableQueues) {
      // A batch that is already due needs no timer: a new connection or freed in-flight capacity wakes the sender.
      const dueMs = Math.max(this.#nextSendAtMs(queue), this.#inFlight.sharingWaitEndMs(queue))
      if (dueMs > nowMs) earliestMs = Math.min(earliestMs, dueMs)
    }
    return earliestMs
  }

  /** When the partition's next batch is due: after it has lingered for more records, or after the backoff of a retry. */
  #nextSendAtMs(queue: PartitionQueue): number {
    return this.#options.accumulator.nextSendAtMs(queue, this.#inFlight.pipelinedLingerMaxMs(queue))
  }

  /**
   * Sends the next batch of each partition, if it is due. A small batch may be waiting to share a request with other partitions
   * (`waitingToShare`). It causes no request of its own yet, but is sent if another batch goes to its leader now.
   * @returns the partitions that sent a batch and have more
   */
  #sendNextBatches(queues: readonly PartitionQueue[], nowMs: number): PartitionQueue[] {
    const { accumulator } = this.#options
    const byBroker = new Map<NodeId, BrokerBatches>()
    const waitingToShare: PartitionQueue[] = []
    const sending: PartitionQueue[] = []
    for (const queue of queues) {
      // The callback of a failed record may have closed the producer, which empties the queues.
      if (!accumulator.sendableQueues.has(queue) || this.#nextSendAtMs(queue) > nowMs) continue
      if (this.#inFlight.sharingWaitEndMs(queue) > nowMs) waitingToShare.push(queue)
      else if (this.#addToLeaderBatches(queue, byBroker, nowMs)) sending.push(queue)
    }
    if (sending.length === 0) return sending
    for (const queue of waitingToShare) {
      const hasRequest = (byBroker.get(queue.view!.leader!)?.batches.length ?? 0) > 0
      if (
        hasRequest &&
        accumulator.sendableQueues.has(queue) &&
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
    const { connections, options } = this.#options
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
      this.#deadlines.restart(queue, monitor.uploadProgressAtMs)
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
    const { connections, metadata, transactional } = this.#options
    this.loop.dial(leader)
    if (transactional !== null || !this.#producerIds.needsFirstId) return
    for (const broker of metadata.view.brokers()) {
      const connection = broker.isStandby ? null : connections.connectedTo(broker)
      if (connection !== null) this.#producerIds.requestFirstId(broker, connection)
    }
  }

  /** Marks the partition's next batch as in flight, encodes it, and adds it to `brokerBatches`. */
  #startAttempts(queue: PartitionQueue, brokerBatches: BrokerBatches, quotaBytes: number): void {
    const { accumulator, options } = this.#options
    const { leaderEpoch } = queue.view!
    const attempt = accumulator.startAttempt(queue, leaderEpoch)
    let backlog = NO_BACKLOG
    // With acks 1 there are no sequence numbers, so a partition has only one request in flight. A leader without followers also responds
    // only after its fsync (ADR 80). One batch per response would be slow, so the request takes the backlog along.
    if (options.acks === 1) {
      const capacityBytes = Math.min(brokerBatches.uploadCapacityBytes, quotaBytes) - brokerBatches.sizeBytes
      const maxBytes = Math.min(BACKLOG_MAX_BYTES, options.maxRequestBytes, capacityBytes)
      backlog = accumulator.startBacklogAttempts(queue, leaderEpoch, maxBytes)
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
    const { metadata } = this.#options
    const { topic, partition } = queue
    const { name, view } = topic
    if (view === null) {
      this.#handleMissingTopic(queue, nowMs)
      return null
    }
    metadata.refreshIfOld(view, nowMs)
    if (queue.view === null) {
      const partitionsCount = view.partitions.length
      this.#resultHandler.failAll(queue, noSuchPartitionError(name, { partition, partitionsCount }))
      return null
    }
    const broker = leaderOf(metadata.view, view, partition)
    if (broker !== null) return broker
    queue.retryState.recordAttempt(queue.view.leaderEpoch)
    this.#resultHandler.couldNotSend(queue, noLeaderError(metadata.view, name, partition))
    this.#dialOtherReplicas(queue.view)
    return null
  }

  /** The leader that the in-flight batches were sent to; null if the leader has changed since. */
  #leaderIfUnchanged(
    { topic, partition, view, retryState }: PartitionQueue,
    nowMs: number,
  ): BrokerView | null {
    const { metadata } = this.#options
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
    const { transactional } = this.#options
    if (transactional !== null) {
      const idAndEpoch = transactional.currentEpoch(this.#wake)
      if (idAndEpoch === null) return false
      if (!sequence.usesEpoch(idAndEpoch)) sequence.restart(idAndEpoch, batches)
    } else if (!this.#options.options.idempotence) {
      return attempts.length === 0
    } else if (attempts.length === 0) {
      const expired = sequence.expiryError(batches[0]!, nowMs)
      if (expired !== null) {
        this.#resultHandler.failFirstBatch(queue, expired)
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
    return sizeBytes === 0 && this.#options.options.acks !== 0 && this.#inFlight.isIdle(broker.brokerId)
  }

  /** Whether the bytes and requests in flight to the broker are below their limits, including the limit that a quota imposes. */
  #hasInFlightCapacity({ broker, connection, sizeBytes }: BrokerBatches, quotaBytes: number): boolean {
    if (this.#options.options.acks !== 0)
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
    const { acks, maxRequestBytes, requestTimeoutMs } = this.#options.options
    const transactionalId = this.#options.transactional?.transactionalId ?? null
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
      const body = buildProduceRequest(batches, acks, timeoutMs, transactionalId)
      const payload = buildProducePayload(batches)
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
          this.#deadlines.restart(attempt.queue, connection.transferMonitor!.uploadProgressAtMs)
      }
      connection.request(produce, body, { payload, timeoutMs, onUploadProgress }).then(
        ({ body: response }) => {
          if (response.partitions[0]?.error === null)
            this.#inFlight.onRequestSucceeded(request, this.#options.environment.clock.monotonicMs())
          this.#resultHandler.handleResponse(batches, response.partitions)
          ended()
        },
        (error: unknown) => {
          this.#resultHandler.requestFailed(batches, toVltavaError(error))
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
      for (const { attempt } of batches)
        this.#resultHandler.attemptEnded(attempt, { offset: -1, leaderEpoch: -1 })
    } catch (error) {
      this.#resultHandler.requestFailed(batches, toVltavaError(error))
    }
    this.loop.wake()
  }

  /** For a topic that the metadata lacks: the partition backs off while the topic may still appear. After that, its records fail. */
  #handleMissingTopic(queue: PartitionQueue, nowMs: number): void {
    const { appender } = this.#options
    const { topic } = queue
    const error = appender.missingTopicError(topic, nowMs)
    if (error === null) {
      const detail = `Topic "${topic.name}" is not known at the moment.`
      this.#resultHandler.couldNotSend(queue, new VltavaError('LEADER_NOT_AVAILABLE', detail))
      return
    }
    this.#resultHandler.failAll(queue, error)
    appender.failRecordsAwaitingMetadata(topic, error)
  }

  /**
   * Handles a failure to connect to a broker, or to get a producer id from it. The waiting partitions that the broker leads back off, or
   * fail if the client was denied access. Those that it only replicates note its name for their error messages.
   */
  #onBrokerError(broker: BrokerView, error: VltavaError): void {
    const name = `broker ${broker.brokerId} (${broker.url})`
    const isDenied = isConnectionRefusal(error) || error.code === 'TOPIC_AUTHORIZATION_FAILED'
    // Iterate over a copy: the application's callback for a failed record may send new records.
    for (const queue of [...this.#options.accumulator.sendableQueues]) {
      const { view, attempts } = queue
      if (attempts.length > 0) continue
      if (view?.leader === broker.brokerId && isDenied) {
        this.#resultHandler.failAll(queue, error)
      } else if (view?.leader === broker.brokerId) {
        queue.retryState.recordAttempt(view.leaderEpoch)
        this.#resultHandler.couldNotSend(queue, error, name)
        this.#dialOtherReplicas(view)
      } else if (view?.replicas.includes(broker.brokerId) === true) {
        this.#resultHandler.recordUnreachableReplica(queue, name)
      }
    }
  }

  /** Connects to an unavailable partition's other replicas, so that its error can list all unreachable brokers. */
  #dialOtherReplicas(partition: PartitionView): void {
    const { connections, metadata } = this.#options
    for (const id of partition.replicas) {
      const broker = metadata.view.broker(id)
      if (id === partition.leader || broker === null) continue
      if (connections.connectedTo(broker) === null) this.loop.dial(broker)
    }
  }

  /** For partitions with a new leader: cancels the backoff, and limits the wait for the old leader's responses. */
  #handleLeaderChanges(nowMs: number): void {
    for (const queue of this.#options.accumulator.nonEmptyQueues) {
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
      this.#resultHandler.attemptEnded(attempt, new VltavaError('NOT_LEADER_OR_FOLLOWER', detail))
    }
  }
}
