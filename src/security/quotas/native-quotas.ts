// Applies quotas and connection limits to the clients of the native protocol. The router calls `admit` before each request's handler, and
// `recordResponse` with its response. Each connection gets a `NativeThrottler`, which delays its requests while it is over a quota.
import type { RequestOf, ResponseOf } from '../../formats/protocol/api.ts'
import type { read } from '../../formats/protocol/fetch.ts'
import { hello } from '../../formats/protocol/hello.ts'
import type { produce } from '../../formats/protocol/produce.ts'
import { FRAME_KIND, type Frame } from '../../formats/protocol/wire/frame.ts'
import type { Connection } from '../../io/net/connection.ts'
import type { MeteredCall, MeteredResponse, QuotaClass, QuotaEnforcer } from '../../io/net/router.ts'
import { VltavaError } from '../../model/errors.ts'
import { THROTTLE_MAX_MS, THROTTLE_QUEUE_MAX_BYTES, THROTTLE_QUEUE_MIN_BYTES } from '../../model/limits.ts'
import { remoteIp } from '../common/remote-ip.ts'
import { type FetchRequestLimits, type QuotaAccount, type QuotaUsage, quotaUsage } from './account.ts'
import { DelayQueue, maxDelayMs, type QuotaManager } from './quota-manager.ts'

/** A delayed request's heap use, besides its payload, is estimated as this fixed overhead plus a multiple of its encoded body. */
const REQUEST_OVERHEAD_BYTES = 1_024
const DECODED_BODY_MEMORY_FACTOR = 8
/** Cap on the reported throttle time, so that a client soon notices a raised quota. */
const REPORTED_THROTTLE_MAX_MS = 10_000
const PRODUCE_DELAY_MAX_MS = 15_000
/** Kept short, because a connection's consumers share one queue, and `client.read()` times out 2 s after its maximum wait. */
const FETCH_DELAY_MAX_MS = 1_000
const REQUEST_DELAY_MAX_MS = 5_000

const QUOTA_NAMES_BY_USAGE: Readonly<Record<QuotaUsage, string>> = {
  produce: 'producer_byte_rate or request_percentage',
  fetch: 'consumer_byte_rate or request_percentage',
  request: 'request_percentage',
}

export class NativeQuotas implements QuotaEnforcer {
  readonly #quotas: QuotaManager
  readonly #throttlers = new WeakMap<Connection, NativeThrottler>()

  constructor(quotas: QuotaManager) {
    this.#quotas = quotas
  }

  admit(call: MeteredCall, serve: (body: unknown) => void): void {
    if (call.quota === 'exempt') {
      serve(call.body)
      return
    }
    const throttler = this.#throttlerFor(call)
    if (throttler === null) return
    if (this.#quotas.isOn) throttler.submit(call, serve)
    else serve(call.body)
  }

  /** Returns the throttle time. Connection limits are checked here too, so that a rejection can replace the login response. */
  recordResponse(call: MeteredCall, response: MeteredResponse): number {
    // Only another node gets a proof of the cluster secret in response to its hello, and quotas do not apply to nodes.
    const claimsToBePeer = call.api === hello && (response.body as ResponseOf<typeof hello>).proof !== null
    if (claimsToBePeer) return 0
    const throttler = this.#throttlerFor(call)
    return throttler !== null && this.#quotas.isOn
      ? throttler.recordResponse(call, response.payload, response.scannedBytes)
      : 0
  }

  /**
   * Finds the connection's throttler. For a new connection or a new principal, it checks the connection limits, and creates one. Returns
   * null if the connection is closed or was rejected.
   */
  #throttlerFor(call: MeteredCall): NativeThrottler | null {
    const { connection } = call
    const { principal } = connection.login
    const known = this.#throttlers.get(connection)
    if (known?.account.principal === principal) return known
    if (!connection.isOpen) return null
    const quotas = this.#quotas
    const ip = remoteIp(connection)
    const error =
      (known === undefined
        ? quotas.connectionLimits.add(connection, ip, () => connection.close('DISK_STALLED'))
        : null) ?? quotas.connectionLimits.addForUser(connection, ip, connection.login)
    if (error !== null) return reject(call, error)
    const throttler = new NativeThrottler(quotas, quotas.newAccount(principal, connection.clientId))
    this.#throttlers.set(connection, throttler)
    return throttler
  }
}

function reject({ connection, frame }: MeteredCall, error: VltavaError): null {
  if (frame.kind === FRAME_KIND.request) connection.respondError(frame, error)
  connection.close('REFUSED', error.message)
  return null
}

interface ThrottledCall extends MeteredCall {
  readonly isOneWay: boolean
  readonly serve: (body: unknown) => void
}

/**
 * Throttles one connection of the native protocol. A client's producers, consumers and group members share that connection, so single
 * requests are delayed instead of muting the socket as Kafka does.
 *
 * A request of a client that is over its quota waits in a queue, and its response tells the client how long to pause. A request's
 * `QuotaClass` selects the queue. The class `priority`, which has the heartbeats of groups, is delayed only briefly and never rejected. A
 * *one-way* request is a produce with acks=0, which has no response.
 */
class NativeThrottler {
  readonly account: QuotaAccount
  readonly #quotas: QuotaManager
  /** Each kind of request has its own queue, so that a heartbeat never waits behind a throttled produce. */
  readonly #queues: Partial<Record<QuotaClass | 'one-way', DelayQueue>> = {}
  readonly #delayedFrames = new WeakSet<Frame>()
  /** The payload bytes of this connection's delayed requests. */
  #backlogBytes = 0

  constructor(quotas: QuotaManager, account: QuotaAccount) {
    this.#quotas = quotas
    this.account = account
  }

  /**
   * Calls `serve` now, or after a delay if the client is over its quota. A request whose queue is full, or whose time runs out there, goes
   * to `#onDelayLimitReached`. A one-way request never does: a full queue pauses the reading of its connection instead.
   */
  submit(call: MeteredCall, serve: (body: unknown) => void): void {
    const quota = quotaClassOfCall(call)
    const isOneWay = quota === 'produce' && call.frame.kind === FRAME_KIND.oneWay
    const throttled = { ...call, quota, isOneWay, serve }
    const key = isOneWay ? 'one-way' : quota
    this.#queues[key] ??= new DelayQueue()
    const queue = this.#queues[key]
    const { delayedRequests } = this.#quotas
    if (!delayedRequests.mustWait(queue, this.account, quotaUsage(quota))) this.#serve(throttled, 0)
    else if (isOneWay) this.#delayOneWay(queue, throttled)
    else if (this.#isQueueFull(queue, estimateMemoryBytes(call.frame))) this.#onDelayLimitReached(throttled)
    else this.#delay(queue, throttled)
  }

  /** Charges the fetched or scanned bytes, and returns the response's throttle time. */
  recordResponse(call: MeteredCall, payload: readonly Uint8Array[] = [], scannedBytes = 0): number {
    const quota = quotaClassOfCall(call)
    if (quotaUsage(quota) === 'fetch')
      this.account.charge(
        'fetch',
        Math.max(
          scannedBytes,
          payload.reduce((sum, part) => sum + part.length, 0),
        ),
      )
    if (quota === 'priority') return 0
    const minMs = this.#delayedFrames.has(call.frame) ? 1 : 0
    return Math.min(Math.max(minMs, this.#throttleMs(quotaUsage(quota))), REPORTED_THROTTLE_MAX_MS)
  }

  #delay(queue: DelayQueue, throttled: ThrottledCall): void {
    const { connection, frame, quota, isOneWay } = throttled
    this.#delayedFrames.add(frame)
    this.#backlogBytes += frame.payload.length
    this.#quotas.delay(queue, {
      account: this.account,
      usage: quotaUsage(quota),
      bytes: estimateMemoryBytes(frame),
      maxDelayMs: maxDelayMs(quota, throttled.body, delayLimitMs(throttled)),
      connection,
      isOneWay,
      isBlocked: () => isOneWay && connection.inboundRequests.isNearLimit,
      onRelease: (expired, waitedMs) => {
        this.#backlogBytes -= frame.payload.length
        if (!expired) this.#serve(throttled, waitedMs)
        else if (connection.isOpen) this.#onDelayLimitReached(throttled)
        if (isOneWay) this.#applyBackPressure(queue, throttled)
      },
    })
  }

  /** An acks=0 produce cannot be rejected, so the oldest are served early if delayed requests exceed twice their budget. */
  #delayOneWay(queue: DelayQueue, throttled: ThrottledCall): void {
    const { delayedRequests, delayedRequestsMaxBytes } = this.#quotas
    this.#delay(queue, throttled)
    this.#applyBackPressure(queue, throttled)
    while (queue.bytes > 0 && delayedRequests.bytes > 2 * delayedRequestsMaxBytes)
      delayedRequests.release(queue, false)
  }

  #applyBackPressure(queue: DelayQueue, { connection, frame }: ThrottledCall): void {
    connection.sendThrottle(frame, Math.min(this.#throttleMs('produce'), THROTTLE_MAX_MS))
    connection.inboundRequests.setPaused(this.#isQueueFull(queue, 0))
  }

  #isQueueFull(queue: DelayQueue, addedBytes: number): boolean {
    const { delayedRequests, delayedRequestsMaxBytes } = this.#quotas
    const bytes = queue.bytes + addedBytes
    if (bytes <= THROTTLE_QUEUE_MIN_BYTES) return false
    return bytes > THROTTLE_QUEUE_MAX_BYTES || delayedRequests.bytes + addedBytes > delayedRequestsMaxBytes
  }

  #serve({ quota, isOneWay, frame, body, serve }: ThrottledCall, waitedMs: number): void {
    const request =
      quota === 'produce' && !isOneWay ? reduceTimeout(body as RequestOf<typeof produce>, waitedMs) : body
    this.account.runAndChargeRequest(quota, request, frame.payload.length, waitedMs, serve)
  }

  /**
   * Ends a request whose queue is full or whose time is up: serves a `priority` one, empties a fetch, and fails others with SERVER_BUSY.
   */
  #onDelayLimitReached(throttled: ThrottledCall): void {
    const { connection, frame, quota } = throttled
    if (quota === 'priority') this.#serve(throttled, 0)
    // Respond to a fetch with no records instead of an error, which would break its session's epoch sequence.
    else if (quota === 'fetch')
      throttled.serve({ ...(throttled.body as FetchRequestLimits), maxBytes: 0, minBytes: 0, maxWaitMs: 0 })
    else if (frame.kind === FRAME_KIND.request) {
      const detail = `${this.account.principal} is over its quota (${QUOTA_NAMES_BY_USAGE[quotaUsage(quota)]}). Slow down, or raise it with "vltava quota set".`
      connection.respondError(
        frame,
        new VltavaError('SERVER_BUSY', detail),
        Math.max(1, this.recordResponse(throttled)),
      )
    }
  }

  /** How long the client should pause. For a produce, that includes the time that its delayed bytes will take at its quota. */
  #throttleMs(usage: QuotaUsage): number {
    const backlogMs =
      usage === 'produce' ? (1_000 * this.#backlogBytes) / this.account.bytesPerSecond(usage) : 0
    return this.account.throttleMs(usage) + Math.ceil(backlogMs)
  }
}

/** A read that asks for no records is an ordinary request, so the byte rate does not delay it. */
function quotaClassOfCall({ quota, body }: MeteredCall): QuotaClass {
  return quota === 'read' && (body as RequestOf<typeof read>).limit <= 0 ? 'request' : quota
}

/** The longest delay, chosen to end before the client times out and a non-idempotent producer resends its records. */
function delayLimitMs({ quota, body }: ThrottledCall): number {
  if (quotaUsage(quota) === 'fetch') return FETCH_DELAY_MAX_MS
  const { timeoutMs = Number.POSITIVE_INFINITY } = body as { readonly timeoutMs?: number }
  return Math.min(timeoutMs / 2, quota === 'produce' ? PRODUCE_DELAY_MAX_MS : REQUEST_DELAY_MAX_MS)
}

function estimateMemoryBytes({ body, payload }: Frame): number {
  return REQUEST_OVERHEAD_BYTES + DECODED_BODY_MEMORY_FACTOR * body.length + payload.length
}

function reduceTimeout(request: RequestOf<typeof produce>, waitedMs: number): RequestOf<typeof produce> {
  return { ...request, timeoutMs: Math.max(0, Math.ceil(request.timeoutMs - waitedMs)) }
}
