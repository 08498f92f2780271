// Delayed delivery (docs/adr/0061-timers-live-in-a-compacted-topic.md). A *timer* is a record that waits in the internal timer topic until
// it is due, and is then published to its target topic. The leader of each partition of the timer topic keeps an index of its timers in a
// shard, and publishes them when they are due. This class routes produced batches and requests to the shards. Without that topic, nothing
// here runs.

import type { RequestOf, ResponseOf } from '../../formats/protocol/api.ts'
import type { eraseTimers } from '../../formats/protocol/peer/erasure.ts'
import type { updateJobTimers } from '../../formats/protocol/peer/keys.ts'
import type { restoreTimers } from '../../formats/protocol/peer/restores.ts'
import type {
  cancelPendingTimer,
  countTimers,
  listTimers,
  prepareTimers,
} from '../../formats/protocol/timers.ts'
import type { LeaderAppendResult } from '../../io/storage/partition-log/partition-log.ts'
import { VltavaError } from '../../model/errors.ts'
import { budgetBytes, type MemoryUse } from '../../model/memory-budgets.ts'
import { TIMERS_TOPIC } from '../../model/topic-name.ts'
import type { TransactionMarker } from '../../model/transactions.ts'
import { TIMER_COORDINATOR_TOPIC } from '../cluster/coordinator-topic.ts'
import { CoordinatorFinder, CoordinatorShards } from '../coordinator-runtime/coordinator-shards.ts'
import type { FeatureContext } from '../feature/broker-feature.ts'
import type { LeaderRole } from '../partition/leader-role.ts'
import type { BatchConverter, ConverterAppend } from '../requests/produce-handler.ts'
import type { VoterClockReader } from '../upkeep/clock-check.ts'
import { applyJobTimerUpdates, type JobTimersResponse } from './job-timer-updates.ts'
import { ScheduleCalculator } from './schedule-calculator.ts'
import {
  cancelTimerInLog,
  endKeyTimers,
  type KeyTimersResponse,
  type TimerCancellationResponse,
} from './timer-cancellation.ts'
import { TimerClock } from './timer-clock.ts'
import type { TimerContext, TimerCounts } from './timer-context.ts'
import { type TargetCount, TimerShard } from './timer-shard.ts'

/** How long a request waits for a loading shard, or for newer metadata. */
const HOLD_MAX_MS = 2_000

export class TimerCoordinator implements BatchConverter {
  readonly counts: TimerCounts = { published: 0, latenessMs: 0, dropped: 0, publishedRuns: 0, skippedRuns: 0 }
  readonly #context: TimerContext
  readonly #finder: CoordinatorFinder
  readonly #shards: CoordinatorShards<TimerShard>

  constructor(
    feature: FeatureContext,
    voterClockReader: VoterClockReader,
    others: Pick<TimerContext, 'transactions' | 'verifier' | 'leadership'>,
  ) {
    const context: TimerContext = {
      ...feature,
      ...others,
      timerClock: new TimerClock(feature, voterClockReader),
      calculator: new ScheduleCalculator(feature.environment.clock),
      counts: this.counts,
      memory: () => this.memory,
    }
    this.#context = context
    this.#finder = new CoordinatorFinder(context, TIMER_COORDINATOR_TOPIC)
    // A shard asks for a reload after a failed write, because its index then has records that the log lacks.
    this.#shards = new CoordinatorShards(
      context,
      TIMER_COORDINATOR_TOPIC,
      (loader) =>
        new TimerShard({ ...context, tasks: loader.tasks }, loader, () => this.#shards.reload(loader)),
    )
  }

  get memory(): MemoryUse {
    let usedBytes = 0
    for (const { sizeBytes } of this.#shards.active()) usedBytes += sizeBytes
    return { usedBytes, limitBytes: budgetBytes('timers', this.#context.environment.process.memoryMaxBytes) }
  }

  /** Call after the local partitions have taken their roles from a new metadata image. */
  onMetadataImageApplied(): void {
    this.#shards.onMetadataImageApplied()
    for (const shard of this.#shards.active()) shard.onMetadataChanged()
  }

  /** Creates the timer topic unless it exists. */
  async prepare(): Promise<ResponseOf<typeof prepareTimers>> {
    // Looking up any key creates the topic.
    const { topicId } = await this.#finder.partitionOf('')
    return { topicId, partitions: this.#context.registry.appliedImage.topics.get(topicId)!.partitions.length }
  }

  /** Gets the batches that clients produce to the timer topic, in place of the log. The shard's writer turns them into stored timers. */
  append(role: LeaderRole, append: ConverterAppend): LeaderAppendResult | Promise<LeaderAppendResult> {
    const shard = this.#shardOf(role)
    if (shard !== undefined) return shard.writer.append(append)
    throw new VltavaError(
      'NOT_ENOUGH_REPLICAS',
      `The leader is about to load partition ${role.partition} of ${TIMERS_TOPIC}.`,
    )
  }

  /** Call right after a transaction's commit or abort marker was appended to any partition. */
  onMarker(role: LeaderRole, marker: TransactionMarker, appended: LeaderAppendResult): void {
    if (role.limits.topicName === TIMERS_TOPIC) this.#shardOf(role)?.onMarker(marker, appended)
  }

  async list(
    request: RequestOf<typeof listTimers>,
    mayRead: (topic: string) => boolean,
  ): Promise<ResponseOf<typeof listTimers>> {
    await this.#shards.waitWhileLoading(request.partition, HOLD_MAX_MS)
    return await this.#shards.forPartition(request.partition).list(request, mayRead)
  }

  async count({ partition }: RequestOf<typeof countTimers>): Promise<ResponseOf<typeof countTimers>> {
    await this.#shards.waitWhileLoading(partition, HOLD_MAX_MS)
    return { targets: this.#shards.forPartition(partition).count() }
  }

  /**
   * Looks up, adds or cancels the timers of delayed queue jobs. The leader of the jobs' partition asks for it, because it decides whether a
   * job's id is free. `payload` has the batches of the added jobs.
   */
  async updateJobTimers(
    update: RequestOf<typeof updateJobTimers>,
    payload: Uint8Array,
  ): Promise<JobTimersResponse> {
    await this.#shards.waitWhileLoading(update.partition, HOLD_MAX_MS)
    return await applyJobTimerUpdates(
      this.#context,
      this.#shards.forPartition(update.partition),
      update,
      payload,
    )
  }

  async cancel(request: RequestOf<typeof cancelPendingTimer>): Promise<TimerCancellationResponse> {
    await this.#shards.waitWhileLoading(request.partition, HOLD_MAX_MS)
    return await cancelTimerInLog(this.#context, this.#shards.forPartition(request.partition).log, request)
  }

  /** Finds or ends the pending timers of a key that is being erased, so that none publishes a record of it afterwards. */
  async eraseTimers(request: RequestOf<typeof eraseTimers>): Promise<KeyTimersResponse> {
    await this.#shards.waitWhileLoading(request.partition, HOLD_MAX_MS)
    return await endKeyTimers(this.#context, this.#shards.forPartition(request.partition).log, request)
  }

  /** Stores a topic's timers from a backup, once this broker has applied the metadata up to `metadataOffset`. */
  async restoreTimers(
    { partition, topicId, metadataOffset }: RequestOf<typeof restoreTimers>,
    batches: Uint8Array,
  ): Promise<void> {
    await this.#context.whenApplied(metadataOffset, HOLD_MAX_MS)
    await this.#shards.waitWhileLoading(partition, HOLD_MAX_MS)
    await this.#shards.forPartition(partition).restoreTimers(topicId, batches)
  }

  /** The counts of all loaded partitions that this broker leads. A target can appear once for each. */
  *localCounts(): Iterable<TargetCount> {
    for (const shard of this.#shards.active()) yield* shard.count()
  }

  /**
   * Finds the role's shard, and creates it if it is still missing. A partition gets its role a moment before this class is notified, and
   * its shard must not miss an append in between.
   */
  #shardOf(role: LeaderRole): TimerShard | undefined {
    const find = (): TimerShard | undefined => [...this.#shards.active()].find((shard) => shard.role === role)
    if (find() === undefined) this.#shards.onMetadataImageApplied()
    return find()
  }
}
