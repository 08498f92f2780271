// Splits fetched batches into runs of consecutive records whose causal dependencies are met, and keeps buffer space free for the
// records that blocked partitions wait for.

import { queueMicrotask } from '../../base/async/microtask.ts'
import { WakeTimer } from '../../base/async/wake-timer.ts'
import type { Offset } from '../../model/ids.ts'
import type { ClientEnvironment } from '../common/client-options.ts'
import type { ConsumerRecord } from '../common/records.ts'
import { CausalOrder, type CausalOrderOptions } from './causal-order.ts'
import { BatchRecords, type BatchSlice } from './consumer-batch.ts'
import type { ConsumerProblem, FetchOptions } from './consumer-options.ts'
import type { PartitionState } from './partition-state.ts'
import type { SubscriptionState, TakenBatch } from './subscription-state.ts'

export interface CausalRunsOptions {
  readonly environment: Pick<ClientEnvironment, 'clock' | 'cpu'>
  readonly order: CausalOrder
  readonly maxBufferedBytes: number
  /** Called when a wait may have expired. */
  readonly onDue: () => void
}

/** The deliverable part of a batch. It ends at `slice.nextOffset`. */
export interface Run {
  readonly slice: BatchSlice
  readonly records: readonly ConsumerRecord[]
}

/** The saved cursor of a batch that was read up to a blocked record. */
interface Bookmark {
  readonly slice: BatchSlice
  readonly cursor: BatchRecords
  readonly record: ConsumerRecord | null
  /** The partition's position once the records before the blocked one are delivered. */
  readonly offset: Offset
}

/** @returns null unless the `causal` option is set. */
export function createCausalRuns(
  environment: ClientEnvironment,
  options: FetchOptions,
  { find, onDue }: Pick<CausalOrderOptions & CausalRunsOptions, 'find' | 'onDue'>,
): CausalRuns | null {
  const { causal, causalWaitMs, maxBufferedBytes, onProblem } = options
  if (!causal) return null
  const onUnmet = (problem: ConsumerProblem): void => {
    environment.log.warn('dependency-not-met', { ...problem, error: problem.error.message })
    // In a microtask, so that an error in the callback is uncaught. It still runs before the record is delivered.
    if (onProblem !== null) queueMicrotask(() => onProblem(problem))
  }
  const order = new CausalOrder({ cpu: environment.cpu, causalWaitMs, find, onUnmet })
  return new CausalRuns({ environment, order, maxBufferedBytes, onDue })
}

export class CausalRuns {
  readonly #options: CausalRunsOptions
  readonly #timer: WakeTimer
  /** Without bookmarks, two interdependent partitions would decompress and rescan a batch for every record. */
  readonly #bookmarks = new Map<PartitionState, Bookmark>()
  #decompressedBytes = 0

  constructor(options: CausalRunsOptions) {
    this.#options = options
    this.#timer = new WakeTimer(options.environment.clock, options.onDue)
  }

  get unmetCount(): number {
    return this.#options.order.unmetCount
  }

  /**
   * @param open decompresses the batch.
   * @returns an empty run if the first record is blocked. The run may still skip offsets removed by compaction.
   * @throws VltavaError INVALID_RECORD
   */
  next({ state, batch }: TakenBatch, open: () => BatchSlice): Run {
    const { environment, order, maxBufferedBytes } = this.#options
    const { firstOffset } = batch
    const kept = this.#takeBookmark(state)
    const bookmark =
      kept?.slice.bytes === batch.bytes && kept.offset === firstOffset ? kept : this.#begin(open())
    const { slice, cursor } = bookmark
    const records: ConsumerRecord[] = []
    let { record } = bookmark
    // Advance over a compaction gap before blocking: other partitions may depend on the offsets in the gap.
    let passes = record?.offset === firstOffset && order.admit(state, record, environment.clock.monotonicMs())
    while (passes) {
      records.push(record!)
      record = cursor.next()
      passes = record !== null && order.isSatisfied(state, record)
    }
    const nextOffset = record?.offset ?? batch.nextOffset
    const bytes = slice.decompressed?.length ?? 0
    if (record !== null && this.#decompressedBytes + bytes <= maxBufferedBytes / 2) {
      this.#bookmarks.set(state, { slice, cursor, record, offset: nextOffset })
      this.#decompressedBytes += bytes
    }
    return { slice: { ...slice, firstOffset, nextOffset }, records }
  }

  /** Call before taking a batch. @returns whether any partition was unblocked. */
  checkWaits(): boolean {
    const { order, environment } = this.#options
    const { size } = order.blocked
    if (size > 0) this.#timer.arm(order.checkWaits(environment.clock.monotonicMs()))
    return order.blocked.size < size
  }

  /**
   * Call when no batch can be taken. Fetches need half of the buffer, so blocked partitions drop their batches until the other
   * half suffices, and refetch them later.
   * @param maxBufferedBytes this topic's share of the buffer.
   */
  evictBlocked(subscription: SubscriptionState, maxBufferedBytes: number): void {
    const { order } = this.#options
    for (const state of order.blocked) {
      if (subscription.bufferedBytes <= maxBufferedBytes / 2) return
      if (subscription.partition(state.partition) !== state) continue
      this.#takeBookmark(state)
      subscription.dropFetched(state)
    }
  }

  /** Call when the partition is unassigned. */
  forget(state: PartitionState): void {
    this.#takeBookmark(state)
  }

  close(): void {
    this.#timer.cancel()
  }

  #begin(slice: BatchSlice): Bookmark {
    const cursor = new BatchRecords(slice, this.#options.environment.cpu)
    return { slice, cursor, record: cursor.next(), offset: slice.firstOffset }
  }

  #takeBookmark(state: PartitionState): Bookmark | undefined {
    const bookmark = this.#bookmarks.get(state)
    this.#bookmarks.delete(state)
    this.#decompressedBytes -= bookmark?.slice.decompressed?.length ?? 0
    return bookmark
  }
}
