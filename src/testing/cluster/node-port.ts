// The TCP ports of a test cluster's node, for the native protocol and for Kafka's. Their numbers survive restarts of the node.
import type { Clock } from '../../base/clock.ts'
import type { Log } from '../../base/log.ts'
import type { FrameListenerFactory } from '../../io/net/frame-stream.ts'
import { TcpListenerFactory } from '../../io/net/node/frame-listener.ts'
import type { Channel, Listener, ListenerFactory, ListenOptions } from '../../io/net/transport.ts'
import { toVltavaError } from '../../model/errors.ts'

export const HOST = '127.0.0.1'
/** A dead node's port can be busy briefly, because the OS may assign it to an outgoing connection. */
const REOPEN_TIMEOUT_MS = 5_000
const REOPEN_RETRY_DELAY_MS = 20

/**
 * A node's TCP port, stable across restarts. It is opened before the node first starts, because every node needs the ports of the
 * others in its configuration. Early connections are queued.
 */
export class NodePort implements ListenerFactory {
  readonly port: number
  readonly #clock: Clock
  readonly #listeners: ListenerFactory
  readonly #queue: AcceptQueue
  /** null once the node has taken the listener over. */
  #reservedListener: Listener | null

  private constructor(clock: Clock, listeners: ListenerFactory, listener: Listener, queue: AcceptQueue) {
    this.#clock = clock
    this.#listeners = listeners
    this.#queue = queue
    this.#reservedListener = listener
    this.port = listener.port
  }

  static async reserve(
    clock: Clock,
    listeners: ListenerFactory,
    allowedOrigins: readonly string[],
  ): Promise<NodePort> {
    const queue = new AcceptQueue()
    const listener = await listeners.listen({
      host: HOST,
      port: 0,
      allowedOrigins,
      consoleOrigins: () => queue.nodeListenOptions?.consoleOrigins?.() ?? [],
      onChannel: (channel) => queue.accept(channel),
      httpHandler: (request) => queue.nodeListenOptions?.httpHandler?.(request) ?? null,
    })
    return new NodePort(clock, listeners, listener, queue)
  }

  async listen(options: ListenOptions): Promise<Listener> {
    const reserved = this.#reservedListener
    if (reserved === null) return await listenWithRetry(this.#clock, () => this.#listeners.listen(options))
    this.#reservedListener = null
    this.#queue.handOverToNode(options)
    return reserved
  }

  /** Closes the port if the node never started. */
  async close(): Promise<void> {
    await this.#reservedListener?.close()
  }
}

async function listenWithRetry(clock: Clock, listen: () => Promise<Listener>): Promise<Listener> {
  const deadlineMs = clock.monotonicMs() + REOPEN_TIMEOUT_MS
  for (;;) {
    try {
      return await listen()
    } catch (thrown) {
      const hasTimedOut = clock.monotonicMs() >= deadlineMs
      if (hasTimedOut || toVltavaError(thrown).code !== 'INVALID_ARGUMENT') throw thrown
      await new Promise<void>((resolve) => clock.setTimer(REOPEN_RETRY_DELAY_MS, resolve))
    }
  }
}

class AcceptQueue {
  readonly #queuedChannels: Channel[] = []
  nodeListenOptions: ListenOptions | null = null

  accept(channel: Channel): void {
    if (this.nodeListenOptions === null) this.#queuedChannels.push(channel)
    else this.nodeListenOptions.onChannel(channel)
  }

  handOverToNode(nodeListenOptions: ListenOptions): void {
    this.nodeListenOptions = nodeListenOptions
    for (const channel of this.#queuedChannels.splice(0)) nodeListenOptions.onChannel(channel)
  }
}

/** A node's Kafka port. The port number survives restarts, so that clients can reconnect. */
export class KafkaPort {
  readonly #clock: Clock
  readonly #listeners: FrameListenerFactory
  #port: number | null = null
  #listenerPromise: Promise<Listener> | null = null

  constructor(clock: Clock, log: Log) {
    this.#clock = clock
    this.#listeners = new TcpListenerFactory({ clock, log })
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
