// Distance on loopback: TCP proxies that delay every byte. The kernel accepts a connection, so the TCP handshake has no delay.
import { once } from 'node:events'
import { connect, createServer, type Server, type Socket } from 'node:net'
import { freePorts } from '../../../dist/cli/local/free-ports.js'

/** It applies no backpressure, so it suits only loads with a bounded rate. */
export class Link {
  /** A change also applies to open connections. */
  roundTripMs: number
  readonly #servers: Server[] = []
  readonly #sockets = new Set<Socket>()

  constructor(roundTripMs: number) {
    this.roundTripMs = roundTripMs
  }

  /** @returns for each of the ports, one that leads to it through this link. */
  async proxy(targets: readonly number[]): Promise<readonly number[]> {
    const ports = await freePorts(targets.length)
    for (const [i, port] of targets.entries()) {
      const server = createServer({ noDelay: true }, (near) => {
        const far = connect({ host: '127.0.0.1', port, noDelay: true })
        this.#relay(near, far)
        this.#relay(far, near)
      })
      this.#servers.push(server)
      await once(server.listen(ports[i], '127.0.0.1'), 'listening')
    }
    return ports
  }

  close(): void {
    for (const server of this.#servers.splice(0)) server.close()
    for (const socket of this.#sockets) socket.destroy()
  }

  #relay(from: Socket, to: Socket): void {
    // Each timer delivers the oldest chunk, so a shorter delay cannot reorder them. Null is the end of the stream.
    const chunks: (Buffer | null)[] = []
    const deliver = (): void => {
      const chunk = chunks.shift()
      if (chunk) to.write(chunk)
      else to.destroySoon()
    }
    const forward = (chunk: Buffer | null): void => {
      chunks.push(chunk)
      if (this.roundTripMs === 0) deliver()
      else setTimeout(deliver, this.roundTripMs / 2)
    }
    this.#sockets.add(from)
    from.on('data', forward)
    // The other side learns of an error from the close that follows it.
    from.on('error', () => {})
    from.on('close', () => {
      this.#sockets.delete(from)
      forward(null)
    })
  }
}
