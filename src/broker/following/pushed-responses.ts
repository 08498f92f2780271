// Applies the responses that a distant leader *pushes*: it sends them one after another, each continuing the last, without waiting for
// a new fetch offset (ADR 105). A log applies one response at a time, so those that arrive meanwhile wait here, and then share an
// append. If a partition's log no longer ends where the next response begins, the partition is *abandoned*: its responses are dropped
// until a request has listed it again.
//
// A request *lists* a partition when it sends the leader a fetch offset for it. The leader's fetch session remembers the other partitions.
// Each request grants a *window*, the bytes that the leader may push until the next one. `StandingWindow` times that next request.
//
// A follower normally reports its log end and flushed offset in its next fetch. While the leader pushes, it reports them in a
// *notification*, a message without a response.

import { WakeTimer } from '../../base/async/deadlines.ts'
import type { Clock } from '../../base/clock.ts'
import type { ReceiveBuffers } from '../../base/receive-buffers.ts'
import { needsNewFetchOffset } from '../../formats/protocol/fetch-session-reader.ts'
import type { Offset, PartitionKey } from '../../model/ids.ts'
import {
  buildFetchState,
  type FetchState,
  type FollowerRole,
  type LogOperations,
  type PartitionResponse,
  toFetchResponse,
} from '../partition/follower-role.ts'

/** The memory that a waiting response takes besides its batches. */
const RESPONSE_OVERHEAD_BYTES = 512

interface ReceivedPartition {
  readonly response: PartitionResponse
  readonly batches: Uint8Array
}

/** A partition that the leader is pushing, from the first response with `continuesAt` until it is listed again or abandoned. */
interface ContinuedFetch {
  readonly key: PartitionKey
  /** The fetch state with which a request last listed the partition. */
  readonly listed: FetchState
  /** Where the first waiting response begins, or else the next one to arrive. */
  nextOffset: Offset
  readonly waiting: ReceivedPartition[]
  isApplying: boolean
  /** Whether the last applied response has ended the series of pushes, so that a request must list the partition again anyway. */
  hasEnded: boolean
  /** The log end offset that the leader was last told. */
  reportedEndOffset: Offset
}

interface ContinuedFetchesOptions {
  /** Joins batches into one buffer of their own. */
  readonly move: ReceiveBuffers['move']
  readonly waitingMaxBytes: () => number
  /** The partition's responses must be ignored until a request has listed it again. */
  readonly onAbandoned: (key: PartitionKey) => void
  /** Called when the log has grown beyond the end that the leader was last told. replica-fetcher.ts then sends a notification. */
  readonly onAppended: (key: PartitionKey, flushedOffset: Offset) => void
}

export class ContinuedFetches {
  readonly #options: ContinuedFetchesOptions
  readonly #fetches = new Map<PartitionKey, ContinuedFetch>()
  #waitingBytes = 0

  constructor(options: ContinuedFetchesOptions) {
    this.#options = options
  }

  has(key: PartitionKey): boolean {
    return this.#fetches.size > 0 && this.#fetches.has(key)
  }

  isApplying(key: PartitionKey): boolean {
    return this.#fetches.get(key)!.isApplying
  }

  listed(key: PartitionKey): FetchState {
    return this.#fetches.get(key)!.listed
  }

  /** Abandons the partition if its log does not end where the next response begins, as after a failed write. */
  check(key: PartitionKey): void {
    const fetch = this.#fetches.get(key)
    if (fetch?.isApplying === false && !fetch.hasEnded && stateIfValid(fetch) === null) this.#abandon(key)
  }

  /** The log end offset for a notification that is about to be sent; undefined if a fetch reports it. */
  takeEndOffsetToReport(key: PartitionKey): Offset | undefined {
    const fetch = this.#fetches.get(key)
    if (fetch === undefined) return undefined
    fetch.reportedEndOffset = fetch.listed.role.stateMachine.logEndOffset
    return fetch.reportedEndOffset
  }

  /**
   * Applies or queues a response. Call it for a response with `continuesAt`, which is the offset at which the next push begins, and for
   * every later one until the partition is listed again.
   */
  receive(
    key: PartitionKey,
    listed: FetchState,
    received: ReceivedPartition,
    operations: LogOperations,
  ): void {
    const fetch = this.#fetches.get(key) ?? this.#add(key, listed)
    if (!fetch.isApplying) {
      this.#apply(fetch, received, operations)
      return
    }
    // The batches are moved out, because a view would keep the whole message, with the batches of other partitions.
    fetch.waiting.push({
      response: received.response,
      batches: this.#options.move([received.batches]),
    })
    this.#waitingBytes += sizeOf(received)
  }

  /** Call after each message. If too many bytes wait, this abandons their partitions, which fetch again after their writes. */
  enforceLimit(): void {
    if (this.#waitingBytes === 0 || this.#waitingBytes <= this.#options.waitingMaxBytes()) return
    for (const { key, waiting } of this.#fetches.values()) if (waiting.length > 0) this.#abandon(key)
  }

  /** Call when a log operation of the partition has finished. */
  onApplied(key: PartitionKey, role: FollowerRole, operations: LogOperations): void {
    const fetch = this.#fetches.get(key)
    if (fetch?.listed.role !== role) return
    fetch.isApplying = false
    // The offsets that a fetch would report now, where `fetchOffset` is the log end; null while the partition cannot fetch.
    const position = role.nextFetch()
    if (position !== null && position.fetchOffset > fetch.reportedEndOffset)
      this.#options.onAppended(key, position.flushedOffset)
    while (!fetch.isApplying && fetch.waiting.length > 0)
      this.#apply(fetch, this.#takeMerged(fetch), operations)
    this.check(key)
  }

  delete(key: PartitionKey): void {
    if (!this.has(key)) return
    for (const dropped of this.#fetches.get(key)!.waiting.splice(0)) this.#waitingBytes -= sizeOf(dropped)
    this.#fetches.delete(key)
  }

  #add(key: PartitionKey, listed: FetchState): ContinuedFetch {
    const nextOffset = listed.request.fetchOffset
    const fetch = {
      key,
      listed,
      nextOffset,
      waiting: [],
      isApplying: false,
      hasEnded: false,
      reportedEndOffset: nextOffset,
    }
    this.#fetches.set(key, fetch)
    return fetch
  }

  #apply(fetch: ContinuedFetch, { response, batches }: ReceivedPartition, operations: LogOperations): void {
    const state = stateIfValid(fetch)
    if (state === null) {
      this.#abandon(fetch.key)
      return
    }
    fetch.nextOffset = response.continuesAt ?? fetch.nextOffset
    // The series ends with a response that has no `continuesAt`, but has records, an error or a divergence.
    fetch.hasEnded = needsNewFetchOffset(response)
    // `apply` returns true if it has started a write or a truncation. `onApplied` follows when that has finished.
    fetch.isApplying = operations.apply(fetch.key, state, toFetchResponse(response, batches))
    this.check(fetch.key)
  }

  #takeMerged({ waiting }: ContinuedFetch): ReceivedPartition {
    let count = 1
    while (count < waiting.length && canMerge(waiting[0]!.response, waiting[count]!.response)) count++
    const taken = waiting.splice(0, count)
    for (const one of taken) this.#waitingBytes -= sizeOf(one)
    if (count === 1) return taken[0]!
    const continuesAt = taken.findLast(({ batches }) => batches.length > 0)?.response.continuesAt
    return {
      response: { ...taken.at(-1)!.response, continuesAt },
      batches: this.#options.move(taken.map(({ batches }) => batches)),
    }
  }

  #abandon(key: PartitionKey): void {
    this.delete(key)
    this.#options.onAbandoned(key)
  }
}

/**
 * The partition's fetch state if the next pushed response can be applied, and otherwise null. The log must end where that response begins.
 * The log start offset and the `damaged` flag must also be as they were last listed, because only a new fetch can report them to the
 * leader.
 */
function stateIfValid({ listed: { role, body }, nextOffset }: ContinuedFetch): FetchState | null {
  const state = buildFetchState(role, body.maxBytes)
  if (state === null || state.body.fetchOffset !== nextOffset) return null
  // `damaged` says that the follower's log must stay out of the ISR, for example because it is partly corrupt.
  return state.body.logStartOffset === body.logStartOffset && state.body.damaged === body.damaged
    ? state
    : null
}

/** Only `later` is checked for an error or a divergence, because the leader pushes nothing after either. */
function canMerge(first: PartitionResponse, later: PartitionResponse): boolean {
  return (
    later.error === null &&
    later.diverging === null &&
    later.logStartOffset === first.logStartOffset &&
    // Below these two offsets, the leader's compaction may have removed records and tombstones, respectively.
    later.compactedBelow === first.compactedBelow &&
    later.removedBelow === first.removedBelow
  )
}

function sizeOf({ batches }: ReceivedPartition): number {
  return RESPONSE_OVERHEAD_BYTES + batches.length
}

/** A fetch renews the window once this part of its bytes is used. The rest must last until that fetch has arrived. */
const USED_FRACTION_MAX = 1 / 8

interface Standing {
  /** The fetch that granted the window. */
  readonly fetch: object
  leftBytes: number
}

/**
 * A leader pushes records to a follower from its response until the next fetch arrives (ADR 105). That fetch would only end the window and
 * open the next one. So if the leader lets the window *stand*, the follower holds the fetch back while it has nothing to list.
 */
export class StandingWindow {
  readonly #clock: Clock
  readonly #timer: WakeTimer
  #standing: Standing | null = null
  /** Since when the next fetch would have been in flight; null if none is held back. */
  #heldSinceMs: number | null = null

  /** @param onTimeout called when the window has stood for its time, so that the next fetch is due */
  constructor(clock: Clock, onTimeout: () => void) {
    this.#clock = clock
    this.#timer = new WakeTimer(clock, () => {
      this.#standing = null
      onTimeout()
    })
  }

  get isStanding(): boolean {
    return this.#standing !== null
  }

  begin(fetch: object, windowBytes: number, durationMs: number): void {
    this.#standing = { fetch, leftBytes: USED_FRACTION_MAX * windowBytes }
    this.#timer.arm(this.#clock.monotonicMs() + durationMs)
  }

  /** Call for the first response and for each push. */
  onReceived(fetch: object, bytes: number): void {
    if (this.#standing?.fetch !== fetch) return
    this.#standing.leftBytes -= bytes
    if (this.#standing.leftBytes <= 0) this.end(fetch)
  }

  /** Call when the follower has applied the first response, and would normally fetch again. */
  onApplied(fetch: object): void {
    if (this.#standing?.fetch === fetch) this.#heldSinceMs = this.#clock.monotonicMs()
  }

  /** Ends the window of this fetch, or any window. Returns whether it was standing. */
  end(fetch: object | undefined = this.#standing?.fetch): boolean {
    if (this.#standing === null || this.#standing.fetch !== fetch) return false
    this.#standing = null
    this.#timer.cancel()
    return true
  }

  /** Call when a fetch is sent. Returns for how long it was held back, which the leader must not take for distance. */
  onFetch(nowMs: number): number {
    const heldMs = nowMs - (this.#heldSinceMs ?? nowMs)
    this.#heldSinceMs = null
    this.end()
    return heldMs
  }
}
