// Appends what clients produce to one partition of the timer topic, in the order of arrival. Each record is a *timer*, which waits there
// until it is due and is then published to its *target* topic, or it cancels one. Each batch is first converted to the stored form: its
// records are checked and authorized, a delay becomes a due time, and the key becomes the target's topic id and the timer id.
//
// A batch may wait briefly: for the index of timers to load, for the controllers to confirm the time from which delays count, or for the
// metadata of a target topic that was created a moment ago.
//
// A record that creates or replaces a schedule, which is a timer that repeats, is an upsert. A batch with upserts is converted twice: once
// to find and check them, and again once the times of their first runs are computed.

import type { TaskScope } from '../../base/async/task-scope.ts'
import { settledWithin } from '../../base/async/waiting.ts'
import { RateLimitedLog } from '../../base/log.ts'
import { userStampOf } from '../../core/timers/schedules.ts'
import type { UserStamp } from '../../core/timers/stored-timer.ts'
import type { TimerIndex } from '../../core/timers/timer-index.ts'
import { type IntakeContext, type ScheduleUpsert, toStoredBatch } from '../../core/timers/timer-intake.ts'
import {
  batchSizeOf,
  isTransactional,
  producerIdOf,
  recordsCountOf,
} from '../../formats/record/batch-format.ts'
import { refusedRecordsOf } from '../../formats/record/batch-validation.ts'
import type { LeaderAppendResult } from '../../io/storage/partition-log/partition-log.ts'
import { VltavaError } from '../../model/errors.ts'
import type { TopicId } from '../../model/ids.ts'
import {
  PRINCIPAL_MAX_CHARACTERS,
  TIMER_TARGETS_PER_PARTITION_MAX,
  TIMER_UNCOMMITTED_MAX,
} from '../../model/limits.ts'
import { SCHEDULES_PER_BATCH_MAX } from '../../model/timers.ts'
import { TIMERS_TOPIC } from '../../model/topic-name.ts'
import { ACTIONS } from '../../security/acl/actions.ts'
import type { ShardLoader } from '../coordinator-runtime/shard-loader.ts'
import type { ConverterAppend } from '../requests/produce-handler.ts'
import { type FirstRuns, planFirstRuns } from './schedule-calculator.ts'
import { type TimerContext, toTargetTopic } from './timer-context.ts'
import type { TimerLog } from './timer-log.ts'

// Each wait counts from the arrival of the batch, so the waits of batches that stand in line do not add up.
const LOAD_WAIT_MAX_MS = 2_000
const CLOCK_WAIT_MAX_MS = 500
const TARGET_WAIT_MAX_MS = 250
const PUBLICATION_WAIT_MAX_MS = 2_000

/** Why a batch cannot be appended yet: it names target topics that are unknown here, or has upserts that need their first runs. */
interface Needs {
  readonly missingTargets: string[]
  readonly upserts: ScheduleUpsert[]
}

interface TimerAppend extends ConverterAppend {
  readonly userStamp: UserStamp | null
}

export class TimerWriter {
  readonly #context: TimerContext
  /** Replays the partition at the start of a leadership, which rebuilds the in-memory index of its pending timers. */
  readonly #loader: ShardLoader
  /** The waiting batches sleep in this scope. Its `wake` ends their sleep early, so that they check their conditions again. */
  readonly #waits: TaskScope
  readonly #warnings: RateLimitedLog
  /** The partition's log together with that index; null until the replay has ended and `start` is called. */
  #log: TimerLog | null = null
  /** Settles after the last batch that is waiting; null if none is. */
  #queue: Promise<unknown> | null = null

  constructor(context: TimerContext, loader: ShardLoader) {
    this.#context = context
    this.#loader = loader
    this.#waits = loader.tasks.child()
    this.#warnings = new RateLimitedLog(context.environment)
  }

  start(log: TimerLog): void {
    this.#log = log
    this.#waits.wake()
  }

  /** Lets the waiting batches check again. Call when the metadata has changed, and after a transaction marker. */
  wake(): void {
    this.#waits.wake()
  }

  /** Appends at once if no batch is waiting and this one needs no wait. Otherwise the batch joins the line for `#appendLater`. */
  append(produced: ConverterAppend): LeaderAppendResult | Promise<LeaderAppendResult> {
    const { environment, timerClock, image, newestImage } = this.#context
    // The stamp has a metadata offset at which the sender's user existed, so that its schedules end when that user is deleted. Take it on
    // arrival, because the user may be deleted while the batch waits.
    const userStamp =
      userStampOf(produced.principal, image()) ?? userStampOf(produced.principal, newestImage())
    const append = { ...produced, userStamp }
    // `refresh` returns a promise while it is asking the controllers for the time. The batch need not wait if an earlier reading exists.
    const knowsTime = timerClock.refresh() === null || timerClock.hasReading
    const isReady = knowsTime && this.#queue === null && this.#log !== null
    const appended = isReady ? this.#tryAppend(append, 'wait') : null
    if (appended !== null && 'written' in appended) return appended
    const arrivedAtMs = environment.clock.monotonicMs()
    const result = (this.#queue ?? Promise.resolve()).then(() => this.#appendLater(append, arrivedAtMs))
    // Yield to the event loop before the next batch, because each batch may take long to decompress.
    const queue: Promise<unknown> = result
      .catch(() => {})
      .then(() => new Promise<void>((resolve) => environment.clock.afterPendingIo(resolve)))
      .then(() => {
        if (this.#queue === queue) this.#queue = null
      })
    this.#queue = queue
    return result
  }

  /** Waits in turn for the index, the time and an unknown target, each up to its limit, and then appends the batch or refuses it. */
  async #appendLater(append: TimerAppend, arrivedAtMs: number): Promise<LeaderAppendResult> {
    const { environment, timerClock, registry } = this.#context
    await this.#waitUntil(() => this.#log !== null, arrivedAtMs + LOAD_WAIT_MAX_MS)
    const refreshed = timerClock.refresh()
    const clockWaitMs = arrivedAtMs + CLOCK_WAIT_MAX_MS - environment.clock.monotonicMs()
    if (refreshed !== null && !timerClock.hasReading && clockWaitMs > 0)
      await settledWithin(environment.clock, [refreshed], clockWaitMs)
    const deadlineMs = arrivedAtMs + TARGET_WAIT_MAX_MS
    let outcome = this.#tryAppend(append, environment.clock.monotonicMs() < deadlineMs ? 'wait' : 'refuse')
    if ('written' in outcome) return outcome
    const [missing] = outcome.missingTargets
    if (missing !== undefined) {
      await this.#waitUntil(() => registry.appliedImage.topicIds.has(missing), deadlineMs)
      outcome = this.#tryAppend(append, 'refuse')
    }
    return 'written' in outcome ? outcome : await this.#appendSchedules(append, outcome.upserts, arrivedAtMs)
  }

  /**
   * Computes the first runs of the upserts, and appends their batch. A replaced schedule keeps a run that is due and not yet published. If
   * a transaction is publishing that run, only its commit or abort tells whether the run is still needed. So this waits for the
   * transaction's marker, and keeps further runs of these schedules from starting meanwhile (JOB-08).
   */
  #appendSchedules(
    append: TimerAppend,
    upserts: readonly ScheduleUpsert[],
    arrivedAtMs: number,
  ): Promise<LeaderAppendResult> {
    const log = this.#requireLog()
    const replaced = upserts.flatMap(({ topicId, id }) => log.index.find(topicId, id) ?? [])
    const isSettled = (): boolean => !replaced.some((entry) => log.index.isBeingPublished(entry))
    return log.whileReserved(replaced, async () => {
      await this.#waitUntil(isSettled, arrivedAtMs + PUBLICATION_WAIT_MAX_MS)
      if (!isSettled())
        throw new VltavaError(
          'NOT_ENOUGH_REPLICAS',
          'A schedule cannot be replaced while one of its runs is being published. Try again.',
        )
      const firstRuns = await planFirstRuns(
        this.#context.calculator,
        this.#context.timerClock.scheduleStartMs(),
        log.index,
        upserts,
      )
      return this.#tryAppend(append, 'refuse', firstRuns) as LeaderAppendResult
    })
  }

  async #waitUntil(isDone: () => boolean, deadlineMs: number): Promise<void> {
    const { clock } = this.#context.environment
    while (!isDone() && !this.#waits.isStopped && clock.monotonicMs() < deadlineMs)
      await this.#waits.sleep(Math.ceil(deadlineMs - clock.monotonicMs()))
  }

  /**
   * Validates, converts and appends the batch. It appends nothing, and returns `Needs` instead, in two cases: the batch has upserts and
   * `firstRuns` is not given, or a target topic is unknown and the caller will `wait` for it. Only the result of an append has the field
   * `written`.
   */
  #tryAppend(
    append: TimerAppend,
    onUnknownTarget: 'wait' | 'refuse',
    firstRuns?: FirstRuns,
  ): LeaderAppendResult | Needs {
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
    // Skip the conversion of a producer's retry, which the log recognizes and does not store. It must not fail because the target or an ACL
    // has changed since.
    if (log.role.log.producers.state.isDuplicate(batches))
      return log.append(batches, acks, isPipelined, transactionVersion)
    const needs: Needs = { missingTargets: [], upserts: [] }
    try {
      const stored = this.#convert(log, append, decompressed, { needs, firstRuns })
      return needs.upserts.length > 0 ? needs : log.append(stored, acks, isPipelined, transactionVersion)
    } catch (error) {
      if (onUnknownTarget === 'wait' && needs.missingTargets.length > 0) return needs
      // Most of Kafka's clients show only the error code.
      if (refusedRecordsOf(error) !== null)
        this.#warnings.warn('timer-refused', { reason: (error as Error).message })
      throw error
    }
  }

  #convert(
    { index, role }: TimerLog,
    { batches, permissions, principal, userStamp }: TimerAppend,
    decompressed: Uint8Array | undefined,
    { needs, firstRuns }: { readonly needs: Needs; readonly firstRuns: FirstRuns | undefined },
  ): Uint8Array {
    const { environment, registry, timerClock } = this.#context
    const { topics, topicIds } = registry.appliedImage
    if (
      isTransactional(batches, 0) &&
      index.uncommittedCount + recordsCountOf(batches, 0) > TIMER_UNCOMMITTED_MAX
    )
      throw new VltavaError(
        'POLICY_VIOLATION',
        `Open transactions may hold ${TIMER_UNCOMMITTED_MAX} timers in a partition of ${TIMERS_TOPIC}. Commit smaller transactions.`,
      )
    // null if the controllers have never confirmed the time. A delay cannot begin then, because the local clock may be behind.
    const confirmedMs = timerClock.delayStartMs()
    const producerId = isTransactional(batches, 0) ? producerIdOf(batches, 0) : null
    return toStoredBatch(batches, decompressed, {
      cpu: environment.cpu,
      principal: principal.slice(0, PRINCIPAL_MAX_CHARACTERS),
      userStamp,
      nowMs: confirmedMs ?? Math.ceil(environment.clock.wallMs()),
      isTimeConfirmed: confirmedMs !== null,
      partition: role.partition,
      partitionsCount: topics.get(role.topicId)!.partitions.length,
      baseOffset: index.endOffset,
      denialOf: (name) => ACTIONS.produce.check(permissions, name)?.detail ?? null,
      findTarget(name) {
        const topic = topics.get(topicIds.get(name) ?? '')
        if (topic === undefined) needs.missingTargets.push(name)
        return topic === undefined ? null : toTargetTopic(topic)
      },
      shortageFor: this.admission(index),
      // These are the kinds of timer that a record with this id may replace.
      kindsOf: (topicId, id) => index.kindsOf(topicId, id, producerId),
      firstRunOf(upsert) {
        const run = firstRuns?.get(upsert.recordIndex)
        if (run !== undefined) return run
        // The first conversion only collects the upserts. Its result has this placeholder, and is not appended.
        if (needs.upserts.push(upsert) <= SCHEDULES_PER_BATCH_MAX) return { dueMs: 0, doneUntilMs: 0 }
        throw new VltavaError(
          'MESSAGE_TOO_LARGE',
          `A batch may hold ${SCHEDULES_PER_BATCH_MAX} schedules. Send smaller batches.`,
        )
      },
    })
  }

  /**
   * Returns a function that says why a timer cannot be stored, or null if it can. The limits refuse only new timers: stored ones always
   * load, and can always be replaced or cancelled.
   */
  admission(index: TimerIndex): IntakeContext['shortageFor'] {
    const { usedBytes, limitBytes } = this.#context.memory()
    const newTargets = new Set<TopicId>()
    return (topicId, id, isSchedule) => {
      if (
        usedBytes >= limitBytes &&
        (isSchedule ? index.findSchedule(topicId, id) : index.find(topicId, id)) === null
      )
        return `the pending timers use up the broker's memory budget of ${limitBytes} bytes. Cancel some, or give the brokers more memory`
      if (index.tables.has(topicId) || newTargets.has(topicId)) return null
      if (index.tables.size + newTargets.size >= TIMER_TARGETS_PER_PARTITION_MAX)
        return `${TIMER_TARGETS_PER_PARTITION_MAX} topics have pending timers, the most allowed. Use fewer target topics`
      newTargets.add(topicId)
      return null
    }
  }

  /** Throws NOT_ENOUGH_REPLICAS until the timers are loaded. All producers retry that error, and they expect no coordinator errors. */
  #requireLog(): TimerLog {
    try {
      if (this.#log === null) this.#loader.requireLoaded()
    } catch (error) {
      throw new VltavaError('NOT_ENOUGH_REPLICAS', (error as Error).message)
    }
    return this.#log!
  }
}
