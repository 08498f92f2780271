// A timer is a record that waits in the timer topic until it is due, and is then published to its target topic in a transaction. This pool
// has the transactional ids, called publishers, of one partition of the timer topic. There are several, because an id cannot begin a
// transaction until every partition of its last one has the marker, and one unavailable target topic must not stop the others.
//
// No id needs to be fenced for safety: a transaction writes to its targets only after its tombstones in the timer topic are replicated. A
// deposed leader never gets that far.
//
// A publisher is initializing, idle or taken. `reset` initializes it, after which it is idle, and `take` hands it out. `release` makes it
// idle again, as does a prompt `commit`; a slow or failed transaction leads back to `reset`.

import type { TaskScope } from '../../base/async/task-scope.ts'
import type { Backoff } from '../../base/pacing.ts'
import type { RequestOf, ResponseOf } from '../../formats/protocol/api.ts'
import { endTransaction, initTransactions, SLOW_END_MS } from '../../formats/protocol/transactions.ts'
import { VltavaError } from '../../model/errors.ts'
import type { PartitionIndex } from '../../model/ids.ts'
import { TIMER_PUBLISHERS_MAX } from '../../model/limits.ts'
import { TIMER_TRANSACTIONAL_ID_PREFIX } from '../../model/timers.ts'
import type { TransactionalProducerIdentity } from '../../model/transactions.ts'
import { TRANSACTION_COORDINATOR_TOPIC } from '../cluster/coordinator-topic.ts'
import type { TimerContext } from './timer-context.ts'

/**
 * Longer than a transaction waits for a target topic. It matters only if a leader dies and its successor does not know of the transaction.
 */
const TRANSACTION_TIMEOUT_MS = 60_000
/** Above the time for which a coordinator holds a request and waits for its write. */
const REQUEST_TIMEOUT_MS = 8_000
/** If an id is not ready after this long, another one is initialized as well. That one probably has another coordinator. */
const INIT_PATIENCE_MS = 500
const BACKOFF: Backoff = { baseMs: 50, maxMs: 1_000 }

export interface Publisher extends TransactionalProducerIdentity {
  readonly number: number
}

export class PublisherPool {
  /** Why the last initialization failed; null after one that succeeded. */
  lastError: VltavaError | null = null
  readonly #context: TimerContext
  readonly #partition: PartitionIndex
  readonly #onIdle: () => void
  readonly #idle: Publisher[] = []
  /** The numbers that are idle, in use or being initialized. */
  readonly #known = new Set<number>()
  readonly #initializing = new Set<number>()
  readonly #tasks: TaskScope
  #grownAtMs = Number.NEGATIVE_INFINITY

  constructor(context: TimerContext, partition: PartitionIndex, onIdle: () => void) {
    this.#context = context
    this.#partition = partition
    this.#onIdle = onIdle
    this.#tasks = context.tasks.child()
  }

  /** Starts to initialize another id if none is idle, as far as the limit allows. Returns whether `take` would return a publisher. */
  prepare(): boolean {
    if (this.#idle.length > 0) return true
    const nowMs = this.#context.environment.clock.monotonicMs()
    if (this.#known.size >= TIMER_PUBLISHERS_MAX || nowMs < this.#grownAtMs + INIT_PATIENCE_MS) return false
    this.#grownAtMs = nowMs
    let number = 0
    while (this.#known.has(number)) number++
    this.reset(number)
    return false
  }

  /** Give it back with `release`, `commit` or `reset`. */
  take(): Publisher | null {
    return this.prepare() ? this.#idle.pop()! : null
  }

  /** For a publisher that has not begun a transaction. */
  release(publisher: Publisher): void {
    this.#idle.push(publisher)
    this.#onIdle()
  }

  /**
   * Commits the publisher's transaction, and gives the publisher back. A coordinator waits only a limited time for the markers before it
   * responds. So after a slow response they may not be written yet, and the id is reset, which waits for them. If this throws, the outcome
   * is unknown, and the caller must reset the publisher.
   */
  async commit(publisher: Publisher): Promise<void> {
    const { clock } = this.#context.environment
    const { transactionalId, producerId, producerEpoch, number } = publisher
    const startedAtMs = clock.monotonicMs()
    const body = await this.#request(endTransaction, {
      transactionalId,
      producerId,
      producerEpoch,
      commit: true,
    })
    if (clock.monotonicMs() - startedAtMs >= SLOW_END_MS) this.reset(number)
    else this.release({ ...publisher, ...body })
  }

  /** Aborts the id's transaction unless it has committed. The id becomes idle once all markers are written. */
  reset(number: number): void {
    this.#known.add(number)
    this.#initializing.add(number)
    const onFailure = (error: VltavaError): void => {
      this.lastError = error
    }
    this.#tasks.spawn(
      { name: 'timer-publisher-init', onError: { retry: VltavaError, backoff: BACKOFF, onFailure } },
      () => this.#initialize(number),
    )
  }

  isResetting(number: number): boolean {
    return this.#initializing.has(number)
  }

  /** Call when a coordinator may have changed. */
  retryNow(): void {
    this.#tasks.wake()
  }

  async #initialize(number: number): Promise<void> {
    const transactionalId = `${TIMER_TRANSACTIONAL_ID_PREFIX}${this.#partition}-${number}`
    const transactionTimeoutMs = Math.min(
      TRANSACTION_TIMEOUT_MS,
      this.#context.settings.transactions.timeoutMaxMs,
    )
    // `current: null` takes the id from whoever has it. `automatic` would mark it as generated for one process, to expire sooner.
    const request = { transactionalId, transactionTimeoutMs, current: null, automatic: false }
    // The lookup creates `__transaction_state` if the cluster does not have it yet.
    await this.#context.transactions.find(transactionalId, { create: true })
    if (this.#tasks.isStopped) return
    const body = await this.#request(initTransactions, request)
    this.lastError = null
    this.#initializing.delete(number)
    this.#grownAtMs = Number.NEGATIVE_INFINITY
    this.release({ transactionalId, number, ...body })
  }

  async #request<A extends typeof initTransactions | typeof endTransaction>(
    api: A,
    body: RequestOf<A> & { readonly transactionalId: string },
  ): Promise<ResponseOf<A>> {
    const target = { topic: TRANSACTION_COORDINATOR_TOPIC, key: body.transactionalId }
    // An adaptive timeout grows while the coordinator's broker is slow to respond to this API.
    const timeout = { timeoutMs: REQUEST_TIMEOUT_MS, isAdaptive: true }
    return (await this.#context.peers.toCoordinator(target, api, body, timeout)).body
  }
}
