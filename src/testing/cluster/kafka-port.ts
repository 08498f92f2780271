import type { Clock } from '../../base/clock.ts'
import type { Log } from '../../base/log.ts'
import type { FrameListenerFactory } from '../../io/net/frame-stream.ts'
import { TcpListenerFactory } from '../../io/net/node/frame-listener.ts'
import type { Listener } from '../../io/net/transport.ts'
import { listenWithRetry } from './node-port.ts'

/** A node's Kafka port. The port number survives restarts, so that clients can reconnect. */
export class KafkaPort {
  readonly #clock: Clock
  readonly #listeners: FrameListenerFactory
  #port: number | null = null
  #listenerPromise: Promise<Listener> | null = null

  constructor(ports: { readonly clock: Clock; readonly log: Log }) {
    this.#clock = ports.clock
    this.#listeners = new TcpListenerFactory(ports)
  }

  /** @param isAlive false once the process was killed; `listen` then never settles */
  listenerFactory(isAlive: () => boolean): FrameListenerFactory {
    return {
      listen: async (options) => {
        if (!isAlive()) return new Promise<never>(() => {})
        const open = (): Promise<Listener> =>
          this.#listeners.listen({ ...options, port: this.#port ?? options.port })
        this.#listenerPromise = this.#port === null ? open() : listenWithRetry(this.#clock, open)
        const listener = await this.#listenerPromise
        this.#port = listener.port
        return listener
      },
    }
  }

  /** Closes the listener of a killed node. Ignores a failure to listen, which startup has already reported. */
  async close(): Promise<void> {
    await this.#listenerPromise?.then(
      (listener) => listener.close(),
      () => {},
    )
  }
}
