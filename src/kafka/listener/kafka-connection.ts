// Keeps the order of one connection: answers leave as their requests came, and a request begins when all before it are answered.
// Only produces overlap, since their appends keep their order. So the five that a producer has in flight share an fsync.

import type { Clock, Timer } from '../../base/clock.ts'
import { VltavaError } from '../../model/errors.ts'
import type { KafkaAddress } from '../../model/kafka-address.ts'
import {
  KAFKA_FRAME_MAX_BYTES,
  KAFKA_IDLE_MAX_MS,
  KAFKA_UNANSWERED_MAX_BYTES,
  MESSAGE_UNAUTHENTICATED_MAX_BYTES,
  REQUESTS_IN_FLIGHT_MAX,
} from '../../model/limits.ts'
import { ANONYMOUS, type Login } from '../../model/login.ts'
import type { FrameStream } from '../../net/frame-stream.ts'
import { PendingResponse, type ResponseOutput } from '../../net/pending-response.ts'
import type { TlsInfo } from '../../net/tls.ts'
import type { KafkaCaller } from '../serving/call.ts'
import type { Dispatcher } from './dispatch.ts'
import { badSizeReason, type CloseReason, errorReason, truncatedReason } from './refusals.ts'

/** Smaller requests without records do not count against the memory of the process, so that consumers never wait for it. */
const COUNTED_FROM_BYTES = 4 * 1024

export interface KafkaConnectionOptions {
  readonly clock: Clock
  readonly dispatch: Pick<Dispatcher, 'serve'>
  readonly brokerAddress: KafkaAddress
  readonly onReject: (reason: CloseReason) => void
}

interface InFlight {
  readonly frame: Uint8Array
  readonly response: PendingResponse
  /** null while the handler works. */
  outcome: readonly Uint8Array[] | CloseReason | null
}

export class KafkaConnection implements KafkaCaller {
  readonly host: string
  readonly tls: TlsInfo | null
  readonly brokerAddress: KafkaAddress
  login: Login = ANONYMOUS
  readonly #stream: FrameStream
  readonly #output: ResponseOutput
  readonly #options: KafkaConnectionOptions
  readonly #inFlight: InFlight[] = []
  readonly #queued: Uint8Array[] = []
  readonly #closeCallbacks = new Set<() => void>()
  #pendingBytes = 0
  /** Their part that counts against the memory of all clients, unless the connection is muted. */
  #countedBytes = 0
  /** Closes the connection once the requests before it are answered. */
  #closeReason: CloseReason | null = null
  /** No request begins behind one that failed. */
  #hasFailed = false
  #isUnauthenticated = false
  #isMuted = false
  #isOpen = true
  #activeAtMs: number
  #idleTimer: Timer

  constructor(stream: FrameStream, options: KafkaConnectionOptions) {
    this.host = stream.remoteHost
    this.tls = stream.tls ?? null
    this.brokerAddress = options.brokerAddress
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
    this.#activeAtMs = options.clock.monotonicMs()
    this.#idleTimer = options.clock.setTimer(KAFKA_IDLE_MAX_MS, () => this.#checkIdle())
  }

  get isOpen(): boolean {
    return this.#isOpen
  }

  get heldBytes(): number {
    return this.#pendingBytes + (this.#stream.unfinishedBytes ?? 0)
  }

  get currentResponse(): PendingResponse | undefined {
    return this.#inFlight[0]?.response
  }

  start(): void {
    this.#stream.start({
      onFrame: (frame) => {
        this.#pendingBytes += frame.length
        this.#countedBytes += countedBytes(frame)
        if (!this.#isMuted) this.#stream.requestBytes.hold(countedBytes(frame))
        this.#queued.push(frame)
        this.#advance()
      },
      onBadSize: (bytes, maxBytes) => {
        this.#closeReason = badSizeReason(bytes, this.#isUnauthenticated, maxBytes)
        this.#advance()
      },
      onDrain: () => this.#advance(),
      onClose: (unfinishedBytes) => {
        this.#close(unfinishedBytes > 0 ? truncatedReason(unfinishedBytes) : null)
        this.#advance()
      },
    })
  }

  onClose(callback: () => void): () => void {
    if (this.#isOpen) this.#closeCallbacks.add(callback)
    else callback()
    return () => void this.#closeCallbacks.delete(callback)
  }

  /** Closes now. Requests that have not begun never do. */
  end(reason: CloseReason): void {
    this.#hasFailed = true
    this.#close(reason)
  }

  /** For a handler: its answer is the last one. */
  endAfterResponse(reason: CloseReason): void {
    this.#hasFailed = true
    this.#closeReason = reason
  }

  /** A client that still has to log in may send only little. */
  restrictUntilLogin(): void {
    this.#isUnauthenticated = true
    this.#stream.limitFrames?.(MESSAGE_UNAUTHENTICATED_MAX_BYTES)
  }

  /** The client has logged in. @throws VltavaError SERVER_BUSY when this node has no place for it */
  admit(): void {
    if (!this.#isUnauthenticated) return
    if (this.#stream.admit?.() === false)
      throw new VltavaError('SERVER_BUSY', 'This node has as many connections of clients as it can serve.')
    this.#isUnauthenticated = false
    this.#stream.limitFrames?.(KAFKA_FRAME_MAX_BYTES)
  }

  mute(): () => void {
    this.#isMuted = true
    this.#stream.setAside?.(true)
    this.#stream.requestBytes.free(this.#countedBytes)
    return () => {
      this.#isMuted = false
      this.#stream.requestBytes.hold(this.#countedBytes)
      this.#stream.setAside?.(false)
      this.#advance()
    }
  }

  #advance(): void {
    this.#sendCompleted()
    while (this.#queued.length > 0 && this.#canStart(this.#queued[0]!)) {
      const frame = this.#queued.shift()!
      // A producer with acks=0 may close right behind its last request.
      if (this.#hasFailed || !(this.#isOpen || isProduce(frame))) this.#release(frame)
      else this.#startRequest(frame)
      this.#sendCompleted()
    }
    const pending = this.#inFlight.length + this.#queued.length
    if (pending === 0 && this.#closeReason !== null) this.#close(this.#closeReason)
    const maxBytes = this.#isUnauthenticated ? MESSAGE_UNAUTHENTICATED_MAX_BYTES : KAFKA_UNANSWERED_MAX_BYTES
    const isFull = pending >= REQUESTS_IN_FLIGHT_MAX || this.#pendingBytes >= maxBytes
    if (this.#isOpen) this.#stream.setPaused(isFull || this.#isMuted)
  }

  #canStart(frame: Uint8Array): boolean {
    if (this.#isMuted || (this.#isOpen && this.#stream.isCongested)) return false
    const first = this.#inFlight[0]
    return first === undefined || (isProduce(first.frame) && isProduce(frame))
  }

  #startRequest(frame: Uint8Array): void {
    const request: InFlight = { frame, response: new PendingResponse(this.#output), outcome: null }
    this.#inFlight.push(request)
    const finish = (outcome: InFlight['outcome']): void => {
      request.outcome = outcome
      this.#advance()
    }
    try {
      this.#options.dispatch
        .serve(frame, this)
        .then(finish, (thrown: unknown) => finish(this.#onError(thrown)))
    } catch (thrown) {
      request.outcome = this.#onError(thrown)
    }
  }

  #onError(thrown: unknown): CloseReason {
    // A parked request fails when its client leaves, which says nothing about the requests behind it.
    this.#hasFailed ||= this.#isOpen
    return errorReason(thrown)
  }

  #sendCompleted(): void {
    for (let first = this.#inFlight[0]; first?.outcome; first = this.#inFlight[0]) {
      this.#inFlight.shift()
      this.#release(first.frame)
      this.#activeAtMs = this.#options.clock.monotonicMs()
      if ('looksLike' in first.outcome) this.#close(first.outcome)
      else if (this.#isOpen && first.outcome.length > 0) this.#stream.send(first.outcome)
      first.response.finish()
    }
  }

  #release(frame: Uint8Array): void {
    this.#pendingBytes -= frame.length
    this.#countedBytes -= countedBytes(frame)
    if (!this.#isMuted) this.#stream.requestBytes.free(countedBytes(frame))
  }

  /** A parked request is not idle. A client that does not read its answers is. */
  #checkIdle(): void {
    const { clock } = this.#options
    const idleMs = this.#inFlight.length > 0 ? 0 : clock.monotonicMs() - this.#activeAtMs
    if (idleMs >= KAFKA_IDLE_MAX_MS) this.#close(null)
    else this.#idleTimer = clock.setTimer(KAFKA_IDLE_MAX_MS - idleMs, () => this.#checkIdle())
  }

  #close(reason: CloseReason | null): void {
    if (!this.#isOpen) return
    this.#isOpen = false
    if (reason !== null) this.#options.onReject(reason)
    this.#idleTimer.cancel()
    this.#stream.close()
    for (const callback of this.#closeCallbacks) callback()
    this.#closeCallbacks.clear()
  }
}

/** A frame begins with its API key, and Produce has the key 0. */
function isProduce(frame: Uint8Array): boolean {
  return frame[0] === 0 && frame[1] === 0
}

function countedBytes(frame: Uint8Array): number {
  return isProduce(frame) || frame.length >= COUNTED_FROM_BYTES ? frame.length : 0
}
