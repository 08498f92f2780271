// Adds network partitions to the real or in-memory network of a test cluster. A host is a node, or all clients together.
import type { Clock } from '../../base/clock.ts'
import { formatHostPort, parseServerUrl } from '../../io/net/server-address.ts'
import type {
  Channel,
  ConnectOptions,
  Listener,
  ListenerFactory,
  ListenOptions,
  Transport,
} from '../../io/net/transport.ts'
import { VltavaError } from '../../model/errors.ts'
import { PartitionableChannel } from './partitionable-channel.ts'

export interface PartitionableNetworkOptions {
  readonly clock: Clock
  readonly endpoint: (hostName: string) => Transport & ListenerFactory
}

/** Enforces partitions at the connecting end of each channel, where both hosts are known. External clients are unaffected. */
export class PartitionableNetwork {
  readonly #options: PartitionableNetworkOptions
  readonly #nodeByAddress = new Map<string, string>()
  readonly #partitionedHostPairs = new Set<string>()
  readonly #hostsByChannel = new Map<
    PartitionableChannel,
    { readonly source: string; readonly target: string }
  >()
  readonly #resumeConnectCallbacks = new Set<() => void>()

  constructor(options: PartitionableNetworkOptions) {
    this.#options = options
  }

  registerNodeAddress(url: string, hostName: string): void {
    this.#nodeByAddress.set(hostPort(url), hostName)
  }

  /** Each node process and each client gets its own endpoint. */
  endpoint(hostName: string): KillableEndpoint {
    const { clock, endpoint } = this.#options
    return new KillableEndpoint({
      clock,
      network: endpoint(hostName),
      whenReachable: (url, options) => this.#whenReachable(hostName, url, options),
      onDialed: (url, channel) => this.#trackChannel(hostName, url, channel),
      onChannelClosed: (channel) => this.#hostsByChannel.delete(channel),
    })
  }

  partition(groupA: readonly string[], groupB: readonly string[]): void {
    for (const a of groupA) for (const b of groupB) this.#partitionedHostPairs.add(hostPairKey(a, b))
    for (const [channel, { source, target }] of this.#hostsByChannel)
      if (this.#isPartitioned(source, target)) channel.blockTraffic()
  }

  heal(): void {
    this.#partitionedHostPairs.clear()
    for (const channel of [...this.#hostsByChannel.keys()]) channel.resumeTraffic()
    for (const resume of [...this.#resumeConnectCallbacks]) resume()
  }

  destroy(): void {
    for (const channel of [...this.#hostsByChannel.keys()]) channel.destroy()
  }

  #isPartitioned(source: string, target: string | undefined): boolean {
    return target !== undefined && this.#partitionedHostPairs.has(hostPairKey(source, target))
  }

  /** Waits until no network partition blocks the connection. Resolves to the remaining connect timeout in milliseconds. */
  #whenReachable(source: string, url: string, options: ConnectOptions): Promise<number> {
    const { timeoutMs, signal } = options
    const target = this.#nodeByAddress.get(hostPort(url))
    if (!this.#isPartitioned(source, target)) return Promise.resolve(timeoutMs)
    const { clock } = this.#options
    const startMs = clock.monotonicMs()
    return new Promise((resolve, reject) => {
      const settle = (): void => {
        timer.cancel()
        this.#resumeConnectCallbacks.delete(resume)
        signal?.removeEventListener('abort', onAbort)
      }
      const fail = (problem: string): void => {
        settle()
        reject(new VltavaError('CONNECTION_FAILED', `${url}: ${problem}`))
      }
      const resume = (): void => {
        settle()
        resolve(Math.max(1, timeoutMs - (clock.monotonicMs() - startMs)))
      }
      const onAbort = (): void => fail('the caller gave up.')
      const timer = clock.setTimer(timeoutMs, () => fail(`no channel was opened within ${timeoutMs} ms.`))
      this.#resumeConnectCallbacks.add(resume)
      signal?.addEventListener('abort', onAbort)
      if (signal?.aborted === true) onAbort()
    })
  }

  #trackChannel(source: string, url: string, channel: PartitionableChannel): void {
    const target = this.#nodeByAddress.get(hostPort(url))
    if (target === undefined) return
    this.#hostsByChannel.set(channel, { source, target })
    if (this.#isPartitioned(source, target)) channel.blockTraffic()
  }
}

interface EndpointOptions {
  readonly clock: Clock
  readonly network: Transport & ListenerFactory
  readonly whenReachable: (url: string, options: ConnectOptions) => Promise<number>
  readonly onDialed: (url: string, channel: PartitionableChannel) => void
  readonly onChannelClosed: (channel: PartitionableChannel) => void
}

/** Tracks the channels, connection attempts and listeners of one process, so that `closeOnProcessExit` can close them all. */
export class KillableEndpoint implements Transport, ListenerFactory {
  readonly #options: EndpointOptions
  readonly #channels = new Set<PartitionableChannel>()
  readonly #listenerPromises = new Set<Promise<Listener>>()
  readonly #connectAbortControllers = new Set<AbortController>()
  #hasProcessExited = false

  constructor(options: EndpointOptions) {
    this.#options = options
  }

  connect(url: string, options: ConnectOptions): Promise<Channel> {
    return new Promise((resolve, reject) => {
      this.#connect(url, options).then(
        (channel) => {
          if (channel !== null) resolve(channel)
        },
        (error: Error) => {
          if (!this.#hasProcessExited) reject(error)
        },
      )
    })
  }

  listen(options: ListenOptions): Promise<Listener> {
    return new Promise((resolve, reject) => {
      if (this.#hasProcessExited) return
      const opening = this.#options.network.listen({
        ...options,
        onChannel: (channel) => {
          const wrapped = this.#wrapChannel(channel)
          if (this.#hasProcessExited) wrapped.closeOnProcessExit()
          else options.onChannel(wrapped)
        },
      })
      this.#listenerPromises.add(opening)
      opening.then(
        (listener) => {
          if (!this.#hasProcessExited) resolve(listener)
        },
        (error: Error) => {
          if (!this.#hasProcessExited) reject(error)
        },
      )
    })
  }

  /** Simulates a process crash: closes everything without delivering further events. */
  async closeOnProcessExit(): Promise<void> {
    this.#hasProcessExited = true
    for (const controller of [...this.#connectAbortControllers]) controller.abort()
    for (const channel of [...this.#channels]) channel.closeOnProcessExit()
    const opened = await Promise.allSettled(this.#listenerPromises)
    await Promise.all(
      opened.flatMap((outcome) => (outcome.status === 'fulfilled' ? [outcome.value.close()] : [])),
    )
  }

  /** Resolves to null if the process died while connecting. */
  async #connect(url: string, options: ConnectOptions): Promise<PartitionableChannel | null> {
    const { network, whenReachable, onDialed } = this.#options
    const { signal, ...rest } = options
    const controller = new AbortController()
    const onAbort = (): void => controller.abort()
    this.#connectAbortControllers.add(controller)
    signal?.addEventListener('abort', onAbort)
    if (signal?.aborted === true || this.#hasProcessExited) controller.abort()
    try {
      const timeoutMs = await whenReachable(url, { ...rest, signal: controller.signal })
      const opened = await network.connect(url, { ...rest, timeoutMs, signal: controller.signal })
      const channel = this.#wrapChannel(opened)
      onDialed(url, channel)
      if (!this.#hasProcessExited) return channel
      channel.closeOnProcessExit()
      return null
    } finally {
      this.#connectAbortControllers.delete(controller)
      signal?.removeEventListener('abort', onAbort)
    }
  }

  #wrapChannel(channel: Channel): PartitionableChannel {
    const wrapped = new PartitionableChannel({
      channel,
      clock: this.#options.clock,
      onClosed: (closed) => {
        this.#channels.delete(closed)
        this.#options.onChannelClosed(closed)
      },
    })
    this.#channels.add(wrapped)
    return wrapped
  }
}

function hostPort(url: string): string {
  return formatHostPort(parseServerUrl(url))
}

function hostPairKey(a: string, b: string): string {
  return a < b ? `${a} ${b}` : `${b} ${a}`
}
