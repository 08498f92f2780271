// Appends what clients produce to one partition of the timer topic, in the order of arrival. A batch may wait briefly: for the
// index to load, for the time from which delays count, or for the metadata of a target that was created a moment ago.
import { settledWithin } from '../../base/async/settled-within.ts'
import type { TaskScope } from '../../base/async/task-scope.ts'
import { RateLimitedLog } from '../../base/rate-limited-log.ts'
import { ACTIONS } from '../../guard/acl/actions.ts'
import { VltavaError } from '../../model/errors.ts'
import type { TopicId } from '../../model/ids.ts'
import { TIMER_TARGETS_PER_PARTITION_MAX, TIMER_UNCOMMITTED_MAX } from '../../model/limits.ts'
import type { MemoryUse } from '../../model/memory-budgets.ts'
import { TIMERS_TOPIC } from '../../model/topic-name.ts'
import { batchSizeOf, isTransactional, recordsCountOf } from '../../record/batch-format.ts'
import { refusedRecordsOf } from '../../record/record-rules.ts'
import type { LeaderAppendResult } from '../../storage/append/append-queue.ts'
import type { TimerIndex } from '../../timers/timer-index.ts'
import { toStoredBatch } from '../../timers/timer-intake.ts'
import type { ShardLoader } from '../coordinator-runtime/shard-loader.ts'
import type { BrokerContext } from '../feature/broker-feature.ts'
import type { TimerAppend } from '../requests/timer-append.ts'
import { toTargetTopic } from './target-topics.ts'
import type { TimerClock } from './timer-clock.ts'
import type { TimerLog } from './timer-log.ts'

// Each wait counts from the arrival of the batch, so the waits of a queue do not add up.
const LOAD_WAIT_MAX_MS = 2_000
const CLOCK_WAIT_MAX_MS = 500
const TARGET_WAIT_MAX_MS = 250

export interface TimerWriterOptions extends BrokerContext {
  readonly timerClock: TimerClock
  readonly memory: () => MemoryUse
}

export class TimerWriter {
  readonly #options: TimerWriterOptions
  readonly #loader: ShardLoader
  readonly #waits: TaskScope
  readonly #warnings: RateLimitedLog
  #log: TimerLog | null = null
  /** Settles after the last batch that is waiting; null if none is. */
  #queue: Promise<unknown> | null = null

  constructor(options: TimerWriterOptions, loader: ShardLoader) {
    this.#options = options
    this.#loader = loader
    this.#waits = loader.tasks.child()
    this.#warnings = new RateLimitedLog(options.environment)
  }

  start(log: TimerLog): void {
    this.#log = log
    this.#waits.wake()
  }

  onMetadataChanged(): void {
    this.#waits.wake()
  }

  append(append: TimerAppend): LeaderAppendResult | Promise<LeaderAppendResult> {
    const { environment, timerClock } = this.#options
    const knowsTime = timerClock.refresh() === null || timerClock.hasReading
    const isReady = knowsTime && this.#queue === null && this.#log !== null
    const appended = isReady ? this.#tryAppend(append, true) : null
    if (appended !== null && typeof appended !== 'string') return appended
    const arrivedAtMs = environment.clock.monotonicMs()
    const result = (this.#queue ?? Promise.resolve()).then(() => this.#appendLater(append, arrivedAtMs))
    // The event loop runs between two batches, which may take long to decompress.
    const queue: Promise<unknown> = result
      .catch(() => {})
      .then(() => new Promise<void>((resolve) => environment.clock.afterPendingIo(resolve)))
      .then(() => {
        if (this.#queue === queue) this.#queue = null
      })
    this.#queue = queue
    return result
  }

  async #appendLater(append: TimerAppend, arrivedAtMs: number): Promise<LeaderAppendResult> {
    const { environment, timerClock, registry } = this.#options
    await this.#waitUntil(() => this.#log !== null, arrivedAtMs + LOAD_WAIT_MAX_MS)
    const refreshed = timerClock.refresh()
    const clockWaitMs = arrivedAtMs + CLOCK_WAIT_MAX_MS - environment.clock.monotonicMs()
    if (refreshed !== null && !timerClock.hasReading && clockWaitMs > 0)
      await settledWithin(environment.clock, [refreshed], clockWaitMs)
    const deadlineMs = arrivedAtMs + TARGET_WAIT_MAX_MS
    const first = this.#tryAppend(append, environment.clock.monotonicMs() < deadlineMs)
    if (typeof first !== 'string') return first
    await this.#waitUntil(() => registry.appliedImage.topicIds.has(first), deadlineMs)
    return this.#tryAppend(append, false) as LeaderAppendResult
  }

  async #waitUntil(isDone: () => boolean, deadlineMs: number): Promise<void> {
    const { clock } = this.#options.environment
    while (!isDone() && !this.#waits.isStopped && clock.monotonicMs() < deadlineMs)
      await this.#waits.sleep(Math.ceil(deadlineMs - clock.monotonicMs()))
  }

  /** @returns if `mayWait`, possibly the name of a target that is missing, instead of refusing the batch for it. */
  #tryAppend(append: TimerAppend, mayWait: boolean): LeaderAppendResult | string {
    const { batches, acks, isPipelined, transactionVersion } = append
    append.requireWritable()
    const log = this.#requireLog()
    let decompressed: Uint8Array | undefined
    log.role.validate(batches, acks, (_, records) => {
      decompressed = records
    })
    if (batchSizeOf(batches, 0) !== batches.length)
      throw new VltavaError(
        'INVALID_RECORD',
        `A request may hold only one batch for each partition of ${TIMERS_TOPIC}.`,
      )
    // The log does not store a retry, which must not fail because the target or an ACL has changed since.
    if (log.role.log.producers.state.isDuplicate(batches))
      return log.append(batches, acks, isPipelined, transactionVersion)
    const missing: string[] = []
    try {
      return log.append(
        this.#convert(log, append, decompressed, missing),
        acks,
        isPipelined,
        transactionVersion,
      )
    } catch (error) {
      if (mayWait && missing.length > 0) return missing[0]!
      // Most of Kafka's clients show only the error code.
      if (refusedRecordsOf(error) !== null)
        this.#warnings.warn('timer-refused', { reason: (error as Error).message })
      throw error
    }
  }

  #convert(
    { index, role }: TimerLog,
    { batches, permissions }: TimerAppend,
    decompressed: Uint8Array | undefined,
    missing: string[],
  ): Uint8Array {
    const { environment, registry, timerClock } = this.#options
    const { topics, topicIds } = registry.appliedImage
    if (
      isTransactional(batches, 0) &&
      index.uncommittedCount + recordsCountOf(batches, 0) > TIMER_UNCOMMITTED_MAX
    )
      throw new VltavaError(
        'POLICY_VIOLATION',
        `Open transactions may hold ${TIMER_UNCOMMITTED_MAX} timers in a partition of ${TIMERS_TOPIC}. Commit smaller transactions.`,
      )
    const confirmedMs = timerClock.delayStartMs()
    return toStoredBatch(batches, decompressed, {
      cpu: environment.cpu,
      nowMs: confirmedMs ?? Math.ceil(environment.clock.wallMs()),
      isTimeConfirmed: confirmedMs !== null,
      partition: role.partition,
      partitionsCount: topics.get(role.topicId)!.partitions.length,
      baseOffset: index.endOffset,
      denialOf: (name) => ACTIONS.produce.check(permissions, name)?.detail ?? null,
      findTarget(name) {
        const topic = topics.get(topicIds.get(name) ?? '')
        if (topic === undefined) missing.push(name)
        return topic === undefined ? null : toTargetTopic(topic)
      },
      shortageFor: this.#admission(index),
    })
  }

  /** The budget only refuses new timers: stored ones always load, and can always be replaced or cancelled. */
  #admission(index: TimerIndex): (topicId: TopicId, id: Uint8Array) => string | null {
    const { usedBytes, limitBytes } = this.#options.memory()
    const newTargets = new Set<TopicId>()
    return (topicId, id) => {
      if (usedBytes >= limitBytes && index.find(topicId, id) === null)
        return `the pending timers use up the broker's memory budget of ${limitBytes} bytes. Cancel some, or give the brokers more memory`
      if (index.tables.has(topicId) || newTargets.has(topicId)) return null
      if (index.tables.size + newTargets.size >= TIMER_TARGETS_PER_PARTITION_MAX)
        return `${TIMER_TARGETS_PER_PARTITION_MAX} topics have pending timers, the most allowed. Use fewer target topics`
      newTargets.add(topicId)
      return null
    }
  }

  /** All producers retry NOT_ENOUGH_REPLICAS, and expect no coordinator errors. */
  #requireLog(): TimerLog {
    try {
      if (this.#log === null) this.#loader.requireLoaded()
    } catch (error) {
      throw new VltavaError('NOT_ENOUGH_REPLICAS', (error as Error).message)
    }
    return this.#log!
  }
}
