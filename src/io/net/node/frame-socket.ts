// One TCP or TLS connection of the Kafka listener, as a stream of size-prefixed frames. Reading pauses while the stream's owner asks for
// it, or while the broker's memory for requests is used up.
import type { Socket } from 'node:net'
import type { Clock } from '../../../base/clock.ts'
import { CLOSE_TIMEOUT_MS } from '../../../model/limits.ts'
import { setImmediate } from '../../platform/node/node-clock.ts'
import type { FrameHandlers, FrameStream } from '../frame-stream.ts'
import type { TlsInfo } from '../tls.ts'
import { DRAIN_THRESHOLD_BYTES } from '../transport.ts'
import { FrameSplitter } from './frame-splitter.ts'
import type { OutputBuffers } from './output-buffers.ts'
import type { ReceiveBufferPool } from './receive-buffer-pool.ts'
import { ConnectionMemoryAccount, type RequestMemoryPool } from './request-memory-pool.ts'
import { SocketSendQueue } from './socket-send-queue.ts'

interface FrameSocketOptions {
  readonly clock: Clock
  readonly memoryPool: RequestMemoryPool
  readonly outputBuffers: OutputBuffers
  readonly receiveBuffers?: ReceiveBufferPool
  readonly frameMaxBytes: number
  readonly admit?: FrameStream['admit']
  readonly tls: TlsInfo | null
}

export class FrameSocket implements FrameStream {
  readonly remoteHost: string
  readonly localHost: string
  readonly tls: TlsInfo | null
  readonly requestBytes: ConnectionMemoryAccount
  readonly sendQueue: SocketSendQueue
  readonly admit: FrameStream['admit']
  readonly #socket: Socket
  readonly #clock: Clock
  readonly #splitter: FrameSplitter
  readonly #outputBuffers: OutputBuffers
  readonly #requestMaxBytes: number
  readonly #pausedBy = { owner: false, memoryPool: false }

  constructor(
    socket: Socket,
    { clock, memoryPool, outputBuffers, receiveBuffers, frameMaxBytes, admit, tls }: FrameSocketOptions,
  ) {
    this.tls = tls
    this.#socket = socket
    this.sendQueue = new SocketSendQueue(socket)
    this.admit = admit
    this.#clock = clock
    this.#outputBuffers = outputBuffers
    this.#requestMaxBytes = memoryPool.requestMaxBytes
    this.#splitter = new FrameSplitter(Math.min(frameMaxBytes, this.#requestMaxBytes), receiveBuffers)
    this.remoteHost = plainAddress(socket.remoteAddress)
    this.localHost = plainAddress(socket.localAddress)
    this.requestBytes = new ConnectionMemoryAccount(memoryPool, {
      pause: () => this.#pause('memoryPool', true),
      resume: () => this.#pause('memoryPool', false),
      // A paused Kafka client gets no keepalives: its protocol has no pings.
      sendKeepalive: () => {},
      abort: () => socket.destroy(),
    })
  }

  get isCongested(): boolean {
    return this.#socket.writableNeedDrain && this.#socket.writableLength > DRAIN_THRESHOLD_BYTES
  }

  get unfinishedBytes(): number {
    return this.#splitter.partialFrameSizeBytes
  }

  start(handlers: FrameHandlers): void {
    const socket = this.#socket
    if (socket.destroyed) {
      handlers.onClose(0)
      return
    }
    socket.on('data', (read: Buffer) => {
      const hasFrameEnded = this.#splitter.push(read, handlers)
      this.requestBytes.read(this.#splitter.partialFrameSizeBytes, hasFrameEnded)
    })
    socket.on('drain', () => handlers.onDrain())
    socket.on('close', () => {
      const { partialFrameSizeBytes } = this.#splitter
      socket.removeAllListeners('data')
      this.requestBytes.stop()
      handlers.onClose(partialFrameSizeBytes)
    })
  }

  send(parts: readonly Uint8Array[]): void {
    const socket = this.#socket
    if (!socket.writable) return
    if (socket.writableCorked === 0) {
      // Batch the responses of one event loop iteration into one system call: one fsync often acknowledges five produce requests.
      socket.cork()
      setImmediate(() => socket.uncork())
    }
    for (const part of parts) socket.write(part)
    this.#outputBuffers.add(socket, parts)
  }

  limitFrames(maxBytes: number): void {
    this.#splitter.maxFrameBytes = Math.min(maxBytes, this.#requestMaxBytes)
  }

  setPaused(isPaused: boolean): void {
    this.#pause('owner', isPaused)
  }

  setThrottled(isThrottled: boolean): void {
    this.requestBytes.setThrottled(isThrottled)
  }

  close(): void {
    const socket = this.#socket
    if (socket.destroyed) return
    this.#splitter.stop()
    this.requestBytes.stop()
    // Keep reading: closing with unread bytes resets the connection, and the client could lose its last responses.
    socket.end().resume()
    const timer = this.#clock.setTimer(CLOSE_TIMEOUT_MS, () => socket.destroy())
    socket.once('close', () => timer.cancel())
  }

  abort(): void {
    this.#socket.destroy()
  }

  #pause(cause: 'owner' | 'memoryPool', isPaused: boolean): void {
    const pausedBy = this.#pausedBy
    if (pausedBy[cause] === isPaused) return
    pausedBy[cause] = isPaused
    if (pausedBy.owner || pausedBy.memoryPool) this.#socket.pause()
    else this.#socket.resume()
  }
}

/** Strips the ::ffff: prefix of IPv4-mapped addresses. A socket that was already reset has no address. */
function plainAddress(address: string | undefined): string {
  return (address ?? '').replace(/^::ffff:(?=\d+\.)/, '')
}
