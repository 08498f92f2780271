// The response to a read with `live=sse`. A `LiveRead` delivers a page, the data that is new since its last read, whenever its source may
// have changed. This class sends each page that has news as server-sent events, and a comment while there is none, to keep the connection
// open. It asks for the next page only once the last one has been sent.
import type { RateLimitedLog } from '../../base/rate-limited-log.ts'
import type { ClientEnvironment } from '../../client/common/environment.ts'
import { toLoggedFailure } from '../common/reply.ts'
import type { LiveRead, PageListener } from './live-read.ts'
import { type BodyListener, PacedBody } from './response-body.ts'
import {
  type EventEncoding,
  encodeFailure,
  encodeParts,
  eventEncodingOf,
  KEEP_ALIVE_COMMENT,
  RETRY_FIELD,
} from './server-sent-events.ts'
import type { Page } from './source.ts'

/** How often a quiet stream sends something. It is below the idle timeouts of common proxies. */
const KEEP_ALIVE_MS = 15_000

export interface EventStreamServices {
  readonly environment: ClientEnvironment
  /** For an error after the response has begun. */
  readonly log: RateLimitedLog
}

export class EventStream implements PageListener, BodyListener {
  /** The response's body. It calls `onSent` when a page has been sent, and `onEnd` when the response is over. */
  readonly body: PacedBody
  readonly encoding: EventEncoding
  readonly #services: EventStreamServices
  readonly #live: LiveRead
  /** A value that the reader repeats in its next URL, so that no cache answers that request. */
  readonly #cursor: string
  #opening: { readonly resolve: () => void; readonly reject: (thrown: unknown) => void } | null = null
  #sentOffset = ''
  #isSentUpToDate = false
  #keepAliveAtMs: number
  #hasEnded = false

  constructor(services: EventStreamServices, live: LiveRead, cursor: string) {
    this.body = new PacedBody(live.memory, services.environment, this)
    this.encoding = eventEncodingOf(live.source.contentType)
    this.#services = services
    this.#live = live
    this.#cursor = cursor
    this.#keepAliveAtMs = services.environment.clock.monotonicMs() + KEEP_ALIVE_MS
  }

  /** Resolves once the first page has been read. The response starts only then, so that a wrong offset gets an ordinary error status. */
  open(): Promise<void> {
    return new Promise((resolve, reject) => {
      this.#opening = { resolve, reject }
      this.#live.start(this)
    })
  }

  /**
   * A page is news if it has data, or says that the stream is closed or the reader has caught up. An offset that has moved without data is
   * sent only in place of a keep-alive.
   */
  onPage(page: Page, isLast: boolean): void {
    const nowMs = this.#services.environment.clock.monotonicMs()
    const isDue = isLast || nowMs >= this.#keepAliveAtMs || this.#opening !== null
    const isNews =
      page.data !== null ||
      page.isClosed ||
      (page.isUpToDate && !this.#isSentUpToDate) ||
      (isDue && page.nextOffset !== this.#sentOffset)
    const parts = isNews ? encodeParts(page, this.encoding, this.#cursor) : isDue ? [KEEP_ALIVE_COMMENT] : []
    if (isDue) this.#keepAliveAtMs = nowMs + KEEP_ALIVE_MS
    if (isNews) {
      this.#sentOffset = page.nextOffset
      this.#isSentUpToDate = page.isUpToDate
    }
    if (this.#opening !== null) parts[0] = RETRY_FIELD + (parts[0] as string)
    this.body.send(parts, isLast)
    this.#opening?.resolve()
    this.#opening = null
  }

  onError(thrown: unknown): void {
    if (this.#opening !== null) {
      this.body.cancel()
      this.#opening.reject(thrown)
    } else {
      // Once the reader has left, its client may be closed, which is no failure.
      const failure = this.#hasEnded ? null : toLoggedFailure(this.#services.log, thrown, false)
      this.body.send(failure === null ? [] : [encodeFailure(failure)], true)
    }
  }

  onSent(): void {
    this.#live.wait(this.#keepAliveAtMs)
  }

  onEnd(): void {
    this.#hasEnded = true
    this.#live.close()
  }
}
