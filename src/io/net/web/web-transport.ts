// The transport for browsers and Bun, using their built-in WebSocket.
import { assert } from '../../../base/assert.ts'
import { concatBytes } from '../../../base/bytes.ts'
import type { Clock, Timer } from '../../../base/clock.ts'
import { isArrayBuffer } from '../../../base/type-checks.ts'
import { VltavaError } from '../../../model/errors.ts'
import { CLOSE_TIMEOUT_MS, MESSAGE_MAX_BYTES } from '../../../model/limits.ts'
import {
  ABNORMAL_CLOSE,
  MESSAGE_TOO_LARGE_CLOSE_CODE,
  PROTOCOL_VIOLATION_CLOSE_CODE,
  sanitizeCloseReason,
} from '../close-codes.ts'
import { parseServerUrl } from '../server-address.ts'
import {
  type Channel,
  type ChannelHandlers,
  type CloseReason,
  type ConnectOptions,
  DRAIN_THRESHOLD_BYTES,
  SUBPROTOCOL,
  type Transport,
} from '../transport.ts'

/** The subset of the browser WebSocket API in use (https://websockets.spec.whatwg.org). */
export interface BrowserWebSocket {
  binaryType: string
  readonly protocol?: string
  readonly bufferedAmount: number
  readonly readyState: number
  onopen: ((event: never) => void) | null
  onmessage: ((event: { readonly data: unknown }) => void) | null
  onerror: ((event: never) => void) | null
  onclose: ((event: { readonly code: number; readonly reason: string }) => void) | null
  send(data: Uint8Array): void
  close(code?: number, reason?: string): void
}

export type BrowserWebSocketConstructor = new (url: string, protocols: string | string[]) => BrowserWebSocket

const READY_STATE_OPEN = 1
/** A browser has no event for an empty send buffer, so a full one is polled at this interval. */
const DRAIN_POLL_MS = 10

/** A browser WebSocket exposes no HTTP status, failure cause or pings. */
export class WebTransport implements Transport {
  readonly #clock: Clock
  readonly #WebSocket: BrowserWebSocketConstructor

  constructor(clock: Clock, WebSocket: BrowserWebSocketConstructor) {
    this.#clock = clock
    this.#WebSocket = WebSocket
  }

  connect(url: string, options: ConnectOptions): Promise<Channel> {
    const clock = this.#clock
    return new Promise((resolve, reject) => {
      const { host, port } = parseServerUrl(url)
      const { signal, timeoutMs } = options
      if (signal?.aborted === true) throw new VltavaError('CONNECTION_FAILED', `${url}: the caller gave up.`)
      const deadlineMs = clock.monotonicMs() + timeoutMs
      const ws = new this.#WebSocket(url, options.subprotocols ?? SUBPROTOCOL)
      ws.binaryType = 'arraybuffer'
      // A close event follows every error, but outside browsers an error without a listener is thrown.
      ws.onerror = () => {}
      const settle = (): void => {
        timer.cancel()
        signal?.removeEventListener('abort', onAbort)
        ws.onopen = ws.onclose = null
      }
      const fail = (problem: string): void => {
        settle()
        ws.close()
        reject(new VltavaError('CONNECTION_FAILED', `${url}: ${problem}`))
      }
      const onAbort = (): void => fail('the caller gave up.')
      const timer = clock.setTimer(timeoutMs, () => fail(`no WebSocket was opened within ${timeoutMs} ms.`))
      signal?.addEventListener('abort', onAbort)
      ws.onopen = () => {
        settle()
        resolve(new WebChannel(ws, clock, `${host}:${port}`))
      }
      ws.onclose = () => {
        // A browser does not follow the redirect with which nginx responds to /broker-1 if its location is /broker-1/.
        if (/\/\/.*\/[^/]+$/.test(url)) {
          const remainingMs = Math.max(1, Math.ceil(deadlineMs - clock.monotonicMs()))
          resolve(this.connect(`${url}/`, { ...options, timeoutMs: remainingMs }))
        }
        // After `resolve`, this only cleans up.
        fail(
          'no WebSocket was opened, and the browser does not tell why. Check that a broker listens there, and that its setting ' +
            'allowed.origins has the origin of this page.',
        )
      }
    })
  }
}

class WebChannel implements Channel {
  readonly remoteAddress: string
  /**
   * A browser shows a message only once it is whole. To see progress on a slow link, the connection then asks the broker to send large
   * messages in chunks.
   */
  readonly hidesPartialMessages = true
  readonly #ws: BrowserWebSocket
  readonly #clock: Clock
  #handlers: ChannelHandlers | null = null
  #earlyMessages: Uint8Array[] = []
  #messageMaxBytes = MESSAGE_MAX_BYTES
  #state: 'open' | 'closing' | 'closed' = 'open'
  #closeTimer: Timer | null = null
  #drainTimer: Timer | null = null
  /** The close reason, held back until the messages that arrived before `start` are delivered. */
  #earlyClose: CloseReason | null = null

  constructor(ws: BrowserWebSocket, clock: Clock, remoteAddress: string) {
    this.#ws = ws
    this.#clock = clock
    this.remoteAddress = remoteAddress
    this.#ws.onmessage = (event) => this.#onMessage(event.data)
    this.#ws.onclose = ({ code, reason }) => this.#onClosed({ code, reason: sanitizeCloseReason(reason) })
  }

  get subprotocol(): string | undefined {
    return this.#ws.protocol
  }

  get bufferedBytes(): number {
    return this.#ws.bufferedAmount
  }

  /** Begins to deliver messages to the handlers. Those that arrived earlier come first, after this call has returned. */
  start(handlers: ChannelHandlers): void {
    assert(this.#handlers === null, 'a channel is started once')
    this.#handlers = handlers
    this.#clock.afterPendingIo(() => {
      const early = this.#earlyMessages
      this.#earlyMessages = []
      for (const message of early) this.#deliver(message)
      if (this.#earlyClose !== null) this.#onClosed(this.#earlyClose)
    })
  }

  send(parts: readonly Uint8Array[]): void {
    if (this.#state !== 'open' || this.#ws.readyState !== READY_STATE_OPEN) return
    this.#ws.send(concatBytes(parts))
    if (this.#drainTimer === null && this.#ws.bufferedAmount > DRAIN_THRESHOLD_BYTES) this.#pollDrain()
  }

  limitMessages(maxBytes: number): void {
    this.#messageMaxBytes = maxBytes
  }

  close(code: number, reason: string): void {
    if (this.#state !== 'open') return
    this.#state = 'closing'
    this.#ws.close(code, sanitizeCloseReason(reason))
    // Browsers wait for the close handshake until TCP times out.
    this.#closeTimer = this.#clock.setTimer(CLOSE_TIMEOUT_MS, () => this.#onClosed(ABNORMAL_CLOSE))
  }

  /** Closes without waiting for the close handshake. `onClose` gets `reason` after this call has returned. */
  abort(reason: CloseReason = ABNORMAL_CLOSE): void {
    if (this.#state === 'closed') return
    this.#state = 'closing'
    this.#ws.onclose = null
    this.#ws.close()
    this.#clock.afterPendingIo(() => this.#onClosed(reason))
  }

  #onMessage(data: unknown): void {
    if (this.#state !== 'open') return
    if (!isArrayBuffer(data)) {
      this.close(PROTOCOL_VIOLATION_CLOSE_CODE, 'text messages are not part of the protocol')
      return
    }
    const message = new Uint8Array(data)
    // Preserve order with the messages that arrived before `start`.
    if (this.#handlers === null || this.#earlyMessages.length > 0) this.#earlyMessages.push(message)
    else this.#deliver(message)
  }

  #deliver(message: Uint8Array): void {
    if (this.#state !== 'open') return
    if (message.length <= this.#messageMaxBytes) this.#handlers?.onMessage(message)
    else this.close(MESSAGE_TOO_LARGE_CLOSE_CODE, `a message of ${message.length} bytes`)
  }

  #onClosed(reason: CloseReason): void {
    if (this.#state === 'closed') return
    if (this.#handlers === null || this.#earlyMessages.length > 0) {
      this.#earlyClose = reason
      return
    }
    this.#state = 'closed'
    this.#ws.onclose = this.#ws.onmessage = null
    this.#closeTimer?.cancel()
    this.#drainTimer?.cancel()
    this.#handlers.onClose(reason)
  }

  #pollDrain(): void {
    this.#drainTimer = this.#clock.setTimer(DRAIN_POLL_MS, () => {
      this.#drainTimer = null
      if (this.#state !== 'open') return
      if (this.#ws.bufferedAmount > 0) this.#pollDrain()
      else this.#handlers?.onDrain?.()
    })
  }
}
