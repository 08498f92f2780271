// Distance on loopback: TCP proxies that delay every byte. The kernel accepts a connection, so the TCP handshake has no delay.
import { once } from 'node:events'
import { connect, createServer, type Server, type Socket } from 'node:net'
import { freePorts } from '../dist/cli/local/ports.js'

/** `stalled`: connections stay open, and nothing arrives. `cut`: connections are reset, also new ones. */
export type LinkState = 'up' | 'stalled' | 'cut'

export class Link {
  /** A change also applies to open connections. */
  roundTripMs: number
  readonly #inFlightMaxBytes: number
  readonly #servers: Server[] = []
  /** For each open socket, the function that writes what is due to it. */
  readonly #deliveries = new Map<Socket, () => void>()
  #state: LinkState = 'up'

  /**
   * @param inFlightMaxBytes for each direction of a connection. Beyond it the sender gets backpressure, as from a full TCP window.
   * A link without this limit suits only loads with a bounded rate.
   */
  constructor(roundTripMs: number, inFlightMaxBytes = Number.POSITIVE_INFINITY) {
    this.roundTripMs = roundTripMs
    this.#inFlightMaxBytes = inFlightMaxBytes
  }

  /** @returns for each of the ports, one that leads to it through this link. */
  async proxy(targets: readonly number[]): Promise<readonly number[]> {
    const ports = await freePorts(targets.length)
    for (const [i, port] of targets.entries()) {
      const server = createServer({ noDelay: true }, (near) => {
        if (this.#state === 'cut') return void near.resetAndDestroy()
        const far = connect({ host: '127.0.0.1', port, noDelay: true })
        this.#relay(near, far)
        this.#relay(far, near)
      })
      this.#servers.push(server)
      await once(server.listen(ports[i], '127.0.0.1'), 'listening')
    }
    return ports
  }

  setState(state: LinkState): void {
    this.#state = state
    for (const [socket, deliver] of this.#deliveries) {
      if (state === 'cut') socket.destroy()
      else deliver()
    }
  }

  close(): void {
    for (const server of this.#servers.splice(0)) server.close()
    for (const socket of this.#deliveries.keys()) socket.destroy()
  }

  #relay(from: Socket, to: Socket): void {
    // Each timer makes the oldest chunk due, so a shorter delay cannot reorder them. Null is the end of the stream.
    const chunks: (Buffer | null)[] = []
    let dueCount = 0
    let inFlightBytes = 0
    const deliver = (): void => {
      for (; dueCount > 0 && this.#state !== 'stalled' && !to.writableNeedDrain; dueCount--) {
        const chunk = chunks.shift()
        inFlightBytes -= chunk?.length ?? 0
        if (chunk) to.write(chunk)
        else to.destroySoon()
      }
      if (inFlightBytes < this.#inFlightMaxBytes) from.resume()
    }
    const onDue = (): void => {
      dueCount++
      deliver()
    }
    const forward = (chunk: Buffer | null): void => {
      chunks.push(chunk)
      inFlightBytes += chunk?.length ?? 0
      if (inFlightBytes >= this.#inFlightMaxBytes) from.pause()
      if (this.roundTripMs === 0) onDue()
      else setTimeout(onDue, this.roundTripMs / 2)
    }
    from.on('data', forward).on('close', () => forward(null))
    this.#deliveries.set(to, deliver)
    to.on('drain', deliver)
    // The other side learns of an error from the close that follows it.
    to.on('error', () => {}).on('close', () => this.#deliveries.delete(to))
  }
}
