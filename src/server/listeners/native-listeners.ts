// Opens a node's native listeners: the ports that serve Vltava's own protocol over WebSocket, and also HTTP for the health checks, the
// metrics and the console.
import type { Log } from '../../base/log.ts'
import type { Listener, ListenerFactory, ListenOptions } from '../../io/net/transport.ts'
import { consoleOriginsOf } from '../../io/net/web-origin.ts'
import { VltavaError } from '../../model/errors.ts'
import { addressOnListener, type BrokerAddresses } from '../../model/listeners/advertised-listeners.ts'
import { type AdvertisedUrl, pathPrefixes, resolveAdvertisedUrl } from './advertised-url.ts'
import { type ListenerConfig, type PlannedListener, planListeners } from './listener-plan.ts'

/** An open listener. Its `port` is the one that it is bound to. */
export interface NativeListener extends PlannedListener, AdvertisedUrl, Pick<Listener, 'close'> {}

export interface NativeListenerOptions {
  readonly config: ListenerConfig
  readonly factory: ListenerFactory
  /** The brokers whose consoles may connect; null if the console is off. */
  readonly consoleBrokers: (() => Iterable<BrokerAddresses>) | null
  /** The handlers, the allowed origins and TLS. */
  readonly optionsFor: (listener: PlannedListener) => Omit<ListenOptions, 'host' | 'port'>
}

/** Opens all native listeners, or none. Throws INVALID_ARGUMENT if a port is in use. */
export async function openNativeListeners(
  options: NativeListenerOptions,
): Promise<readonly NativeListener[]> {
  const { config, factory, consoleBrokers, optionsFor } = options
  const open: NativeListener[] = []
  for (const planned of planListeners(config, 'native')) {
    const { host, port } = planned
    // A page connects to the listener that served it, so only that listener's addresses are its origins.
    const consoleOrigins = (): readonly string[] => {
      const own = open.find(({ name }) => name === planned.name)?.url ?? null
      const urls = [...consoleBrokers!()].map((broker) => addressOnListener(broker, planned))
      return [own, ...urls].flatMap((url) => (url === null ? [] : consoleOriginsOf(url)))
    }
    try {
      const bound = await factory.listen({
        ...optionsFor(planned),
        ...(consoleBrokers !== null && { consoleOrigins }),
        host,
        port,
        pathPrefixes: pathPrefixes(config, planned),
      })
      const advertised = resolveAdvertisedUrl(config, bound, planned)
      open.push({ ...planned, ...advertised, port: bound.port, close: () => bound.close() })
    } catch (error) {
      await Promise.all(open.map((listener) => listener.close()))
      throw planned.name === null ? error : withListenerSetting(error, 'listeners', planned)
    }
  }
  return open
}

/** Begins the message of a failure to listen with the setting to change. */
export function withListenerSetting(cause: unknown, setting: string, { name }: PlannedListener): unknown {
  if (!(cause instanceof VltavaError)) return cause
  return new VltavaError(cause.code, `${setting}${name === null ? '' : `, ${name}`}: ${cause.message}`, {
    cause,
  })
}

/**
 * Warns of each listener whose advertised URL is a guess. A single node needs no warning, since each of its clients is given the address
 * that it connected to.
 */
export function warnOfGuessedUrls(log: Log, listeners: readonly NativeListener[]): void {
  for (const { name, url, isGuess } of listeners) {
    if (!isGuess) continue
    const fix =
      name === null ? 'set advertised.url (--advertised-url)' : `add ${name} to advertised.listeners`
    const reason = `This node listens on all addresses, and nothing but this URL says where others reach it. If they do not, ${fix}.`
    log.warn('advertised-url-guessed', { url, reason })
  }
}
