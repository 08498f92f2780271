import type { Socket } from 'node:net'
import type { Clock } from '../../base/clock.ts'
import { CLOSE_TIMEOUT_MS } from '../../model/limits.ts'
import { setImmediate } from '../../platform/node/real-timers.ts'
import type { FrameHandlers, FrameStream } from '../frame-stream.ts'
import type { TlsInfo } from '../tls.ts'
import { DRAIN_THRESHOLD_BYTES } from '../transport.ts'
import { FrameCutter } from './frame-cutter.ts'
import { type Intake, IntakeReader } from './intake.ts'
import type { OutputBuffers } from './output-buffers.ts'
import { SocketSendQueue } from './socket-send-queue.ts'

export interface FrameSocketOptions {
  readonly clock: Clock
  readonly intake: Intake
  readonly outputBuffers: OutputBuffers
  readonly frameMaxBytes: number
  readonly admit?: FrameStream['admit']
  readonly tls: TlsInfo | null
}

/** A stream of frames on an accepted socket. */
export class FrameSocket implements FrameStream {
  readonly remoteHost: string
  readonly localHost: string
  readonly tls: TlsInfo | null
  readonly requestBytes: IntakeReader
  readonly sendQueue: SocketSendQueue
  readonly admit: FrameStream['admit']
  readonly #socket: Socket
  readonly #clock: Clock
  readonly #cutter: FrameCutter
  readonly #outputBuffers: OutputBuffers
  readonly #requestMaxBytes: number
  readonly #pausedBy = { owner: false, intake: false }

  constructor(
    socket: Socket,
    { clock, intake, outputBuffers, frameMaxBytes, admit, tls }: FrameSocketOptions,
  ) {
    this.tls = tls
    this.#socket = socket
    this.sendQueue = new SocketSendQueue(socket)
    this.admit = admit
    this.#clock = clock
    this.#outputBuffers = outputBuffers
    this.#requestMaxBytes = intake.requestMaxBytes
    this.#cutter = new FrameCutter(Math.min(frameMaxBytes, this.#requestMaxBytes))
    this.remoteHost = plainAddress(socket.remoteAddress)
    this.localHost = plainAddress(socket.localAddress)
    this.requestBytes = new IntakeReader(intake, {
      pause: () => this.#pause('intake', true),
      resume: () => this.#pause('intake', false),
      // Kafka's protocol has no pings.
      showLife: () => {},
      cut: () => socket.destroy(),
    })
  }

  get isCongested(): boolean {
    return this.#socket.writableNeedDrain && this.#socket.writableLength > DRAIN_THRESHOLD_BYTES
  }

  get unfinishedBytes(): number {
    return this.#cutter.unfinishedBytes
  }

  start(handlers: FrameHandlers): void {
    const socket = this.#socket
    if (socket.destroyed) {
      handlers.onClose(0)
      return
    }
    socket.on('data', (read: Buffer) => {
      const hasFrameEnded = this.#cutter.take(read, handlers)
      this.requestBytes.read(this.#cutter.unfinishedBytes, hasFrameEnded)
    })
    socket.on('drain', () => handlers.onDrain())
    socket.on('close', () => {
      const { unfinishedBytes } = this.#cutter
      socket.removeAllListeners('data')
      this.requestBytes.stop()
      handlers.onClose(unfinishedBytes)
    })
  }

  send(parts: readonly Uint8Array[]): void {
    const socket = this.#socket
    if (!socket.writable) return
    if (socket.writableCorked === 0) {
      // The answers of one turn share a system call: one fsync often acknowledges five produces.
      socket.cork()
      setImmediate(() => socket.uncork())
    }
    for (const part of parts) socket.write(part)
    this.#outputBuffers.add(socket, parts)
  }

  limitFrames(maxBytes: number): void {
    this.#cutter.maxBytes = Math.min(maxBytes, this.#requestMaxBytes)
  }

  setPaused(isPaused: boolean): void {
    this.#pause('owner', isPaused)
  }

  setAside(isAside: boolean): void {
    this.requestBytes.setAside(isAside)
  }

  close(): void {
    const socket = this.#socket
    if (socket.destroyed) return
    this.#cutter.stop()
    this.requestBytes.stop()
    // It reads on: closing with unread bytes resets the connection, and the client could lose its last answers.
    socket.end().resume()
    const timer = this.#clock.setTimer(CLOSE_TIMEOUT_MS, () => socket.destroy())
    socket.once('close', () => timer.cancel())
  }

  abort(): void {
    this.#socket.destroy()
  }

  #pause(cause: 'owner' | 'intake', isPaused: boolean): void {
    const pausedBy = this.#pausedBy
    if (pausedBy[cause] === isPaused) return
    pausedBy[cause] = isPaused
    if (pausedBy.owner || pausedBy.intake) this.#socket.pause()
    else this.#socket.resume()
  }
}

/** A listener on `::` sees IPv4 addresses as ::ffff:10.0.0.1. A socket that is reset already has none. */
function plainAddress(address: string | undefined): string {
  return (address ?? '').replace(/^::ffff:(?=\d+\.)/, '')
}
