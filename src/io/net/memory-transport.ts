// A network inside one process: `MemoryNetwork` connects pairs of `MemoryChannel`s.

import { assert } from '../../base/assert.ts'
import { type Deferred, deferred } from '../../base/async/promises.ts'
import { concatBytes } from '../../base/bytes.ts'
import type { Clock, Timer } from '../../base/clock.ts'
import { VltavaError } from '../../model/errors.ts'
import { CLOSE_TIMEOUT_MS, MESSAGE_MAX_BYTES } from '../../model/limits.ts'
import { ABNORMAL_CLOSE, CLOSE_CODES, sanitizeCloseReason } from './close-codes.ts'
import { formatHostPort, parseServerUrl } from './server-address.ts'
import type {
  Channel,
  ChannelHandlers,
  CloseReason,
  ConnectOptions,
  Listener,
  ListenerFactory,
  ListenOptions,
  Transport,
} from './transport.ts'

const FIRST_EPHEMERAL_PORT = 49_152
const DEFAULT_ENDPOINT = 'memory'

interface OpenChannel {
  readonly dialerName: string
  readonly listenerName: string
  readonly dialer: MemoryChannel
}

/**
 * An in-process network without loss, delay, reordering or HTTP. A combined broker and controller reaches its own controller
 * through it, and tests run whole clusters on it. Listeners are addressed by host:port; endpoint names are for `disconnect`.
 */
export class MemoryNetwork implements Transport, ListenerFactory {
  readonly #clock: Clock
  readonly #listeners = new Map<string, MemoryListener>()
  readonly #openChannels = new Set<OpenChannel>()
  #nextPort = FIRST_EPHEMERAL_PORT

  constructor(clock: Clock) {
    this.#clock = clock
  }

  connect(url: string, options: ConnectOptions): Promise<Channel> {
    return this.#connect(DEFAULT_ENDPOINT, url, options)
  }

  listen(options: ListenOptions): Promise<Listener> {
    return this.#listen(DEFAULT_ENDPOINT, options)
  }

  /** A view of the network whose channels and listeners belong to the named endpoint. */
  endpoint(name: string): Transport & ListenerFactory {
    return {
      connect: (url, options) => this.#connect(name, url, options),
      listen: (options) => this.#listen(name, options),
    }
  }

  /** Aborts the open channels between two endpoints, in both directions. New channels can be opened at once. */
  disconnect(nameA: string, nameB: string): void {
    for (const { dialerName, listenerName, dialer } of [...this.#openChannels]) {
      const isBetween =
        (dialerName === nameA && listenerName === nameB) || (dialerName === nameB && listenerName === nameA)
      if (isBetween) dialer.abort()
    }
  }

  #connect(name: string, url: string, { signal }: ConnectOptions): Promise<Channel> {
    return new Promise((resolve, reject) => {
      const key = formatHostPort(parseServerUrl(url))
      const onAbort = (): void => reject(new VltavaError('CONNECTION_FAILED', `${url}: the caller gave up.`))
      if (signal?.aborted === true) {
        onAbort()
        return
      }
      signal?.addEventListener('abort', onAbort)
      this.#clock.afterPendingIo(() => {
        signal?.removeEventListener('abort', onAbort)
        if (signal?.aborted === true) return
        const listener = this.#listeners.get(key)
        if (listener !== undefined) resolve(this.#createChannelPair(name, listener))
        else
          reject(new VltavaError('CONNECTION_FAILED', `${url}: connection refused; nothing listens there.`))
      })
    })
  }

  #createChannelPair(dialerName: string, listener: MemoryListener): Channel {
    const accepted = new MemoryChannel(this.#clock, dialerName, (channel) => listener.remove(channel))
    const dialer = new MemoryChannel(this.#clock, formatHostPort(listener.options), () =>
      this.#openChannels.delete(openChannel),
    )
    const openChannel = { dialerName, listenerName: listener.name, dialer }
    this.#openChannels.add(openChannel)
    MemoryChannel.join(dialer, accepted)
    listener.accept(accepted)
    return dialer
  }

  #listen(name: string, options: ListenOptions): Promise<Listener> {
    const port = options.port === 0 ? this.#findFreePort(options.host) : options.port
    const key = formatHostPort({ host: options.host, port })
    if (this.#listeners.has(key)) {
      const detail = `port ${port} on ${options.host} is in use; choose another one, or stop what listens there.`
      return Promise.reject(new VltavaError('INVALID_ARGUMENT', detail))
    }
    const listener = new MemoryListener(name, { ...options, port }, () => this.#listeners.delete(key))
    this.#listeners.set(key, listener)
    return Promise.resolve(listener)
  }

  #findFreePort(host: string): number {
    while (this.#listeners.has(formatHostPort({ host, port: this.#nextPort }))) this.#nextPort++
    return this.#nextPort++
  }
}

class MemoryListener implements Listener {
  readonly name: string
  readonly options: ListenOptions
  readonly #onClose: () => void
  readonly #channels = new Set<MemoryChannel>()
  #closed: Deferred<void> | null = null

  constructor(name: string, options: ListenOptions, onClose: () => void) {
    this.name = name
    this.options = options
    this.#onClose = onClose
  }

  get port(): number {
    return this.options.port
  }

  accept(channel: MemoryChannel): void {
    this.#channels.add(channel)
    this.options.onChannel(channel)
  }

  remove(channel: MemoryChannel): void {
    this.#channels.delete(channel)
    if (this.#channels.size === 0) this.#closed?.resolve()
  }

  close(): Promise<void> {
    if (this.#closed !== null) return this.#closed.promise
    this.#closed = deferred<void>()
    this.#onClose()
    if (this.#channels.size === 0) this.#closed.resolve()
    const { code, meaning } = CLOSE_CODES.SHUTTING_DOWN
    for (const channel of [...this.#channels]) channel.close(code, meaning)
    return this.#closed.promise
  }
}

type Packet = { readonly bytes: Uint8Array } | { readonly close: CloseReason }

/**
 * One end of an in-process channel, which carries messages as a WebSocket does, but without a socket. Messages are copied and delivered in
 * order through Clock.afterPendingIo, never synchronously, so two ends that respond to each other immediately cannot starve the event loop.
 */
class MemoryChannel implements Channel {
  readonly remoteAddress: string
  readonly #clock: Clock
  readonly #onClosed: (channel: MemoryChannel) => void
  #otherEnd!: MemoryChannel
  #handlers: ChannelHandlers | null = null
  #inbox: Packet[] = []
  #isDeliveryScheduled = false
  #abortReason: CloseReason | null = null
  #closeTimer: Timer | null = null
  #bufferedBytes = 0
  #messageMaxBytes = MESSAGE_MAX_BYTES
  #state: 'open' | 'closing' | 'closed' = 'open'

  constructor(clock: Clock, remoteAddress: string, onClosed: (channel: MemoryChannel) => void) {
    this.#clock = clock
    this.remoteAddress = remoteAddress
    this.#onClosed = onClosed
  }

  static join(a: MemoryChannel, b: MemoryChannel): void {
    a.#otherEnd = b
    b.#otherEnd = a
  }

  get bufferedBytes(): number {
    return this.#bufferedBytes
  }

  start(handlers: ChannelHandlers): void {
    assert(this.#handlers === null, 'a channel is started once')
    this.#handlers = handlers
    this.#scheduleDelivery()
  }

  limitMessages(maxBytes: number): void {
    this.#messageMaxBytes = maxBytes
  }

  send(parts: readonly Uint8Array[]): void {
    if (this.#state !== 'open') return
    const bytes = concatIntoCopy(parts)
    this.#bufferedBytes += bytes.length
    this.#otherEnd.#enqueue({ bytes })
  }

  close(code: number, reason: string): void {
    if (this.#state !== 'open') return
    this.#state = 'closing'
    this.#otherEnd.#enqueue({ close: { code, reason: sanitizeCloseReason(reason) } })
    // Time out the close: an end that was never started does not echo the close frame.
    this.#closeTimer = this.#clock.setTimer(CLOSE_TIMEOUT_MS, () => this.abort())
  }

  abort(reason: CloseReason = ABNORMAL_CLOSE): void {
    if (this.#state === 'closed') return
    this.#otherEnd.#abortThisEnd(ABNORMAL_CLOSE)
    this.#abortThisEnd(reason)
  }

  /** Closes this end asynchronously and discards undelivered messages. */
  #abortThisEnd(reason: CloseReason): void {
    if (this.#state === 'closed' || this.#abortReason !== null) return
    this.#state = 'closing'
    this.#abortReason = reason
    this.#scheduleDelivery()
  }

  #enqueue(packet: Packet): void {
    if (this.#state === 'closed') return
    this.#inbox.push(packet)
    this.#scheduleDelivery()
  }

  #scheduleDelivery(): void {
    if (this.#isDeliveryScheduled || this.#handlers === null) return
    if (this.#inbox.length === 0 && this.#abortReason === null) return
    this.#isDeliveryScheduled = true
    this.#clock.afterPendingIo(() => this.#deliver())
  }

  #deliver(): void {
    this.#isDeliveryScheduled = false
    if (this.#abortReason !== null) {
      this.#finishClose(this.#abortReason)
      return
    }
    const packets = this.#inbox
    this.#inbox = []
    for (const packet of packets) {
      if ('close' in packet) {
        if (this.#state === 'open') this.#otherEnd.#enqueue(packet)
        this.#finishClose(packet.close)
        return
      }
      this.#receive(packet.bytes)
      // A handler may have aborted the channel, which discards the remaining messages.
      if (this.#abortReason !== null) return
    }
  }

  #receive(bytes: Uint8Array): void {
    const sender = this.#otherEnd
    sender.#onReadByRemote(bytes.length)
    if (this.#state !== 'open') return
    if (bytes.length <= this.#messageMaxBytes) this.#handlers?.onMessage(bytes)
    else this.close(CLOSE_CODES.MESSAGE_TOO_LARGE.code, `a message of ${bytes.length} bytes`)
  }

  #onReadByRemote(bytes: number): void {
    if (this.#state === 'closed') return
    this.#bufferedBytes -= bytes
    if (this.#bufferedBytes === 0 && this.#state === 'open') this.#handlers?.onDrain?.()
  }

  #finishClose(reason: CloseReason): void {
    this.#state = 'closed'
    this.#bufferedBytes = 0
    this.#inbox = []
    this.#closeTimer?.cancel()
    this.#handlers?.onClose(reason)
    this.#onClosed(this)
  }
}

/** Copies even a single part: the two ends of a channel must not share memory. */
export function concatIntoCopy(parts: readonly Uint8Array[]): Uint8Array {
  return parts.length === 1 ? new Uint8Array(parts[0]!) : concatBytes(parts)
}
