// A request times out when the other end has had `timeoutMs` for it, and not because a slow link is still carrying it:
//
// 1. While the other end reports that the request, or the bytes ahead of it, are still arriving, its deadline starts anew.
// 2. If responses are still arriving at the deadline, its own may be queued behind them. A ping goes out as a barrier, since its
//    pong arrives after all that the other end had sent by then.
// 3. The request fails when the pong or the response to a later request overtakes it, or when nothing has arrived for `timeoutMs`.
import { assert } from '../base/assert.ts'
import { FROZEN_FROM_MS } from '../base/async/freeze-watch.ts'
import { setTimerAfterIo } from '../base/async/timer-after-io.ts'
import type { Clock, Timer } from '../base/clock.ts'
import { VltavaError } from '../model/errors.ts'
import type { AnyApi } from '../protocol/api.ts'
import type { Frame } from '../protocol/wire/frame.ts'
import type { LinkMonitor } from './link/link-monitor.ts'

/** A request that waits for its response. */
export interface PendingRequest {
  readonly api: AnyApi
  readonly timeoutMs: number
  /** The request fails after this time even while the link makes progress. */
  readonly limitMs?: number | undefined
  readonly onUploadProgress?: (() => void) | undefined
  /** Gets the response undecoded. */
  onResponse(frame: Frame): void
  onFailure(error: VltavaError): void
}

interface Entry {
  /** null once the entry is removed: see `#remove`. */
  request: PendingRequest | null
  deadlineMs: number
  readonly limitAtMs: number
  /** Where the request ends in the bytes that the connection has sent. */
  readonly endBytes: number
  /** The sent bytes when the deadline passed; null before. */
  barrierBytes: number | null
  wasFrozen: boolean
}

const CORRELATION_IDS = 2 ** 32

/** A link is polled for progress a few times within the timeout of each request. */
const POLLS_PER_TIMEOUT = 4
const POLL_INTERVAL_MIN_MS = 25
const POLL_INTERVAL_MAX_MS = 500

/**
 * The requests that one side of a connection has in flight, by correlation id. One timer serves all
 * of them, and a response leaves it as it is: a timer for each request would cost more than the rest of a small request.
 */
export class RequestTable {
  readonly #clock: Clock
  readonly #link: LinkMonitor | null
  readonly #entries = new Map<number, Entry>()
  #nextId = 1
  #timer: Timer | null = null
  #timerDueMs = Number.POSITIVE_INFINITY
  /** No entry has a lower `barrierBytes`. */
  #firstBarrierBytes = Number.POSITIVE_INFINITY

  /** @param link null: deadlines are fixed */
  constructor(clock: Clock, link: LinkMonitor | null = null) {
    this.#clock = clock
    this.#link = link
  }

  /** Whether a response may bring record batches. */
  get awaitsPayload(): boolean {
    for (const { request } of this.#entries.values())
      if (request!.api.payload?.response !== undefined) return true
    return false
  }

  get size(): number {
    return this.#entries.size
  }

  /** A correlation id that no request in flight has; 1 to 2^32-1. */
  nextId(): number {
    let id = this.#nextId
    while (this.#entries.has(id)) id = followingId(id)
    this.#nextId = followingId(id)
    return id
  }

  /** Starts the deadline of the request that was sent last. */
  add(correlationId: number, request: PendingRequest): void {
    const { timeoutMs, limitMs = Number.POSITIVE_INFINITY } = request
    const nowMs = this.#clock.monotonicMs()
    const deadlineMs = nowMs + timeoutMs
    this.#entries.set(correlationId, {
      request,
      deadlineMs,
      limitAtMs: nowMs + limitMs,
      endBytes: this.#link?.sentBytes ?? 0,
      barrierBytes: null,
      wasFrozen: false,
    })
    const dueMs = Math.min(deadlineMs, this.#nextPollMs(nowMs, timeoutMs))
    if (dueMs < this.#timerDueMs) this.#setTimer(dueMs)
  }

  /** The other end has reported progress. The requests that it does not have yet start their time anew. */
  uploadProgressed(): void {
    const nowMs = this.#clock.monotonicMs()
    const confirmedBytes = this.#link?.confirmedBytes ?? 0
    for (const entry of this.#entries.values()) {
      if (entry.endBytes <= confirmedBytes) continue
      entry.deadlineMs = nowMs + entry.request!.timeoutMs
      entry.barrierBytes = null
      entry.request!.onUploadProgress?.()
    }
  }

  /** Call it after a response or pong. Fails the overdue requests whose responses would have arrived before it. */
  expireOvertaken(): void {
    if (this.#link !== null && this.#link.confirmedBytes > this.#firstBarrierBytes) this.#expire()
  }

  /** Removes the request of a response; undefined for a late, repeated or invented response. */
  take(correlationId: number): PendingRequest | undefined {
    const entry = this.#entries.get(correlationId)
    if (entry === undefined) return undefined
    this.#link?.confirm(entry.endBytes)
    return this.#remove(correlationId, entry)
  }

  /** Fails every request in flight. */
  failAll(errorOf: (request: PendingRequest) => VltavaError): void {
    this.#timer?.cancel()
    this.#timer = null
    this.#timerDueMs = Number.POSITIVE_INFINITY
    const requests = [...this.#entries].map(([id, entry]) => this.#remove(id, entry))
    for (const request of requests) request.onFailure(errorOf(request))
  }

  /**
   * Clears the entry as well. When a Map of V8 is resized, its old table stays until the next full garbage collection if it was
   * promoted already, and keeps answered requests alive with payloads of megabytes. Measured with fetches of 256 KiB: 1 GB cost
   * 17 full collections with these references, and none without.
   */
  #remove(id: number, entry: Entry): PendingRequest {
    const { request } = entry
    assert(request !== null, 'a request is removed once')
    entry.request = null
    this.#entries.delete(id)
    return request
  }

  #setTimer(dueMs: number): void {
    this.#timer?.cancel()
    this.#timerDueMs = dueMs
    this.#timer = setTimerAfterIo(this.#clock, dueMs - this.#clock.monotonicMs(), () => this.#expire())
  }

  #expire(): void {
    const nowMs = this.#clock.monotonicMs()
    const lateMs = nowMs - this.#timerDueMs
    this.#timer?.cancel()
    this.#timer = null
    this.#timerDueMs = Number.POSITIVE_INFINITY
    this.#firstBarrierBytes = Number.POSITIVE_INFINITY
    const downloadedAtMs = this.#link?.poll(nowMs) ?? Number.NEGATIVE_INFINITY
    const expired: { readonly request: PendingRequest; readonly isDelayed: boolean }[] = []
    let needsPing = false
    let earliestMs = Number.POSITIVE_INFINITY
    for (const [id, entry] of this.#entries) {
      const { timeoutMs } = entry.request!
      if (this.#link !== null && lateMs >= FROZEN_FROM_MS) excuseFreeze(entry, { lateMs, nowMs })
      const endMs = this.#endMs(entry, { nowMs, downloadedAtMs })
      if (Math.min(endMs, entry.limitAtMs) <= nowMs) {
        expired.push({ request: this.#remove(id, entry), isDelayed: endMs > nowMs })
        continue
      }
      if (entry.deadlineMs <= nowMs && entry.barrierBytes === null) {
        entry.barrierBytes = this.#link!.sentBytes
        needsPing = true
      }
      this.#firstBarrierBytes = Math.min(
        this.#firstBarrierBytes,
        entry.barrierBytes ?? Number.POSITIVE_INFINITY,
      )
      earliestMs = Math.min(earliestMs, endMs, entry.limitAtMs, this.#nextPollMs(nowMs, timeoutMs))
    }
    if (earliestMs < this.#timerDueMs) this.#setTimer(earliestMs)
    if (needsPing) this.#link!.ping()
    if (expired.length > 0) this.#link?.timedOut(nowMs)
    for (const { request, isDelayed } of expired) request.onFailure(timeoutError(request, isDelayed))
  }

  /** When the request fails, unless the link makes further progress. */
  #endMs(entry: Entry, times: { readonly nowMs: number; readonly downloadedAtMs: number }): number {
    const { deadlineMs, barrierBytes, request } = entry
    const isOvertaken = barrierBytes !== null && this.#link!.confirmedBytes > barrierBytes
    if (deadlineMs > times.nowMs || isOvertaken) return deadlineMs
    return times.downloadedAtMs + request!.timeoutMs
  }

  #nextPollMs(nowMs: number, timeoutMs: number): number {
    if (this.#link === null) return Number.POSITIVE_INFINITY
    return (
      nowMs + Math.min(POLL_INTERVAL_MAX_MS, Math.max(POLL_INTERVAL_MIN_MS, timeoutMs / POLLS_PER_TIMEOUT))
    )
  }
}

/**
 * Gives a request the time back in which this process did not run. Only once, because a hidden browser tab runs its timers late
 * every time.
 */
function excuseFreeze(
  entry: Entry,
  { lateMs, nowMs }: { readonly lateMs: number; readonly nowMs: number },
): void {
  if (entry.wasFrozen) return
  entry.wasFrozen = true
  entry.deadlineMs = Math.min(entry.deadlineMs + lateMs, nowMs + entry.request!.timeoutMs)
}

const SLOW_LINK = 'slow link'

function timeoutError({ api, timeoutMs, limitMs }: PendingRequest, isDelayed: boolean): VltavaError {
  const detail = isDelayed
    ? `${api.name} was not answered within ${limitMs} ms: it waits behind other data on a slow link.`
    : `${api.name} was not answered within ${timeoutMs} ms.`
  return new VltavaError('REQUEST_TIMED_OUT', detail, {
    definite: false,
    ...(isDelayed && { cause: SLOW_LINK }),
  })
}

/** Whether a request reached its `limitMs` while the link was moving. That says nothing against the other end. */
export function isDelayedByLink(error: VltavaError): boolean {
  return error.cause === SLOW_LINK
}

function followingId(id: number): number {
  return id + 1 === CORRELATION_IDS ? 1 : id + 1
}
