// One direction of a proxied connection. It can delay, throttle or temporarily block the bytes.
import type { Socket } from 'node:net'

/** With this many bytes queued, stop reading from the sender, so that it feels backpressure as on a slow network. */
const QUEUE_MAX_BYTES = 256 * 1024
/** Under a bandwidth limit, each write forwards this many milliseconds' worth of bytes, to avoid bursts. */
const THROTTLED_CHUNK_DURATION_MS = 20

export interface LinkSpeed {
  readonly delayMs: number
  readonly bytesPerSecond: number | null
}

export interface PipeConditions extends LinkSpeed {
  /** Simulates a network partition: data and the connection's close are held back until this is false again. */
  readonly isPartitioned: boolean
}

export interface PipeOptions {
  readonly from: Socket
  readonly to: Socket
  readonly conditions: PipeConditions
  /** Returns how many of the next bytes may be forwarded. If fewer than all, the connection is closed after them. */
  readonly forwardableBytes: (bytes: number) => number
}

type QueuedEvent =
  | { readonly kind: 'bytes'; readonly bytes: Uint8Array; readonly arrivedMs: number }
  | { readonly kind: 'end' | 'reset'; readonly arrivedMs: number }

export class ChaosPipe {
  readonly #options: PipeOptions
  readonly #queue: QueuedEvent[] = []
  #conditions: PipeConditions
  #queuedBytes = 0
  #isAwaitingDrain = false
  #isReceiverClosed = false
  /** Under a bandwidth limit, the time at which the previous chunk counts as fully transmitted. */
  #transmittingUntilMs = 0
  #timer: NodeJS.Timeout | null = null

  constructor(options: PipeOptions) {
    const { from, to, conditions } = options
    this.#options = options
    this.#conditions = conditions
    from.on('data', (bytes: Uint8Array) => this.#add({ kind: 'bytes', bytes, arrivedMs: performance.now() }))
    from.on('end', () => this.#add({ kind: 'end', arrivedMs: performance.now() }))
    from.on('error', () => this.#add({ kind: 'reset', arrivedMs: performance.now() }))
    to.on('drain', () => {
      this.#isAwaitingDrain = false
      this.#forwardDueEvents()
    })
    to.on('close', () => this.#onReceiverClosed())
    this.#updateBackpressure()
  }

  setConditions(conditions: PipeConditions): void {
    this.#conditions = conditions
    this.#updateBackpressure()
    this.#forwardDueEvents()
  }

  #add(item: QueuedEvent): void {
    if (this.#isReceiverClosed) return
    this.#queue.push(item)
    if (item.kind === 'bytes') this.#queuedBytes += item.bytes.length
    this.#updateBackpressure()
    this.#forwardDueEvents()
  }

  /** Pausing the socket fills the kernel's buffers and hides its close, just like a real network partition. */
  #updateBackpressure(): void {
    if (this.#conditions.isPartitioned || this.#queuedBytes >= QUEUE_MAX_BYTES) this.#options.from.pause()
    else this.#options.from.resume()
  }

  #forwardDueEvents(): void {
    if (this.#timer !== null) clearTimeout(this.#timer)
    this.#timer = null
    for (let item = this.#queue[0]; item !== undefined; item = this.#queue[0]) {
      if (this.#conditions.isPartitioned || this.#isAwaitingDrain) return
      const dueMs = Math.max(item.arrivedMs + this.#conditions.delayMs, this.#transmittingUntilMs)
      const waitMs = dueMs - performance.now()
      if (waitMs > 0) {
        this.#timer = setTimeout(() => this.#forwardDueEvents(), Math.ceil(waitMs))
        return
      }
      this.#queue.shift()
      this.#forward(item)
    }
  }

  #forward(item: QueuedEvent): void {
    const { to } = this.#options
    if (item.kind === 'bytes') this.#forwardBytes(item)
    else if (item.kind === 'end') to.end()
    else dropSocket(to)
  }

  #forwardBytes({ bytes, arrivedMs }: Extract<QueuedEvent, { kind: 'bytes' }>): void {
    const { from, to, forwardableBytes } = this.#options
    const { bytesPerSecond } = this.#conditions
    let piece = bytes
    if (bytesPerSecond !== null) {
      piece = bytes.subarray(
        0,
        Math.max(1, Math.floor((bytesPerSecond * THROTTLED_CHUNK_DURATION_MS) / 1_000)),
      )
      this.#transmittingUntilMs = performance.now() + (piece.length / bytesPerSecond) * 1_000
      if (piece.length < bytes.length) {
        this.#queue.unshift({ kind: 'bytes', bytes: bytes.subarray(piece.length), arrivedMs })
      }
    }
    this.#queuedBytes -= piece.length
    const passed = forwardableBytes(piece.length)
    // Close with a FIN, because a reset could discard the preceding bytes at the receiver.
    if (passed < piece.length) {
      to.end(piece.subarray(0, passed), () => dropSocket(from))
      return
    }
    this.#isAwaitingDrain = !to.write(piece)
    this.#updateBackpressure()
  }

  /** Discards the queued data once the receiver has closed. The ChaosPipe of the opposite direction notifies the sender. */
  #onReceiverClosed(): void {
    if (this.#timer !== null) clearTimeout(this.#timer)
    this.#timer = null
    this.#isReceiverClosed = true
    this.#queue.length = 0
    this.#queuedBytes = 0
    this.#updateBackpressure()
  }
}

/** Resets a connection, or closes one that is ending: libuv refuses that reset, and the socket would keep Node running. */
export function dropSocket(socket: Socket): void {
  if (socket.writableEnded) socket.destroy()
  else socket.resetAndDestroy()
}
