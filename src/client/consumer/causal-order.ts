// Implements the consumer option `causal`. A record can name records of other partitions in its `dependsOn` header. A fetched batch is
// split at the first record whose dependencies the consumer has not delivered yet, and its partition is *blocked* until it has. The
// consumer gives up on a dependency that was lost, is part of a cycle, or makes no progress for `causalWaitMs`. It then reports
// DEPENDENCY_NOT_MET, and delivers the record anyway. It does the same if the header is unreadable.

import { WakeTimer } from '../../base/async/deadlines.ts'
import { queueMicrotask } from '../../base/async/microtask.ts'
import type { ChecksumsAndCodecs } from '../../base/cpu.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import type { Offset, PartitionIndex, TopicId } from '../../model/ids.ts'
import type { ClientEnvironment } from '../common/environment.ts'
import type { ConsumerRecord } from '../common/records.ts'
import { DEPENDS_ON_HEADER, parseToken, type TokenPosition } from '../common/token.ts'
import { BatchCursor, type BatchSlice, nextRecord } from './consumer-batch.ts'
import type { ConsumerContext } from './consumer-context.ts'
import type { Fetcher } from './fetcher.ts'
import type {
  CausalDependencyWait,
  DequeuedBatch,
  PartitionState,
  SubscriptionState,
} from './subscription-state.ts'

/** Where to resume decoding a batch once the record that waits for a causal dependency can be delivered. */
interface SavedBatchCursor {
  readonly slice: BatchSlice
  readonly cursor: BatchCursor
  readonly record: ConsumerRecord | null
  /** The offset at which delivery of the batch resumes. */
  readonly offset: Offset
}

export class CausalOrder {
  unmetDependencyCount = 0
  readonly #context: ConsumerContext
  readonly #environment: ClientEnvironment
  readonly #fetcher: Fetcher
  readonly #recheckTimer: WakeTimer
  /** Without saved cursors, two interdependent partitions would decompress and rescan a batch for every record. */
  readonly #savedCursors = new Map<PartitionState, SavedBatchCursor>()
  readonly #blockedPartitions = new Set<PartitionState>()
  /** For each partition: the offset of its next record, and the dependencies that this record has given up waiting for. */
  readonly #waivedDependencies = new WeakMap<
    PartitionState,
    { readonly offset: Offset; readonly keys: Set<string> }
  >()
  /** Per partition: an offset that a record timed out waiting for. Later records do not wait while it remains unreachable. */
  readonly #timedOutDependencyOffsets = new WeakMap<PartitionState, Offset>()
  /** Per topic: the lowest awaited partition that did not appear in the metadata in time. Later records do not wait for it. */
  readonly #missingPartitions = new Map<TopicId, PartitionIndex>()
  #savedDecompressedBytes = 0

  constructor(context: ConsumerContext, fetcher: Fetcher) {
    this.#context = context
    this.#environment = context.client.environment
    this.#fetcher = fetcher
    this.#recheckTimer = new WakeTimer(this.#environment.clock, () => context.changeNotifier.notify())
  }

  /**
   * Returns the records before the first with an unmet dependency. Only the first record of a call can block the partition. A later one
   * just ends the result, and is the first of the next call. A result without records may still skip offsets removed by compaction. `open`
   * decompresses the batch.
   */
  next(
    { state, batch }: DequeuedBatch,
    open: () => BatchSlice,
  ): { readonly slice: BatchSlice; readonly records: readonly ConsumerRecord[] } {
    const { firstOffset } = batch
    const previous = this.#takeSavedCursor(state)
    const saved =
      previous?.slice.bytes === batch.bytes && previous.offset === firstOffset
        ? previous
        : this.#openCursor(open())
    const { slice, cursor } = saved
    const records: ConsumerRecord[] = []
    let { record } = saved
    // Advance over a compaction gap before blocking: other partitions may depend on the offsets in the gap.
    let isDeliverable =
      record?.offset === firstOffset &&
      this.#admitOrBlockPartition(state, record, this.#environment.clock.monotonicMs())
    while (isDeliverable) {
      records.push(record!)
      record = nextRecord(cursor)
      isDeliverable = record !== null && this.#areDependenciesMet(state, record)
    }
    const nextOffset = record?.offset ?? batch.nextOffset
    const bytes = slice.decompressed?.length ?? 0
    if (
      record !== null &&
      this.#savedDecompressedBytes + bytes <= this.#context.options.maxBufferedBytes / 2
    ) {
      this.#savedCursors.set(state, { slice, cursor, record, offset: nextOffset })
      this.#savedDecompressedBytes += bytes
    }
    return { slice: { ...slice, firstOffset, nextOffset }, records }
  }

  /** Call before reading a batch. Returns whether any partition was unblocked. */
  recheckBlockedPartitions(): boolean {
    const { size } = this.#blockedPartitions
    if (size === 0) return false
    const nowMs = this.#environment.clock.monotonicMs()
    let dueMs = Number.POSITIVE_INFINITY
    for (const state of this.#blockedPartitions) {
      if (this.#recheckIsStillBlocked(state, nowMs))
        dueMs = Math.min(dueMs, state.blockedOn!.lastProgressAtMs + this.#context.options.causalWaitMs)
    }
    this.#recheckTimer.arm(dueMs)
    return this.#blockedPartitions.size < size
  }

  /**
   * Call when no batch is deliverable. The batches of blocked partitions could fill the buffer, and keep the awaited records from being
   * fetched. So it drops them, to be refetched, until half of the topic's part of the buffer is free.
   */
  evictBlockedBatches(subscription: SubscriptionState): void {
    const maxBufferedBytes = this.#fetcher.topicBufferBudgets().topicLimitBytes(subscription.bufferedBytes)
    for (const state of this.#blockedPartitions) {
      if (subscription.bufferedBytes <= maxBufferedBytes / 2) return
      if (subscription.partition(state.partition) !== state) continue
      this.#takeSavedCursor(state)
      subscription.dropFetchedBatches(state)
    }
  }

  forget(state: PartitionState): void {
    this.#takeSavedCursor(state)
  }

  close(): void {
    this.#recheckTimer.cancel()
  }

  #openCursor(slice: BatchSlice): SavedBatchCursor {
    const cursor = new BatchCursor(slice, this.#environment.cpu)
    return { slice, cursor, record: nextRecord(cursor), offset: slice.firstOffset }
  }

  #takeSavedCursor(state: PartitionState): SavedBatchCursor | undefined {
    const saved = this.#savedCursors.get(state)
    this.#savedCursors.delete(state)
    this.#savedDecompressedBytes -= saved?.slice.decompressed?.length ?? 0
    return saved
  }

  #areDependenciesMet(state: PartitionState, record: ConsumerRecord): boolean {
    if (record.headers.length === 0) return true
    const dependencies = parseDependencies(record, this.#environment.cpu)
    return (
      !(dependencies instanceof VltavaError) &&
      dependencies.every((dependency) => this.#dependencyStatus(dependency, state, record) === 'met')
    )
  }

  /** Checks the next record of a partition. Returns false if the partition is now blocked on a dependency. */
  #admitOrBlockPartition(state: PartitionState, record: ConsumerRecord, nowMs: number): boolean {
    const { topic, offset } = record
    const dependencies = parseDependencies(record, this.#environment.cpu)
    if (dependencies instanceof VltavaError) {
      this.#reportUnmetDependency(
        state,
        { topic, offset, forMs: 0 },
        `has an unreadable header ${DEPENDS_ON_HEADER}: ${dependencies.message}`,
      )
      return true
    }
    const waived = this.#waivedDependencies.get(state)
    for (const dependency of dependencies) {
      if (this.#dependencyStatus(dependency, state, record) === 'met') continue
      if (waived?.offset === offset && waived.keys.has(dependencyKey(dependency))) continue
      state.blockedOn = {
        topic,
        offset,
        dependency,
        sinceMs: nowMs,
        lastProgressAtMs: nowMs,
        lastSeenAwaitedOffset: -1,
      }
      this.#blockedPartitions.add(state)
      if (this.#isInDependencyCycle(state))
        this.#giveUpOnDependency(state, nowMs, 'and that waits for this record: dependsOn has a cycle')
      else if (this.#recheckIsStillBlocked(state, nowMs)) return false
    }
    this.#waivedDependencies.delete(state)
    return true
  }

  /** Unblocks the partition and returns false if its dependency is met, lost or timed out. Progress toward it restarts the timeout. */
  #recheckIsStillBlocked(state: PartitionState, nowMs: number): boolean {
    const { blockedOn } = state
    // Stop waiting if a seek has cleared `blockedOn` or the partition is paused; a resume checks the dependencies again.
    if (blockedOn === null || state.isPaused) return this.#unblock(state)
    const status = this.#dependencyStatus(blockedOn.dependency, state, blockedOn)
    if (status === 'met') return this.#unblock(state)
    if (status === 'lost')
      return this.#giveUpOnDependency(state, nowMs, 'which was lost in a change of leader')
    const { causalWaitMs } = this.#context.options
    const target = this.#awaitedPartition(blockedOn)
    if (target !== null && isMakingProgress(target, blockedOn)) blockedOn.lastProgressAtMs = nowMs
    else if (
      this.#hasDependencyTimedOut(target, blockedOn.dependency) ||
      nowMs >= blockedOn.lastProgressAtMs + causalWaitMs
    ) {
      if (!this.#hasDependencyTimedOut(target, blockedOn.dependency))
        this.#markDependencyTimedOut(target, blockedOn.dependency)
      return this.#giveUpOnDependency(
        state,
        nowMs,
        `which did not come within the causal wait of ${causalWaitMs} ms`,
      )
    }
    blockedOn.lastSeenAwaitedOffset = target?.position.offset ?? -1
    return true
  }

  #markDependencyTimedOut(target: PartitionState | null, { topic, partition, offset }: TokenPosition): void {
    if (target === null) this.#missingPartitions.set(topic.topicId, partition)
    else this.#timedOutDependencyOffsets.set(target, offset)
  }

  /**
   * Whether an earlier record has already waited in vain for the same thing, so that this one need not wait again. If the awaited partition
   * is missing from the metadata (`target` is null), that is so if the same or a lower partition of its topic did not appear. Otherwise the
   * consumer must still be short of the offset that timed out, and either the partition is paused or failing, or that offset is beyond its
   * high watermark and this record needs at least as much.
   */
  #hasDependencyTimedOut(target: PartitionState | null, dependency: TokenPosition): boolean {
    if (target === null)
      return (
        dependency.partition >=
        (this.#missingPartitions.get(dependency.topic.topicId) ?? Number.POSITIVE_INFINITY)
      )
    const overdue = this.#timedOutDependencyOffsets.get(target)
    if (overdue === undefined || target.position.offset >= overdue) return false
    // A paused or failing partition delivers nothing, so waiting for it again is pointless.
    if (target.isPaused || target.lastError !== null) return true
    return overdue <= dependency.offset && overdue > (target.fetch.highWatermark ?? Number.POSITIVE_INFINITY)
  }

  /**
   * Whether the dependency was delivered (`met`), may still come (`open`), or was truncated away (`lost`). It is lost if the log has
   * another leader epoch at its offset. A dependency before the consumer's start offset, or in a partition that it does not consume, counts
   * as met.
   * @param awaited the position after the awaited record
   */
  #dependencyStatus(
    awaited: TokenPosition,
    state: PartitionState,
    dependent: { readonly offset: Offset },
  ): 'met' | 'open' | 'lost' {
    const target = this.#findPartition(awaited)
    // An earlier record of the same partition is always delivered first.
    if (target === null || (target === state && awaited.offset <= dependent.offset)) return 'met'
    if (target === 'expected') return 'open'
    // `offset` is the next offset to deliver, and all records delivered from `epochStartOffset` on have `leaderEpoch`. An awaited record
    // that is still ahead is lost if the consumer has reached a later epoch. One that is behind can be checked only from `epochStartOffset`
    // on.
    const { offset, leaderEpoch, epochStartOffset } = target.position
    const knowsEpochs = leaderEpoch >= 0 && awaited.leaderEpoch >= 0
    if (offset < awaited.offset) return knowsEpochs && leaderEpoch > awaited.leaderEpoch ? 'lost' : 'open'
    return knowsEpochs && awaited.offset > epochStartOffset && leaderEpoch !== awaited.leaderEpoch
      ? 'lost'
      : 'met'
  }

  /** Each blocked partition waits for exactly one other, so a cycle leads back to `start`. */
  #isInDependencyCycle(start: PartitionState): boolean {
    let state: PartitionState | null = start
    for (
      let left = this.#blockedPartitions.size;
      left > 0 && state !== null && state.blockedOn !== null;
      left--
    ) {
      if (this.#dependencyStatus(state.blockedOn.dependency, state, state.blockedOn) !== 'open') return false
      state = this.#awaitedPartition(state.blockedOn)
      if (state === start) return true
    }
    return false
  }

  #awaitedPartition({ dependency }: CausalDependencyWait): PartitionState | null {
    const target = this.#findPartition(dependency)
    return target === 'expected' ? null : target
  }

  /**
   * The partition of a record that another depends on; null if this consumer does not read it. `expected` means that the consumer reads the
   * whole topic, but does not know that partition yet.
   */
  #findPartition({ topic: { topicId }, partition }: TokenPosition): PartitionState | 'expected' | null {
    for (const topic of this.#fetcher.topics) {
      if (topic.topicId !== topicId) continue
      const state = topic.subscription.partition(partition)
      if (state !== null || !topic.readsAllPartitions) return state
      this.#context.client.metadata.requestRefresh()
      return 'expected'
    }
    return null
  }

  #giveUpOnDependency(state: PartitionState, nowMs: number, reason: string): false {
    const { topic, offset, dependency, sinceMs } = state.blockedOn!
    const before = this.#waivedDependencies.get(state)
    const keys = before?.offset === offset ? before.keys : new Set<string>()
    this.#waivedDependencies.set(state, { offset, keys: keys.add(dependencyKey(dependency)) })
    this.#reportUnmetDependency(
      state,
      { topic, offset, forMs: nowMs - sinceMs },
      `depends on offset ${dependency.offset - 1} of partition ${dependency.partition}, ${reason}.`,
    )
    return this.#unblock(state)
  }

  #reportUnmetDependency(
    { partition }: PartitionState,
    record: { readonly topic: string; readonly offset: Offset; readonly forMs: number },
    reason: string,
  ): void {
    this.unmetDependencyCount++
    const detail = `Topic "${record.topic}" partition ${partition}: the record at offset ${record.offset} ${reason} It is delivered all the same.`
    const problem = { ...record, partition, error: new VltavaError('DEPENDENCY_NOT_MET', detail) }
    this.#environment.log.warn('dependency-not-met', { ...problem, error: problem.error.message })
    const { onProblem } = this.#context.options
    // Defer the user's callback, so that its exceptions cannot interrupt reading. It still runs before the record is delivered.
    if (onProblem !== null) queueMicrotask(() => onProblem(problem))
  }

  #unblock(state: PartitionState): false {
    state.blockedOn = null
    this.#blockedPartitions.delete(state)
    return false
  }
}

export function parseDependencies(
  { headers }: ConsumerRecord,
  cpu: ChecksumsAndCodecs,
): readonly TokenPosition[] | VltavaError {
  try {
    return headers.flatMap(({ key, value }) =>
      key === DEPENDS_ON_HEADER && value !== null ? parseToken(cpu.decodeUtf8(value)) : [],
    )
  } catch (thrown) {
    return toVltavaError(thrown)
  }
}

/**
 * Whether the awaited partition is advancing toward the dependency, so that the wait must not time out. A throttled partition counts as
 * advancing, and a paused one does not.
 * A dependency beyond the readable end counts only if an open transaction holds it back, which is so up to `unstableEndOffset`. That
 * transaction has a timeout of its own. A readable dependency counts while its partition has batches to deliver, is itself blocked, or has
 * moved since the last check. So a backlog or a slow handler causes no timeout.
 */
function isMakingProgress(
  target: PartitionState,
  { dependency, lastSeenAwaitedOffset }: CausalDependencyWait,
): boolean {
  if (target.isThrottled) return true
  if (target.isPaused) return false
  // With read_committed, `highWatermark` is the last stable offset. `unstableEndOffset` is the real high watermark while a transaction
  // holds records back, and otherwise 0.
  if (dependency.offset > (target.fetch.highWatermark ?? 0))
    return dependency.offset <= target.fetch.unstableEndOffset && target.lastError === null
  return (
    target.batches.length > 0 ||
    target.blockedOn !== null ||
    (lastSeenAwaitedOffset >= 0 && target.position.offset > lastSeenAwaitedOffset)
  )
}

function dependencyKey({ topic, partition, leaderEpoch, offset }: TokenPosition): string {
  return `${topic.topicId}/${partition}/${leaderEpoch}/${offset}`
}
