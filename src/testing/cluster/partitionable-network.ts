// Adds network partitions to the real or in-memory network of a test cluster. A host is a node, or all clients together.
// `PartitionableNetwork` knows which hosts are cut off from each other. Each process connects and listens through a `KillableEndpoint`,
// whose promises never settle once the process has exited. It wraps each connection in a `PartitionableChannel`, which holds the traffic.

import { assert } from '../../base/assert.ts'
import type { Clock, Timer } from '../../base/clock.ts'
import { ABNORMAL_CLOSE, CLOSE_CODES } from '../../io/net/close-codes.ts'
import { formatHostPort, parseServerUrl } from '../../io/net/server-address.ts'
import type {
  Channel,
  ChannelHandlers,
  CloseReason,
  ConnectOptions,
  Listener,
  ListenerFactory,
  ListenOptions,
  Transport,
} from '../../io/net/transport.ts'
import { VltavaError } from '../../model/errors.ts'
import { KEEPALIVE_TIMEOUT_MS } from '../../model/limits.ts'

/** Enforces partitions at the connecting end of each channel, where both hosts are known. External clients are unaffected. */
export class PartitionableNetwork {
  readonly clock: Clock
  readonly #realEndpoint: (hostName: string) => Transport & ListenerFactory
  readonly #nodeByAddress = new Map<string, string>()
  readonly #partitionedHostPairs = new Set<string>()
  readonly #hostsByChannel = new Map<
    PartitionableChannel,
    { readonly source: string; readonly target: string }
  >()
  readonly #resumeConnectCallbacks = new Set<() => void>()

  constructor(clock: Clock, realEndpoint: (hostName: string) => Transport & ListenerFactory) {
    this.clock = clock
    this.#realEndpoint = realEndpoint
  }

  registerNodeAddress(url: string, hostName: string): void {
    this.#nodeByAddress.set(hostPort(url), hostName)
  }

  /** Each node process and each client gets its own endpoint. */
  endpoint(hostName: string): KillableEndpoint {
    return new KillableEndpoint(this, hostName, this.#realEndpoint(hostName))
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
  whenReachable(source: string, url: string, options: ConnectOptions): Promise<number> {
    const { timeoutMs, signal } = options
    const target = this.#nodeByAddress.get(hostPort(url))
    if (!this.#isPartitioned(source, target)) return Promise.resolve(timeoutMs)
    const { clock } = this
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

  forgetChannel(channel: PartitionableChannel): void {
    this.#hostsByChannel.delete(channel)
  }

  trackChannel(source: string, url: string, channel: PartitionableChannel): void {
    const target = this.#nodeByAddress.get(hostPort(url))
    if (target === undefined) return
    this.#hostsByChannel.set(channel, { source, target })
    if (this.#isPartitioned(source, target)) channel.blockTraffic()
  }
}

/** Tracks the channels, connection attempts and listeners of one process, so that `closeOnProcessExit` can close them all. */
export class KillableEndpoint implements Transport, ListenerFactory {
  readonly #network: PartitionableNetwork
  readonly #hostName: string
  readonly #real: Transport & ListenerFactory
  readonly #channels = new Set<PartitionableChannel>()
  readonly #listenerPromises = new Set<Promise<Listener>>()
  readonly #connectAbortControllers = new Set<AbortController>()
  #hasProcessExited = false

  constructor(network: PartitionableNetwork, hostName: string, real: Transport & ListenerFactory) {
    this.#network = network
    this.#hostName = hostName
    this.#real = real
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
      const opening = this.#real.listen({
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
    const { signal, ...rest } = options
    const controller = new AbortController()
    const onAbort = (): void => controller.abort()
    this.#connectAbortControllers.add(controller)
    signal?.addEventListener('abort', onAbort)
    if (signal?.aborted === true || this.#hasProcessExited) controller.abort()
    try {
      const timeoutMs = await this.#network.whenReachable(this.#hostName, url, {
        ...rest,
        signal: controller.signal,
      })
      const opened = await this.#real.connect(url, { ...rest, timeoutMs, signal: controller.signal })
      const channel = this.#wrapChannel(opened)
      this.#network.trackChannel(this.#hostName, url, channel)
      if (!this.#hasProcessExited) return channel
      channel.closeOnProcessExit()
      return null
    } finally {
      this.#connectAbortControllers.delete(controller)
      signal?.removeEventListener('abort', onAbort)
    }
  }

  #wrapChannel(channel: Channel): PartitionableChannel {
    const wrapped = new PartitionableChannel(channel, this.#network.clock, (closed) => {
      this.#channels.delete(closed)
      this.#network.forgetChannel(closed)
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

const KEEPALIVE_TIMEOUT_CLOSE: CloseReason = {
  code: CLOSE_CODES.KEEPALIVE_TIMEOUT.code,
  reason: `no sign of life for ${KEEPALIVE_TIMEOUT_MS} ms`,
}

/**
 * Wraps a channel, one end of a connection that carries messages, so that a test can block it (a network partition) or kill it (a process
 * crash). While it is blocked, messages are buffered in both directions, as with TCP retransmission. If its owner closes it meanwhile, or
 * KEEPALIVE_TIMEOUT_MS pass, the owner sees the close immediately and the peer sees it after `resumeTraffic`.
 */
class PartitionableChannel implements Channel {
  readonly #channel: Channel
  readonly #clock: Clock
  readonly #onClosed: (channel: PartitionableChannel) => void
  #handlers: ChannelHandlers | null = null
  #isBlocked = false
  /** Counts the times the channel was blocked, so that a delayed unblock does not undo a later block. */
  #blockGeneration = 0
  #keepaliveTimer: Timer | null = null
  /** Events received while blocked, in order. `resumeTraffic` delivers them. */
  readonly #heldEvents: (() => void)[] = []
  readonly #unsentMessages: (readonly Uint8Array[])[] = []
  #unsentBytes = 0
  /** A close requested while the channel was blocked, to run once it is unblocked. */
  #deferredClose: (() => void) | null = null
  /** `closing`: the channel's user has called close() and will still get `onClose`. `gone`: it gets no more events. */
  #state: 'open' | 'closing' | 'gone' = 'open'
  /** Whether the underlying channel has reported its close. That can come long after `#state` has become `gone`. */
  #isUnderlyingClosed = false

  /** @param onClosed called once the channel is closed in both directions */
  constructor(channel: Channel, clock: Clock, onClosed: (channel: PartitionableChannel) => void) {
    this.#channel = channel
    this.#clock = clock
    this.#onClosed = onClosed
  }

  get remoteAddress(): string {
    return this.#channel.remoteAddress
  }

  get subprotocol(): string | undefined {
    return this.#channel.subprotocol
  }

  get earlyHello(): Uint8Array | undefined {
    return this.#channel.earlyHello
  }

  get bufferedBytes(): number {
    return this.#state === 'open' ? this.#channel.bufferedBytes + this.#unsentBytes : 0
  }

  start(handlers: ChannelHandlers): void {
    assert(this.#handlers === null, 'a channel is started once')
    this.#handlers = handlers
    this.#channel.start({
      onMessage: (bytes) => this.#deliverOrHold(() => this.#deliverMessage(bytes)),
      onClose: (reason) => this.#deliverOrHold(() => this.#handleClose(reason)),
      onDrain: () => this.#deliverOrHold(() => this.#notifyDrain()),
    })
  }

  limitMessages(maxBytes: number): void {
    this.#channel.limitMessages(maxBytes)
  }

  send(parts: readonly Uint8Array[]): void {
    if (this.#state !== 'open') return
    if (!this.#isBlocked) {
      this.#channel.send(parts)
      return
    }
    this.#unsentMessages.push(parts)
    for (const part of parts) this.#unsentBytes += part.length
  }

  close(code: number, reason: string): void {
    if (this.#state === 'gone') return
    this.#state = 'closing'
    if (this.#isBlocked) this.#closeWhileBlocked({ code, reason }, () => this.#channel.close(code, reason))
    else this.#channel.close(code, reason)
  }

  abort(reason: CloseReason = ABNORMAL_CLOSE): void {
    if (this.#state === 'gone') return
    this.#state = 'closing'
    if (this.#isBlocked) this.#closeWhileBlocked(reason, () => this.#channel.abort())
    else this.#channel.abort(reason)
  }

  blockTraffic(): void {
    this.#isBlocked = true
    this.#blockGeneration++
    this.#keepaliveTimer ??= this.#clock.setTimer(KEEPALIVE_TIMEOUT_MS, () =>
      this.abort(KEEPALIVE_TIMEOUT_CLOSE),
    )
  }

  /** Delivers the buffered messages in a later event loop turn. */
  resumeTraffic(): void {
    const generation = this.#blockGeneration
    this.#clock.afterPendingIo(() => {
      if (!this.#isBlocked || generation !== this.#blockGeneration) return
      this.#unblock()
      this.#flushUnsent()
      for (const deliver of this.#heldEvents.splice(0)) deliver()
    })
  }

  /** Simulates a crash of the local process: it gets no more events, and the peer sees close code 1006. */
  closeOnProcessExit(): void {
    if (this.#isUnderlyingClosed) return
    this.#state = 'gone'
    if (this.#isBlocked) this.#deferredClose = () => this.#channel.abort()
    else this.#abortNow()
  }

  /** Closes the channel as in a process crash, even during a network partition. */
  destroy(): void {
    this.#state = 'gone'
    this.#unblock()
    this.#abortNow()
  }

  #unblock(): void {
    this.#isBlocked = false
    this.#keepaliveTimer?.cancel()
    this.#keepaliveTimer = null
  }

  #abortNow(): void {
    this.#channel.abort()
    // Start the channel with empty handlers, because an unstarted channel never reports its close.
    if (this.#handlers === null) this.start({ onMessage() {}, onClose() {} })
  }

  #deliverOrHold(deliver: () => void): void {
    if (this.#isBlocked) this.#heldEvents.push(deliver)
    else deliver()
  }

  #deliverMessage(bytes: Uint8Array): void {
    if (this.#state === 'open') this.#handlers!.onMessage(bytes)
  }

  #notifyDrain(): void {
    if (this.#state === 'open') this.#handlers!.onDrain?.()
  }

  #handleClose(reason: CloseReason): void {
    if (this.#isUnderlyingClosed) return
    this.#isUnderlyingClosed = true
    const shouldNotify = this.#state !== 'gone'
    this.#state = 'gone'
    if (shouldNotify) this.#handlers!.onClose(reason)
    this.#onClosed(this)
  }

  /** Calls the local `onClose` handler without delay. The underlying channel stays open until `resumeTraffic`. */
  #closeWhileBlocked(reason: CloseReason, closeUnderlying: () => void): void {
    if (this.#deferredClose !== null) return
    this.#deferredClose = closeUnderlying
    this.#clock.afterPendingIo(() => {
      if (this.#state === 'gone') return
      this.#state = 'gone'
      this.#handlers?.onClose(reason)
    })
  }

  #flushUnsent(): void {
    const hadUnsent = this.#unsentBytes > 0
    for (const parts of this.#unsentMessages.splice(0)) this.#channel.send(parts)
    this.#unsentBytes = 0
    if (this.#deferredClose !== null) this.#deferredClose()
    else if (hadUnsent && this.#channel.bufferedBytes === 0) this.#notifyDrain()
  }
}
