// The TCP listener for Kafka's clients, with or without TLS. It turns each connection into a stream of size-prefixed frames.
import { createServer, type Socket } from 'node:net'
import type { Clock } from '../../../base/clock.ts'
import { RateLimitedLog } from '../../../base/log.ts'
import { CLOSE_TIMEOUT_MS, KEEPALIVE_TIMEOUT_MS } from '../../../model/limits.ts'
import { setImmediate } from '../../platform/node/node-clock.ts'
import type { FrameHandlers, FrameListenerFactory, FrameListenOptions, FrameStream } from '../frame-stream.ts'
import type { TlsInfo } from '../tls.ts'
import { DRAIN_THRESHOLD_BYTES, type Listener } from '../transport.ts'
import { FrameSplitter } from './frame-splitter.ts'
import {
  type ListenerCapacity,
  type ListenerSettings,
  listenOn,
  type OutputBuffers,
  resolveCapacity,
} from './listening.ts'
import { ConnectionMemoryAccount } from './request-memory-pool.ts'
import { SocketSendQueue } from './socket-send-queue.ts'
import { type AcceptedSocket, TlsTerminator } from './tls-terminator.ts'

const TLS_REQUIRED_MESSAGE = 'this port requires TLS; set security.protocol of the client to SSL or SASL_SSL.'

/** Other nodes never connect to these listeners. */
export class TcpListenerFactory implements FrameListenerFactory {
  readonly #settings: ListenerSettings

  constructor(settings: ListenerSettings) {
    this.#settings = settings
  }

  async listen(options: FrameListenOptions): Promise<Listener> {
    const { clock, log } = this.#settings
    const capacity = resolveCapacity(this.#settings)
    const { slots, connectionsMax } = capacity
    const warnings = new RateLimitedLog(this.#settings)
    const sockets = new Set<Socket>()
    const server = createServer({
      noDelay: true,
      keepAlive: true,
      keepAliveInitialDelay: KEEPALIVE_TIMEOUT_MS,
    })
    /**
     * Turns a socket into a stream of frames, after its TLS handshake if there is one. A client takes one of the limited connection *slots*
     * now, unless it must still log in. The stream then gets `admit`, to take the slot after the login.
     */
    const onAccepted = ({ socket, tcp, tls }: AcceptedSocket): void => {
      if (tls === null && options.tls?.allowsPlain === false) {
        warnings.warn('tls-refused', { remoteAddress: tcp.remoteAddress, reason: TLS_REQUIRED_MESSAGE })
        socket.destroy()
        return
      }
      const acquireSlot = (): boolean => !tcp.destroyed && slots.admit(tcp, 'client')
      const admit = options.needsLogin && !tls?.subject ? acquireSlot : undefined
      if (admit === undefined && !acquireSlot()) {
        warnings.warn('connections-dropped', { port: socket.localPort, connectionsMax })
        socket.destroy()
        return
      }
      sockets.add(socket)
      socket.on('close', () => sockets.delete(socket))
      options.onStream(
        new FrameSocket(socket, capacity, { clock, frameMaxBytes: options.frameMaxBytes, tls, admit }),
      )
    }
    const terminator =
      options.tls === undefined ? null : new TlsTerminator({ tls: options.tls, clock, warnings, onAccepted })
    // Clients count against the connection limit only after TLS and authentication, so limit the raw sockets as well.
    if (terminator !== null || options.needsLogin) server.maxConnections = connectionsMax
    server.on('connection', (socket) => {
      // Ignore socket errors: a 'close' event always follows.
      socket.on('error', () => {})
      slots.add(socket)
      if (terminator === null) onAccepted({ socket, tcp: socket, tls: null })
      else terminator.accept(socket)
    })
    const close = async (): Promise<void> => {
      terminator?.close()
      const closed = [...sockets].map((socket) => new Promise((resolve) => socket.once('close', resolve)))
      for (const socket of sockets) {
        socket.uncork()
        socket.destroy()
      }
      await Promise.all([...closed, new Promise((resolve) => server.close(resolve))])
    }
    return { port: await listenOn(server, options, log), close }
  }
}

interface FrameSocketOptions {
  readonly clock: Clock
  readonly frameMaxBytes: number
  readonly admit?: FrameStream['admit']
  readonly tls: TlsInfo | null
}

/**
 * One TCP or TLS connection of the Kafka listener, as a stream of size-prefixed frames. Reading pauses while the stream's owner asks for
 * it, or while the broker's memory for requests is used up.
 */
class FrameSocket implements FrameStream {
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
    { memoryPool, outputBuffers, receiveBuffers }: ListenerCapacity,
    { clock, frameMaxBytes, admit, tls }: FrameSocketOptions,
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
