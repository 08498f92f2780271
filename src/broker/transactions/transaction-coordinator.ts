// The transaction coordinator (docs/adr/0056-the-stored-decision-ends-a-transaction.md). For each partition of __transaction_state that
// this broker leads, it has a shard with that partition's transactional ids in memory, and routes requests to it. It is protocol-neutral:
// transactions-feature.ts and kafka/transactions translate.
// A transaction ends when its *decision*, commit or abort, is stored. Each of its partitions then gets a *marker*, Kafka's control batch.

import { NEVER, type PeriodicTask, type TaskRun } from '../../base/async/task-scope.ts'
import { skippedMs } from '../../base/clock.ts'
import {
  type AddPartitionsRequest,
  abortByCoordinator,
  addPartitions,
  checkPartitions,
  currentProducer,
  type EndRequest,
  endTransaction,
  type InitRequest,
  initProducer,
  isSameTransaction,
  type TransactionIdentity,
  type TransactionMetadata,
  type TransactionPartition,
  type TransactionView,
} from '../../core/transactions/transactional-id.ts'
import { VltavaError } from '../../model/errors.ts'
import type { LeaderEpoch, NodeId, PartitionIndex, PartitionKey, TopicPartition } from '../../model/ids.ts'
import { PARTITIONS_PER_REQUEST_MAX } from '../../model/limits.ts'
import { TRANSACTIONS_TOPIC } from '../../model/topic-name.ts'
import type { ProducerIdAndEpoch } from '../../model/transactions.ts'
import {
  type FoundCoordinator,
  findCoordinatorTopic,
  TRANSACTION_COORDINATOR_TOPIC,
} from '../cluster/coordinator-topic.ts'
import { CoordinatorFinder, CoordinatorShards } from '../coordinator-runtime/coordinator-shards.ts'
import type { VerifyRequest } from '../coordinator-runtime/transaction-verifier.ts'
import type { FeatureContext } from '../feature/broker-feature.ts'
import type { ProducerIdAllocator } from '../requests/producer-ids.ts'
import { MarkerGate, MarkerSender } from './marker-sender.ts'
import {
  type TransactionContext,
  type TransactionCounts,
  TransactionMemory,
  type TransactionOperation,
  TransactionShard,
} from './transaction-shard.ts'

/**
 * How long a request waits for a loading shard, or for the markers of the previous transaction. An error would cost the client
 * a backoff, and kafkajs does not retry some requests at all.
 */
const REQUEST_WAIT_MAX_MS = 2_000

export class TransactionCoordinator {
  /** The shards add to these totals. */
  readonly counts: TransactionCounts = { commits: 0, aborts: 0, timeouts: 0 }
  /** The memory budget for the transactional ids of all shards. A change that would exceed it is refused. */
  readonly memory: TransactionMemory
  readonly #context: FeatureContext
  readonly #finder: CoordinatorFinder
  readonly #shards: CoordinatorShards<TransactionShard>
  readonly #markers: MarkerSender
  /** Keeps the markers of new decisions back between `holdMarkers` and `releaseMarkers`. */
  readonly #gate: MarkerGate
  readonly #expiry: PeriodicTask

  constructor(feature: FeatureContext, producerIds: ProducerIdAllocator) {
    const { environment, tasks, settings } = feature
    this.#context = feature
    this.memory = new TransactionMemory(environment)
    this.#finder = new CoordinatorFinder(feature, TRANSACTION_COORDINATOR_TOPIC)
    this.#markers = new MarkerSender(feature)
    this.#gate = new MarkerGate(environment.clock)
    const context: TransactionContext = {
      ...feature,
      producerIds,
      markers: this.#markers,
      gate: this.#gate,
      memory: this.memory,
      counts: this.counts,
    }
    this.#shards = new CoordinatorShards(
      context,
      TRANSACTION_COORDINATOR_TOPIC,
      (loader) => new TransactionShard(context, loader),
    )
    this.#expiry = tasks.every(
      { name: 'transactional-id-expiry', onError: 'fatal' },
      () => (this.#shards.size > 0 ? settings.transactions.expirationCheckIntervalMs : NEVER),
      (run) => this.#expireIds(run),
    )
  }

  get idCount(): number {
    return [...this.#shards.active()].reduce((sum, { idCount }) => sum + idCount, 0)
  }

  /** The leader of each partition of `__transaction_state`, if they fit into a response. */
  get partitionLeaders(): readonly (NodeId | null)[] | undefined {
    const topic = findCoordinatorTopic(this.#context.registry.appliedImage, TRANSACTION_COORDINATOR_TOPIC)
    if (topic === null || topic.partitions.length > PARTITIONS_PER_REQUEST_MAX) return undefined
    return topic.partitions.map(({ leader }) => leader)
  }

  /** Call after the local partitions have taken their roles from a new metadata image. */
  onMetadataImageApplied(): void {
    this.#shards.onMetadataImageApplied()
    this.#markers.retryNow()
    this.#expiry.reschedule()
  }

  stop(): void {
    this.#gate.stop()
  }

  find(transactionalId: string, options: { readonly create: boolean }): Promise<FoundCoordinator> {
    return this.#finder.find(transactionalId, options)
  }

  async initProducer(request: InitRequest): Promise<ProducerIdAndEpoch> {
    const { transactionalId, transactionTimeoutMs } = request
    const { timeoutMaxMs } = this.#context.settings.transactions
    if (transactionTimeoutMs < 1 || transactionTimeoutMs > timeoutMaxMs)
      throw new VltavaError(
        'INVALID_TRANSACTION_TIMEOUT',
        `The transaction timeout must be 1 to ${timeoutMaxMs} ms, got ${transactionTimeoutMs}. Change it, or raise transaction.max.timeout.ms on the brokers.`,
      )
    return currentProducer(
      await this.#apply({ transactionalId, transition: (stored, ctx) => initProducer(stored, request, ctx) }),
    )
  }

  async addPartitions(request: AddPartitionsRequest<TopicPartition>): Promise<void> {
    await this.#apply(this.#partitionsOperation(request, addPartitions))
  }

  /**
   * Serves a leader that is about to append a transaction's first batch to these partitions. In transaction version 2 (KIP-890) this adds
   * them to the transaction. In version 1 it checks that the client has added them.
   */
  async verify(request: VerifyRequest, partitions: readonly TopicPartition[]): Promise<void> {
    const transition = request.version === 2 ? addPartitions : checkPartitions
    await this.#apply(
      this.#partitionsOperation({ ...request, partitions }, transition),
      request.coordinatorEpoch,
    )
  }

  /** Resolves to the id and epoch of the next transaction, once the decision is stored. The markers follow. */
  async end(request: EndRequest): Promise<ProducerIdAndEpoch> {
    const { transactionalId } = request
    const ended = await this.#apply({
      transactionalId,
      transition: (stored, ctx) => endTransaction(stored, request, ctx),
    })
    // Delay the response while `holdMarkers` is in effect. A backup that lacks this commit must also lack what the producer does once it
    // learns of it.
    if (this.#gate.whenReleased !== null) await this.#gate.whenReleased
    return currentProducer(ended)
  }

  /**
   * A *cut* takes one end offset of each partition, as for a backup. This delays the markers of new commits and aborts during a cut, and
   * resolves once the earlier ones have all their markers. No transaction is then ended in only some of its partitions. The hold lasts
   * until `releaseMarkers`, or at most for `leaseMs`.
   * @param partitions those of __transaction_state that the caller expects this broker to lead. Their shards must be loaded, because an
   * earlier coordinator may have sent only some markers of a decision.
   * @param omitted the partitions that the backup leaves out, and whose markers it does not wait for
   */
  async holdMarkers(
    holdId: string,
    leaseMs: number,
    partitions: readonly { readonly partition: PartitionIndex; readonly leaderEpoch: LeaderEpoch }[],
    omitted?: ReadonlySet<PartitionKey>,
  ): Promise<void> {
    const requireShards = (): void => {
      for (const { partition, leaderEpoch } of partitions)
        if (this.#shards.forPartition(partition).coordinatorEpoch !== leaderEpoch)
          throw new VltavaError('NOT_COORDINATOR')
    }
    requireShards()
    await this.#gate.hold(holdId, leaseMs, omitted)
    // Check again: a shard that has ended meanwhile may not have sent all of its markers.
    requireShards()
  }

  /** Returns whether the hold lasted until now. It has not if its lease ran out, for example. */
  releaseMarkers(holdId: string): boolean {
    return this.#gate.release(holdId)
  }

  /** Waits briefly until consumers can see the outcome of the id's last transaction. Never rejects. */
  async waitForMarkers(transactionalId: string): Promise<void> {
    await this.#shards.find(transactionalId)?.waitForMarkers(transactionalId, this.#waitDeadlineMs())
  }

  /**
   * Aborts the ongoing transaction, as its timeout would. Resolves to false if there is none: a decision is never changed.
   * @param only leaves any other transaction of the id alone
   */
  async abort(transactionalId: string, only: TransactionIdentity | null = null): Promise<boolean> {
    let isAborted = false
    await this.#apply({
      transactionalId,
      transition: (stored, { wallMs }) => {
        if (stored === undefined) throw notFoundError(transactionalId)
        isAborted = stored.state === 'ongoing' && (only === null || isSameTransaction(stored, only))
        return { kind: 'respond', next: isAborted ? abortByCoordinator(stored, wallMs) : stored }
      },
    })
    await this.waitForMarkers(transactionalId)
    return isAborted
  }

  async describe(transactionalId: string): Promise<TransactionView> {
    await this.#shards.waitWhileLoading(transactionalId, REQUEST_WAIT_MAX_MS)
    const found = await this.#shards.forKey(transactionalId).describe(transactionalId)
    if (found === undefined) throw notFoundError(transactionalId)
    return found
  }

  async list(partition: PartitionIndex): Promise<readonly TransactionView[]> {
    await this.#shards.waitWhileLoading(partition, REQUEST_WAIT_MAX_MS)
    return await this.#shards.forPartition(partition).list()
  }

  /** The partitions of `__transaction_state` that this broker leads. Throws while any of them is still loading. */
  loadedPartitions(): readonly PartitionIndex[] {
    return this.#shards.loadedPartitions()
  }

  /** The ongoing and prepared transactions, including changes that are not replicated yet. */
  *openTransactions(): Iterable<TransactionView> {
    for (const shard of this.#shards.active()) yield* shard.openTransactions
  }

  /**
   * Runs the operation on the id's shard. Its `transition` gets the id's stored state, or undefined for an unknown id. If it returns
   * `respond`, the shard stores `next`, and this resolves to that state. It may instead ask to be run again, with a new producer id or once
   * markers are written. A shard whose epoch is below `minCoordinatorEpoch` has been deposed, and refuses.
   */
  async #apply(operation: TransactionOperation, minCoordinatorEpoch = 0): Promise<TransactionMetadata> {
    const holdUntilMs = this.#waitDeadlineMs()
    await this.#shards.waitWhileLoading(operation.transactionalId, REQUEST_WAIT_MAX_MS)
    const shard = this.#shards.forKey(operation.transactionalId)
    if (shard.coordinatorEpoch < minCoordinatorEpoch) throw new VltavaError('NOT_COORDINATOR')
    return await shard.apply(operation, holdUntilMs)
  }

  #partitionsOperation(
    request: AddPartitionsRequest<TopicPartition>,
    transition: typeof addPartitions,
  ): TransactionOperation {
    const named = { ...request, partitions: request.partitions.map((each) => this.#withTopicName(each)) }
    return {
      transactionalId: request.transactionalId,
      transition: (stored, ctx) => transition(stored, named, ctx),
      // If the transaction has the partitions already, nothing is written. It does no harm if a deposed coordinator confirms that.
      maySkipWrite: true,
    }
  }

  /** A partition must be in this broker's metadata when it is added, so that its later absence means that it was deleted. */
  #withTopicName({ topicId, partition }: TopicPartition): TransactionPartition {
    const topic = this.#context.registry.appliedImage.topics.get(topicId)
    if (topic?.partitions[partition] === undefined) throw new VltavaError('UNKNOWN_TOPIC_ID')
    if (topic.name === TRANSACTIONS_TOPIC)
      throw new VltavaError('INVALID_TOPIC', `A transaction cannot write to ${TRANSACTIONS_TOPIC}.`)
    return { topic: topic.name, topicId: topic.topicId, partition }
  }

  #waitDeadlineMs(): number {
    return this.#context.environment.clock.monotonicMs() + REQUEST_WAIT_MAX_MS
  }

  /** Deletes idle ids, unless the wall clock is untrusted and may have jumped forward. */
  async #expireIds(run: TaskRun): Promise<void> {
    const { wallMs, isTrusted } = await this.#context.clockCheck.now()
    if (!isTrusted) return run.skip()
    // Time that a test has skipped must not end the session of an idle producer.
    const nowMs = wallMs - skippedMs(this.#context.environment.clock)
    for (const shard of this.#shards.active()) shard.expireIds(nowMs)
  }
}

function notFoundError(transactionalId: string): VltavaError {
  return new VltavaError(
    'TRANSACTIONAL_ID_NOT_FOUND',
    `There is no transactional id ${JSON.stringify(transactionalId)}.`,
  )
}
