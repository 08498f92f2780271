// Part of the consumer option `causal`, with which a record is delivered only after the records that its `dependsOn` header names.
// `CausalOrder` decides which records must wait. This file splits a fetched batch at the first such record. It also drops the buffered
// batches of blocked partitions, which could otherwise fill the buffer and keep the awaited records from being fetched.
import { queueMicrotask } from '../../base/async/microtask.ts'
import { WakeTimer } from '../../base/async/wake-timer.ts'
import type { Offset } from '../../model/ids.ts'
import type { ClientEnvironment } from '../common/environment.ts'
import type { ConsumerRecord } from '../common/records.ts'
import { BatchCursor, type BatchSlice, nextRecord } from './batch-cursor.ts'
import { CausalOrder, type CausalOrderOptions } from './causal-order.ts'
import type { ConsumerProblem, FetchOptions } from './consumer-options.ts'
import type { PartitionState } from './partition-state.ts'
import type { DequeuedBatch, SubscriptionState } from './subscription-state.ts'

/** The records of a batch that precede the first unmet causal dependency. They end at `slice.nextOffset`. */
export interface DeliverableRecords {
  readonly slice: BatchSlice
  readonly records: readonly ConsumerRecord[]
}

/** Where to resume decoding a batch once the record that waits for a causal dependency can be delivered. */
interface SavedBatchCursor {
  readonly slice: BatchSlice
  readonly cursor: BatchCursor
  readonly record: ConsumerRecord | null
  /** The offset at which delivery of the batch resumes. */
  readonly offset: Offset
}

export class CausalBatchSplitter {
  readonly #environment: ClientEnvironment
  readonly #causalOrder: CausalOrder
  readonly #maxBufferedBytes: number
  readonly #recheckTimer: WakeTimer
  /** Without saved cursors, two interdependent partitions would decompress and rescan a batch for every record. */
  readonly #savedCursors = new Map<PartitionState, SavedBatchCursor>()
  #savedDecompressedBytes = 0

  constructor(
    environment: ClientEnvironment,
    { causalWaitMs, maxBufferedBytes, onProblem }: FetchOptions,
    { findPartition, onDue }: Pick<CausalOrderOptions, 'findPartition'> & { readonly onDue: () => void },
  ) {
    const onUnmetDependency = (problem: ConsumerProblem): void => {
      environment.log.warn('dependency-not-met', { ...problem, error: problem.error.message })
      // Defer the user's callback, so that its exceptions cannot interrupt reading. It still runs before the record is delivered.
      if (onProblem !== null) queueMicrotask(() => onProblem(problem))
    }
    this.#environment = environment
    this.#causalOrder = new CausalOrder({
      cpu: environment.cpu,
      causalWaitMs,
      findPartition,
      onUnmetDependency,
    })
    this.#maxBufferedBytes = maxBufferedBytes
    this.#recheckTimer = new WakeTimer(environment.clock, onDue)
  }

  get unmetDependencyCount(): number {
    return this.#causalOrder.unmetDependencyCount
  }

  /**
   * Returns the records before the first with an unmet dependency. Even if there are none, the result may skip offsets removed by
   * compaction. `open` decompresses the batch.
   */
  next({ state, batch }: DequeuedBatch, open: () => BatchSlice): DeliverableRecords {
    const order = this.#causalOrder
    const { firstOffset } = batch
    const kept = this.#takeSavedCursor(state)
    const saved =
      kept?.slice.bytes === batch.bytes && kept.offset === firstOffset ? kept : this.#openCursor(open())
    const { slice, cursor } = saved
    const records: ConsumerRecord[] = []
    let { record } = saved
    // Advance over a compaction gap before blocking: other partitions may depend on the offsets in the gap.
    let isDeliverable =
      record?.offset === firstOffset &&
      order.admitOrBlockPartition(state, record, this.#environment.clock.monotonicMs())
    while (isDeliverable) {
      records.push(record!)
      record = nextRecord(cursor)
      isDeliverable = record !== null && order.areDependenciesMet(state, record)
    }
    const nextOffset = record?.offset ?? batch.nextOffset
    const bytes = slice.decompressed?.length ?? 0
    if (record !== null && this.#savedDecompressedBytes + bytes <= this.#maxBufferedBytes / 2) {
      this.#savedCursors.set(state, { slice, cursor, record, offset: nextOffset })
      this.#savedDecompressedBytes += bytes
    }
    return { slice: { ...slice, firstOffset, nextOffset }, records }
  }

  /** Call before reading a batch. Returns whether a partition was unblocked because its dependency is met or timed out. */
  recheckBlockedPartitions(): boolean {
    const order = this.#causalOrder
    const { size } = order.blockedPartitions
    if (size > 0)
      this.#recheckTimer.arm(order.recheckBlockedPartitions(this.#environment.clock.monotonicMs()))
    return order.blockedPartitions.size < size
  }

  /**
   * Call when no batch is deliverable. Drops batches of blocked partitions (to be refetched) until half of the buffer is free.
   * @param maxBufferedBytes the part of the consumer's fetch buffer that this topic may use.
   */
  evictBlockedBatches(subscription: SubscriptionState, maxBufferedBytes: number): void {
    for (const state of this.#causalOrder.blockedPartitions) {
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
}
