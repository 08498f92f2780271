// One connection of a Kafka client. It queues the client's requests, and stops reading from the socket while too many are pending.
//
// As Kafka's protocol requires, responses are sent in request order, and a request starts once all earlier ones are complete. Only produces
// overlap, since appends keep their order; a producer's in-flight requests thus share an fsync. While a client is over its quota, the
// connection is muted: it neither reads nor starts requests.
//
// A request moves from `#queuedFrames` to `#inFlight`, and leaves when its response is sent; in both it is *pending*. `#processQueue` makes
// these moves. A close alone does not drop queued produces, but `#hasFailed` does. kafka-service.ts supplies the callbacks in the options.

import { AssertionError } from '../../base/assert.ts'
import type { Clock, Timer } from '../../base/clock.ts'
import type { FrameStream } from '../../io/net/frame-stream.ts'
import { PendingResponse, type ResponseOutput } from '../../io/net/pending-response.ts'
import { guessProtocol } from '../../io/net/protocol-guess.ts'
import type { TlsInfo } from '../../io/net/tls.ts'
import type { ClientListener, KafkaAddress } from '../../model/broker-addresses.ts'
import { VltavaError } from '../../model/errors.ts'
import {
  KAFKA_FRAME_MAX_BYTES,
  KAFKA_IDLE_MAX_MS,
  KAFKA_IN_FLIGHT_MAX_BYTES,
  MESSAGE_UNAUTHENTICATED_MAX_BYTES,
  REQUESTS_IN_FLIGHT_MAX,
} from '../../model/limits.ts'
import { ANONYMOUS, type Login } from '../../model/login.ts'
import type { KafkaClientConnection } from '../serving/call.ts'

/** Non-produce requests below this size bypass the node's request memory limit, so that consumers never wait for memory. */
const MEMORY_LIMITED_REQUEST_MIN_BYTES = 4 * 1024

interface KafkaConnectionOptions {
  readonly clock: Clock
  /** Resolves with the buffers of the response, or with none if there is no response. Throwing or rejecting closes the connection. */
  readonly serve: (frame: Uint8Array) => Promise<readonly Uint8Array[]>
  readonly brokerAddress: KafkaAddress
  readonly listener: ClientListener
  /** The Metadata handler calls it with the broker addresses that it gives the client. */
  readonly onAddressesGiven?: KafkaClientConnection['onAddressesGiven']
  /** Logs why the connection closes. It is not called for an ordinary close, such as that of an idle connection. */
  readonly onReject: (reason: CloseReason) => void
}

/** Why the broker closes a connection. The client only sees the close, so the log must give the cause and the fix. */
export interface CloseReason {
  /** A fixed category string; logging is rate-limited per category. */
  readonly looksLike: string
  readonly reason: string
  readonly error?: unknown
}

interface FrameSummary {
  readonly isProduce: boolean
  readonly sizeBytes: number
  readonly bytesAgainstMemoryLimit: number
}

interface InFlightRequest {
  /** Only a summary is kept, because the frame's buffer may be reused while the response waits for earlier ones. */
  readonly frame: FrameSummary
  /** Lets the handler learn when its response has left the process, so that it can account for the memory until then. */
  readonly response: PendingResponse
  /** The response's buffers, or the reason to close the connection; null while the handler runs. */
  outcome: readonly Uint8Array[] | CloseReason | null
}

export class KafkaConnection implements KafkaClientConnection {
  readonly host: string
  readonly tls: TlsInfo | null
  readonly brokerAddress: KafkaAddress
  readonly listener: ClientListener
  readonly onAddressesGiven: KafkaClientConnection['onAddressesGiven']
  readonly openedAtMs: number
  /** Replaced once the client has authenticated. */
  login: Login = ANONYMOUS
  /** Set by the ApiVersions handler, to which the client names its library. */
  isJavaClient = false
  readonly #stream: FrameStream
  readonly #output: ResponseOutput
  readonly #options: KafkaConnectionOptions
  readonly #inFlight: InFlightRequest[] = []
  readonly #queuedFrames: Uint8Array[] = []
  readonly #closeCallbacks = new Set<() => void>()
  #pendingRequestBytes = 0
  /** Bytes of pending requests that count against the node's request memory limit (except while muted). */
  #bytesAgainstMemoryLimit = 0
  /** If set, the connection closes after the pending responses are sent. */
  #closeReason: CloseReason | null = null
  /** Set after a failed request; no further request starts. */
  #hasFailed = false
  #isUnauthenticated = false
  #isMuted = false
  #isOpen = true
  #lastActivityAtMs: number
  #idleTimer: Timer
  #delayTimer: Timer | null = null

  constructor(stream: FrameStream, options: KafkaConnectionOptions) {
    this.host = stream.remoteHost
    this.tls = stream.tls ?? null
    this.brokerAddress = options.brokerAddress
    this.listener = options.listener
    this.onAddressesGiven = options.onAddressesGiven
    this.#stream = stream
    this.#output = {
      remoteAddress: stream.remoteHost,
      sendQueue: stream.sendQueue ?? null,
      disconnect: () => {
        this.#close(null)
        stream.abort?.()
      },
    }
    this.#options = options
    this.openedAtMs = options.clock.monotonicMs()
    this.#lastActivityAtMs = this.openedAtMs
    this.#idleTimer = options.clock.setTimer(KAFKA_IDLE_MAX_MS, () => this.#checkIdle())
  }

  get isOpen(): boolean {
    return this.#isOpen
  }

  /** The memory of the pending requests, and of a request that has arrived only in part. */
  get heldBytes(): number {
    return this.#pendingRequestBytes + (this.#stream.unfinishedBytes ?? 0)
  }

  /** The response to the request that is being handled. It is not valid for Produce, where several can be in flight. */
  get currentResponse(): PendingResponse | undefined {
    return this.#inFlight[0]?.response
  }

  start(): void {
    this.#stream.start({
      onFrame: (frame) => {
        this.#pendingRequestBytes += frame.length
        this.#bytesAgainstMemoryLimit += bytesAgainstMemoryLimit(frame)
        if (!this.#isMuted) this.#stream.requestBytes.hold(bytesAgainstMemoryLimit(frame))
        this.#queuedFrames.push(frame)
        this.#processQueue()
      },
      onBadSize: (bytes, maxBytes) => {
        this.#closeReason = badFrameSizeReason(bytes, this.#isUnauthenticated, maxBytes)
        this.#processQueue()
      },
      onDrain: () => this.#processQueue(),
      onClose: (unfinishedBytes) => {
        this.#close(unfinishedBytes > 0 ? truncatedRequestReason(unfinishedBytes) : null)
        this.#processQueue()
      },
    })
  }

  onClose(callback: () => void): () => void {
    if (this.#isOpen) this.#closeCallbacks.add(callback)
    else callback()
    return () => void this.#closeCallbacks.delete(callback)
  }

  /** Closes immediately and drops queued requests. */
  end(reason: CloseReason): void {
    this.#hasFailed = true
    this.#close(reason)
  }

  /** Closes after the current handler's response. */
  endAfterResponse(reason: CloseReason): void {
    this.#hasFailed = true
    this.#closeReason = reason
  }

  restrictUntilLogin(): void {
    this.#isUnauthenticated = true
    this.#stream.limitFrames?.(MESSAGE_UNAUTHENTICATED_MAX_BYTES)
  }

  /** Raises the request size limit and takes a client connection slot. Throws SERVER_BUSY if no slot is free. */
  liftPreLoginLimits(): void {
    if (!this.#isUnauthenticated) return
    if (this.#stream.admit?.() === false)
      throw new VltavaError('SERVER_BUSY', 'This node has as many connections of clients as it can serve.')
    this.#isUnauthenticated = false
    this.#stream.limitFrames?.(KAFKA_FRAME_MAX_BYTES)
  }

  /** Returns the function that unmutes. Meanwhile the connection's requests do not count against the node's request memory limit. */
  mute(): () => void {
    this.#isMuted = true
    this.#stream.setThrottled?.(true)
    this.#stream.requestBytes.free(this.#bytesAgainstMemoryLimit)
    return () => {
      this.#isMuted = false
      this.#stream.requestBytes.hold(this.#bytesAgainstMemoryLimit)
      this.#stream.setThrottled?.(false)
      this.#processQueue()
    }
  }

  /**
   * Neither reads nor starts requests for this long. The fetch handler uses it after an empty response that it could not delay, because the
   * client would fetch again at once.
   */
  delayNextRequest(delayMs: number): void {
    if (!this.#isOpen) return
    this.#delayTimer ??= this.#options.clock.setTimer(delayMs, () => {
      this.#delayTimer = null
      this.#processQueue()
    })
  }

  #processQueue(): void {
    this.#sendCompletedResponses()
    while (this.#queuedFrames.length > 0 && this.#canStart(this.#queuedFrames[0]!)) {
      const frame = this.#queuedFrames.shift()!
      // Still serve produces after a close: with acks=0, the client may close right after sending.
      if (this.#hasFailed || !(this.#isOpen || isProduce(frame))) this.#releaseFrameMemory(summarize(frame))
      else this.#startRequest(frame)
      this.#sendCompletedResponses()
    }
    const pending = this.#inFlight.length + this.#queuedFrames.length
    if (pending === 0 && this.#closeReason !== null) this.#close(this.#closeReason)
    const maxBytes = this.#isUnauthenticated ? MESSAGE_UNAUTHENTICATED_MAX_BYTES : KAFKA_IN_FLIGHT_MAX_BYTES
    const isFull = pending >= REQUESTS_IN_FLIGHT_MAX || this.#pendingRequestBytes >= maxBytes
    if (this.#isOpen) this.#stream.setPaused(isFull || this.#isMuted || this.#delayTimer !== null)
  }

  #canStart(frame: Uint8Array): boolean {
    if (this.#isMuted || (this.#isOpen && (this.#stream.isCongested || this.#delayTimer !== null)))
      return false
    const first = this.#inFlight[0]
    return first === undefined || (first.frame.isProduce && isProduce(frame))
  }

  #startRequest(frame: Uint8Array): void {
    const request: InFlightRequest = {
      frame: summarize(frame),
      response: new PendingResponse(this.#output),
      outcome: null,
    }
    this.#inFlight.push(request)
    const finish = (outcome: InFlightRequest['outcome']): void => {
      request.outcome = outcome
      this.#processQueue()
    }
    try {
      this.#options.serve(frame).then(finish, (thrown: unknown) => finish(this.#onError(thrown)))
    } catch (thrown) {
      request.outcome = this.#onError(thrown)
    }
  }

  #onError(thrown: unknown): CloseReason {
    // Ignore failures after a disconnect, so that queued acks=0 produces are still served.
    this.#hasFailed ||= this.#isOpen
    return closeReasonForError(thrown)
  }

  #sendCompletedResponses(): void {
    for (let first = this.#inFlight[0]; first?.outcome; first = this.#inFlight[0]) {
      this.#inFlight.shift()
      this.#releaseFrameMemory(first.frame)
      this.#lastActivityAtMs = this.#options.clock.monotonicMs()
      if ('looksLike' in first.outcome) this.#close(first.outcome)
      else if (this.#isOpen && first.outcome.length > 0) this.#stream.send(first.outcome)
      first.response.finish()
    }
  }

  #releaseFrameMemory(frame: FrameSummary): void {
    this.#pendingRequestBytes -= frame.sizeBytes
    this.#bytesAgainstMemoryLimit -= frame.bytesAgainstMemoryLimit
    if (!this.#isMuted) this.#stream.requestBytes.free(frame.bytesAgainstMemoryLimit)
  }

  /** A connection with a request in flight is not idle; one whose client does not read responses is. */
  #checkIdle(): void {
    const { clock } = this.#options
    const idleMs = this.#inFlight.length > 0 ? 0 : clock.monotonicMs() - this.#lastActivityAtMs
    if (idleMs >= KAFKA_IDLE_MAX_MS) this.#close(null)
    else this.#idleTimer = clock.setTimer(KAFKA_IDLE_MAX_MS - idleMs, () => this.#checkIdle())
  }

  #close(reason: CloseReason | null): void {
    if (!this.#isOpen) return
    this.#isOpen = false
    if (reason !== null) this.#options.onReject(reason)
    this.#idleTimer.cancel()
    this.#delayTimer?.cancel()
    this.#stream.close()
    for (const callback of this.#closeCallbacks) callback()
    this.#closeCallbacks.clear()
  }
}

function summarize(frame: Uint8Array): FrameSummary {
  return {
    isProduce: isProduce(frame),
    sizeBytes: frame.length,
    bytesAgainstMemoryLimit: bytesAgainstMemoryLimit(frame),
  }
}

/** A frame starts with its API key, which is 0 for Produce. */
function isProduce(frame: Uint8Array): boolean {
  return frame[0] === 0 && frame[1] === 0
}

function bytesAgainstMemoryLimit(frame: Uint8Array): number {
  return isProduce(frame) || frame.length >= MEMORY_LIMITED_REQUEST_MIN_BYTES ? frame.length : 0
}

const PROTOCOL_HINTS = {
  TLS: 'This port has no TLS. Set security.protocol of the client to PLAINTEXT.',
  HTTP: "This port speaks Kafka's protocol. HTTP is served at listener.port.",
  'a native client': "This port speaks Kafka's protocol. Give the client the ws:// address (listener.port).",
} as const

/** Explains an invalid frame size from the frame's first bytes. The cause is often a non-Kafka client. */
function badFrameSizeReason(
  bytes: Uint8Array,
  isBeforeLogin = false,
  maxBytes = KAFKA_FRAME_MAX_BYTES,
): CloseReason {
  const looksLike = guessProtocol(bytes)
  if (looksLike !== null && looksLike !== 'a Kafka client')
    return { looksLike, reason: PROTOCOL_HINTS[looksLike] }
  const size = new DataView(bytes.buffer, bytes.byteOffset).getInt32(0)
  const allowed = isBeforeLogin
    ? `${MESSAGE_UNAUTHENTICATED_MAX_BYTES} are allowed before the login`
    : `${maxBytes} are allowed${maxBytes < KAFKA_FRAME_MAX_BYTES ? " with this broker's memory limit" : ''}`
  return { looksLike: 'a wrong size', reason: `A request announces ${size} bytes; up to ${allowed}.` }
}

function truncatedRequestReason(sizeBytes: number): CloseReason {
  return {
    looksLike: 'a truncated request',
    reason: `The connection ended within a request of ${sizeBytes} bytes, which has no effect.`,
  }
}

/** Rethrows an AssertionError, to crash the process. */
function closeReasonForError(error: unknown): CloseReason {
  if (error instanceof AssertionError) throw error
  if (!(error instanceof VltavaError))
    return { looksLike: 'a fault of this broker', reason: 'A request failed unexpectedly.', error }
  if (error.code === 'SASL_AUTHENTICATION_FAILED' || error.code === 'LOGIN_UNAVAILABLE')
    return { looksLike: 'a refused login', reason: error.message }
  if (error.code === 'SERVER_BUSY') return { looksLike: 'a reached limit', reason: error.message }
  const looksLike = error.code === 'UNSUPPORTED_VERSION' ? 'an unknown API or version' : 'a bad request'
  return { looksLike, reason: error.message }
}
