// Tracks the requests that a connection has sent, and times them out. The timeouts exclude transfer time on a slow network:
//
// 1. The deadline restarts whenever the remote end reports that the request, or the data before it, is still arriving.
// 2. If response bytes are still arriving at the deadline, this request's response may be queued behind them. A ping is sent as a
//    barrier: its pong arrives after everything that the remote end had sent by then.
// 3. The request fails when the pong or a later request's response arrives first, or when nothing arrives for `timeoutMs`.
import { assert } from '../../base/assert.ts'
import { FREEZE_THRESHOLD_MS, setTimerAfterIo } from '../../base/async/deadlines.ts'
import { type Clock, type Timer, untilNextTickMs } from '../../base/clock.ts'
import type { AnyApi } from '../../formats/protocol/api.ts'
import type { Frame } from '../../formats/protocol/wire/frame.ts'
import { VltavaError } from '../../model/errors.ts'
import type { TransferMonitor } from './transfer-monitor.ts'

interface PendingRequest {
  readonly api: AnyApi
  readonly timeoutMs: number
  /** Hard timeout that applies even while bytes are being transferred. */
  readonly limitMs?: number | undefined
  readonly onUploadProgress?: (() => void) | undefined
  onResponse(frame: Frame): void
  onFailure(error: VltavaError): void
}

interface RequestEntry {
  /** Set to null on removal, so that the request can be garbage-collected. */
  request: PendingRequest | null
  deadlineMs: number
  readonly hardDeadlineMs: number
  /** The total bytes sent on the connection, up to and including this request. */
  readonly sentBytesThroughRequest: number
  /**
   * The total bytes sent on the connection when the request became overdue; null until then. The request fails once the remote
   * end acknowledges any later byte.
   */
  sentBytesWhenOverdue: number | null
  wasExtendedForPause: boolean
}

export const FIRST_CORRELATION_ID = 1
const CORRELATION_ID_COUNT = 2 ** 32

const PROGRESS_POLLS_PER_TIMEOUT = 4
const POLL_INTERVAL_MIN_MS = 25
/** Polls run on the ticks of these intervals, so that all connections share a wake-up. */
const POLL_INTERVALS_MS: readonly number[] = [500, 250, 125, 50]

/**
 * The outgoing requests in flight on a connection, by correlation id. They share one timer, which responses do not reset: a timer
 * per request would cost more than all other work for a small request.
 */
export class RequestTable {
  readonly #clock: Clock
  readonly #transferMonitor: TransferMonitor | null
  readonly #entries = new Map<number, RequestEntry>()
  #nextId = FIRST_CORRELATION_ID
  #timer: Timer | null = null
  #timerDueMs = Number.POSITIVE_INFINITY
  /** Overdue requests need no check until the remote end has acknowledged more bytes than this. */
  #minSentBytesWhenOverdue = Number.POSITIVE_INFINITY

  /** Without a `transferMonitor`, only a pause of the process extends a deadline. */
  constructor(clock: Clock, transferMonitor: TransferMonitor | null = null) {
    this.#clock = clock
    this.#transferMonitor = transferMonitor
  }

  get awaitsResponsePayload(): boolean {
    for (const { request } of this.#entries.values())
      if (request!.api.payload?.response !== undefined) return true
    return false
  }

  get size(): number {
    return this.#entries.size
  }

  /** An unused correlation id, from 1 to 2^32-1. */
  nextId(): number {
    let id = this.#nextId
    while (this.#entries.has(id)) id = nextCorrelationId(id)
    this.#nextId = nextCorrelationId(id)
    return id
  }

  /** Starts the timeout of a request. Call right after sending it, so that the count of sent bytes ends with this request. */
  add(correlationId: number, request: PendingRequest): void {
    const { timeoutMs, limitMs = Number.POSITIVE_INFINITY } = request
    const nowMs = this.#clock.monotonicMs()
    const deadlineMs = nowMs + timeoutMs
    this.#entries.set(correlationId, {
      request,
      deadlineMs,
      hardDeadlineMs: nowMs + limitMs,
      sentBytesThroughRequest: this.#transferMonitor?.sentBytes ?? 0,
      sentBytesWhenOverdue: null,
      wasExtendedForPause: false,
    })
    const dueMs = Math.min(deadlineMs, this.#nextProgressPollAtMs(nowMs, timeoutMs))
    if (dueMs < this.#timerDueMs) this.#setTimer(dueMs)
  }

  /** Called when the remote end reports more received bytes. Restarts the timeout of requests that it has not fully received. */
  uploadProgressed(): void {
    const nowMs = this.#clock.monotonicMs()
    const confirmedBytes = this.#transferMonitor?.confirmedSentBytes ?? 0
    for (const entry of this.#entries.values()) {
      if (entry.sentBytesThroughRequest <= confirmedBytes) continue
      entry.deadlineMs = nowMs + entry.request!.timeoutMs
      entry.sentBytesWhenOverdue = null
      entry.request!.onUploadProgress?.()
    }
  }

  /** Call after a response or pong. Fails overdue requests whose responses should have arrived before it. */
  failOverdueRequests(): void {
    if (
      this.#transferMonitor !== null &&
      this.#transferMonitor.confirmedSentBytes > this.#minSentBytesWhenOverdue
    )
      this.#failTimedOutRequests()
  }

  /** Removes and returns the request for a response; undefined for a late, duplicate or unknown response. */
  take(correlationId: number): PendingRequest | undefined {
    const entry = this.#entries.get(correlationId)
    if (entry === undefined) return undefined
    this.#transferMonitor?.confirmDelivered(entry.sentBytesThroughRequest)
    return this.#remove(correlationId, entry)
  }

  failAll(createError: (request: PendingRequest) => VltavaError): void {
    this.#cancelTimer()
    const requests = [...this.#entries].map(([id, entry]) => this.#remove(id, entry))
    for (const request of requests) request.onFailure(createError(request))
  }

  /**
   * Also clears the entry. After V8 resizes a Map, a promoted old table survives until the next full GC and would keep completed
   * requests and their payloads alive. Measured with 256 KiB fetches: 17 full GCs per GB without clearing, none with it.
   */
  #remove(id: number, entry: RequestEntry): PendingRequest {
    const { request } = entry
    assert(request !== null, 'a request is removed once')
    entry.request = null
    this.#entries.delete(id)
    return request
  }

  #setTimer(dueMs: number): void {
    this.#timer?.cancel()
    this.#timerDueMs = dueMs
    this.#timer = setTimerAfterIo(this.#clock, dueMs - this.#clock.monotonicMs(), () =>
      this.#failTimedOutRequests(),
    )
  }

  #cancelTimer(): void {
    this.#timer?.cancel()
    this.#timer = null
    this.#timerDueMs = Number.POSITIVE_INFINITY
  }

  /**
   * Fails the requests whose time is up, and sets the timer for the next check. A request past its deadline that may still get its response
   * becomes *overdue*, and causes the ping of step 2. `isDelayed` marks an expired request that has reached only its hard timeout.
   */
  #failTimedOutRequests(): void {
    const nowMs = this.#clock.monotonicMs()
    const lateMs = nowMs - this.#timerDueMs
    this.#cancelTimer()
    this.#minSentBytesWhenOverdue = Number.POSITIVE_INFINITY
    const downloadedAtMs = this.#transferMonitor?.pollDownloadProgress(nowMs) ?? Number.NEGATIVE_INFINITY
    const expired: { readonly request: PendingRequest; readonly isDelayed: boolean }[] = []
    let needsPing = false
    let earliestMs = Number.POSITIVE_INFINITY
    for (const [id, entry] of this.#entries) {
      const { timeoutMs } = entry.request!
      // A late timer means that this process was paused. On an in-process channel the other end was paused too, and no poll shows since
      // when, so the timeout starts again.
      if (lateMs >= FREEZE_THRESHOLD_MS)
        extendDeadlineForProcessPause(entry, this.#transferMonitor === null ? Infinity : lateMs, nowMs)
      const timeoutAtMs = this.#timeoutAtMs(entry, nowMs, downloadedAtMs)
      if (Math.min(timeoutAtMs, entry.hardDeadlineMs) <= nowMs) {
        expired.push({ request: this.#remove(id, entry), isDelayed: timeoutAtMs > nowMs })
        continue
      }
      if (entry.deadlineMs <= nowMs && entry.sentBytesWhenOverdue === null) {
        entry.sentBytesWhenOverdue = this.#transferMonitor!.sentBytes
        needsPing = true
      }
      this.#minSentBytesWhenOverdue = Math.min(
        this.#minSentBytesWhenOverdue,
        entry.sentBytesWhenOverdue ?? Number.POSITIVE_INFINITY,
      )
      earliestMs = Math.min(
        earliestMs,
        timeoutAtMs,
        entry.hardDeadlineMs,
        this.#nextProgressPollAtMs(nowMs, timeoutMs),
      )
    }
    if (earliestMs < this.#timerDueMs) this.#setTimer(earliestMs)
    if (needsPing) this.#transferMonitor!.ping()
    if (expired.length > 0) this.#transferMonitor?.onRequestTimeout(nowMs)
    for (const { request, isDelayed } of expired) request.onFailure(timeoutError(request, isDelayed))
  }

  /**
   * When the request times out. Past its deadline, it gets `timeoutMs` from the last download progress, unless it is overtaken: the remote
   * end has confirmed bytes that were sent after it became overdue (step 3).
   */
  #timeoutAtMs(entry: RequestEntry, nowMs: number, downloadedAtMs: number): number {
    const { deadlineMs, sentBytesWhenOverdue, request } = entry
    const isOvertaken =
      sentBytesWhenOverdue !== null && this.#transferMonitor!.confirmedSentBytes > sentBytesWhenOverdue
    if (deadlineMs > nowMs || isOvertaken) return deadlineMs
    return downloadedAtMs + request!.timeoutMs
  }

  #nextProgressPollAtMs(nowMs: number, timeoutMs: number): number {
    if (this.#transferMonitor === null) return Number.POSITIVE_INFINITY
    const intervalMs =
      POLL_INTERVALS_MS.find((ms) => ms * PROGRESS_POLLS_PER_TIMEOUT <= timeoutMs) ?? POLL_INTERVAL_MIN_MS
    // A rounding error would make a later request's tick look earlier, and replace the timer.
    return Math.round(nowMs + untilNextTickMs(nowMs, intervalMs))
  }
}

/** Extends a deadline by the time the process was paused. Only once, since a hidden browser tab always runs timers late. */
function extendDeadlineForProcessPause(entry: RequestEntry, lateMs: number, nowMs: number): void {
  if (entry.wasExtendedForPause) return
  entry.wasExtendedForPause = true
  entry.deadlineMs = Math.min(entry.deadlineMs + lateMs, nowMs + entry.request!.timeoutMs)
}

const SLOW_NETWORK_CAUSE = 'slow link'

function timeoutError({ api, timeoutMs, limitMs }: PendingRequest, isDelayed: boolean): VltavaError {
  const detail = isDelayed
    ? `${api.name} was not answered within ${limitMs} ms: it waits behind other data on a slow link.`
    : `${api.name} was not answered within ${timeoutMs} ms.`
  return new VltavaError('REQUEST_TIMED_OUT', detail, {
    definite: false,
    ...(isDelayed && { cause: SLOW_NETWORK_CAUSE }),
  })
}

/** Whether a request hit its hard timeout while data was still flowing, so that the network is at fault, not the remote node. */
export function isSlowNetworkTimeout(error: VltavaError): boolean {
  return error.cause === SLOW_NETWORK_CAUSE
}

function nextCorrelationId(id: number): number {
  return id + 1 === CORRELATION_ID_COUNT ? 1 : id + 1
}
