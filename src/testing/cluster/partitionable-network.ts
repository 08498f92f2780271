// Adds network partitions to the real or in-memory network of a test cluster. A host is a node, or all clients together.
import type { Clock } from '../../base/clock.ts'
import { VltavaError } from '../../model/errors.ts'
import { parseServerUrl } from '../../net/server-address.ts'
import type {
  Channel,
  ConnectOptions,
  Listener,
  ListenerFactory,
  ListenOptions,
  Transport,
} from '../../net/transport.ts'
import { PartitionableChannel } from './partitionable-channel.ts'

export interface PartitionableNetworkOptions {
  readonly clock: Clock
  readonly endpoint: (party: string) => Transport & ListenerFactory
}

interface TrackedChannel {
  readonly from: string
  readonly to: string
  readonly channel: PartitionableChannel
}

/** Enforces partitions at the connecting end of each channel, where both hosts are known. External clients are unaffected. */
export class PartitionableNetwork {
  readonly #options: PartitionableNetworkOptions
  readonly #nodeByAddress = new Map<string, string>()
  readonly #partitionedHostPairs = new Set<string>()
  readonly #trackedChannels = new Set<TrackedChannel>()
  readonly #blockedConnects = new Set<() => void>()

  constructor(options: PartitionableNetworkOptions) {
    this.#options = options
  }

  registerNodeAddress(url: string, party: string): void {
    this.#nodeByAddress.set(hostPort(url), party)
  }

  /** Creates the network interface for one node process or one client. */
  endpoint(party: string): KillableEndpoint {
    const { clock, endpoint } = this.#options
    return new KillableEndpoint({
      clock,
      network: endpoint(party),
      whenReachable: (url, options) => this.#whenReachable(party, url, options),
      onDialled: (url, channel) => this.#trackChannel(party, url, channel),
      onChannelClosed: (channel) => this.#untrackChannel(channel),
    })
  }

  partition(groupA: readonly string[], groupB: readonly string[]): void {
    for (const a of groupA) for (const b of groupB) this.#partitionedHostPairs.add(hostPairKey(a, b))
    for (const { from, to, channel } of this.#trackedChannels)
      if (this.#isPartitioned(from, to)) channel.blockTraffic()
  }

  heal(): void {
    this.#partitionedHostPairs.clear()
    for (const { channel } of [...this.#trackedChannels]) channel.resumeTraffic()
    for (const resume of [...this.#blockedConnects]) resume()
  }

  destroy(): void {
    for (const { channel } of [...this.#trackedChannels]) channel.destroy()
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
        this.#blockedConnects.delete(resume)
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
      this.#blockedConnects.add(resume)
      signal?.addEventListener('abort', onAbort)
      if (signal?.aborted === true) onAbort()
    })
  }

  #trackChannel(source: string, url: string, channel: PartitionableChannel): void {
    const target = this.#nodeByAddress.get(hostPort(url))
    if (target === undefined) return
    this.#trackedChannels.add({ from: source, to: target, channel })
    if (this.#isPartitioned(source, target)) channel.blockTraffic()
  }

  #untrackChannel(channel: PartitionableChannel): void {
    for (const link of this.#trackedChannels) if (link.channel === channel) this.#trackedChannels.delete(link)
  }
}

interface EndpointOptions {
  readonly clock: Clock
  readonly network: Transport & ListenerFactory
  readonly whenReachable: (url: string, options: ConnectOptions) => Promise<number>
  readonly onDialled: (url: string, channel: PartitionableChannel) => void
  readonly onChannelClosed: (channel: PartitionableChannel) => void
}

/** Tracks the channels, connection attempts and listeners of one process, so that `closeOnProcessExit` can close them all. */
export class KillableEndpoint implements Transport, ListenerFactory {
  readonly #options: EndpointOptions
  readonly #channels = new Set<PartitionableChannel>()
  readonly #listenerPromises = new Set<Promise<Listener>>()
  readonly #connectAbortControllers = new Set<AbortController>()
  #isDead = false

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
          if (!this.#isDead) reject(error)
        },
      )
    })
  }

  listen(options: ListenOptions): Promise<Listener> {
    return new Promise((resolve, reject) => {
      if (this.#isDead) return
      const opening = this.#options.network.listen({
        ...options,
        onChannel: (channel) => {
          const controlled = this.#wrapChannel(channel)
          if (this.#isDead) controlled.closeOnProcessExit()
          else options.onChannel(controlled)
        },
      })
      this.#listenerPromises.add(opening)
      opening.then(
        (listener) => {
          if (!this.#isDead) resolve(listener)
        },
        (error: Error) => {
          if (!this.#isDead) reject(error)
        },
      )
    })
  }

  /** Simulates a process crash: closes everything without delivering further events. */
  async closeOnProcessExit(): Promise<void> {
    this.#isDead = true
    for (const dial of [...this.#connectAbortControllers]) dial.abort()
    for (const channel of [...this.#channels]) channel.closeOnProcessExit()
    const opened = await Promise.allSettled(this.#listenerPromises)
    await Promise.all(
      opened.flatMap((outcome) => (outcome.status === 'fulfilled' ? [outcome.value.close()] : [])),
    )
  }

  /** Resolves to null if the process died while connecting. */
  async #connect(url: string, options: ConnectOptions): Promise<PartitionableChannel | null> {
    const { network, whenReachable, onDialled } = this.#options
    const { signal, ...rest } = options
    const dial = new AbortController()
    const onAbort = (): void => dial.abort()
    this.#connectAbortControllers.add(dial)
    signal?.addEventListener('abort', onAbort)
    if (signal?.aborted === true || this.#isDead) dial.abort()
    try {
      const timeoutMs = await whenReachable(url, { ...rest, signal: dial.signal })
      const opened = await network.connect(url, { ...rest, timeoutMs, signal: dial.signal })
      const channel = this.#wrapChannel(opened)
      onDialled(url, channel)
      if (!this.#isDead) return channel
      channel.closeOnProcessExit()
      return null
    } finally {
      this.#connectAbortControllers.delete(dial)
      signal?.removeEventListener('abort', onAbort)
    }
  }

  #wrapChannel(channel: Channel): PartitionableChannel {
    const controlled = new PartitionableChannel({
      channel,
      clock: this.#options.clock,
      onClosed: (gone) => {
        this.#channels.delete(gone)
        this.#options.onChannelClosed(gone)
      },
    })
    this.#channels.add(controlled)
    return controlled
  }
}

function hostPort(url: string): string {
  const { host, port } = parseServerUrl(url)
  return `${host}:${port}`
}

function hostPairKey(a: string, b: string): string {
  return a < b ? `${a} ${b}` : `${b} ${a}`
}
