// The quotas of one native connection. Producers, consumers and members of a client share it, so the node holds single requests
// and reads on, where Kafka mutes the socket.
import { VltavaError } from '../../model/errors.ts'
import { THROTTLE_MAX_MS, THROTTLED_LINE_MAX_BYTES, THROTTLED_LINE_MIN_BYTES } from '../../model/limits.ts'
import type { MeteredCall } from '../../net/meter.ts'
import type { RequestOf } from '../../protocol/api.ts'
import type { read } from '../../protocol/fetch.ts'
import type { produce } from '../../protocol/produce.ts'
import { FRAME_KIND, type Frame } from '../../protocol/wire/frame.ts'
import type { QuotaClass } from '../rules/actions.ts'
import { nativeQuotaClass } from '../rules/native-table.ts'
import { type Account, type FetchBounds, type Usage, usageOf } from './account.ts'
import { maxDelayMs, type QuotaKeeper } from './quota-keeper.ts'
import { Line } from './waiting-room.ts'

/** Estimates of the memory of a request besides its payload: its objects, and its body for each byte on the wire. */
const REQUEST_BYTES = 1_024
const BODY_GROWTH = 8
/** A client that waits does not learn that its quota was raised, so it asks again after this time. */
const ANSWERED_THROTTLE_MAX_MS = 10_000
const PRODUCE_DELAY_MAX_MS = 15_000
/** Consumers share a queue, so none may block it for long. A point read allows the broker 2 s beyond its own wait. */
const FETCH_DELAY_MAX_MS = 1_000
const REQUEST_DELAY_MAX_MS = 5_000

const QUOTAS_OF: Readonly<Record<Usage, string>> = {
  produce: 'producer_byte_rate or request_percentage',
  fetch: 'consumer_byte_rate or request_percentage',
  request: 'request_percentage',
}

interface Paced extends MeteredCall {
  readonly quota: QuotaClass
  readonly isOneWay: boolean
  readonly serve: (body: unknown) => void
}

export class NativePacer {
  readonly #keeper: QuotaKeeper
  readonly #account: Account
  /** One queue per quota class, so that a heartbeat never waits behind records. */
  readonly #lines: Partial<Record<QuotaClass | 'one-way', Line>> = {}
  readonly #waited = new WeakSet<Frame>()
  /** Bytes of the records that wait. */
  #backlogBytes = 0

  constructor(keeper: QuotaKeeper, account: Account) {
    this.#keeper = keeper
    this.#account = account
  }

  pass(call: MeteredCall, serve: (body: unknown) => void): void {
    const quota = classify(call)
    const isOneWay = quota === 'produce' && call.frame.kind === FRAME_KIND.oneWay
    const paced = { ...call, quota, isOneWay, serve }
    const key = isOneWay ? 'one-way' : quota
    this.#lines[key] ??= new Line()
    const line = this.#lines[key]
    const { room } = this.#keeper
    if (!room.mustWait(line, this.#account, usageOf(quota))) this.#serve(paced, 0)
    else if (isOneWay) this.#holdUnanswered(line, paced)
    else if (this.#isFull(line, memoryOf(call.frame))) this.#giveUp(paced)
    else this.#hold(line, paced)
  }

  /** Charges an answer. @returns its throttle time */
  answered(call: MeteredCall, payload: readonly Uint8Array[] = []): number {
    const quota = classify(call)
    if (usageOf(quota) === 'fetch')
      this.#account.charge(
        'fetch',
        payload.reduce((sum, part) => sum + part.length, 0),
      )
    if (quota === 'priority') return 0
    const leastMs = this.#waited.has(call.frame) ? 1 : 0
    return Math.min(Math.max(leastMs, this.#throttleMs(usageOf(quota))), ANSWERED_THROTTLE_MAX_MS)
  }

  #hold(line: Line, paced: Paced): void {
    const { connection, frame, quota, isOneWay } = paced
    this.#waited.add(frame)
    this.#backlogBytes += frame.payload.length
    this.#keeper.hold(line, {
      account: this.#account,
      usage: usageOf(quota),
      bytes: memoryOf(frame),
      maxDelayMs: maxDelayMs(quota, paced.body, delayLimitMs(paced)),
      connection,
      isOneWay,
      isBlocked: () => isOneWay && connection.served.isCrowded,
      leave: (isOverdue, waitedMs) => {
        this.#backlogBytes -= frame.payload.length
        if (!isOverdue) this.#serve(paced, waitedMs)
        else if (connection.isOpen) this.#giveUp(paced)
        if (isOneWay) this.#pushBack(line, paced)
      },
    })
  }

  /** A refusal would lose these records. Where a paused socket cannot bound the memory, the oldest ones go in on debt. */
  #holdUnanswered(line: Line, paced: Paced): void {
    const { room, heldMaxBytes } = this.#keeper
    this.#hold(line, paced)
    this.#pushBack(line, paced)
    while (line.bytes > 0 && room.bytes > 2 * heldMaxBytes) room.release(line, false)
  }

  #pushBack(line: Line, { connection, frame }: Paced): void {
    connection.tellThrottle(frame, Math.min(this.#throttleMs('produce'), THROTTLE_MAX_MS))
    connection.served.setPaused(this.#isFull(line, 0))
  }

  #isFull(line: Line, addedBytes: number): boolean {
    const { room, heldMaxBytes } = this.#keeper
    const bytes = line.bytes + addedBytes
    if (bytes <= THROTTLED_LINE_MIN_BYTES) return false
    return bytes > THROTTLED_LINE_MAX_BYTES || room.bytes + addedBytes > heldMaxBytes
  }

  #serve({ quota, isOneWay, frame, body, serve }: Paced, waitedMs: number): void {
    const request =
      quota === 'produce' && !isOneWay ? afterWait(body as RequestOf<typeof produce>, waitedMs) : body
    this.#account.run(quota, request, frame.payload.length, waitedMs, serve)
  }

  #giveUp(paced: Paced): void {
    const { connection, frame, quota } = paced
    if (quota === 'priority') this.#serve(paced, 0)
    // The broker still takes the request, because a fetch session counts its requests.
    else if (quota === 'fetch')
      paced.serve({ ...(paced.body as FetchBounds), maxBytes: 0, minBytes: 0, maxWaitMs: 0 })
    else if (frame.kind === FRAME_KIND.request) {
      const detail = `${this.#account.principal} is over its quota (${QUOTAS_OF[usageOf(quota)]}). Slow down, or raise it with "vltava quota set".`
      // Clients of 0.1.0 repeat a request after this code, and would fail after a new one.
      connection.respondError(
        frame,
        new VltavaError('SERVER_BUSY', detail),
        Math.max(1, this.answered(paced)),
      )
    }
  }

  #throttleMs(usage: Usage): number {
    const backlogMs =
      usage === 'produce' ? (1_000 * this.#backlogBytes) / this.#account.bytesPerSecond(usage) : 0
    return this.#account.waitMs(usage) + Math.ceil(backlogMs)
  }
}

function classify({ api, body }: MeteredCall): QuotaClass {
  const quota = nativeQuotaClass(api)
  return quota === 'read' && (body as RequestOf<typeof read>).limit <= 0 ? 'request' : quota
}

/** A request must not be served after its client timed out: a non-idempotent producer has resent the records by then. */
function delayLimitMs({ quota, body }: Paced): number {
  if (usageOf(quota) === 'fetch') return FETCH_DELAY_MAX_MS
  const { timeoutMs = Number.POSITIVE_INFINITY } = body as { readonly timeoutMs?: number }
  return Math.min(timeoutMs / 2, quota === 'produce' ? PRODUCE_DELAY_MAX_MS : REQUEST_DELAY_MAX_MS)
}

function memoryOf({ body, payload }: Frame): number {
  return REQUEST_BYTES + BODY_GROWTH * body.length + payload.length
}

function afterWait(request: RequestOf<typeof produce>, waitedMs: number): RequestOf<typeof produce> {
  return { ...request, timeoutMs: Math.max(0, Math.ceil(request.timeoutMs - waitedMs)) }
}
