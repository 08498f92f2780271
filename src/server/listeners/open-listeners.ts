// Opens a node's listeners, and works out the addresses that its broker registers for them. Native listeners serve Vltava's own protocol
// over WebSocket, and also HTTP for the health checks, the metrics and the console. Kafka listeners serve Kafka's protocol.
//
// `planListeners` turns the settings into the listeners of one protocol. Those in `listeners` or `kafka.listeners` have names. Without such
// a list there is one listener, on `listener.port` or `kafka.listener.port`, whose `name` is null. The *default* listener is the
// inter-broker one among the native listeners, and the first among Kafka's.
import type { Log } from '../../base/log.ts'
import type { BrokerNode } from '../../broker/broker-node.ts'
import type { BrokerIdentity } from '../../broker/common/broker-environment.ts'
import type { ClusterImage } from '../../core/metadata/cluster-image.ts'
import type { FrameListenerFactory, FrameStream } from '../../io/net/frame-stream.ts'
import { consoleOriginsOf, parseServerUrl } from '../../io/net/server-address.ts'
import type { ListenerTls } from '../../io/net/tls.ts'
import type { Listener, ListenerFactory, ListenOptions } from '../../io/net/transport.ts'
import { KafkaService } from '../../kafka/listener/kafka-service.ts'
import {
  addressOnListener,
  type BrokerAddresses,
  type ClientListener,
  formatKafkaAddress,
  type KafkaAddress,
} from '../../model/broker-addresses.ts'
import { VltavaError } from '../../model/errors.ts'
import type { NodeId } from '../../model/ids.ts'
import { KAFKA_FRAME_MAX_BYTES } from '../../model/limits.ts'
import {
  type AdvertisedUrl,
  deriveKafkaHost,
  describeListener,
  type ListenerConfig,
  type PlannedListener,
  pathPrefixes,
  planListeners,
  resolveAdvertisedUrl,
  SETTINGS_BY_PROTOCOL,
} from './listener-plan.ts'

/** An open listener. Its `port` is the one that it is bound to. */
export interface NativeListener extends PlannedListener, AdvertisedUrl, Pick<Listener, 'close'> {}

/**
 * Opens all native listeners, or none. Throws INVALID_ARGUMENT if a port is in use.
 * @param consoleBrokers the brokers whose consoles may connect; null if the console is off
 * @param optionsFor gives the handlers, the allowed origins and TLS
 */
export async function openNativeListeners(
  config: ListenerConfig,
  factory: ListenerFactory,
  consoleBrokers: (() => Iterable<BrokerAddresses>) | null,
  optionsFor: (listener: PlannedListener) => Omit<ListenOptions, 'host' | 'port'>,
): Promise<readonly NativeListener[]> {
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
function withListenerSetting(cause: unknown, setting: string, { name }: PlannedListener): unknown {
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

interface KafkaListenerOptions {
  readonly environment: { readonly frameListeners?: FrameListenerFactory; readonly log: Log }
  readonly config: ListenerConfig
  readonly tlsFor: (listener: PlannedListener) => { readonly tls?: ListenerTls }
  /** The port to try if neither `kafka.listener.port` nor `kafka.listeners` is set; falls back to a free port if it is in use. Default: no listener. */
  readonly defaultKafkaPort?: number
}

interface KafkaListener extends PlannedListener {
  /** The advertised host:port. */
  readonly address: string
}

/**
 * The Kafka listeners of a node, which share one service. Their ports open before the broker exists, and close every connection until
 * `serve` is called.
 */
export class KafkaListeners {
  readonly listeners: KafkaListener[] = []
  readonly #options: KafkaListenerOptions
  readonly #ports: Listener[] = []
  #service: KafkaService | null = null

  constructor(options: KafkaListenerOptions) {
    this.#options = options
  }

  /** The advertised host:port of the default listener; null without a Kafka listener. */
  get address(): string | null {
    return this.listeners[0]?.address ?? null
  }

  /** Throws INVALID_ARGUMENT if a port is in use; the caller then closes the others. */
  async open(native: readonly NativeListener[]): Promise<void> {
    const { config } = this.#options
    if (!config.roles.broker) return
    for (const planned of planListeners(config, 'kafka')) {
      let accept = (stream: FrameStream): void => stream.close()
      const bound = await this.#openPort(planned, (stream) => accept(stream))
      if (bound === null) continue
      this.#ports.push(bound)
      const { host, port, isGuess } = this.#advertisedAddress({ ...planned, port: bound.port }, native)
      const listener = { ...planned, port: bound.port, address: formatKafkaAddress({ host, port }) }
      this.listeners.push(listener)
      accept = (stream) =>
        this.#service === null
          ? stream.close()
          : void this.#service.accept(stream, { host: isGuess ? stream.localHost : host, port }, listener)
    }
  }

  /** Starts serving. The broker is created after the listeners, because it registers their addresses. */
  serve(broker: BrokerNode | null): void {
    if (broker !== null && this.listeners.length > 0) this.#service = new KafkaService(broker)
  }

  /** What the node closes when it stops. */
  get closables(): readonly Pick<Listener, 'close'>[] {
    return this.#ports.map((port) => ({
      close: () => {
        this.#service?.stop()
        return port.close()
      },
    }))
  }

  /**
   * The configured address, or else one derived from the native listener of the same name or the default one. With `isGuess`, each client
   * is told the local address of its own connection instead.
   */
  #advertisedAddress(
    listener: PlannedListener,
    native: readonly NativeListener[],
  ): KafkaAddress & { readonly isGuess: boolean } {
    if (listener.advertised !== null) return { ...parseServerUrl(listener.advertised), isGuess: false }
    const { texts, integers } = this.#options.config
    const port = integers['kafka.advertised.port'] || listener.port
    const host = texts['kafka.advertised.host']
    if (host !== null) return { host, port, isGuess: false }
    const partner =
      native.find(({ name }) => name === listener.name) ?? native.find(({ isDefault }) => isDefault)!
    return { ...deriveKafkaHost(listener, partner), port }
  }

  async #openPort(
    listener: PlannedListener,
    onStream: (stream: FrameStream) => void,
  ): Promise<Listener | null> {
    const { environment, config, defaultKafkaPort, tlsFor } = this.#options
    const setting = listener.name === null ? 'kafka.listener.port' : 'kafka.listeners'
    const isDefaultPort = defaultKafkaPort !== undefined && !config.named.has(setting)
    const port = isDefaultPort ? defaultKafkaPort : listener.port
    if (port === -1) return null
    const { frameListeners, log } = environment
    if (frameListeners === undefined)
      throw new VltavaError('INVALID_CONFIG', `${setting}: needs real sockets, and this node has none.`)
    const listenOptions = {
      host: listener.host,
      frameMaxBytes: KAFKA_FRAME_MAX_BYTES,
      needsLogin: config.texts.login === 'required',
      ...tlsFor(listener),
      onStream,
    }
    try {
      return await frameListeners.listen({ ...listenOptions, port })
    } catch (cause) {
      if (!(cause instanceof VltavaError) || !isDefaultPort)
        throw withListenerSetting(cause, setting, listener)
      const bound = await frameListeners.listen({ ...listenOptions, port: 0 })
      const reason = `Port ${port} is not free, so Kafka's clients connect to ${bound.port}. Set kafka.listener.port to choose one.`
      log.info('kafka-port-taken', { port: bound.port, reason })
      return bound
    }
  }
}

/** The addresses that a broker registers, and those that it gives its own clients. */
export function brokerAddresses(
  native: readonly NativeListener[],
  kafka: readonly KafkaListener[],
): Pick<BrokerIdentity, 'url' | 'nativeListeners' | 'kafkaAddress' | 'listeners'> {
  const own = { url: native.find(({ isDefault }) => isDefault)!.url, nativeListeners: native }
  const listeners = {
    native: native.flatMap(({ name, url }) => (name === null ? [] : [{ name, address: url }])),
    kafka: kafka.flatMap(({ name, address }) => (name === null ? [] : [{ name, address }])),
  }
  const hasNames = listeners.native.length + listeners.kafka.length > 0
  return { ...own, kafkaAddress: kafka[0]?.address ?? null, listeners: hasNames ? listeners : null }
}

interface OwnListeners {
  readonly nodeId: NodeId
  readonly listeners: readonly ClientListener[]
}

/**
 * One warning for each of this broker's listeners that other brokers lack, since the clients of that listener cannot use their partitions.
 * Fenced brokers do not count: a broker's listeners are recorded no later than its unfencing.
 */
export function missingListenerWarnings(
  { brokers }: ClusterImage,
  { nodeId, listeners }: OwnListeners,
): readonly string[] {
  const own = brokers.get(nodeId)
  if (own === undefined || own.fenced) return []
  return listeners.flatMap((listener) => {
    if (listener.name === null) return []
    const lacking = [...brokers.values()]
      .filter((broker) => broker.brokerId !== nodeId && !broker.fenced)
      .filter((broker) => addressOnListener(broker, listener) === null)
      .map(({ brokerId }) => brokerId)
      .toSorted((a, b) => a - b)
    if (lacking.length === 0) return []
    const who = lacking.length === 1 ? `Broker ${lacking[0]} has` : `Brokers ${lacking.join(', ')} have`
    const effect =
      listener.protocol === 'kafka'
        ? 'cannot use the partitions there'
        : 'are given the inter-broker address instead'
    const fix = `Add ${listener.name} to ${SETTINGS_BY_PROTOCOL[listener.protocol].list} on every broker.`
    return [`${who} no ${describeListener(listener)}, so its clients ${effect}. ${fix}`]
  })
}

/** Returns a function for each new image, which logs a warning when it first applies. */
export function missingListenerLogger(log: Log, own: OwnListeners): (image: ClusterImage) => void {
  let logged: readonly string[] = []
  return (image) => {
    const warnings = missingListenerWarnings(image, own)
    for (const reason of warnings) if (!logged.includes(reason)) log.warn('listener-missing', { reason })
    logged = warnings
  }
}
