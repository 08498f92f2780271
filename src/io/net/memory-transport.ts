import { type Deferred, deferred } from '../../base/async/deferred.ts'
import type { Clock } from '../../base/clock.ts'
import { VltavaError } from '../../model/errors.ts'
import { CLOSE_CODES } from './close-codes.ts'
import { MemoryChannel } from './memory-channel.ts'
import { formatHostPort, parseServerUrl } from './server-address.ts'
import type {
  Channel,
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
