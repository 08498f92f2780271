// Cuts fetched batches into the runs of records that causal order lets pass, and keeps room in the buffer for the records
// that the others wait for.

import { queueMicrotask } from '../../base/async/microtask.ts'
import { WakeTimer } from '../../base/async/wake-timer.ts'
import type { Offset } from '../../model/ids.ts'
import type { ClientEnvironment } from '../common/client-options.ts'
import type { ConsumerRecord } from '../common/records.ts'
import { CausalOrder, type CausalOrderOptions } from './causal-order.ts'
import { BatchRecords, type BatchRest } from './consumer-batch.ts'
import type { ConsumerProblem, ResolvedConsumerOptions } from './consumer-options.ts'
import type { PartitionState } from './partition-state.ts'
import type { SubscriptionState, TakenBatch } from './subscription-state.ts'

export interface CausalRunsOptions {
  readonly environment: Pick<ClientEnvironment, 'clock' | 'cpu'>
  readonly order: CausalOrder
  readonly maxBufferedBytes: number
  /** Called when a wait may have expired. */
  readonly onDue: () => void
}

/** A part of a batch. `rest.nextOffset` is where it ends. */
export interface Run {
  readonly rest: BatchRest
  readonly records: readonly ConsumerRecord[]
}

/** A batch that was read up to a record that has to wait. */
interface Bookmark {
  readonly rest: BatchRest
  readonly cursor: BatchRecords
  readonly record: ConsumerRecord | null
  /** The position of the partition once the run before the record is handed out. */
  readonly offset: Offset
}

/** null for a consumer without causal order. */
export function causalRunsOf(
  environment: ClientEnvironment,
  options: Pick<ResolvedConsumerOptions, 'causal' | 'causalWaitMs' | 'maxBufferedBytes' | 'onProblem'>,
  { find, onDue }: Pick<CausalOrderOptions & CausalRunsOptions, 'find' | 'onDue'>,
): CausalRuns | null {
  const { causal, causalWaitMs, maxBufferedBytes, onProblem } = options
  if (!causal) return null
  const onGaveUp = (problem: ConsumerProblem): void => {
    environment.log.warn('dependency-not-met', { ...problem, error: problem.error.message })
    // Apart from the loop, so that an error it throws surfaces as an uncaught one. It still runs before the record arrives.
    if (onProblem !== null) queueMicrotask(() => onProblem(problem))
  }
  const order = new CausalOrder({ cpu: environment.cpu, causalWaitMs, find, onGaveUp })
  return new CausalRuns({ environment, order, maxBufferedBytes, onDue })
}

export class CausalRuns {
  readonly #options: CausalRunsOptions
  readonly #timer: WakeTimer
  /** Without them, two partitions that answer each other would expand and scan a batch again for each record. */
  readonly #bookmarks = new Map<PartitionState, Bookmark>()
  #expandedBytes = 0

  constructor(options: CausalRunsOptions) {
    this.#options = options
    this.#timer = new WakeTimer(options.environment.clock, options.onDue)
  }

  get gaveUp(): number {
    return this.#options.order.gaveUp
  }

  /**
   * @param open expands the batch.
   * @returns a run without records when the first one has to wait. It may still pass offsets that compaction has emptied.
   * @throws VltavaError INVALID_RECORD
   */
  next({ state, batch }: TakenBatch, open: () => BatchRest): Run {
    const { environment, order, maxBufferedBytes } = this.#options
    const { firstOffset } = batch
    const kept = this.#takeBookmark(state)
    const bookmark =
      kept?.rest.bytes === batch.bytes && kept.offset === firstOffset ? kept : this.#begin(open())
    const { rest, cursor } = bookmark
    const records: ConsumerRecord[] = []
    let { record } = bookmark
    // The position first moves up to a record that may wait, because others may depend on the offsets before it.
    let passes = record?.offset === firstOffset && order.admit(state, record, environment.clock.monotonicMs())
    while (passes) {
      records.push(record!)
      record = cursor.next()
      passes = record !== null && order.isFree(state, record)
    }
    const nextOffset = record?.offset ?? batch.nextOffset
    const bytes = rest.expanded?.length ?? 0
    if (record !== null && this.#expandedBytes + bytes <= maxBufferedBytes / 2) {
      this.#bookmarks.set(state, { rest, cursor, record, offset: nextOffset })
      this.#expandedBytes += bytes
    }
    return { rest: { ...rest, firstOffset, nextOffset }, records }
  }

  /** Ends the waits that are over. Call it before a batch is taken. @returns whether any has ended. */
  review(): boolean {
    const { order, environment } = this.#options
    const { size } = order.held
    if (size > 0) this.#timer.arm(order.review(environment.clock.monotonicMs()))
    return order.held.size < size
  }

  /**
   * Call it when no batch can be taken. Fetches get half of the buffer, so waiting partitions give up their batches beyond
   * the other half, and fetch them again later.
   * @param maxBufferedBytes the part of the buffer that this subscription has.
   */
  makeRoom(subscription: SubscriptionState, maxBufferedBytes: number = this.#options.maxBufferedBytes): void {
    const { order } = this.#options
    for (const state of order.held) {
      if (subscription.bufferedBytes <= maxBufferedBytes / 2) return
      if (subscription.partition(state.partition) !== state) continue
      this.#takeBookmark(state)
      subscription.dropFetched(state)
    }
  }

  /** The partition is not read any more. */
  forget(state: PartitionState): void {
    this.#takeBookmark(state)
  }

  close(): void {
    this.#timer.cancel()
  }

  #begin(rest: BatchRest): Bookmark {
    const cursor = new BatchRecords(rest, this.#options.environment.cpu)
    return { rest, cursor, record: cursor.next(), offset: rest.firstOffset }
  }

  #takeBookmark(state: PartitionState): Bookmark | undefined {
    const bookmark = this.#bookmarks.get(state)
    this.#bookmarks.delete(state)
    this.#expandedBytes -= bookmark?.rest.expanded?.length ?? 0
    return bookmark
  }
}
