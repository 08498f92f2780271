// A transactional id serves one transaction at a time, so each transaction borrows a `TransactionalProducer` and gives it back. A lender
// has either one *explicit* id, which the application has named, or a bounded set of *automatic* ids, which the client generates. Callers
// wait in order while all are in use.
//
// A transaction saves two round trips between brokers if its coordinator also leads the partition that it writes to (ADR 106). The hash of
// the transactional id decides which broker coordinates. So the lender also prepares *placed* ids: it tries random automatic ids until one
// hashes to that leader.
import type { Timer } from '../../base/clock.ts'
import { randomId } from '../../base/random.ts'
import { isUint8Array } from '../../base/type-checks.ts'
import { partitionForKey } from '../../formats/record/key-partition.ts'
import { VltavaError } from '../../model/errors.ts'
import type { NodeId } from '../../model/ids.ts'
import { AUTOMATIC_TRANSACTIONAL_IDS_MAX } from '../../model/limits.ts'
import { partitionForCoordinatorKey } from '../../model/topic-name.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import { abortedError } from '../common/abort.ts'
import { TRANSACTIONAL_ID_PREFIX_DEFAULT } from '../common/client-options.ts'
import type { ProducerRecord } from '../common/records.ts'
import type { ResolvedTransactionOptions } from './transaction.ts'
import { TransactionalProducer, type TransactionContext } from './transactional-producer.ts'

/** Once the lender has this many ids, it prepares no more placed ones, because each id costs its coordinator memory. */
const PLACED_IDS_MAX = 16
/** If commits are faster than this, the brokers are so close to each other that a placed id is not worth its cost. */
const PLACEMENT_COMMIT_MIN_MS = 6

/** Placed ids are prepared one at a time. After a failure, the next one waits this long. */
const PLACEMENT_RETRY_MS = 60_000

/**
 * How many random ids are tried. If the broker leads one of the coordinators' 50 partitions, all tries fail less than once in 100 times.
 */
const PLACEMENT_TRIES_MAX = 256

type Waiter = (outcome: TransactionalProducer | VltavaError) => void

export class ProducerLender {
  readonly #context: TransactionContext
  readonly #explicitId: string | null
  readonly #all = new Set<TransactionalProducer>()
  /** Most recently used last. */
  #idle: TransactionalProducer[] = []
  /**
   * Automatic ids that are new or may be *blocked*: their coordinator, or a partition of their last transaction, may be unavailable. They
   * are not in `#all`, so that new ids can take their places.
   */
  readonly #initializing = new Set<TransactionalProducer>()
  readonly #waiters = new Set<Waiter>()
  #lastReturnAtMs = Number.NEGATIVE_INFINITY
  #noPlacementUntilMs = Number.NEGATIVE_INFINITY

  constructor(context: TransactionContext, explicitId: string | null) {
    this.#context = context
    this.#explicitId = explicitId
  }

  /**
   * Prefers an idle producer that can begin without a request, then one that has no epoch yet, then a new id. At the limit of ids, it takes
   * any idle producer, or waits. Rejects with CONCURRENT_TRANSACTIONS, ABORTED or CLOSED.
   */
  borrow(options: ResolvedTransactionOptions): Promise<TransactionalProducer> {
    this.dropStale()
    const setUp = this.#idle.findLastIndex((producer) => producer.isSetUpFor(options))
    if (setUp >= 0) return Promise.resolve(this.#idle.splice(setUp, 1)[0]!)
    const unused = this.#idle.findLastIndex(({ hasEpoch }) => !hasEpoch)
    if (unused >= 0) return Promise.resolve(this.#idle.splice(unused, 1)[0]!)
    if (this.#all.size >= (this.#explicitId === null ? AUTOMATIC_TRANSACTIONAL_IDS_MAX : 1))
      return this.#idle.length > 0 ? Promise.resolve(this.#idle.shift()!) : this.#wait(options)
    return Promise.resolve(this.#add())
  }

  /** Exchanges a borrowed id that is still unused for one whose coordinator leads the record's partition, if one is idle. */
  exchangeFor(
    record: ProducerRecord,
    borrowed: TransactionalProducer,
    options: ResolvedTransactionOptions,
  ): TransactionalProducer {
    if (this.#explicitId !== null || (borrowed.shortestCommitMs ?? 0) < PLACEMENT_COMMIT_MIN_MS)
      return borrowed
    const leader = leaderOfRecord(this.#context, record)
    if (leader === null || leader === borrowed.coordinator.brokerId) return borrowed
    const index = this.#idle.findLastIndex(
      (one) => one.coordinator.brokerId === leader && one.isSetUpFor(options),
    )
    if (index < 0) {
      this.#prepareIdAt(leader, borrowed, options)
      return borrowed
    }
    const placed = this.#idle.splice(index, 1)[0]!
    this.giveBack(borrowed)
    return placed
  }

  /** Prepares a placed id in the background, so that no transaction waits or fails for an id that it does not need. */
  #prepareIdAt(
    brokerId: NodeId,
    { coordinator }: TransactionalProducer,
    { timeoutMs }: ResolvedTransactionOptions,
  ): void {
    const nowMs = this.#context.environment.clock.monotonicMs()
    if (this.#all.size >= PLACED_IDS_MAX || nowMs < this.#noPlacementUntilMs) return
    const id = this.#generateIdAt(brokerId, coordinator.partitionLeaders)
    if (id === null) return
    this.#noPlacementUntilMs = nowMs + PLACEMENT_RETRY_MS
    const producer = new TransactionalProducer(this.#context, id, true)
    const initialized = producer.begin(timeoutMs).then(() => {
      this.#noPlacementUntilMs = nowMs
    })
    this.#addWhenReady(producer, initialized)
  }

  giveBack(producer: TransactionalProducer): void {
    const [next] = this.#waiters
    this.#lastReturnAtMs = this.#context.environment.clock.monotonicMs()
    if (this.#explicitId === null && producer.mayBeBlocked) {
      this.#setAside(producer)
      next?.(this.#add())
    } else if (next === undefined) this.#idle.push(producer)
    else next(producer)
  }

  /**
   * Frees the producers that have been idle for long, and drops their ids if they are automatic. An explicit id keeps its epoch: starting
   * afresh would take the id back from a producer that has fenced this one.
   */
  dropStale(): void {
    this.#idle = this.#idle.filter((producer) => {
      if (!producer.isStale) return true
      producer.suspend()
      if (this.#explicitId !== null) return true
      this.#all.delete(producer)
      return false
    })
  }

  failWaiters(error: VltavaError): void {
    for (const waiter of this.#waiters) waiter(error)
  }

  close(): void {
    for (const producer of [...this.#all, ...this.#initializing]) producer.close()
  }

  #add(): TransactionalProducer {
    const id = this.#explicitId
    const created = new TransactionalProducer(this.#context, id ?? this.#generateId(), id === null)
    this.#all.add(created)
    return created
  }

  #generateId(): string {
    const { settings, environment, label } = this.#context
    const { transactionalIdPrefix = TRANSACTIONAL_ID_PREFIX_DEFAULT } = settings
    const suffix = randomId(environment.random, 12)
    return `${transactionalIdPrefix}${label === undefined ? '' : `${label}-`}${suffix}`
  }

  #generateIdAt(brokerId: NodeId, partitionLeaders: readonly (NodeId | null)[]): string | null {
    if (!partitionLeaders.includes(brokerId)) return null
    for (let i = 0; i < PLACEMENT_TRIES_MAX; i++) {
      const id = this.#generateId()
      if (partitionLeaders[partitionForCoordinatorKey(id, partitionLeaders.length)] === brokerId) return id
    }
    return null
  }

  /**
   * Takes an automatic id that may be blocked out of use, until it has recovered. It is also safe to drop the id: its coordinator completes
   * or times out its transaction, and then expires it.
   */
  #setAside(producer: TransactionalProducer): void {
    const mayRecover = producer.wasInitialized && this.#initializing.size < AUTOMATIC_TRANSACTIONAL_IDS_MAX
    this.#all.delete(producer)
    if (mayRecover) this.#addWhenReady(producer, producer.recover())
    else producer.suspend()
  }

  #addWhenReady(producer: TransactionalProducer, ready: Promise<void>): void {
    this.#initializing.add(producer)
    const finish = (isUsable: boolean): void => {
      this.#initializing.delete(producer)
      if (isUsable && this.#all.size < AUTOMATIC_TRANSACTIONAL_IDS_MAX) {
        this.#all.add(producer)
        this.giveBack(producer)
      } else producer.suspend()
    }
    ready.then(
      () => finish(true),
      () => finish(false),
    )
  }

  /**
   * Waits for a producer. The wait times out only if no producer at all is given back for `maxWaitMs`, because a long queue is fine while
   * it moves. If it stands still, a nested transaction may be waiting for the transaction around it.
   */
  #wait({ maxWaitMs, signal }: ResolvedTransactionOptions): Promise<TransactionalProducer> {
    const { environment, abortListeners } = this.#context
    const { clock } = environment
    return new Promise((resolve, reject) => {
      const waiter: Waiter = (outcome) => {
        this.#waiters.delete(waiter)
        timer.cancel()
        stopListening?.()
        if (outcome instanceof VltavaError) reject(outcome)
        else resolve(outcome)
      }
      const checkProgress = (): void => {
        const remainingMs = Math.ceil(this.#lastReturnAtMs + maxWaitMs - clock.monotonicMs())
        if (remainingMs > 0) timer = clock.setTimer(remainingMs, checkProgress)
        else waiter(this.#busyError(maxWaitMs))
      }
      let timer: Timer = clock.setTimer(maxWaitMs, checkProgress)
      const stopListening =
        signal && abortListeners.add(signal, () => waiter(abortedError(signal, { call: 'transaction' })))
      this.#waiters.add(waiter)
    })
  }

  #busyError(maxWaitMs: number): VltavaError {
    const busy =
      this.#explicitId === null
        ? `all ${AUTOMATIC_TRANSACTIONAL_IDS_MAX} automatic transactional ids`
        : `the transactional id "${this.#explicitId}"`
    const detail = `transaction: ${busy} stayed in use for ${maxWaitMs} ms. If this call is nested in another transaction, use that one's tx instead; otherwise raise maxWaitMs.`
    return new VltavaError('CONCURRENT_TRANSACTIONS', detail)
  }
}

/** The leader of the record's partition; null unless the cached metadata and the record determine it. The record is not validated yet. */
function leaderOfRecord({ metadata, environment }: ClientContext, record: ProducerRecord): NodeId | null {
  const partitions = metadata.view.topic(record?.topic)?.partitions ?? []
  if (partitions.length <= 1) return partitions[0]?.leader ?? null
  const key = typeof record.key === 'string' ? environment.cpu.encodeUtf8(record.key) : record.key
  const index = record.partition ?? (isUint8Array(key) ? partitionForKey(key, partitions.length) : -1)
  return partitions[index]?.leader ?? null
}
