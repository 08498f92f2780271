// Runs the transactions of a client, a worker or a replay of dead letters. A transactional id serves one transaction at a time, so each
// transaction borrows a producer with an id from a lender, and gives it back at its end. An explicit id, which the application has named,
// has a lender of its own. One further lender has the automatic ids, which the client generates.
// Only the pool of a worker or a replay has `writeTimeoutMs` in its context. That is its default timeout, and also shows that its
// transactions run no application code.

import { AdaptiveTimeout } from '../../base/async/deadlines.ts'
import { ChangeNotifier } from '../../base/async/waiting.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import { EXPLICIT_TRANSACTIONAL_IDS_MAX } from '../../model/limits.ts'
import { abortedError } from '../common/abort.ts'
import { requireOwnRequest } from '../common/environment.ts'
import { closedError, showValue } from '../common/options.ts'
import { OpenTransaction, type TransactionListener } from './open-transaction.ts'
import { ProducerLender } from './producer-lender.ts'
import {
  type ResolvedTransactionOptions,
  resolveTransactionOptions,
  type TransactionOptions,
} from './transaction.ts'
import type { TransactionalProducer, TransactionContext } from './transactional-producer.ts'

/** How often the producers of idle ids are freed. A transaction triggers it, so that no timer keeps the process alive. */
const SWEEP_INTERVAL_MS = 60_000
/** How long `close` waits for its aborts. Failing that, the transactions time out. */
const CLOSE_ABORT_TIMEOUT_MS = 2_000

export class TransactionPool {
  readonly #context: TransactionContext
  /** By explicit id; the key null has the automatic ids. */
  readonly #lenders = new Map<string | null, ProducerLender>()
  readonly #running = new Set<OpenTransaction>()
  readonly #changeNotifier: ChangeNotifier
  readonly #stretcher: TimeoutStretcher
  /** Calls that hold an id or wait for one. */
  #borrowerCount = 0
  #nextSweepAtMs = Number.NEGATIVE_INFINITY
  #phase: 'open' | 'draining' | 'closed' = 'open'

  constructor(context: TransactionContext) {
    this.#context = context
    this.#stretcher = new TimeoutStretcher(context)
    this.#changeNotifier = new ChangeNotifier(context.environment.clock)
  }

  get isBusy(): boolean {
    return this.#borrowerCount > 0
  }

  /** Obtains an epoch now instead of at the first write, which fences the previous producer of an explicit id. Throws as `run` does. */
  async prepare(given: TransactionOptions = {}): Promise<void> {
    const options = this.#resolve(given)
    const producer = await this.#borrow(options)
    try {
      this.#checkMayBegin(producer, options)
      // This creates the inner producer that sends the records, and throws if its compression is not supported.
      producer.producerWith(options.producer)
      await producer.begin(options.timeoutMs)
    } catch (thrown) {
      throw toVltavaError(thrown)
    } finally {
      this.#giveBack(producer, options)
    }
  }

  /** See `Client.transaction`. A `timeoutMs` that the caller gives is used as it is. Only the default one grows on a slow cluster. */
  async run<T>(
    callback: (tx: OpenTransaction) => T | PromiseLike<T>,
    given: TransactionOptions = {},
    listener?: TransactionListener,
  ): Promise<T> {
    if (typeof callback !== 'function')
      throw new VltavaError(
        'INVALID_ARGUMENT',
        `transaction: the first argument must be a function, as in transaction(async (tx) => { ... }), got ${showValue(callback)}.`,
      )
    const options = this.#resolve(given)
    if (given.timeoutMs !== undefined) return await this.#run(callback, options, listener)
    return await this.#stretcher.run(options.timeoutMs, (timeoutMs) =>
      this.#run(callback, { ...options, timeoutMs }, listener),
    )
  }

  async #run<T>(
    callback: (tx: OpenTransaction) => T | PromiseLike<T>,
    options: ResolvedTransactionOptions,
    listener: TransactionListener | undefined,
  ): Promise<T> {
    const { signal } = options
    let producer = await this.#borrow(options)
    try {
      this.#checkMayBegin(producer, options)
    } catch (thrown) {
      this.#giveBack(producer, options)
      throw thrown
    }
    // While its id is still unused, the transaction may exchange it for an idle one whose coordinator leads the record's partition.
    const tx = new OpenTransaction(this.#context, producer, options, (record) => {
      producer = this.#lenders.get(options.transactionalId)!.exchangeFor(record, producer, options)
      return producer
    })
    const stopListening =
      signal &&
      this.#context.abortListeners.add(signal, () =>
        tx.interrupt(abortedError(signal, { call: 'transaction' })),
      )
    if (listener !== undefined) tx.addListener(listener)
    this.#running.add(tx)
    const run = (): Promise<T> => tx.run(callback, () => this.#giveBack(producer, options))
    // The scope tells a read that it runs inside this transaction. A pool with `writeTimeoutMs` runs no application code, so needs none.
    const scope =
      this.#context.writeTimeoutMs === undefined ? this.#context.environment.transactionScope : null
    try {
      return await (scope?.run(tx, run) ?? run())
    } finally {
      this.#running.delete(tx)
      stopListening?.()
    }
  }

  /** Refuses new transactions, and aborts those that have not ended within the timeout. Never rejects. */
  async close(timeoutMs: number): Promise<void> {
    const isIdle = (): boolean => !this.isBusy
    if (this.#phase === 'open') this.#phase = 'draining'
    if (this.isBusy && !(await this.#changeNotifier.until(isIdle, timeoutMs))) {
      const error = closedError('client')
      this.#phase = 'closed'
      for (const lender of this.#lenders.values()) lender.failWaiters(error)
      for (const tx of this.#running) tx.interrupt(error)
      await this.#changeNotifier.until(isIdle, CLOSE_ABORT_TIMEOUT_MS)
    }
    for (const lender of this.#lenders.values()) lender.close()
  }

  #resolve(given: TransactionOptions): ResolvedTransactionOptions {
    const { writeTimeoutMs: timeoutMs } = this.#context
    return resolveTransactionOptions(timeoutMs === undefined ? given : { timeoutMs, ...given })
  }

  async #borrow(options: ResolvedTransactionOptions): Promise<TransactionalProducer> {
    const { signal, transactionalId } = options
    if (this.#phase !== 'open') throw closedError('client')
    // In Cloudflare Workers, this throws if the client belongs to another HTTP request. Elsewhere it does nothing.
    requireOwnRequest(this.#context)
    if (signal?.aborted) throw abortedError(signal, { call: 'transaction' })
    this.#sweepIfDue()
    const lender = this.#lenders.get(transactionalId) ?? this.#addLender(transactionalId)
    this.#borrowerCount++
    try {
      return await lender.borrow(options)
    } catch (thrown) {
      this.#endBorrowing()
      throw thrown
    }
  }

  /** Throws if the client was closed, the signal aborted or the id was fenced. Each can have happened during the wait for the id. */
  #checkMayBegin({ fencedError }: TransactionalProducer, { signal }: ResolvedTransactionOptions): void {
    if (this.#phase === 'closed') throw closedError('client')
    if (signal?.aborted) throw abortedError(signal, { call: 'transaction' })
    if (fencedError !== null) throw fencedError
  }

  #giveBack(producer: TransactionalProducer, { transactionalId }: ResolvedTransactionOptions): void {
    this.#lenders.get(transactionalId)!.giveBack(producer)
    this.#endBorrowing()
  }

  #endBorrowing(): void {
    if (--this.#borrowerCount === 0) this.#changeNotifier.notify()
  }

  #addLender(explicitId: string | null): ProducerLender {
    const explicitIdCount = this.#lenders.size - Number(this.#lenders.has(null))
    if (explicitId !== null && explicitIdCount >= EXPLICIT_TRANSACTIONAL_IDS_MAX) {
      const detail = `transaction: a client can use ${EXPLICIT_TRANSACTIONAL_IDS_MAX} values of transactionalId. The id names a producer, not a transaction: reuse it, or leave it out.`
      throw new VltavaError('INVALID_ARGUMENT', detail)
    }
    const lender = new ProducerLender(this.#context, explicitId)
    this.#lenders.set(explicitId, lender)
    return lender
  }

  #sweepIfDue(): void {
    const nowMs = this.#context.environment.clock.monotonicMs()
    if (nowMs < this.#nextSweepAtMs) return
    this.#nextSweepAtMs = nowMs + SWEEP_INTERVAL_MS
    for (const lender of this.#lenders.values()) lender.dropStale()
  }
}

/** A transaction waits for four writes: the markers of the previous transaction, its records, its offsets, and the decision to commit. */
const REQUESTS_PER_TRANSACTION = 4
/**
 * Lengthens the default timeout of transactions on a slow cluster. A transaction needs several replicated writes in a row. On a slow
 * cluster they would outlast a fixed timeout, and so would every retry.
 */
class TimeoutStretcher {
  readonly #context: TransactionContext
  /**
   * null if the transactions run application code. Otherwise one that times out is a sign of a slow cluster, and lengthens the timeout of
   * the next ones.
   */
  readonly #timedOut: AdaptiveTimeout | null
  /** A timeout that the brokers have refused, because it exceeds their `transaction.max.timeout.ms`. */
  #refusedMs = Number.POSITIVE_INFINITY

  constructor(context: TransactionContext) {
    this.#context = context
    this.#timedOut =
      context.writeTimeoutMs === undefined ? null : new AdaptiveTimeout(context.environment.clock)
  }

  /**
   * Runs one transaction. Its timeout is `minMs`, doubled until it covers what the client's recent commits (`commitTimes`) and
   * `#timedOut` suggest. The doubling stops below a timeout that the brokers have refused.
   */
  async run<T>(minMs: number, transact: (timeoutMs: number) => Promise<T>): Promise<T> {
    const { environment, commitTimes } = this.#context
    // `atLeast(0)` is the duration of the longest recent transaction that timed out, with some headroom; 0 if there was none.
    const neededMs = Math.max(
      commitTimes.timeForMs(REQUESTS_PER_TRANSACTION),
      this.#timedOut?.atLeast(0) ?? 0,
    )
    let timeoutMs = minMs
    // In coarse steps, because each new timeout costs a write at the coordinator.
    while (timeoutMs < neededMs && 2 * timeoutMs < this.#refusedMs) timeoutMs *= 2
    const startedAtMs = environment.clock.monotonicMs()
    try {
      return await transact(timeoutMs)
    } catch (cause) {
      if (environment.clock.monotonicMs() - startedAtMs >= timeoutMs) this.#timedOut?.recordSince(startedAtMs)
      if (timeoutMs === minMs || !isTimeoutRefused(cause)) throw cause
      this.#refusedMs = timeoutMs
      const detail = `The cluster is slow, but refuses a transaction timeout of ${timeoutMs} ms. Try again, or raise transaction.max.timeout.ms.`
      throw new VltavaError('TRANSACTION_ABORTED', detail, { retriable: true, cause })
    }
  }
}

function isTimeoutRefused(error: unknown): boolean {
  return (
    error instanceof VltavaError &&
    (error.code === 'INVALID_TRANSACTION_TIMEOUT' || isTimeoutRefused(error.cause))
  )
}
