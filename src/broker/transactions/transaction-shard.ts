// A shard of the transaction coordinator: the transactional ids of one partition of __transaction_state, in memory for one leader epoch. It
// passes each request to the pure state machine, and stores the result. It also has the markers of each stored commit or abort sent, and
// aborts the transactions that time out.
//
// A transaction is *prepared* once its commit or abort is decided. Its markers, the batches that end it in each of its partitions, are sent
// after that decision is replicated.

import { WakeTimer } from '../../base/async/deadlines.ts'
import { InterruptibleSleep } from '../../base/async/waiting.ts'
import { RateLimitedLog } from '../../base/log.ts'
import {
  decodeTransactionRecord,
  encodeTransactionRecord,
  type TransactionRecord,
} from '../../core/transactions/record-format.ts'
import {
  abortByCoordinator,
  complete,
  isExpired,
  isOpen,
  isPrepared,
  type TransactionMetadata,
  TransactionTimeouts,
  type TransactionView,
  type Transition,
  type TransitionContext,
} from '../../core/transactions/transactional-id.ts'
import { VltavaError } from '../../model/errors.ts'
import { TRANSACTIONAL_IDS_PER_PARTITION_MAX } from '../../model/limits.ts'
import { budgetBytes, MEMORY_BYTES_PER_ITEM, type MemoryUse } from '../../model/memory-budgets.ts'
import { TRANSACTIONS_TOPIC } from '../../model/topic-name.ts'
import type { BrokerEnvironment } from '../common/broker-environment.ts'
import { LatestValueReplay, type ShardLoader } from '../coordinator-runtime/shard-loader.ts'
import { ShardWriter } from '../coordinator-runtime/shard-writer.ts'
import type { FeatureContext } from '../feature/broker-feature.ts'
import type { ProducerIdAllocator } from '../requests/producer-ids.ts'
import type { MarkerGate, MarkerSender } from './marker-sender.ts'

/** Timeouts are rounded up to a multiple of this, which bounds how often the open transactions are scanned. */
const TIMEOUT_GRANULARITY_MS = 50
/** Keeps the tombstones of expired ids from filling the writer's queue. */
const EXPIRED_IDS_PER_WRITE_MAX = 1_000

export interface TransactionCounts {
  commits: number
  /** Includes the timeouts. */
  aborts: number
  timeouts: number
}

/** What all shards of a broker share. */
export interface TransactionContext extends FeatureContext {
  readonly producerIds: ProducerIdAllocator
  readonly markers: MarkerSender
  /**
   * Holds back the markers of new decisions while the end offsets of a backup or a standby are taken, so that those split no transaction.
   */
  readonly gate: MarkerGate
  readonly memory: TransactionMemory
  readonly counts: TransactionCounts
}

export interface TransactionOperation {
  readonly transactionalId: string
  readonly transition: (stored: TransactionMetadata | undefined, ctx: TransitionContext) => Transition
  /**
   * Normally even a success that changes nothing waits for a write, which proves that this broker is still the coordinator. This flag skips
   * that write, for an operation whose success does no harm if a deposed coordinator reports it, such as adding partitions that the
   * transaction has already.
   */
  readonly maySkipWrite?: boolean
}

export class TransactionShard {
  readonly #context: TransactionContext
  /** Replays the partition's log into this shard. Its `hasEnded` says that the leadership is over. */
  readonly #loader: ShardLoader
  /**
   * Appends the records. `whenStored(id)` waits until the id's writes so far are committed (null: those of all ids), and throws on a
   * timeout or when the leadership ends. `whenCommitted(id)` has no timeout, and resolves to false when the leadership ends. Neither waits
   * for the records of `writeLazily`, which share the next append or follow after a short delay.
   */
  readonly #writer: ShardWriter<TransactionRecord>
  readonly #transactions = new Map<string, TransactionMetadata>()
  readonly #openTransactions = new Map<string, TransactionMetadata>()
  /** For each prepared transaction, the requests that wait for its markers. They resume in arrival order. */
  readonly #markerWaiters = new Map<string, InterruptibleSleep>()
  /**
   * Times the ongoing transactions. `track` returns a state with its current elapsed time. `dueMs` is when a transaction times out or, if
   * that comes first, when its elapsed time should be stored again.
   */
  readonly #timeouts = new TransactionTimeouts()
  readonly #timeoutTimer: WakeTimer

  constructor(context: TransactionContext, loader: ShardLoader) {
    const { clock } = context.environment
    this.#context = context
    this.#loader = loader
    this.#writer = new ShardWriter(
      loader,
      context.settings.transactions.commitTimeoutMs,
      encodeTransactionRecord,
    )
    // Process pending I/O first: after an event loop stall, commits are still unread.
    this.#timeoutTimer = new WakeTimer(clock, () => clock.afterPendingIo(() => this.#checkTimeouts()))
    // A test cluster can skip time instead of waiting. This makes it wait for the markers first, and does nothing in production.
    loader.tasks.listenToSkips({
      activity: () => (this.#markerWaiters.size > 0 ? { what: 'a transaction is ending' } : null),
    })
  }

  get coordinatorEpoch(): number {
    return this.#loader.role.leaderEpoch
  }

  get idCount(): number {
    return this.#transactions.size
  }

  /** Includes changes that are not replicated yet. */
  get openTransactions(): Iterable<TransactionMetadata> {
    return this.#openTransactions.values()
  }

  load(): Promise<void> {
    const loaded = new Map<string, TransactionMetadata>()
    const newReplay = (): LatestValueReplay => {
      loaded.clear()
      return new LatestValueReplay((bytes) => {
        const record = decodeTransactionRecord(bytes)
        if (record?.value) loaded.set(record.transactionalId, record.value)
        else if (record !== null) loaded.delete(record.transactionalId)
      })
    }
    return this.#loader.load(newReplay, () => {
      for (const metadata of loaded.values()) this.#carryOutIfPrepared(this.#remember(metadata))
    })
  }

  stop(): void {
    this.#timeoutTimer.cancel()
    for (const waiters of this.#markerWaiters.values()) waiters.stop()
    for (const metadata of this.#transactions.values()) this.#context.memory.replace(metadata, undefined)
  }

  /**
   * Runs an operation, and resolves to the new state once it is replicated. The state machine can ask for a new producer id first, or for a
   * wait until the previous transaction has its markers; the operation is then repeated. A refusal or a repeated response also waits for a
   * write, which proves that this broker is still the coordinator. A deposed one could deny a commit that its successor has stored (TX-13).
   * @param holdUntilMs until when the request may wait for the markers of the previous transaction
   */
  async apply(
    operation: TransactionOperation,
    holdUntilMs: number,
    newProducerId: number | null = null,
  ): Promise<TransactionMetadata> {
    const { memory, newestImage, producerIds } = this.#context
    const { transactionalId } = operation
    if (this.#loader.hasEnded) throw new VltavaError('NOT_COORDINATOR')
    this.#writer.requireWritable()
    const stored = this.#transactions.get(transactionalId)
    // A forced recovery may have lost the later epochs of the producer ids below this one, so those ids get no further epoch.
    const firstProducerId = newestImage().recovery?.firstProducerId ?? 0
    let transition: Transition
    try {
      transition = operation.transition(stored, { wallMs: this.#wallMs(), newProducerId, firstProducerId })
    } catch (refusal) {
      this.#writer.write(transactionalId, [{ transactionalId, value: stored ?? null }])
      await this.#writer.whenStored(transactionalId)
      throw refusal
    }
    if (transition.kind === 'allocate-producer-id')
      return await this.apply(operation, holdUntilMs, await allocateProducerId(producerIds))
    // The kind is now `respond`, or else the operation must wait for markers.
    const { kind, next } = transition
    memory.admit(stored, next, this.idCount)
    if (next !== stored || (kind === 'respond' && !operation.maySkipWrite)) this.#store(next)
    if (kind === 'respond') {
      await this.#writer.whenStored(transactionalId)
      return next
    }
    if (this.#nowMs() >= holdUntilMs) throw new VltavaError('CONCURRENT_TRANSACTIONS')
    await this.waitForMarkers(transactionalId, holdUntilMs)
    return await this.apply(operation, holdUntilMs, newProducerId)
  }

  /** Resolves when the id has no prepared transaction, when the leadership ends, or at the deadline. */
  async waitForMarkers(transactionalId: string, deadlineMs: number): Promise<void> {
    await this.#markerWaiters.get(transactionalId)?.sleep(Math.ceil(deadlineMs - this.#nowMs()))
  }

  async describe(transactionalId: string): Promise<TransactionMetadata | undefined> {
    const metadata = this.#transactions.get(transactionalId)
    await this.#writer.whenStored(transactionalId)
    return metadata
  }

  async list(): Promise<readonly TransactionMetadata[]> {
    const listed = [...this.#transactions.values()]
    await this.#writer.whenStored(null)
    return listed
  }

  /**
   * Deletes the transactional ids that have expired. It runs in the background, because the ids of other partitions must still expire while
   * this one cannot commit.
   */
  expireIds(trustedWallMs: number): void {
    this.#loader.tasks.spawn({ name: 'transactional-id-deletion', onError: 'fatal' }, () =>
      this.#deleteExpiredIds(trustedWallMs),
    )
  }

  async #deleteExpiredIds(trustedWallMs: number): Promise<void> {
    const { memory, settings } = this.#context
    let count = 0
    for (const [transactionalId, metadata] of this.#transactions) {
      if (this.#loader.hasEnded) return
      if (!isExpired(metadata, trustedWallMs, settings.transactions.idExpirationMs)) continue
      this.#transactions.delete(transactionalId)
      memory.replace(metadata, undefined)
      this.#writer.write(transactionalId, [{ transactionalId, value: null }])
      if (++count % EXPIRED_IDS_PER_WRITE_MAX === 0) await this.#writer.whenCommitted(transactionalId)
    }
  }

  #store(next: TransactionMetadata): void {
    const { transactionalId } = next
    const value = this.#remember(next)
    this.#writer.write(transactionalId, [{ transactionalId, value }])
    this.#carryOutIfPrepared(value)
  }

  #remember(next: TransactionMetadata): TransactionMetadata {
    const { transactionalId } = next
    const metadata = this.#timeouts.track(next, this.#nowMs())
    this.#context.memory.replace(this.#transactions.get(transactionalId), metadata)
    this.#transactions.set(transactionalId, metadata)
    if (isOpen(metadata)) this.#openTransactions.set(transactionalId, metadata)
    else this.#openTransactions.delete(transactionalId)
    this.#armTimeout(transactionalId)
    return metadata
  }

  #carryOutIfPrepared(metadata: TransactionMetadata): void {
    const { clock } = this.#context.environment
    if (!isPrepared(metadata) || this.#markerWaiters.has(metadata.transactionalId)) return
    this.#markerWaiters.set(metadata.transactionalId, new InterruptibleSleep(clock))
    this.#loader.tasks.spawn({ name: 'transaction-completion', onError: 'fatal' }, () =>
      this.#carryOut(metadata),
    )
  }

  /** Sends the markers of a prepared transaction, and then stores it as complete. */
  async #carryOut(prepared: TransactionMetadata): Promise<void> {
    const { markers, gate, counts } = this.#context
    const loader = this.#loader
    const { transactionalId } = prepared
    const whenReleased = gate.enter(prepared)
    if (whenReleased !== null) await whenReleased
    try {
      // Until the decision is committed, a failover can lose it, and the next coordinator can decide otherwise.
      if (!(await this.#writer.whenCommitted(transactionalId))) return
      await markers.send(prepared, loader, gate)
    } finally {
      gate.leave(prepared)
    }
    if (loader.hasEnded) return
    counts[prepared.state === 'prepare-commit' ? 'commits' : 'aborts']++
    const value = this.#remember(complete(this.#transactions.get(transactionalId)!, this.#wallMs()))
    // Nobody waits for this record. If a failover loses it, the later record that starts the next transaction is lost too. The new
    // coordinator then sends the markers again, and they find no newer transaction to end.
    this.#writer.writeLazily([{ transactionalId, value }])
    this.#markerWaiters.get(transactionalId)!.wake()
    this.#markerWaiters.delete(transactionalId)
  }

  #armTimeout(transactionalId: string): void {
    this.#timeoutTimer.arm(
      Math.ceil(this.#timeouts.dueMs(transactionalId) / TIMEOUT_GRANULARITY_MS) * TIMEOUT_GRANULARITY_MS,
    )
  }

  /** Aborts each open transaction that has timed out. For one that is due without having timed out, it notes the elapsed time. */
  #checkTimeouts(): void {
    const { environment, counts } = this.#context
    if (this.#loader.hasEnded) return
    const nowMs = this.#nowMs()
    for (const [transactionalId, metadata] of this.#openTransactions) {
      if (this.#timeouts.hasTimedOut(metadata, nowMs)) {
        counts.timeouts++
        environment.log.info('transaction-timed-out', { transactionalId, timeoutMs: metadata.timeoutMs })
        this.#store(abortByCoordinator(metadata, this.#wallMs()))
      } else if (this.#timeouts.dueMs(transactionalId) <= nowMs) {
        const value = this.#remember(metadata)
        // Store the transaction's elapsed time for the next coordinator, unless such records would pile up in a writer that cannot append.
        if (!this.#loader.role.stateMachine.isBelowMinIsr)
          this.#writer.writeLazily([{ transactionalId, value }])
      } else this.#armTimeout(transactionalId)
    }
  }

  #nowMs(): number {
    return this.#context.environment.clock.monotonicMs()
  }

  #wallMs(): number {
    return Math.max(0, Math.floor(this.#context.environment.clock.wallMs()))
  }
}

async function allocateProducerId(producerIds: ProducerIdAllocator): Promise<number> {
  try {
    return (await producerIds.handle()).producerId
  } catch (error) {
    if (!(error instanceof VltavaError)) throw error
    throw new VltavaError(
      'COORDINATOR_NOT_AVAILABLE',
      `The coordinator got no producer id from the controller: ${error.message}`,
    )
  }
}

/** Existing producers may add partitions up to this multiple of the budget, so that abandoned ids cannot stop them. */
const EXISTING_IDS_BUDGET_FACTOR = 2

/**
 * Limits the memory that the transaction coordinator uses for transactional ids. It only rejects growth: stored ids always load, and an
 * open transaction can always end.
 */
export class TransactionMemory implements MemoryUse {
  readonly limitBytes: number
  usedBytes = 0
  readonly #warnings: RateLimitedLog

  constructor(environment: BrokerEnvironment) {
    this.limitBytes = budgetBytes('transactions', environment.process.memoryMaxBytes)
    this.#warnings = new RateLimitedLog(environment)
  }

  /**
   * Checks that a change of a transactional id fits into the budget. `before` is undefined for a new id.
   * @throws VltavaError POLICY_VIOLATION
   */
  admit(before: TransactionView | undefined, after: TransactionView, idsInShard: number): void {
    const remedy = 'Reuse transactional ids, or lower transactional.id.expiration.ms'
    if (before !== undefined) {
      if (
        after.partitions.length > before.partitions.length &&
        this.usedBytes >= EXISTING_IDS_BUDGET_FACTOR * this.limitBytes
      )
        throw this.#exhaustedError(
          'The coordinator has too many open transactions for its memory. Commit sooner, or give the brokers more memory.',
        )
    } else if (this.usedBytes >= this.limitBytes) {
      throw this.#exhaustedError(
        `The coordinator's transactional ids use up its memory budget of ${this.limitBytes} bytes. ${remedy}, or give the brokers more memory.`,
      )
    } else if (idsInShard >= TRANSACTIONAL_IDS_PER_PARTITION_MAX) {
      throw this.#exhaustedError(
        `A partition of ${TRANSACTIONS_TOPIC} has ${idsInShard} transactional ids, the most allowed. ${remedy}.`,
      )
    }
  }

  replace(before: TransactionView | undefined, after: TransactionView | undefined): void {
    this.usedBytes += sizeBytes(after) - sizeBytes(before)
  }

  /** Logs the reason too, because Kafka's responses have no error message field. */
  #exhaustedError(reason: string): VltavaError {
    this.#warnings.warn('memory-budget-exhausted', { budget: 'transactions', reason }, 'transactions')
    return new VltavaError('POLICY_VIOLATION', reason)
  }
}

function sizeBytes(transaction: TransactionView | undefined): number {
  if (transaction === undefined) return 0
  const { transactionalId, transactionPartition } = MEMORY_BYTES_PER_ITEM
  return (
    transactionalId +
    2 * transaction.transactionalId.length +
    transactionPartition * transaction.partitions.length
  )
}
