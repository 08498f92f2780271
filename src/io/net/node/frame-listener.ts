import { createServer, type Socket } from 'node:net'
import { RateLimitedLog } from '../../../base/rate-limited-log.ts'
import { KEEPALIVE_TIMEOUT_MS } from '../../../model/limits.ts'
import type { FrameListenerFactory, FrameListenOptions } from '../frame-stream.ts'
import type { Listener } from '../transport.ts'
import { FrameSocket } from './frame-socket.ts'
import { type ListenerSettings, listenOn, resolveCapacity } from './listening.ts'
import { type AcceptedSocket, TlsTerminator } from './tls-terminator.ts'

const TLS_REQUIRED_MESSAGE = 'this port requires TLS; set security.protocol of the client to SSL or SASL_SSL.'

/** A TCP listener for size-prefixed Kafka frames. Other nodes never connect to it. */
export class TcpListenerFactory implements FrameListenerFactory {
  readonly #settings: ListenerSettings

  constructor(settings: ListenerSettings) {
    this.#settings = settings
  }

  async listen(options: FrameListenOptions): Promise<Listener> {
    const { clock, log } = this.#settings
    const { slots, memoryPool, outputBuffers, receiveBuffers, connectionsMax } = resolveCapacity(
      this.#settings,
    )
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
        new FrameSocket(socket, {
          clock,
          memoryPool,
          outputBuffers,
          receiveBuffers,
          frameMaxBytes: options.frameMaxBytes,
          tls,
          admit,
        }),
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
