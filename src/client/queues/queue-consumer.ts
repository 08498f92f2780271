// One member of a queue (a share group), which calls a handler for raw records. A leader *locks* each record for the member that fetches
// it, until the member acknowledges it or the lock expires. This class owns the startup, the loop, the health and the shutdown of:
// - QueueMembership: the heartbeats at the coordinator.
// - QueuePartitions: which broker leads which partitions.
// - ShareFetcher: the fetches, and a ShareSession at each leader, which renews locks and sends acknowledgements.
// - HandlerPool: the running handlers.
//
// A record whose earlier worker was lost may have crashed that process. So a client's workers take turns, through the `LastAttemptGate`, to
// acquire such records for their last attempt.

import { deferred } from '../../base/async/promises.ts'
import { ChangeNotifier } from '../../base/async/waiting.ts'
import { type SkipListener, type Timer, timeSkipsOf } from '../../base/clock.ts'
import { messageWithCauses } from '../../base/errors.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import type { RetryState } from '../cluster/retry.ts'
import { WorkLoop } from '../cluster/work-loop.ts'
import { closedError } from '../common/options.ts'
import { describeThrown } from '../groups/dead-letter-producer.ts'
import type { Stall } from '../groups/group-options.ts'
import { prepareWorker } from '../groups/outages.ts'
import { HandlerPool } from './handler-pool.ts'
import type { LastAttemptGate } from './last-attempt-gate.ts'
import type { QueueConsumerOptions, QueueContext, QueueProblem, QueueTerms, Wait } from './queue-context.ts'
import { QueueMembership } from './queue-membership.ts'
import { QueuePartitions } from './queue-partitions.ts'
import { ShareFetcher } from './share-fetcher.ts'

/** How long `close` waits for the confirmation of acknowledgements. */
const CONFIRMATION_WAIT_MS = 10_000

/** A problem that lasts this long is no ordinary failover. It is then reported at this interval. */
const STALLED_AFTER_MS = 10_000

/** A queue worker's status, for health checks and monitoring. */
export interface QueueWorkerHealth {
  /** The worker is open and has had no fatal error. */
  readonly live: boolean
  /** Live and not stalled. Stays true when there are no records, and while records only wait for running handlers. */
  readonly progressing: boolean
  /** What has been failing, or has kept waiting records from the worker, for 10 seconds; otherwise null. */
  readonly stalled: Stall | null
  /** The member id in the group. */
  readonly memberId: string
  /** The handlers that are running. */
  readonly runningRecords: number
  /** How long the oldest running handler has run; 0 if none is running. */
  readonly longestRunningMs: number
  /** Finished records whose acknowledgement the broker has not confirmed yet. */
  readonly unconfirmedRecords: number
  /** The worker's fatal error, or else the cause of its stall, or else an error that persists. */
  readonly lastError: VltavaError | null
}

export class QueueConsumer {
  /** Resolves when the consumer has closed, with its fatal error if it had one. */
  readonly closed: Promise<VltavaError | null>
  readonly #context: QueueContext
  readonly #loop: WorkLoop
  readonly #membership: QueueMembership
  readonly #partitions: QueuePartitions
  readonly #pool: HandlerPool
  readonly #fetcher: ShareFetcher
  readonly #changes: ChangeNotifier
  readonly #createdAtMs: number
  readonly #closing = new AbortController()
  readonly #closed = deferred<VltavaError | null>()
  readonly #skipListening: Timer | undefined
  #removeAbortListener: (() => void) | null = null
  #isPrepared = false
  /** The result of the first `prepare` that has succeeded. */
  #terms: QueueTerms | null = null
  #prepareRetryState: RetryState | null = null
  #fatalError: VltavaError | null = null
  /** When running handlers are abandoned; Infinity until the consumer closes. */
  #shutdownDeadlineMs = Number.POSITIVE_INFINITY
  #stallCheckAtMs: number

  constructor(client: ClientContext, options: QueueConsumerOptions, gate: LastAttemptGate) {
    const { clock, log } = client.environment
    this.closed = this.#closed.promise
    this.#loop = new WorkLoop(client, {
      run: (nowMs, metadataUpdated) => this.#run(nowMs, metadataUpdated),
      onDialFailed: (broker, error) => this.#fetcher.dialFailed(broker, error),
    })
    this.#context = {
      client,
      options,
      clock,
      log,
      wake: () => {
        // While the pool starts handlers, a run of the loop would split their acknowledgements and the next fetch into several requests.
        if (!this.#pool.isStarting) this.#loop.wake()
      },
      wakeAt: (dueMs) => this.#loop.wakeAt(dueMs),
      dial: (broker) => this.#loop.dial(broker),
      renewDueLocks: () => this.#fetcher.renewDueLocks(),
      fail: (error) => this.fail(error),
    }
    this.#changes = new ChangeNotifier(clock)
    this.#membership = new QueueMembership(this.#context, (jobs) => this.#fetcher.cancel(jobs))
    this.#partitions = new QueuePartitions(this.#context)
    this.#pool = new HandlerPool(this.#context)
    this.#fetcher = new ShareFetcher(this.#context, this.#membership, this.#partitions, this.#pool, gate)
    this.#createdAtMs = clock.monotonicMs()
    this.#stallCheckAtMs = this.#createdAtMs + STALLED_AFTER_MS
    this.#loop.wakeAt(this.#stallCheckAtMs)
    this.#skipListening = timeSkipsOf(clock)?.listen(this.#skipListener())
    const { signal } = options
    if (signal?.aborted === true) this.#beginClosing()
    else if (signal !== null)
      this.#removeAbortListener = client.abortListeners.add(signal, () => this.#beginClosing())
    this.#start().catch((thrown: unknown) => this.fail(thrown))
  }

  get isClosing(): boolean {
    return this.#closing.signal.aborted
  }

  /** Resolves once the consumer has joined, and the group has a start offset in every partition. */
  async ready(): Promise<void> {
    const { requestTimeoutMs } = this.#context.client.settings
    const isReady = await this.#changes.until(() => {
      if (this.#fatalError === null && this.#partitions.haveAllStarted) return true
      this.#checkOpen()
      return false
    }, requestTimeoutMs)
    if (isReady) return
    const detail = `ready: the worker did not start within ${requestTimeoutMs} ms. It keeps trying.`
    throw this.#problem()?.error ?? new VltavaError('REQUEST_TIMED_OUT', detail)
  }

  health(): QueueWorkerHealth {
    const nowMs = this.#context.clock.monotonicMs()
    const problem = this.#problem()
    const stalled = !this.isClosing && problem !== null && isStall(problem, nowMs) ? toStall(problem) : null
    return {
      live: !this.isClosing,
      progressing: !this.isClosing && stalled === null,
      stalled,
      memberId: this.#membership.member.memberId,
      runningRecords: this.#pool.runningCount,
      longestRunningMs: Math.floor(nowMs - (this.#pool.oldestStartedAtMs ?? nowMs)),
      unconfirmedRecords: this.#fetcher.unconfirmedCount,
      lastError: this.#fatalError ?? problem?.error ?? null,
    }
  }

  get concurrency(): number {
    return this.#pool.concurrency
  }

  setConcurrency(concurrency: number): void {
    this.#checkOpen()
    this.#pool.setConcurrency(concurrency)
    this.#loop.wake()
  }

  setPaused(isPaused: boolean): void {
    this.#checkOpen()
    if (isPaused) this.#pool.pause()
    else this.#pool.resume()
    this.#loop.wake()
  }

  /**
   * Never rejects.
   * @param timeoutMs how long running handlers may take. A repeated call can only shorten that time.
   */
  async close(timeoutMs?: number): Promise<void> {
    this.#beginClosing(timeoutMs)
    await this.closed
  }

  /** For tests that skip time: reports the work that this consumer has in progress, and the topics from which it would take jobs. */
  #skipListener(): SkipListener {
    const { group, topics } = this.#context.options
    return {
      activity: () => {
        if (!this.isClosing && !this.#partitions.haveAllStarted)
          return { what: `a worker has not joined queue ${group}` }
        if (this.#fetcher.unconfirmedCount > 0)
          return { what: `a worker of queue ${group} is acknowledging jobs` }
        const progress = `${this.#membership.member.memberId} ${this.#pool.startedCount}`
        return this.#pool.isIdle ? null : { what: `a handler of queue ${group} is running`, progress }
      },
      subscription: () =>
        this.#pool.freeSlots > 0
          ? { group, topics: (this.#terms?.topics ?? topics).map(({ topic }) => topic), owned: null }
          : null,
    }
  }

  #beginClosing(timeoutMs: number = this.#context.options.shutdownTimeoutMs): void {
    const wasClosing = this.isClosing
    this.#shutdownDeadlineMs = Math.min(
      this.#shutdownDeadlineMs,
      this.#context.clock.monotonicMs() + timeoutMs,
    )
    this.#pool.pause()
    this.#closing.abort()
    if (timeoutMs === 0) this.#pool.abandonRunning()
    this.#loop.wake()
    if (!wasClosing) this.#shutDown().then(() => this.#closed.resolve(this.#fatalError), this.#closed.reject)
  }

  /** Retries the worker's `prepare` step, which creates its topics. Only then does the loop look up partitions and join the queue. */
  async #start(): Promise<void> {
    const { client, options } = this.#context
    const prepare = async (signal: AbortSignal): Promise<void> => {
      const terms = await options.prepare(signal)
      this.#terms ??= terms
    }
    await prepareWorker(client, prepare, this.#closing.signal, (state) => {
      this.#prepareRetryState = state
      this.#loop.wake()
    })
    if (this.isClosing) return
    this.#isPrepared = true
    this.#prepareRetryState = null
    this.#partitions.retain(this.#terms!.topics)
    this.#loop.wake()
  }

  /** One pass of the loop: updates the leaders, renews locks, starts handlers, sends acknowledgements, and fetches more records. */
  #run(startMs: number, metadataUpdated: boolean): void {
    try {
      const leadersChanged = this.#isPrepared && this.#updatePartitions(startMs, metadataUpdated)
      // Locks are checked first, so that no handler starts without one.
      this.#fetcher.maintainSessions(startMs, leadersChanged)
      this.#pool.run(startMs)
      const nowMs = this.#context.clock.monotonicMs()
      if (nowMs >= this.#shutdownDeadlineMs) this.#pool.abandonRunning()
      else this.#loop.wakeAt(this.#shutdownDeadlineMs)
      // This second call sends the verdicts of the handlers that have just ended. `false` says that no leader has changed since the first.
      this.#fetcher.maintainSessions(nowMs, false)
      if (this.#pool.hasReachedLimit && !this.isClosing) this.#beginClosing()
      this.#fetcher.serveLastAttempts(nowMs)
      if (!this.isClosing && this.#membership.hasJoined) this.#fetcher.fetch(nowMs)
      if (nowMs >= this.#stallCheckAtMs) this.#reportStall(nowMs)
      this.#loop.wakeAt(this.#stallCheckAtMs)
    } catch (thrown) {
      this.fail(thrown)
    }
    this.#changes.notify()
  }

  #updatePartitions(nowMs: number, metadataUpdated: boolean): boolean {
    try {
      const hasChanged = this.#partitions.update(nowMs, metadataUpdated)
      // Join only once all topics are known. Joining creates the group, which a misspelled topic must not leave behind.
      if (hasChanged && !this.isClosing && this.#partitions.areAllKnown) this.#membership.start(this.#terms!)
      return hasChanged
    } catch (thrown) {
      // The loop goes on, because running handlers still need their locks.
      this.fail(thrown)
      return false
    }
  }

  /** The loop runs on meanwhile. It abandons the handlers at `#shutdownDeadlineMs`, which bounds the first wait. */
  async #shutDown(): Promise<void> {
    this.#removeAbortListener?.()
    this.#fetcher.endAcknowledgementDelays()
    while (this.#pool.runningCount > 0) await this.#changes.next()
    await this.#changes.until(() => this.#fetcher.unconfirmedCount === 0, CONFIRMATION_WAIT_MS)
    this.#skipListening?.cancel()
    this.#loop.close()
    this.#pool.close()
    this.#changes.notify()
    await this.#fetcher.close()
    await this.#membership.leave()
    if (this.#isPrepared) this.#partitions.release()
  }

  /** Closes the consumer with a fatal error. */
  fail(thrown: unknown): void {
    if (this.isClosing) return
    this.#fatalError = toVltavaError(thrown)
    this.#beginClosing()
  }

  #checkOpen(): void {
    if (this.isClosing) throw this.#fatalError ?? closedError('worker')
  }

  #problem(): QueueProblem | null {
    const nowMs = this.#context.clock.monotonicMs()
    const { retryState, hasJoined } = this.#membership
    const failures = [...this.#partitions.problems(nowMs)]
    if (this.#prepareRetryState !== null) failures.push({ ...this.#prepareRetryState, reason: 'topic' })
    if (this.#pool.codecOutage !== null) failures.push({ ...this.#pool.codecOutage, reason: 'handler' })
    const resultsOutage = this.#context.options.resultsOutage?.() ?? null
    if (resultsOutage !== null) failures.push({ ...resultsOutage, reason: 'handler' })
    if (retryState !== null) failures.push({ ...retryState, reason: 'coordinator' })
    const detail = 'The worker has not been able to join its group yet. Check "vltava cluster health".'
    const joining = { reason: 'coordinator', sinceMs: this.#createdAtMs, detail } as const
    return mainProblem(failures, hasJoined ? this.#fetcher.waits() : [joining], nowMs)
  }

  #reportStall(nowMs: number): void {
    const { log, options } = this.#context
    const { group } = options
    const problem = this.#problem()
    this.#stallCheckAtMs = nowMs + STALLED_AFTER_MS
    if (this.isClosing) return
    if (this.#fetcher.awaitsTurn) {
      const detail =
        'A record whose worker was lost waits for its last attempt, until other jobs of this client have finished.'
      log.warn('last-attempt-waiting', { group, detail })
    }
    if (problem === null || !isStall(problem, nowMs)) return
    const { error, firstFailureAtMs } = problem
    const forMs = Math.floor(nowMs - firstFailureAtMs)
    log.warn('queue-stalled', { group, forMs, code: error.code, detail: messageWithCauses(error) })
    const notify = async (): Promise<unknown> => await options.onStalled?.(toStall(problem))
    notify().catch((thrown: unknown) =>
      log.warn('on-stalled-failed', { group, error: describeThrown(thrown) }),
    )
  }
}

/**
 * The problem to report: the failure that has lasted longest, unless that is no stall yet and one of the waits is.
 * @param waits the most specific first
 */
function mainProblem(
  failures: readonly QueueProblem[],
  waits: readonly Wait[],
  nowMs: number,
): QueueProblem | null {
  const [longest = null] = failures.toSorted((a, b) => a.firstFailureAtMs - b.firstFailureAtMs)
  const wait = waits.find(({ sinceMs }) => nowMs - sinceMs >= STALLED_AFTER_MS)
  if (wait === undefined || (longest !== null && isStall(longest, nowMs))) return longest
  const detail = longest === null ? wait.detail : `${wait.detail} ${longest.error.message}`
  const error = new VltavaError(longest?.error.code ?? 'REQUEST_TIMED_OUT', detail, { definite: true })
  return { reason: wait.reason, firstFailureAtMs: wait.sinceMs, error }
}

function isStall({ firstFailureAtMs }: QueueProblem, nowMs: number): boolean {
  return nowMs - firstFailureAtMs >= STALLED_AFTER_MS
}

function toStall({ reason, error }: QueueProblem): Stall {
  return { reason, detail: error.message, record: null }
}
