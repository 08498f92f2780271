// A consumer's assigned partitions of one topic, with their positions and their buffered batches. The Fetcher adds the batches, and
// RecordDelivery takes them and hands their records to the application.
//
// A position has two offsets: that of the next record to deliver, and `fetchOffset`, after the buffered batches. Its `revision` grows with
// each seek or reset, which voids a batch that was taken before. A partition is blocked while its next record waits for a record that it
// causally depends on.
import { assert } from '../../base/assert.ts'
import type { EpochPosition, VltavaError } from '../../model/errors.ts'
import type { Offset, PartitionIndex } from '../../model/ids.ts'
import type { StartPosition } from '../cluster/start-position.ts'
import type { FetchedBatch } from './fetched-batches.ts'
import { PartitionState } from './partition-state.ts'
import { PlanQueue } from './plan-queue.ts'

export interface DequeuedBatch {
  readonly state: PartitionState
  readonly batch: FetchedBatch
  readonly positionRevision: number
}

const isDeliverable = ({ isPaused, blockedOn }: PartitionState): boolean => !isPaused && blockedOn === null

export class SubscriptionState {
  /** Tracks which partitions need a new request, so that the Fetcher need not scan them all. */
  readonly planQueue: PlanQueue = new PlanQueue()
  /** In fetch order: a partition that receives records moves to the end. */
  readonly #partitions = new Map<PartitionIndex, PartitionState>()
  /** The partitions that have buffered batches, in round-robin delivery order. */
  readonly #partitionsWithBatches: PartitionState[] = []
  readonly #failedPartitions = new Set<PartitionState>()
  #nextFetchOrder = 0
  #bufferedBytes = 0
  #decompressedBytes = 0
  /** Whether partitions added later start paused. Set by `pause()` without arguments. */
  pausesNewPartitions = false

  add(partition: PartitionIndex, start: StartPosition): PartitionState {
    assert(!this.#partitions.has(partition), `partition ${partition} is read already`)
    const state = new PartitionState(partition, start, this.planQueue)
    state.fetchOrder = this.#nextFetchOrder++
    this.planQueue.add(state)
    state.isPaused = this.pausesNewPartitions
    this.#partitions.set(partition, state)
    return state
  }

  remove(state: PartitionState): void {
    this.seek(state, state.position)
    this.#partitions.delete(state.partition)
    this.planQueue.remove(state)
    state.detach()
  }

  get size(): number {
    return this.#partitions.size
  }

  partitions(): IterableIterator<PartitionState> {
    return this.#partitions.values()
  }

  partition(partition: PartitionIndex): PartitionState | null {
    return this.#partitions.get(partition) ?? null
  }

  /** Bytes of the fetch responses still referenced, plus the decompressed size of the batch being delivered. */
  get bufferedBytes(): number {
    return this.#bufferedBytes + this.#decompressedBytes
  }

  /** Whether any partition can still deliver records without a seek or a resume. */
  get hasReadablePartition(): boolean {
    for (const { isPaused, failure, batches } of this.#partitions.values())
      if (!isPaused && (failure === null || batches.length > 0)) return true
    return false
  }

  get hasDeliverableBatch(): boolean {
    return this.#partitionsWithBatches.some(isDeliverable)
  }

  setStartOffset(state: PartitionState, offset: Offset): void {
    assert(
      state.phase === 'locating' && state.batches.length === 0,
      'only a partition that is being located can be found',
    )
    state.position.moveTo({ offset, leaderEpoch: -1 })
    state.fetch.clearErrors()
  }

  /** Makes the partition look up its start offset again. It must have no buffered records. */
  requestOffsetReset(state: PartitionState, pendingStartPosition: StartPosition): void {
    const { position } = state
    assert(!position.hasBufferedRecords, 'fetched records are handed out before a reset')
    position.revision++
    position.pendingStartPosition = pendingStartPosition
    state.markChanged()
  }

  addFetchedBatches(state: PartitionState, batches: readonly FetchedBatch[]): void {
    if (batches.length === 0) return
    const { position } = state
    assert(batches[0]!.firstOffset === position.fetchOffset, 'fetched batches continue the position')
    if (state.batches.length === 0) this.#partitionsWithBatches.push(state)
    for (const batch of batches) {
      if (batch.responseBuffer.retain()) this.#bufferedBytes += batch.responseBuffer.sizeBytes
      state.batches.push(batch)
    }
    const last = batches[batches.length - 1]!
    position.fetchOffset = last.nextOffset
    position.lastFetchedEpoch = last.leaderEpoch
    state.fetchOrder = this.#nextFetchOrder++
    this.#partitions.delete(state.partition)
    this.#partitions.set(state.partition, state)
  }

  /** Takes the next batch, round-robin over the partitions; null if only paused or blocked partitions have any. */
  take(accepts?: (state: PartitionState) => boolean): DequeuedBatch | null {
    const index = this.#partitionsWithBatches.findIndex(
      accepts === undefined ? isDeliverable : (one) => isDeliverable(one) && accepts(one),
    )
    if (index === -1) return null
    const state = this.#partitionsWithBatches.splice(index, 1)[0]!
    const batch = state.batches.shift()!
    if (state.batches.length > 0) this.#partitionsWithBatches.push(state)
    return { state, batch, positionRevision: state.position.revision }
  }

  /** Takes the next batch of a partition that has one, out of turn. */
  takeFrom(state: PartitionState): DequeuedBatch {
    const batch = state.batches.shift()!
    if (state.batches.length === 0)
      this.#partitionsWithBatches.splice(this.#partitionsWithBatches.lastIndexOf(state), 1)
    return { state, batch, positionRevision: state.position.revision }
  }

  /** Counts the decompressed size of the batch being delivered in `bufferedBytes`, until `returnBatchToBuffer`. */
  retainDecompressed(bytes: number): void {
    this.#decompressedBytes = bytes
  }

  /** Moves the partition's position after the batch's records below `nextOffset` have been delivered. */
  advance(taken: DequeuedBatch, nextOffset: Offset): void {
    const { batch, positionRevision } = taken
    const { position } = taken.state
    assert(position.revision === positionRevision, 'a batch that a seek made void is not handed out')
    assert(nextOffset > position.offset, 'an offset is handed out once, and never after a later one')
    position.offset = nextOffset
    if (position.leaderEpoch === batch.leaderEpoch) return
    position.leaderEpoch = batch.leaderEpoch
    position.epochStartOffset = batch.firstOffset
  }

  /** Ends the delivery of a batch; its undelivered records go to the front of the queue. Returns whether memory was freed. */
  returnBatchToBuffer({ state, batch, positionRevision }: DequeuedBatch): boolean {
    const { position } = state
    const wasDecompressed = this.#decompressedBytes > 0
    this.#decompressedBytes = 0
    if (position.revision !== positionRevision || position.offset >= batch.nextOffset)
      return this.#releaseBatchMemory(batch) || wasDecompressed
    if (state.batches.length === 0) this.#partitionsWithBatches.unshift(state)
    state.batches.unshift({ ...batch, firstOffset: Math.max(batch.firstOffset, position.offset) })
    return wasDecompressed
  }

  #releaseBatchMemory(batch: FetchedBatch): boolean {
    if (!batch.responseBuffer.release()) return false
    this.#bufferedBytes -= batch.responseBuffer.sizeBytes
    assert(this.#bufferedBytes >= 0, 'a frame is released once')
    return true
  }

  /** Drops the buffered batches of a paused or blocked partition. They are refetched later. */
  dropFetchedBatches(state: PartitionState): void {
    const { position, blockedOn } = state
    const { epochStartOffset } = position
    this.seek(state, position)
    position.epochStartOffset = epochStartOffset
    state.blockedOn = blockedOn
  }

  /** Moves the position, discarding fetched batches, the in-flight request and any failure. */
  seek(state: PartitionState, position: EpochPosition): void {
    for (const batch of state.batches) this.#releaseBatchMemory(batch)
    state.batches.length = 0
    const index = this.#partitionsWithBatches.indexOf(state)
    if (index !== -1) this.#partitionsWithBatches.splice(index, 1)
    state.position.revision++
    state.position.moveTo(position)
    state.failure = null
    this.#failedPartitions.delete(state)
    state.blockedOn = null
    state.fetch.endRequest()
    state.fetch.clearErrors()
  }

  fail(state: PartitionState, error: VltavaError): void {
    state.failure = { error, isReported: false }
    this.#failedPartitions.add(state)
    state.markChanged()
  }

  /**
   * Returns the next unreported failure of a partition that has no buffered records left. If nothing else is being read, a
   * failure is reported again, so that the application does not wait forever.
   * @param readsOtherTopic whether the consumer is still reading another topic.
   */
  takeFailure(readsOtherTopic: () => boolean = () => false): VltavaError | null {
    if (this.#failedPartitions.size === 0) return null
    let first: PartitionState | null = null
    for (const state of this.#partitions.values()) {
      if (state.isPaused || state.failure === null || state.batches.length > 0) continue
      if (first === null || (first.failure!.isReported && !state.failure.isReported)) first = state
    }
    if (first === null || (first.failure!.isReported && (this.hasReadablePartition || readsOtherTopic())))
      return null
    const { error } = first.failure!
    first.failure = { error, isReported: true }
    return error
  }
}
