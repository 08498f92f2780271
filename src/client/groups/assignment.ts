// The partitions that a GroupConsumer owns. Adds them to and removes them from the Fetcher, delivers their records, and implements seek and
// pause. A "delivery" is one record or batch on its way through the application. A `take` method creates it, `startDelivery` says that the
// application has it, and `endDelivery` says whether it was processed. Each OwnedPartition derives its offset to commit from that.
// Loops and handlers pull their records. New records only notify `changeNotifier`, on which group-consumer.ts and handler-scheduler.ts
// wait.
import type { Timer } from '../../base/clock.ts'
import type { EpochPosition } from '../../model/errors.ts'
import type { Offset, PartitionIndex } from '../../model/ids.ts'
import { TOPICS_PER_GROUP_MAX } from '../../model/limits.ts'
import type { StartPosition } from '../cluster/start-position.ts'
import type { ConsumerRecord, TopicPartition } from '../common/records.ts'
import type { TokenPosition, TopicIdentity } from '../common/token.ts'
import { ConsumerBatch } from '../consumer/consumer-batch.ts'
import { Fetcher, type ReadAheadMemory } from '../consumer/fetcher.ts'
import { type BatchLimits, type PolledRecords, RecordDelivery } from '../consumer/record-delivery.ts'
import type { SubscriptionState } from '../consumer/subscription-state.ts'
import type { TopicFetch } from '../consumer/topic-fetch.ts'
import type { GroupContext } from './group-context.ts'
import {
  type AssignedPartition,
  OwnedPartition,
  type PendingDelivery,
  partitionKeyOf,
} from './owned-partition.ts'

/**
 * How long records are delivered before yielding to the event loop. A handler that never waits for I/O would otherwise work
 * through the whole buffer, and the member would miss its heartbeats.
 */
const YIELD_TO_EVENT_LOOP_AFTER_MS = 20

interface OwnedTopic {
  readonly fetch: TopicFetch
  readonly partitions: Map<PartitionIndex, OwnedPartition>
}

export class Assignment {
  readonly #context: GroupContext
  readonly #onOffsetMoved: () => void
  readonly #fetcher: Fetcher
  readonly #recordDelivery: RecordDelivery
  readonly #topics = new Map<string, OwnedTopic>()
  /** The identities of topics that are no longer assigned, kept because a running handler may still call `tokenOf()`. */
  readonly #unassignedTopicIdentities = new Map<string, TopicIdentity | null>()
  readonly #inFlightDeliveries = new Set<PendingDelivery>()
  /** Whether the latest `consumer.run()` had `concurrency` above 1. Stays set afterwards: its handlers may still be running. */
  #isConcurrent = false
  /** Incremented whenever a seek or a rebalance discards pending records. */
  revision = 0
  #nextReadOrder = 0
  #isPausedByDefault = false
  /** The `topic/partition` names whose paused state is the opposite of `#isPausedByDefault`. They survive rebalances. */
  readonly #pauseOverrides = new Set<string>()
  #nextEventLoopYield: { readonly endMs: number; readonly timer: Timer } | null = null

  /** `onOffsetMoved` is called when the offset to commit may have moved. */
  constructor(context: GroupContext, onOffsetMoved: () => void) {
    this.#context = context
    this.#onOffsetMoved = onOffsetMoved
    this.#fetcher = new Fetcher(context, () => this.#onProgress())
    this.#recordDelivery = new RecordDelivery(context, this.#fetcher)
  }

  /** The records or batches being processed, oldest first. Their partitions may have been revoked since. */
  get inFlightDeliveries(): ReadonlySet<PendingDelivery> {
    return this.#inFlightDeliveries
  }

  get bufferedBytes(): number {
    return this.#fetcher.topicBufferBudgets().usedBytes + (this.#fetcher.readAheadMemory?.bytes ?? 0)
  }

  get hasBufferedRecords(): boolean {
    return this.#recordDelivery.hasRecords
  }

  get unmetDependencyCount(): number {
    return this.#recordDelivery.unmetDependencyCount
  }

  get partitionCount(): number {
    let count = 0
    for (const { partitions } of this.#topics.values()) count += partitions.size
    return count
  }

  partitions(): readonly OwnedPartition[] {
    return [...this.#topics.keys()]
      .toSorted()
      .flatMap((name) =>
        [...this.#topics.get(name)!.partitions.values()].toSorted((a, b) => a.partition - b.partition),
      )
  }

  find({ topic, partition }: TopicPartition): OwnedPartition | null {
    return this.#topics.get(topic)?.partitions.get(partition) ?? null
  }

  findByTokenPosition({ topic, partition }: TokenPosition): OwnedPartition | null {
    for (const { fetch, partitions } of this.#topics.values())
      if (fetch.topicId === topic.topicId) return partitions.get(partition) ?? null
    return null
  }

  topicIdentity(topic: string): TopicIdentity | null {
    return this.#topics.get(topic)?.fetch.identity ?? this.#unassignedTopicIdentities.get(topic) ?? null
  }

  /** Adds a partition, paused until `activate`. All partitions of an earlier topic with this name must have been released. */
  add(assigned: AssignedPartition, start: StartPosition, committed: EpochPosition | null): OwnedPartition {
    const { topic, partition } = assigned
    const { fetch, partitions } = this.#topics.get(topic) ?? this.#addTopic(assigned)
    const state = fetch.subscription.add(partition, start)
    const owned = new OwnedPartition(assigned, state, committed)
    partitions.set(partition, owned)
    state.isPaused = true
    this.#fetcher.wake()
    return owned
  }

  activate(owned: OwnedPartition): void {
    if (owned.phase === 'assigning') owned.phase = 'reading'
    this.#updatePause(owned)
  }

  /** Stops delivering the partition's records. Those being processed may still finish. */
  beginRevoke(owned: OwnedPartition): void {
    owned.beginRevoke()
    this.revision++
    this.#updatePause(owned)
  }

  /** Removes the partition, and aborts the signals of its running handlers. */
  release(owned: OwnedPartition): void {
    if (owned.phase === 'released') return
    const { topic, partition, state } = owned
    const { fetch, partitions } = this.#topics.get(topic)!
    fetch.subscription.remove(state)
    partitions.delete(partition)
    this.#recordDelivery.forgetCausalState(state)
    if (partitions.size === 0) {
      this.#fetcher.removeTopic(fetch)
      this.#rememberIdentity(topic)
      this.#topics.delete(topic)
    }
    this.#fetcher.wake()
    owned.release()
    this.revision++
    for (const delivery of this.#inFlightDeliveries)
      if (delivery.owned === owned) delivery.pending.abortController?.abort()
    this.#context.changeNotifier.notify()
  }

  /** Call when a loop or `run` starts. `readAheadMemory` is set if records are taken ahead of the handlers that process them. */
  beginReading(isConcurrent: boolean, readAheadMemory: ReadAheadMemory | null): void {
    this.#isConcurrent = isConcurrent
    this.#fetcher.readAheadMemory = readAheadMemory
    this.#recordDelivery.readsAhead = readAheadMemory !== null
  }

  /** Rewinds each partition to its oldest unfinished record, so that the next reading loop starts there. */
  endReading(): void {
    this.#fetcher.readAheadMemory = null
    this.#recordDelivery.endBatch()
    for (const owned of this.partitions()) {
      if (owned.oldestUnfinished !== null) this.#seekTo(owned, owned.processedPosition!, 0)
      if (owned.isThrottled) this.setThrottled(owned, false)
    }
  }

  /** Whether another record may be delivered before yielding to the event loop. `changeNotifier` fires after the yield. */
  mayDeliverBeforeYield(nowMs: number): boolean {
    return this.#nextEventLoopYield === null || nowMs < this.#nextEventLoopYield.endMs
  }

  /**
   * Takes the next record; null if none is ready. It also carries out a `deferredSeek`: a seek forward that had to wait until the records
   * before its `fromOffset` were taken.
   */
  takeRecord(): PendingDelivery<ConsumerRecord> | null {
    for (
      let record = this.#recordDelivery.pollRecord();
      record !== null;
      record = this.#recordDelivery.pollRecord()
    ) {
      const owned = this.find(record)!
      const seek = owned.deferredSeek
      if (seek !== null && record.offset >= seek.fromOffset) {
        owned.deferredSeek = null
        if (record.offset < seek.target.offset) {
          this.#seekTo(owned, seek.target, record.offset)
          continue
        }
      }
      return owned.beginDelivery(record, record, this.#nextReadOrder++)
    }
    return null
  }

  /**
   * The fast path of loops and handlers: ends the delivery as processed and starts it again with the next record of its fetched
   * batch. Returns false, with the delivery unchanged, at the end of the batch and after a seek, pause, commit or rebalance.
   */
  advanceToNextRecord(delivery: PendingDelivery<ConsumerRecord | null>, nowMs: number): boolean {
    const { owned, pending } = delivery
    const record = owned.mayAdvanceDelivery(pending) ? this.#recordDelivery.nextRecordInBatch() : null
    if (record === null) return false
    owned.advanceDelivery(delivery, record)
    this.#markStarted(delivery, nowMs)
    // The delivery stays in flight, so no waiter of `changeNotifier` has anything to recheck.
    this.#onOffsetMoved()
    return true
  }

  takeBatch(): PendingDelivery<ConsumerBatch> | null {
    const batch = this.#recordDelivery.pollBatch()
    if (batch === null) return null
    const owned = this.find(batch)!
    // A deferred seek waits until a certain record is read. Batches are not read record by record, so discard it.
    owned.deferredSeek = null
    return owned.beginDelivery(batch, ConsumerBatch.startOf(batch), this.#nextReadOrder++)
  }

  /** Takes consecutive records of a partition that has no unfinished ones. */
  takeRecords(limits: BatchLimits): PendingDelivery<PolledRecords> | null {
    const polled = this.#recordDelivery.pollRecords(
      limits,
      (topic, { partition }) => this.find({ topic, partition })!.oldestUnfinished === null,
    )
    if (polled === null) return null
    const first = polled.records[0]!
    return this.find(first)!.beginDelivery(polled, first, this.#nextReadOrder++)
  }

  startDelivery(delivery: PendingDelivery, nowMs: number): void {
    this.#inFlightDeliveries.add(delivery)
    this.#markStarted(delivery, nowMs)
  }

  #markStarted({ owned, pending }: PendingDelivery, nowMs: number): void {
    pending.startedAtMs = nowMs
    if (pending.offset > owned.highestStartedOffset) owned.highestStartedOffset = pending.offset
    if (this.#nextEventLoopYield === null) this.#scheduleEventLoopYield(nowMs)
  }

  #scheduleEventLoopYield(nowMs: number): void {
    const { clock, changeNotifier } = this.#context
    const timer = clock.afterPendingIo(() => {
      this.#nextEventLoopYield = null
      changeNotifier.notify()
    })
    this.#nextEventLoopYield = { endMs: nowMs + YIELD_TO_EVENT_LOOP_AFTER_MS, timer }
  }

  endDelivery(delivery: PendingDelivery, isProcessed: boolean): void {
    const { owned, pending } = delivery
    this.#inFlightDeliveries.delete(delivery)
    if (isProcessed) owned.finishDelivery(pending)
    else owned.abandon(pending)
    this.#onProgress()
  }

  hasUnfinishedDeliveries(partitions: ReadonlySet<OwnedPartition>): boolean {
    for (const { owned } of this.#inFlightDeliveries) if (partitions.has(owned)) return true
    return [...partitions].some((owned) => owned.hasUnfinishedDeliveries)
  }

  /** Discards a partition's newest pending record and rewinds, so that it is refetched. */
  rewindToRefetch({ owned, pending }: PendingDelivery): void {
    this.#seekTo(owned, pending, pending.offset)
  }

  /**
   * Moves a partition's position. With concurrent handlers, a seek never skips records that precede the calling handler's record,
   * because that handler cannot know whether they are finished.
   * @param recordOffset the offset of the record passed to `seek`. If null, any running handler may be the caller.
   */
  seek(owned: OwnedPartition, target: EpochPosition, recordOffset: Offset | null): void {
    owned.deferredSeek = null
    if (!this.#isConcurrent || owned.phase === 'assigning') {
      this.#seekTo(owned, target, 0)
      return
    }
    // An offset that was never delivered (say, from `endOffsets()`) does not identify the handler that is seeking.
    const named = recordOffset !== null && recordOffset <= owned.highestStartedOffset ? recordOffset : null
    const callerOffset = named ?? this.#highestInFlightOffset(owned)
    // Unfinished records below `keepBelow` survive the seek: those before the caller's record, and those up to the last one whose handler
    // has started. None survives from the target on, because those are read again.
    const keepBelow = Math.min(target.offset, Math.max(callerOffset, owned.lastStartedOffset + 1))
    // A seek past the named record marks that record as finished, even if its handler never returns.
    if (named !== null && named < target.offset) owned.skip(named)
    // Seek at once if reading has failed, or has reached the caller's record or the target. Otherwise an earlier seek has rewound the
    // partition, and a seek forward waits until the records before the caller's have been read again.
    if (owned.fetchError !== null || owned.readOffset >= Math.min(callerOffset, target.offset))
      this.#seekTo(owned, target, keepBelow)
    else if (target.offset > callerOffset) owned.deferredSeek = { fromOffset: callerOffset, target }
    // In the remaining case an earlier seek has rewound the partition to before the target, so normal reading will reach it.
  }

  isPaused({ topic, partition }: TopicPartition): boolean {
    return this.#isPausedByDefault !== this.#pauseOverrides.has(`${topic}/${partition}`)
  }

  /** @param partitions null: all partitions, including those assigned later. */
  setPaused(partitions: readonly TopicPartition[] | null, isPaused: boolean): void {
    if (partitions === null) {
      this.#isPausedByDefault = isPaused
      this.#pauseOverrides.clear()
    }
    for (const { topic, partition } of partitions ?? []) {
      if (isPaused === this.#isPausedByDefault) this.#pauseOverrides.delete(`${topic}/${partition}`)
      else this.#pauseOverrides.add(`${topic}/${partition}`)
    }
    for (const owned of this.partitions()) this.#updatePause(owned)
  }

  /** Pauses or resumes fetching a partition because its handlers are behind. This has nothing to do with quotas. */
  setThrottled(owned: OwnedPartition, isThrottled: boolean): void {
    owned.isThrottled = isThrottled
    this.#updatePause(owned)
  }

  close(): void {
    this.#nextEventLoopYield?.timer.cancel()
    this.#recordDelivery.close()
  }

  #onProgress(): void {
    this.#onOffsetMoved()
    this.#context.changeNotifier.notify()
  }

  #addTopic({ topic: name, topicId }: AssignedPartition): OwnedTopic {
    const { metadata } = this.#context.client
    const fetch = this.#fetcher.addTopic({
      name,
      topicId,
      readsAllPartitions: this.#context.options.group === null,
      // Fetches skip a deleted or re-created topic, for which this returns null; the next rebalance releases its partitions.
      lookup: () => {
        const topic = metadata.view.topic(name)
        if (topic?.topicId === topicId) return topic
        metadata.requestRefresh()
        return null
      },
    })
    const added = { fetch, partitions: new Map() }
    this.#topics.set(name, added)
    return added
  }

  /** Keeps only the latest identities, because a pattern may match any number of short-lived topics. */
  #rememberIdentity(topic: string): void {
    const identities = this.#unassignedTopicIdentities
    const identity = this.topicIdentity(topic)
    identities.delete(topic)
    identities.set(topic, identity)
    if (identities.size > TOPICS_PER_GROUP_MAX) identities.delete(identities.keys().next().value!)
  }

  #subscription({ topic }: OwnedPartition): SubscriptionState {
    return this.#topics.get(topic)!.fetch.subscription
  }

  /** Moves the fetch position. Unfinished records below `keepBelow` are still processed, and the others are dropped; 0 drops all. */
  #seekTo(owned: OwnedPartition, target: EpochPosition, keepBelow: Offset): void {
    owned.dropPendingFrom(keepBelow)
    this.#subscription(owned).seek(owned.state, target)
    this.#fetcher.wake()
    this.revision++
    this.#onProgress()
  }

  /**
   * The highest offset being processed, even by a handler from before the partition was lost and reassigned. The record whose handler ended
   * `run` counts too. -1 if there is none.
   */
  #highestInFlightOffset(partition: OwnedPartition): Offset {
    const key = partitionKeyOf(partition)
    let highest = partition.handlerFailureOffset
    for (const { owned, pending } of this.#inFlightDeliveries)
      if (partitionKeyOf(owned) === key) highest = Math.max(highest, pending.offset)
    return highest
  }

  /** Pauses fetching the partition during a rebalance, after a user's `pause`, or while its handlers are behind. */
  #updatePause(owned: OwnedPartition): void {
    if (owned.phase === 'released') return
    const { state } = owned
    const isStopped = owned.phase !== 'reading' || this.isPaused(owned)
    state.isThrottled = owned.isThrottled && !isStopped
    state.isPaused = isStopped || owned.isThrottled
    this.#fetcher.wake()
    // Drop a stopped partition's buffered records to make space for the others, unless all are paused.
    const areAllPaused = this.#isPausedByDefault && this.#pauseOverrides.size === 0
    if (isStopped && !areAllPaused && state.position.hasBufferedRecords && state.failure === null)
      this.#subscription(owned).dropFetchedBatches(state)
    this.#context.changeNotifier.notify()
  }
}
