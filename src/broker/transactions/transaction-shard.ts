// A shard of the transaction coordinator: the transactional ids of one partition of __transaction_state, in memory for one leader epoch. It
// passes each request to the pure state machine, and stores the result. It also has the markers of each stored commit or abort sent, and
// aborts the transactions that time out.
//
// A transaction is *prepared* once its commit or abort is decided. Its markers, the batches that end it in each of its partitions, are sent
// after that decision is replicated.
import { InterruptibleSleep } from '../../base/async/interruptible-sleep.ts'
import { WakeTimer } from '../../base/async/wake-timer.ts'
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
  type Transition,
  type TransitionContext,
} from '../../core/transactions/transactional-id.ts'
import { VltavaError } from '../../model/errors.ts'
import { TRANSACTION_COORDINATOR_TOPIC } from '../cluster/coordinator-topic.ts'
import type { BrokerEnvironment, TransactionSettings } from '../common/broker-environment.ts'
import { LatestValueReplay } from '../coordinator-runtime/latest-value-replay.ts'
import type { ShardLoader } from '../coordinator-runtime/shard-loader.ts'
import { ShardWriter } from '../coordinator-runtime/shard-writer.ts'
import type { MarkerGate } from './marker-gate.ts'
import type { MarkerSender } from './marker-sender.ts'
import type { TransactionMemory } from './transaction-memory.ts'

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

export interface TransactionShardOptions {
  readonly environment: BrokerEnvironment
  readonly settings: TransactionSettings
  readonly loader: ShardLoader
  readonly markers: Pick<MarkerSender, 'send'>
  /** Holds back the markers of new decisions during a cut, so that the cut splits no transaction. */
  readonly gate: Pick<MarkerGate, 'enter' | 'awaits' | 'leave'>
  readonly memory: TransactionMemory
  readonly counts: TransactionCounts
  readonly allocateProducerId: () => Promise<number>
  /** Producer ids below this one are from before a forced recovery, and get no further epoch. Default 0. */
  readonly firstProducerId?: () => number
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
  readonly #options: TransactionShardOptions
  readonly #writer: ShardWriter<TransactionRecord>
  readonly #transactions = new Map<string, TransactionMetadata>()
  readonly #openTransactions = new Map<string, TransactionMetadata>()
  /** For each prepared transaction, the requests that wait for its markers. They resume in arrival order. */
  readonly #markerWaiters = new Map<string, InterruptibleSleep>()
  readonly #timeouts = new TransactionTimeouts()
  readonly #timeoutTimer: WakeTimer

  constructor(options: TransactionShardOptions) {
    const { environment, settings, loader } = options
    const { clock } = environment
    this.#options = options
    this.#writer = new ShardWriter({
      environment,
      topic: TRANSACTION_COORDINATOR_TOPIC,
      tasks: loader.tasks,
      role: loader.role,
      commitTimeoutMs: settings.commitTimeoutMs,
      encode: encodeTransactionRecord,
    })
    // Process pending I/O first: after an event loop stall, commits are still unread.
    this.#timeoutTimer = new WakeTimer(clock, () => clock.afterPendingIo(() => this.#checkTimeouts()))
    loader.tasks.listenToSkips({
      activity: () => (this.#markerWaiters.size > 0 ? { what: 'a transaction is ending' } : null),
    })
  }

  get coordinatorEpoch(): number {
    return this.#options.loader.role.leaderEpoch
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
    return this.#options.loader.load(newReplay, () => {
      for (const metadata of loaded.values()) this.#carryOutIfPrepared(this.#remember(metadata))
    })
  }

  stop(): void {
    this.#timeoutTimer.cancel()
    for (const waiters of this.#markerWaiters.values()) waiters.stop()
    for (const metadata of this.#transactions.values()) this.#options.memory.replace(metadata, undefined)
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
    const { loader, memory, allocateProducerId } = this.#options
    const { transactionalId } = operation
    if (loader.hasEnded) throw new VltavaError('NOT_COORDINATOR')
    this.#writer.requireWritable()
    const stored = this.#transactions.get(transactionalId)
    const firstProducerId = this.#options.firstProducerId?.() ?? 0
    let transition: Transition
    try {
      transition = operation.transition(stored, { wallMs: this.#wallMs(), newProducerId, firstProducerId })
    } catch (refusal) {
      this.#writer.write(transactionalId, [{ transactionalId, value: stored ?? null }])
      await this.#writer.whenStored(transactionalId)
      throw refusal
    }
    if (transition.kind === 'allocate-producer-id')
      return await this.apply(operation, holdUntilMs, await allocateProducerId())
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
    this.#options.loader.tasks.spawn({ name: 'transactional-id-deletion', onError: 'fatal' }, () =>
      this.#deleteExpiredIds(trustedWallMs),
    )
  }

  async #deleteExpiredIds(trustedWallMs: number): Promise<void> {
    const { loader, memory, settings } = this.#options
    let count = 0
    for (const [transactionalId, metadata] of this.#transactions) {
      if (loader.hasEnded) return
      if (!isExpired(metadata, trustedWallMs, settings.idExpirationMs)) continue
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
    this.#options.memory.replace(this.#transactions.get(transactionalId), metadata)
    this.#transactions.set(transactionalId, metadata)
    if (isOpen(metadata)) this.#openTransactions.set(transactionalId, metadata)
    else this.#openTransactions.delete(transactionalId)
    this.#armTimeout(transactionalId)
    return metadata
  }

  #carryOutIfPrepared(metadata: TransactionMetadata): void {
    const { clock } = this.#options.environment
    if (!isPrepared(metadata) || this.#markerWaiters.has(metadata.transactionalId)) return
    this.#markerWaiters.set(metadata.transactionalId, new InterruptibleSleep(clock))
    this.#options.loader.tasks.spawn({ name: 'transaction-completion', onError: 'fatal' }, () =>
      this.#carryOut(metadata),
    )
  }

  /** Sends the markers of a prepared transaction, and then stores it as complete. */
  async #carryOut(prepared: TransactionMetadata): Promise<void> {
    const { loader, markers, gate, counts } = this.#options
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

  #checkTimeouts(): void {
    const { environment, loader, counts } = this.#options
    if (loader.hasEnded) return
    const nowMs = this.#nowMs()
    for (const [transactionalId, metadata] of this.#openTransactions) {
      if (this.#timeouts.hasTimedOut(metadata, nowMs)) {
        counts.timeouts++
        environment.log.info('transaction-timed-out', { transactionalId, timeoutMs: metadata.timeoutMs })
        this.#store(abortByCoordinator(metadata, this.#wallMs()))
      } else if (this.#timeouts.dueMs(transactionalId) <= nowMs) {
        const value = this.#remember(metadata)
        // Store the transaction's elapsed time for the next coordinator, unless such records would pile up in a writer that cannot append.
        if (!loader.role.stateMachine.isBelowMinIsr) this.#writer.writeLazily([{ transactionalId, value }])
      } else this.#armTimeout(transactionalId)
    }
  }

  #nowMs(): number {
    return this.#options.environment.clock.monotonicMs()
  }

  #wallMs(): number {
    return Math.max(0, Math.floor(this.#options.environment.clock.wallMs()))
  }
}
