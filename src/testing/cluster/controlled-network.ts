// Adds network partitions to the real or in-memory network of a test cluster. A "party" is a node, or all clients together.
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
import { ControlledChannel } from './controlled-channel.ts'

export interface ControlledNetworkOptions {
  readonly clock: Clock
  readonly endpoint: (party: string) => Transport & ListenerFactory
}

interface TrackedChannel {
  readonly from: string
  readonly to: string
  readonly channel: ControlledChannel
}

/** Enforces partitions at the connecting end of each channel, where both hosts are known. External clients are unaffected. */
export class ControlledNetwork {
  readonly #options: ControlledNetworkOptions
  readonly #nodeByAddress = new Map<string, string>()
  readonly #blockedLinks = new Set<string>()
  readonly #trackedChannels = new Set<TrackedChannel>()
  readonly #blockedConnects = new Set<() => void>()

  constructor(options: ControlledNetworkOptions) {
    this.#options = options
  }

  setOwner(url: string, party: string): void {
    this.#nodeByAddress.set(hostPort(url), party)
  }

  /** Creates the network interface for one node process or one client. */
  endpoint(party: string): ControlledEndpoint {
    const { clock, endpoint } = this.#options
    return new ControlledEndpoint({
      clock,
      network: endpoint(party),
      whenOpen: (url, options) => this.#whenReachable(party, url, options),
      onDialled: (url, channel) => this.#trackChannel(party, url, channel),
      onGone: (channel) => this.#forget(channel),
    })
  }

  partition(groupA: readonly string[], groupB: readonly string[]): void {
    for (const a of groupA) for (const b of groupB) this.#blockedLinks.add(linkKey(a, b))
    for (const { from, to, channel } of this.#trackedChannels) if (this.#isCut(from, to)) channel.hold()
  }

  heal(): void {
    this.#blockedLinks.clear()
    for (const { channel } of [...this.#trackedChannels]) channel.release()
    for (const resume of [...this.#blockedConnects]) resume()
  }

  destroy(): void {
    for (const { channel } of [...this.#trackedChannels]) channel.destroy()
  }

  #isCut(source: string, target: string | undefined): boolean {
    return target !== undefined && this.#blockedLinks.has(linkKey(source, target))
  }

  /** Waits until no network partition blocks the connection. Resolves to the remaining connect timeout in milliseconds. */
  #whenReachable(source: string, url: string, options: ConnectOptions): Promise<number> {
    const { timeoutMs, signal } = options
    const target = this.#nodeByAddress.get(hostPort(url))
    if (!this.#isCut(source, target)) return Promise.resolve(timeoutMs)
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

  #trackChannel(source: string, url: string, channel: ControlledChannel): void {
    const target = this.#nodeByAddress.get(hostPort(url))
    if (target === undefined) return
    this.#trackedChannels.add({ from: source, to: target, channel })
    if (this.#isCut(source, target)) channel.hold()
  }

  #forget(channel: ControlledChannel): void {
    for (const link of this.#trackedChannels) if (link.channel === channel) this.#trackedChannels.delete(link)
  }
}

interface EndpointOptions {
  readonly clock: Clock
  readonly network: Transport & ListenerFactory
  readonly whenOpen: (url: string, options: ConnectOptions) => Promise<number>
  readonly onDialled: (url: string, channel: ControlledChannel) => void
  readonly onGone: (channel: ControlledChannel) => void
}

/** Tracks the channels, connection attempts and listeners of one process, so that `die` can close them all. */
export class ControlledEndpoint implements Transport, ListenerFactory {
  readonly #options: EndpointOptions
  readonly #channels = new Set<ControlledChannel>()
  readonly #listening = new Set<Promise<Listener>>()
  readonly #dials = new Set<AbortController>()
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
          if (this.#isDead) controlled.die()
          else options.onChannel(controlled)
        },
      })
      this.#listening.add(opening)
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
  async die(): Promise<void> {
    this.#isDead = true
    for (const dial of [...this.#dials]) dial.abort()
    for (const channel of [...this.#channels]) channel.die()
    const opened = await Promise.allSettled(this.#listening)
    await Promise.all(
      opened.flatMap((outcome) => (outcome.status === 'fulfilled' ? [outcome.value.close()] : [])),
    )
  }

  /** Resolves to null if the process died while connecting. */
  async #connect(url: string, options: ConnectOptions): Promise<ControlledChannel | null> {
    const { network, whenOpen, onDialled } = this.#options
    const { signal, ...rest } = options
    const dial = new AbortController()
    const onAbort = (): void => dial.abort()
    this.#dials.add(dial)
    signal?.addEventListener('abort', onAbort)
    if (signal?.aborted === true || this.#isDead) dial.abort()
    try {
      const timeoutMs = await whenOpen(url, { ...rest, signal: dial.signal })
      const opened = await network.connect(url, { ...rest, timeoutMs, signal: dial.signal })
      const channel = this.#wrapChannel(opened)
      onDialled(url, channel)
      if (!this.#isDead) return channel
      channel.die()
      return null
    } finally {
      this.#dials.delete(dial)
      signal?.removeEventListener('abort', onAbort)
    }
  }

  #wrapChannel(channel: Channel): ControlledChannel {
    const controlled = new ControlledChannel({
      channel,
      clock: this.#options.clock,
      onGone: (gone) => {
        this.#channels.delete(gone)
        this.#options.onGone(gone)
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

function linkKey(a: string, b: string): string {
  return a < b ? `${a} ${b}` : `${b} ${a}`
}
