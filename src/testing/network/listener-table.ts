// The listening ports of the simulated network, by host and port.
import { formatHostPort, type HostPort } from '../../io/net/server-address.ts'
import type { Listener, ListenOptions } from '../../io/net/transport.ts'
import { VltavaError } from '../../model/errors.ts'
import { type NetworkProcess, setProcessTimer } from './network-process.ts'
import { SimulatedListener } from './simulated-listener.ts'

const FIRST_EPHEMERAL_PORT = 49_152

export class ListenerTable {
  readonly #listeners = new Map<string, SimulatedListener>()
  /** The host that last listened at each address. It refuses connections to that address after the listener closes. */
  readonly #hostNameByAddress = new Map<string, string>()
  #nextPort = FIRST_EPHEMERAL_PORT

  get size(): number {
    return this.#listeners.size
  }

  at(address: HostPort): SimulatedListener | null {
    return this.#listeners.get(formatHostPort(address)) ?? null
  }

  /** The name of the host that owns an address. If nothing ever listened there, it is the address's host name. */
  hostNameAt(address: HostPort): string {
    return this.#hostNameByAddress.get(formatHostPort(address)) ?? address.host
  }

  listen(process: NetworkProcess, options: ListenOptions): Promise<Listener> {
    return new Promise((resolve, reject) => {
      // The promises of a terminated process never settle.
      if (!process.isAlive) return
      const { host } = options
      const port = options.port === 0 ? this.#findFreePort(host) : options.port
      const key = formatHostPort({ host, port })
      if (this.#listeners.has(key)) {
        const detail = `port ${port} on ${host} is in use; choose another one, or stop what listens there.`
        setProcessTimer(process, 0, () => reject(new VltavaError('INVALID_ARGUMENT', detail)))
        return
      }
      const listener = new SimulatedListener(process, { ...options, port }, () => this.#listeners.delete(key))
      this.#listeners.set(key, listener)
      this.#hostNameByAddress.set(key, process.name)
      setProcessTimer(process, 0, () => resolve(listener))
    })
  }

  onProcessEnded(process: NetworkProcess): void {
    for (const [key, listener] of this.#listeners)
      if (listener.process === process) this.#listeners.delete(key)
  }

  #findFreePort(host: string): number {
    while (this.#listeners.has(formatHostPort({ host, port: this.#nextPort }))) this.#nextPort++
    return this.#nextPort++
  }
}
