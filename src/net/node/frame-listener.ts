import { createServer, type Socket } from 'node:net'
import { LimitedLog } from '../../base/limited-log.ts'
import { KEEPALIVE_TIMEOUT_MS } from '../../model/limits.ts'
import type { FrameListenerFactory, FrameListenOptions } from '../frame-stream.ts'
import type { Listener } from '../transport.ts'
import { FrameSocket } from './frame-socket.ts'
import { capacityOf, type ListenerSettings, listenOn } from './listening.ts'
import { type Accepted, TlsGate } from './tls-gate.ts'

const NEEDS_TLS = 'this port requires TLS; set security.protocol of the client to SSL or SASL_SSL.'

/** Listens for streams of frames over TCP. Only clients come this way, never other nodes. */
export class TcpListenerFactory implements FrameListenerFactory {
  readonly #settings: ListenerSettings

  constructor(settings: ListenerSettings) {
    this.#settings = settings
  }

  async listen(options: FrameListenOptions): Promise<Listener> {
    const { clock, log } = this.#settings
    const { places, intake, outputBuffers, connectionsMax } = capacityOf(this.#settings)
    const warnings = new LimitedLog(this.#settings)
    const sockets = new Set<Socket>()
    const server = createServer({
      noDelay: true,
      keepAlive: true,
      keepAliveInitialDelay: KEEPALIVE_TIMEOUT_MS,
    })
    const onAccepted = ({ socket, tcp, tls }: Accepted): void => {
      if (tls === null && options.tls?.allowsPlain === false) {
        warnings.warn('tls-refused', { remoteAddress: tcp.remoteAddress, reason: NEEDS_TLS })
        socket.destroy()
        return
      }
      const takePlace = (): boolean => !tcp.destroyed && places.admit(tcp, 'client')
      const admit = options.needsLogin && !tls?.subject ? takePlace : undefined
      if (admit === undefined && !takePlace()) {
        warnings.warn('connections-dropped', { port: socket.localPort, connectionsMax })
        socket.destroy()
        return
      }
      sockets.add(socket)
      socket.on('close', () => sockets.delete(socket))
      options.onStream(
        new FrameSocket(socket, {
          clock,
          intake,
          outputBuffers,
          frameMaxBytes: options.frameMaxBytes,
          tls,
          admit,
        }),
      )
    }
    const gate =
      options.tls === undefined ? null : new TlsGate({ tls: options.tls, clock, warnings, onAccepted })
    // A socket takes the place of a client only after its handshake and login.
    if (gate !== null || options.needsLogin) server.maxConnections = connectionsMax
    server.on('connection', (socket) => {
      // 'close' follows every error.
      socket.on('error', () => {})
      places.enter(socket)
      if (gate === null) onAccepted({ socket, tcp: socket, tls: null })
      else gate.enter(socket)
    })
    const close = async (): Promise<void> => {
      gate?.close()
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
