import type { Clock } from '../../base/clock.ts'
import type { Channel, Listener, ListenerFactory, ListenOptions } from '../../io/net/transport.ts'
import { toVltavaError } from '../../model/errors.ts'

/** A dead node's port can be busy briefly, because the OS may assign it to an outgoing connection. */
const REOPEN_TIMEOUT_MS = 5_000
const REOPEN_RETRY_DELAY_MS = 20

export interface NodePortOptions {
  readonly clock: Clock
  readonly listeners: ListenerFactory
  readonly host: string
  readonly allowedOrigins: readonly string[]
}

/**
 * A node's TCP port, stable across restarts. It is opened before the node first starts, because every node needs the ports of the
 * others in its configuration. Early connections are queued.
 */
export class NodePort implements ListenerFactory {
  readonly port: number
  readonly #options: NodePortOptions
  readonly #queue: AcceptQueue
  /** null once the node has taken the listener over. */
  #reservedListener: Listener | null

  private constructor(options: NodePortOptions, listener: Listener, queue: AcceptQueue) {
    this.#options = options
    this.#queue = queue
    this.#reservedListener = listener
    this.port = listener.port
  }

  static async reserve(options: NodePortOptions): Promise<NodePort> {
    const queue = new AcceptQueue()
    const { host, allowedOrigins } = options
    const listener = await options.listeners.listen({
      host,
      port: 0,
      allowedOrigins,
      consoleOrigins: () => queue.nodeListenOptions?.consoleOrigins?.() ?? [],
      onChannel: (channel) => queue.accept(channel),
      httpHandler: (request) => queue.nodeListenOptions?.httpHandler?.(request) ?? null,
    })
    return new NodePort(options, listener, queue)
  }

  async listen(options: ListenOptions): Promise<Listener> {
    const reserved = this.#reservedListener
    if (reserved === null)
      return await listenWithRetry(this.#options.clock, () => this.#options.listeners.listen(options))
    this.#reservedListener = null
    this.#queue.handOverToNode(options)
    return reserved
  }

  /** Closes the port if the node never started. */
  async close(): Promise<void> {
    await this.#reservedListener?.close()
  }
}

export async function listenWithRetry(clock: Clock, listen: () => Promise<Listener>): Promise<Listener> {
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
