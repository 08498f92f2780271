// Opens a broker's ports for Kafka's protocol, and works out the address that each advertises. The ports open before the broker exists, and
// close every connection until `serve` is called.
import type { Log } from '../../base/log.ts'
import type { BrokerNode } from '../../broker/broker-node.ts'
import type { FrameListenerFactory, FrameStream } from '../../io/net/frame-stream.ts'
import { parseServerUrl } from '../../io/net/server-address.ts'
import type { ListenerTls } from '../../io/net/tls.ts'
import type { Listener } from '../../io/net/transport.ts'
import { KafkaService } from '../../kafka/listener/kafka-service.ts'
import { VltavaError } from '../../model/errors.ts'
import { formatKafkaAddress, type KafkaAddress } from '../../model/kafka-address.ts'
import { KAFKA_FRAME_MAX_BYTES } from '../../model/limits.ts'
import { deriveKafkaHost } from './advertised-url.ts'
import { type ListenerConfig, type PlannedListener, planListeners } from './listener-plan.ts'
import { type NativeListener, withListenerSetting } from './native-listeners.ts'

export interface KafkaListenerOptions {
  readonly environment: { readonly frameListeners?: FrameListenerFactory; readonly log: Log }
  readonly config: ListenerConfig
  readonly tlsFor: (listener: PlannedListener) => { readonly tls?: ListenerTls }
  /** The port to try if neither `kafka.listener.port` nor `kafka.listeners` is set; falls back to a free port if it is in use. Default: no listener. */
  readonly defaultKafkaPort?: number
}

export interface KafkaListener extends PlannedListener {
  /** The advertised host:port. */
  readonly address: string
}

/** The Kafka listeners of a node, which share one service. */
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
