import { type Deferred, deferred } from '../../base/async/deferred.ts'
import { CLOSE_CODES } from '../../io/net/close-codes.ts'
import type { HttpHandler, Listener, ListenOptions } from '../../io/net/transport.ts'
import { type NetworkProcess, setProcessTimer } from './network-process.ts'
import type { SimulatedChannel } from './simulated-channel.ts'

/** A listening port on the simulated network. Closing it closes the channels that it has accepted, and resolves once they are gone. */
export class SimulatedListener implements Listener {
  readonly process: NetworkProcess
  readonly port: number
  readonly #options: ListenOptions
  readonly #onClose: () => void
  readonly #channels = new Set<SimulatedChannel>()
  #closed: Deferred<void> | null = null

  constructor(process: NetworkProcess, options: ListenOptions, onClose: () => void) {
    this.process = process
    this.port = options.port
    this.#options = options
    this.#onClose = onClose
  }

  get isClosed(): boolean {
    return this.#closed !== null
  }

  get httpHandler(): HttpHandler | null {
    return this.#options.httpHandler ?? null
  }

  /** Must be called from a timer of the listening process. */
  accept(channel: SimulatedChannel): void {
    this.#channels.add(channel)
    this.#options.onChannel(channel)
  }

  removeChannel(channel: SimulatedChannel): void {
    this.#channels.delete(channel)
    if (this.#channels.size === 0 && this.process.isAlive) this.#closed?.resolve()
  }

  close(): Promise<void> {
    if (this.#closed !== null) return this.#closed.promise
    const closed = deferred<void>()
    this.#closed = closed
    this.#onClose()
    if (this.#channels.size === 0) setProcessTimer(this.process, 0, closed.resolve)
    const { code, meaning } = CLOSE_CODES.SHUTTING_DOWN
    for (const channel of [...this.#channels]) channel.close(code, meaning)
    return closed.promise
  }
}
