import { VltavaError } from '../../model/errors.ts'
import type { Listener, ListenOptions } from '../../net/transport.ts'
import { type NetworkProcess, setProcessTimer } from './network-process.ts'
import { SimulatedListener } from './simulated-listener.ts'

const FIRST_EPHEMERAL_PORT = 49_152

export interface Address {
  readonly host: string
  readonly port: number
}

export class ListenerTable {
  readonly #listeners = new Map<string, SimulatedListener>()
  /** The last host to listen at each address, which refuses connections to it after the listener closes. */
  readonly #hostNameByAddress = new Map<string, string>()
  #nextPort = FIRST_EPHEMERAL_PORT

  get size(): number {
    return this.#listeners.size
  }

  at(address: Address): SimulatedListener | null {
    return this.#listeners.get(hostPort(address)) ?? null
  }

  /** The name of the host that owns an address. If nothing ever listened there, it is the address's host name. */
  hostNameAt(address: Address): string {
    return this.#hostNameByAddress.get(hostPort(address)) ?? address.host
  }

  listen(process: NetworkProcess, options: ListenOptions): Promise<Listener> {
    return new Promise((resolve, reject) => {
      // The promises of a terminated process never settle.
      if (!process.isAlive) return
      const { host } = options
      const port = options.port === 0 ? this.#freePort(host) : options.port
      const key = hostPort({ host, port })
      if (this.#listeners.has(key)) {
        const detail = `port ${port} on ${host} is in use; choose another one, or stop what listens there.`
        const callback = (): void => reject(new VltavaError('INVALID_ARGUMENT', detail))
        setProcessTimer(process, { delayMs: 0, callback })
        return
      }
      const onClose = (): void => {
        this.#listeners.delete(key)
      }
      const listener = new SimulatedListener({ process, options: { ...options, port }, onClose })
      this.#listeners.set(key, listener)
      this.#hostNameByAddress.set(key, process.name)
      setProcessTimer(process, { delayMs: 0, callback: () => resolve(listener) })
    })
  }

  onProcessEnded(party: NetworkProcess): void {
    for (const [key, listener] of this.#listeners) if (listener.process === party) this.#listeners.delete(key)
  }

  #freePort(host: string): number {
    while (this.#listeners.has(hostPort({ host, port: this.#nextPort }))) this.#nextPort++
    return this.#nextPort++
  }
}

function hostPort({ host, port }: Address): string {
  return `${host}:${port}`
}
