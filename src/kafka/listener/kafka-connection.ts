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
import type { Dispatch } from './dispatch.ts'
import { type Refusal, refusalOfSize, refusalOfThrown, refusalOfTruncated } from './refusals.ts'

/** Smaller requests without records do not count against the memory of the process, so that consumers never wait for it. */
const COUNTED_FROM_BYTES = 4 * 1024

export interface KafkaConnectionOptions {
  readonly clock: Clock
  readonly dispatch: Pick<Dispatch, 'serve'>
  readonly brokerAddress: KafkaAddress
  readonly onRefusal: (refusal: Refusal) => void
}

interface Begun {
  readonly frame: Uint8Array
  readonly response: PendingResponse
  /** null while the handler works. */
  outcome: readonly Uint8Array[] | Refusal | null
}

export class KafkaConnection implements KafkaCaller {
  readonly host: string
  readonly tls: TlsInfo | null
  readonly brokerAddress: KafkaAddress
  login: Login = ANONYMOUS
  readonly #stream: FrameStream
  readonly #output: ResponseOutput
  readonly #options: KafkaConnectionOptions
  readonly #begun: Begun[] = []
  readonly #waiting: Uint8Array[] = []
  readonly #closeCallbacks = new Set<() => void>()
  #unansweredBytes = 0
  /** Their part that counts against the memory of all clients, unless the connection is muted. */
  #countedBytes = 0
  /** Closes the connection once the requests before it are answered. */
  #lastRefusal: Refusal | null = null
  /** No request begins behind one that failed. */
  #hasFailed = false
  #isConfined = false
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
    return this.#unansweredBytes + (this.#stream.unfinishedBytes ?? 0)
  }

  get currentResponse(): PendingResponse | undefined {
    return this.#begun[0]?.response
  }

  start(): void {
    this.#stream.start({
      onFrame: (frame) => {
        this.#unansweredBytes += frame.length
        this.#countedBytes += countedBytesOf(frame)
        if (!this.#isMuted) this.#stream.requestBytes.hold(countedBytesOf(frame))
        this.#waiting.push(frame)
        this.#advance()
      },
      onBadSize: (bytes, maxBytes) => {
        this.#lastRefusal = refusalOfSize(bytes, this.#isConfined, maxBytes)
        this.#advance()
      },
      onDrain: () => this.#advance(),
      onClose: (unfinishedBytes) => {
        this.#close(unfinishedBytes > 0 ? refusalOfTruncated(unfinishedBytes) : null)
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
  end(refusal: Refusal): void {
    this.#hasFailed = true
    this.#close(refusal)
  }

  /** For a handler: its answer is the last one. */
  endAfterAnswer(refusal: Refusal): void {
    this.#hasFailed = true
    this.#lastRefusal = refusal
  }

  /** A client that still has to log in may send only little. */
  confine(): void {
    this.#isConfined = true
    this.#stream.limitFrames?.(MESSAGE_UNAUTHENTICATED_MAX_BYTES)
  }

  /** The client has logged in. @throws VltavaError SERVER_BUSY when this node has no place for it */
  admit(): void {
    if (!this.#isConfined) return
    if (this.#stream.admit?.() === false)
      throw new VltavaError('SERVER_BUSY', 'This node has as many connections of clients as it can serve.')
    this.#isConfined = false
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
    this.#answerFinished()
    while (this.#waiting.length > 0 && this.#mayBegin(this.#waiting[0]!)) {
      const frame = this.#waiting.shift()!
      // A producer with acks=0 may close right behind its last request.
      if (this.#hasFailed || !(this.#isOpen || isProduce(frame))) this.#release(frame)
      else this.#begin(frame)
      this.#answerFinished()
    }
    const unanswered = this.#begun.length + this.#waiting.length
    if (unanswered === 0 && this.#lastRefusal !== null) this.#close(this.#lastRefusal)
    const maxBytes = this.#isConfined ? MESSAGE_UNAUTHENTICATED_MAX_BYTES : KAFKA_UNANSWERED_MAX_BYTES
    const isFull = unanswered >= REQUESTS_IN_FLIGHT_MAX || this.#unansweredBytes >= maxBytes
    if (this.#isOpen) this.#stream.setPaused(isFull || this.#isMuted)
  }

  #mayBegin(frame: Uint8Array): boolean {
    if (this.#isMuted || (this.#isOpen && this.#stream.isCongested)) return false
    const first = this.#begun[0]
    return first === undefined || (isProduce(first.frame) && isProduce(frame))
  }

  #begin(frame: Uint8Array): void {
    const begun: Begun = { frame, response: new PendingResponse(this.#output), outcome: null }
    this.#begun.push(begun)
    const finish = (outcome: Begun['outcome']): void => {
      begun.outcome = outcome
      this.#advance()
    }
    try {
      this.#options.dispatch
        .serve(frame, this)
        .then(finish, (thrown: unknown) => finish(this.#failed(thrown)))
    } catch (thrown) {
      begun.outcome = this.#failed(thrown)
    }
  }

  #failed(thrown: unknown): Refusal {
    // A parked request fails when its client leaves, which says nothing about the requests behind it.
    this.#hasFailed ||= this.#isOpen
    return refusalOfThrown(thrown)
  }

  #answerFinished(): void {
    for (let first = this.#begun[0]; first?.outcome; first = this.#begun[0]) {
      this.#begun.shift()
      this.#release(first.frame)
      this.#activeAtMs = this.#options.clock.monotonicMs()
      if ('looksLike' in first.outcome) this.#close(first.outcome)
      else if (this.#isOpen && first.outcome.length > 0) this.#stream.send(first.outcome)
      first.response.finish()
    }
  }

  #release(frame: Uint8Array): void {
    this.#unansweredBytes -= frame.length
    this.#countedBytes -= countedBytesOf(frame)
    if (!this.#isMuted) this.#stream.requestBytes.free(countedBytesOf(frame))
  }

  /** A parked request is not idle. A client that does not read its answers is. */
  #checkIdle(): void {
    const { clock } = this.#options
    const idleMs = this.#begun.length > 0 ? 0 : clock.monotonicMs() - this.#activeAtMs
    if (idleMs >= KAFKA_IDLE_MAX_MS) this.#close(null)
    else this.#idleTimer = clock.setTimer(KAFKA_IDLE_MAX_MS - idleMs, () => this.#checkIdle())
  }

  #close(refusal: Refusal | null): void {
    if (!this.#isOpen) return
    this.#isOpen = false
    if (refusal !== null) this.#options.onRefusal(refusal)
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

function countedBytesOf(frame: Uint8Array): number {
  return isProduce(frame) || frame.length >= COUNTED_FROM_BYTES ? frame.length : 0
}
