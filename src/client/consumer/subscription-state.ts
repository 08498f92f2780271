// The partitions that a consumer reads, how far it is in each, and the fetched batches that wait to be handed out. Pure:
// the fetcher adds batches and failures, the reader takes them.
import { assert } from '../../base/assert.ts'
import type { EpochPosition, VltavaError } from '../../model/errors.ts'
import type { Offset, PartitionIndex } from '../../model/ids.ts'
import type { StartPosition } from '../cluster/start-position.ts'
import type { FetchedBatch } from './fetched-batches.ts'
import { PartitionState } from './partition-state.ts'

/** A batch that the reader has taken to hand it out. */
export interface TakenBatch {
  readonly state: PartitionState
  readonly batch: FetchedBatch
  /** The partition's revision at that time. */
  readonly revision: number
}

export class SubscriptionState {
  /** In the order in which they are fetched: a partition that got records goes to the end. */
  readonly #partitions = new Map<PartitionIndex, PartitionState>()
  /** The partitions that hold batches, in the order in which they are handed out. */
  readonly #ready: PartitionState[] = []
  #bufferedBytes = 0
  #expandedBytes = 0
  /** Whether added partitions begin paused, because `pause()` stopped all of them. */
  pausesAdded = false

  constructor(positions: ReadonlyMap<PartitionIndex, StartPosition>) {
    for (const [partition, start] of positions) {
      this.#partitions.set(partition, new PartitionState(partition, start))
    }
  }

  /** Reads one more partition. */
  add(partition: PartitionIndex, start: StartPosition): void {
    assert(!this.#partitions.has(partition), `partition ${partition} is read already`)
    const state = new PartitionState(partition, start)
    state.isPaused = this.pausesAdded
    this.#partitions.set(partition, state)
  }

  /** Stops reading the partition. Its batches and its request in flight become void. */
  remove(state: PartitionState): void {
    this.seek(state, state.position)
    this.#partitions.delete(state.partition)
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

  /** Bytes of the fetched messages of which a batch is still held, and of the expanded records of the taken batch. */
  get bufferedBytes(): number {
    return this.#bufferedBytes + this.#expandedBytes
  }

  /** Whether a partition can still hand out records without a seek or a resume. */
  get isReading(): boolean {
    for (const { isPaused, failure, batches } of this.#partitions.values())
      if (!isPaused && (failure === null || batches.length > 0)) return true
    return false
  }

  /** Begins at this offset, which a leader has answered. */
  located(state: PartitionState, offset: Offset): void {
    assert(
      state.phase === 'locating' && state.batches.length === 0,
      'only a partition that is being located can be found',
    )
    state.position.moveTo({ offset, leaderEpoch: -1 })
    state.fetch.clearTrouble()
  }

  /** Locates another start, which may lie before the position. Everything that was fetched must be handed out before. */
  relocate({ position }: PartitionState, start: StartPosition): void {
    assert(!position.holdsRecords, 'fetched records are handed out before a reset')
    position.revision++
    position.start = start
  }

  /** Adds the batches that were fetched at the partition's fetch offset. */
  received(state: PartitionState, batches: readonly FetchedBatch[]): void {
    if (batches.length === 0) return
    const { position } = state
    assert(batches[0]!.firstOffset === position.fetchOffset, 'fetched batches continue the position')
    if (state.batches.length === 0) this.#ready.push(state)
    for (const batch of batches) {
      if (batch.frame.hold()) this.#bufferedBytes += batch.frame.bytes
      state.batches.push(batch)
    }
    const last = batches[batches.length - 1]!
    position.fetchOffset = last.nextOffset
    position.fetchEpoch = last.leaderEpoch
    this.#partitions.delete(state.partition)
    this.#partitions.set(state.partition, state)
  }

  /** Takes the next batch; partitions take turns. null while only paused and waiting partitions hold any. */
  take(): TakenBatch | null {
    const index = this.#ready.findIndex(({ isPaused, hold }) => !isPaused && hold === null)
    if (index === -1) return null
    const [state] = this.#ready.splice(index, 1)
    const batch = state!.batches.shift()!
    if (state!.batches.length > 0) this.#ready.push(state!)
    return { state: state!, batch, revision: state!.position.revision }
  }

  /** The expanded records of the taken batch count until `putBack`. */
  holdExpanded(bytes: number): void {
    this.#expandedBytes = bytes
  }

  /** All records of the taken batch below this offset have been handed out. */
  handedOut(taken: TakenBatch, nextOffset: Offset): void {
    const { batch, revision } = taken
    const { position } = taken.state
    assert(position.revision === revision, 'a batch that a seek made void is not handed out')
    assert(nextOffset > position.offset, 'an offset is handed out once, and never after a later one')
    position.offset = nextOffset
    if (position.leaderEpoch === batch.leaderEpoch) return
    position.leaderEpoch = batch.leaderEpoch
    position.epochStartOffset = batch.firstOffset
  }

  /**
   * Ends the use of a taken batch. Records that were not handed out are next in line again.
   * @returns whether memory was freed.
   */
  putBack({ state, batch, revision }: TakenBatch): boolean {
    const { position } = state
    const wasExpanded = this.#expandedBytes > 0
    this.#expandedBytes = 0
    if (position.revision !== revision || position.offset >= batch.nextOffset)
      return this.#release(batch) || wasExpanded
    if (state.batches.length === 0) this.#ready.unshift(state)
    state.batches.unshift({ ...batch, firstOffset: Math.max(batch.firstOffset, position.offset) })
    return wasExpanded
  }

  /** @returns whether memory was freed. */
  #release(batch: FetchedBatch): boolean {
    if (!batch.frame.release()) return false
    this.#bufferedBytes -= batch.frame.bytes
    assert(this.#bufferedBytes >= 0, 'a frame is released once')
    return true
  }

  /** Frees the batches of a partition whose next record waits. They are fetched again after the wait. */
  dropFetched(state: PartitionState): void {
    const { position, hold } = state
    const { epochStartOffset } = position
    this.seek(state, position)
    position.epochStartOffset = epochStartOffset
    state.hold = hold
  }

  /** Continues at this place. Fetched and taken batches, the request in flight and a failure become void. */
  seek(state: PartitionState, place: EpochPosition): void {
    for (const batch of state.batches) this.#release(batch)
    state.batches.length = 0
    const index = this.#ready.indexOf(state)
    if (index !== -1) this.#ready.splice(index, 1)
    state.position.revision++
    state.position.moveTo(place)
    state.failure = null
    state.hold = null
    state.fetch.end()
    state.fetch.clearTrouble()
  }

  fail(state: PartitionState, error: VltavaError): void {
    state.failure = { error, isTold: false }
  }

  /**
   * Takes the failure that the user is to be told of now: one that was not told yet, of a partition with nothing left to
   * hand out. While nothing else is read, a failure is told again, so that the user does not wait for ever.
   * @param readsOtherTopic whether the same consumer still reads another topic.
   */
  takeFailure(readsOtherTopic: () => boolean = () => false): VltavaError | null {
    let first: PartitionState | null = null
    for (const state of this.#partitions.values()) {
      if (state.isPaused || state.failure === null || state.batches.length > 0) continue
      if (first === null || (first.failure!.isTold && !state.failure.isTold)) first = state
    }
    if (first === null || (first.failure!.isTold && (this.isReading || readsOtherTopic()))) return null
    const { error } = first.failure!
    first.failure = { error, isTold: true }
    return error
  }
}
