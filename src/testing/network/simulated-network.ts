// The simulated network as a whole. It hands each process its interface, opens the connections, and injects the faults.
import { assert } from '../../base/assert.ts'
import type { Clock } from '../../base/clock.ts'
import { crc32c as tableCrc32c } from '../../base/crc32c.ts'
import type { Random } from '../../base/random.ts'
import { GeneratedCodecs } from '../../formats/protocol/wire/generated-codecs.ts'
import { EARLY_HELLO_SUBPROTOCOL, earlyHelloIn } from '../../io/net/early-hello.ts'
import { formatHostPort, type HostPort, parseServerUrl } from '../../io/net/server-address.ts'
import type {
  Channel,
  ConnectOptions,
  HttpHandler,
  ListenerFactory,
  Transport,
} from '../../io/net/transport.ts'
import { VltavaError } from '../../model/errors.ts'
import { ConnectAttempt, ListenerTable, type NetworkRoute } from './dial.ts'
import {
  emptyNetworkCounts,
  type NetworkContext,
  type NetworkCounts,
  type NetworkLinkState,
  NetworkLinkTable,
  type NetworkMachine,
  type NetworkProcess,
} from './network-context.ts'
import { ChannelPair, type ChannelTap } from './simulated-channel.ts'

export interface SimulatedNetworkOptions {
  /** The source of all network randomness. Use a dedicated stream, so that other components do not shift its sequence. */
  readonly random: Random
  /** Called with a short line for each event. Checksums of messages are computed only if it is given. */
  readonly onEvent?: (event: string) => void
  /** A faster CRC-32C for the trace. Default: the table in base/. */
  readonly crc32c?: (bytes: Uint8Array) => number
  /** The initial state of links between machines. Default: data centre latency. */
  readonly link?: Partial<NetworkLinkState>
  /** The size of the simulated socket buffers per direction; `bufferedBytes` counts only bytes beyond it. Default 262,144. */
  readonly socketBufferBytes?: number
  /** TCP gives up on a stalled connection after a random time in this range. Default 5,000 to 60,000 ms. */
  readonly retransmitTimeoutMs?: { readonly minMs: number; readonly maxMs: number }
  /** Whether channels send keepalive pings and close without a pong, as in Node. Default true. */
  readonly hasKeepalive?: boolean
  /** Whether TCP retransmits with exponential backoff, which delays recovery after a long outage. Default false. */
  readonly backsOff?: boolean
}

const SOCKET_BUFFER_BYTES = 256 * 1024
const RETRANSMIT_TIMEOUT_MS = { minMs: 5_000, maxMs: 60_000 } as const

/**
 * Simulates WebSockets over TCP with latency, bandwidth limits and faults, all driven by one Random. It has no clock of its own:
 * events reach a process only through timers of that process's clock. So a killed process gets no events, and a paused one gets
 * them all when it resumes.
 */
export class SimulatedNetwork {
  readonly counts: Readonly<NetworkCounts>
  /** Makes a tap, which observes a connection's messages, for each connection that a host accepts from now on. */
  tapAccepted: ((hostName: string) => ChannelTap) | null = null
  /** Makes a tap for each connection that a host opens from now on. */
  tapDialed: ((hostName: string) => ChannelTap | null) | null = null
  /** If set, a host gets each response and notification this much later, on the connections that are opened from now on. */
  messageDelayMs: ((hostName: string) => number) | null = null
  readonly #context: NetworkContext
  readonly #machines = new Map<string, NetworkMachine>()
  readonly #processes = new Set<NetworkProcess>()
  readonly #listeners = new ListenerTable()
  readonly #connections = new Set<ChannelPair>()
  readonly #connectAttempts = new Set<ConnectAttempt>()
  #connectAttemptCount = 0

  constructor(options: SimulatedNetworkOptions) {
    const retransmitTimeoutMs = options.retransmitTimeoutMs ?? RETRANSMIT_TIMEOUT_MS
    assert(
      retransmitTimeoutMs.minMs >= 0 && retransmitTimeoutMs.maxMs >= retransmitTimeoutMs.minMs,
      'retransmitTimeoutMs must be a range of 0 or more milliseconds',
    )
    const counts = emptyNetworkCounts()
    this.counts = counts
    this.#context = {
      random: options.random,
      codecs: new GeneratedCodecs(),
      counts,
      links: new NetworkLinkTable(options.link),
      trace: options.onEvent,
      crc32c: options.crc32c ?? tableCrc32c,
      socketBufferBytes: options.socketBufferBytes ?? SOCKET_BUFFER_BYTES,
      retransmitTimeoutMs,
      hasKeepalive: options.hasKeepalive ?? true,
      hasRetransmitBackoff: options.backsOff ?? false,
    }
  }

  /** Counts channels with at least one live end. */
  get openChannelCount(): number {
    return this.#connections.size
  }

  get hasBlockedLinks(): boolean {
    return [...this.#context.links.all()].some((link) => link.blocked)
  }

  get pendingDialCount(): number {
    return this.#connectAttempts.size
  }

  get openListenerCount(): number {
    return this.#listeners.size
  }

  get isQuiescent(): boolean {
    return this.openChannelCount === 0 && this.pendingDialCount === 0 && this.openListenerCount === 0
  }

  /** Whether a channel of this host has a live end, so that a message can still arrive even after its process has ended. */
  hasOpenChannel(name: string): boolean {
    return [...this.#connections].some(({ hostNames }) => hostNames.includes(name))
  }

  /** For probes such as `/readyz`, which bypass links and their faults; null if nothing serves HTTP there. */
  httpHandlerAt(address: HostPort): HttpHandler | null {
    return this.#listeners.at(address)?.httpHandler ?? null
  }

  /** Creates the network interface for one process. Faults refer to it by `name`, and the network calls it through `clock`. */
  endpoint({ name, clock }: { readonly name: string; readonly clock: Clock }): Transport & ListenerFactory {
    const machine = this.#machine(name)
    assert(!machine.isPoweredOff, `${name} has no power; call onPoweredOn first`)
    const process: NetworkProcess = { name, clock, machine, isAlive: true }
    this.#processes.add(process)
    return {
      connect: (url, options) => this.#connect(process, url, options),
      listen: (options) => this.#listeners.listen(process, options),
    }
  }

  /** The hosts need not exist yet. */
  setLink(source: string, target: string, change: Partial<NetworkLinkState>): void {
    this.#context.links.get(source, target).set(change)
    this.#context.trace?.(`link ${source}>${target} ${JSON.stringify(change)}`)
    this.#notifyNetworkChanged()
  }

  blockOneWay(source: string, target: string): void {
    this.setLink(source, target, { blocked: true })
  }

  /** Blocks all links between hosts of different groups. Other links stay as they are. */
  partition(groups: readonly (readonly string[])[]): void {
    for (const group of groups) {
      for (const other of groups) {
        if (group === other) continue
        for (const from of group)
          for (const to of other) this.#context.links.get(from, to).set({ blocked: true })
      }
    }
    this.#context.trace?.(`partition ${groups.map((group) => group.join(',')).join(' | ')}`)
    this.#notifyNetworkChanged()
  }

  /** Unblocks all links and stops refusing connections. Latency and bandwidth are unchanged. */
  heal(): void {
    for (const link of this.#context.links.all()) link.set({ blocked: false, refuseDials: false })
    this.#context.trace?.('heal')
    this.#notifyNetworkChanged()
  }

  /** Returns how many channels were reset. Some messages in flight still arrive, then each end sees close code 1006. */
  breakChannels(nameA: string, nameB: string): number {
    const between = [...this.#connections].filter(({ isIntact, hostNames: [dialer, acceptor] }) => {
      return (
        isIntact && ((dialer === nameA && acceptor === nameB) || (dialer === nameB && acceptor === nameA))
      )
    })
    for (const pair of between) pair.break()
    return between.length
  }

  /** Resets one random open channel. Returns the host names of its two ends, or null if no channel is open. */
  breakRandomChannel(): readonly [string, string] | null {
    const intact = [...this.#connections].filter(({ isIntact }) => isIntact)
    if (intact.length === 0) return null
    const pair = intact[this.#context.random.below(intact.length)]!
    pair.break()
    return pair.hostNames
  }

  /** The killed process's machine still delivers some sent messages, resets its channels and refuses connections. */
  onProcessKilled(name: string): void {
    this.#context.trace?.(`killed ${name}`)
    this.#terminateProcesses(name)
  }

  /** The machine's peers get no reset, and messages to it are lost. */
  onPowerLost(name: string): void {
    this.#context.trace?.(`power-lost ${name}`)
    this.#machine(name).isPoweredOff = true
    this.#terminateProcesses(name)
  }

  /** Powers a machine back on. It responds with a TCP reset when a peer sends on a connection from before the outage. */
  onPoweredOn(name: string): void {
    this.#context.trace?.(`powered-on ${name}`)
    this.#machine(name).isPoweredOff = false
    this.#notifyNetworkChanged()
  }

  #machine(name: string): NetworkMachine {
    let machine = this.#machines.get(name)
    if (machine === undefined) {
      machine = { name, isPoweredOff: false }
      this.#machines.set(name, machine)
    }
    return machine
  }

  #terminateProcesses(name: string): void {
    const ended = [...this.#processes].filter((process) => process.name === name)
    for (const process of ended) {
      process.isAlive = false
      this.#processes.delete(process)
      this.#listeners.onProcessEnded(process)
      for (const attempt of [...this.#connectAttempts]) attempt.onProcessEnded(process)
      for (const pair of [...this.#connections]) pair.onProcessEnded(process)
    }
    this.#notifyNetworkChanged()
  }

  #notifyNetworkChanged(): void {
    for (const pair of [...this.#connections]) pair.onNetworkChanged()
    for (const attempt of [...this.#connectAttempts]) attempt.retryIfBlocked()
  }

  #connect(process: NetworkProcess, url: string, options: ConnectOptions): Promise<Channel> {
    return new Promise((resolve, reject) => {
      const address = parseServerUrl(url)
      // Leave the promise pending forever, because a terminated process must run no more code.
      if (!process.isAlive) return
      if (options.signal?.aborted === true) {
        reject(new VltavaError('CONNECTION_FAILED', `${url}: the caller gave up.`))
        return
      }
      const connectionNumber = ++this.#connectAttemptCount
      const attempt: ConnectAttempt = new ConnectAttempt({
        context: this.#context,
        process,
        url,
        options,
        traceLabel: `${process.name}>${formatHostPort(address)} #${connectionNumber}`,
        route: () => this.#route(process, address),
        accept: (listener, onOpened) => {
          const pair = new ChannelPair(this.#context, {
            connectionNumber,
            dialer: process,
            acceptor: listener.process,
            address: formatHostPort(address),
            onDialerOpened: onOpened,
            onAcceptedChannelClosed: (channel) => listener.removeChannel(channel),
            onBothEndsClosed: (closed) => this.#connections.delete(closed),
          })
          this.#addConnection(pair, earlyHelloIn(options.subprotocols ?? []))
          listener.accept(pair.acceptedChannel)
          return pair.dialerChannel
        },
        onFinished: () => this.#connectAttempts.delete(attempt),
        resolve,
        reject,
      })
      this.#connectAttempts.add(attempt)
    })
  }

  #route(process: NetworkProcess, address: HostPort): NetworkRoute {
    const listener = this.#listeners.at(address)
    const name = this.#listeners.hostNameAt(address)
    const forwardLink = this.#context.links.get(process.name, name)
    const reverseLink = this.#context.links.get(name, process.name)
    return {
      forwardLink,
      reverseLink,
      isUnreachable: forwardLink.blocked || reverseLink.blocked || this.#machine(name).isPoweredOff,
      listener,
    }
  }

  #addConnection(pair: ChannelPair, earlyHello: Uint8Array | undefined): void {
    const { dialerChannel, acceptedChannel } = pair
    this.#connections.add(pair)
    acceptedChannel.tap = this.tapAccepted?.(acceptedChannel.process.name) ?? null
    dialerChannel.tap = this.tapDialed?.(dialerChannel.process.name) ?? null
    const { messageDelayMs } = this
    if (messageDelayMs !== null)
      for (const channel of [dialerChannel, acceptedChannel])
        channel.delayMessages(() => messageDelayMs(channel.process.name))
    acceptedChannel.earlyHello = earlyHello
    if (earlyHello !== undefined) dialerChannel.subprotocol = EARLY_HELLO_SUBPROTOCOL
  }
}
