// A response body that hands its data to the server only as fast as the server sends it. The data counts toward the memory budget until
// then, so a reader that has stopped taking data is cut off (HTTP-12).
import type { Timer } from '../../base/clock.ts'
import type { ClientEnvironment } from '../../client/common/environment.ts'
import { type Reservation, SMALL_PAGE_BYTES } from '../common/budgets.ts'
import type { BodyPart, BodySink, Reply, StreamedBody } from '../common/reply.ts'

const CHUNK_BYTES = 64 * 1024

/** How long a reader may take for one chunk. */
const STALL_TIMEOUT_MS = 15_000

export interface BodyListener {
  /** Everything that was given to `send` has been taken. */
  onSent(): void
  /** Called once, however the body ends. */
  onEnd(): void
}

/** The body of a response that is complete. The reservation lasts until it is sent. */
export function bodyOf(
  bytes: Uint8Array,
  memory: Reservation,
  environment: ClientEnvironment,
): Reply['body'] {
  if (bytes.length <= SMALL_PAGE_BYTES) {
    memory.resize(0)
    // The bytes may be a view into a large response of a broker.
    return new Uint8Array(bytes)
  }
  const body = new PacedBody(memory, environment, null)
  body.send([bytes], true)
  return body
}

export class PacedBody implements StreamedBody {
  readonly #memory: Reservation
  readonly #environment: ClientEnvironment
  readonly #listener: BodyListener | null
  #sink: BodySink | null = null
  #unsent: BodyPart[] = []
  #isLast = false
  #hasEnded = false
  /** Set while the sink takes no more. */
  #stallTimer: Timer | null = null

  constructor(memory: Reservation, environment: ClientEnvironment, listener: BodyListener | null) {
    this.#memory = memory
    this.#environment = environment
    this.#listener = listener
  }

  /** Call it again only after `onSent`. The reservation is free by then. */
  send(parts: readonly BodyPart[], isLast: boolean): void {
    if (this.#hasEnded) {
      this.#memory.resize(0)
      return
    }
    this.#unsent = parts.map((part) =>
      typeof part === 'string' && part.length > CHUNK_BYTES ? this.#environment.cpu.encodeUtf8(part) : part,
    )
    this.#isLast = isLast
    this.#memory.resize(this.#unsent.reduce((sum, { length }) => sum + length, 0))
    this.#flush()
  }

  start(sink: BodySink): void {
    this.#sink = sink
    if (this.#hasEnded) sink.fail(stallError())
    else this.resume()
  }

  /** The server calls it when its sink takes data again. */
  resume(): void {
    if (this.#stallTimer === null) return
    this.#stallTimer.cancel()
    this.#stallTimer = null
    this.#flush()
  }

  cancel(): void {
    if (this.#hasEnded) return
    this.#hasEnded = true
    this.#stallTimer?.cancel()
    this.#stallTimer = null
    this.#unsent = []
    this.#memory.resize(0)
    this.#listener?.onEnd()
  }

  #flush(): void {
    const sink = this.#sink
    let takesMore = sink !== null
    while (takesMore && this.#unsent.length > 0) {
      const data = this.#unsent.shift()!
      const isWhole = typeof data === 'string' || data.length <= CHUNK_BYTES
      if (!isWhole) this.#unsent.unshift(data.subarray(CHUNK_BYTES))
      takesMore = sink!.write(isWhole ? data : data.subarray(0, CHUNK_BYTES))
    }
    if (!takesMore) {
      this.#stallTimer = this.#environment.clock.setTimer(STALL_TIMEOUT_MS, () => this.#cutOff())
    } else if (this.#isLast) {
      this.cancel()
      sink!.end()
    } else {
      this.#memory.resize(0)
      this.#listener?.onSent()
    }
  }

  #cutOff(): void {
    this.cancel()
    this.#sink?.fail(stallError())
  }
}

function stallError(): Error {
  return new Error(`The reader took no data for ${STALL_TIMEOUT_MS / 1000} seconds.`)
}
