import type { BrokerNode } from '../broker/broker-node.ts'
import { KafkaService } from '../kafka/listener/kafka-service.ts'
import { VltavaError } from '../model/errors.ts'
import { formatKafkaAddress } from '../model/kafka-address.ts'
import { KAFKA_FRAME_MAX_BYTES } from '../model/limits.ts'
import type { FrameStream } from '../net/frame-stream.ts'
import { parseServerUrl, withoutBrackets } from '../net/server-address.ts'
import type { Listener } from '../net/transport.ts'
import type { AdvertisedUrl } from './advertised-url.ts'
import type { NodeConfig } from './config.ts'
import type { Environment } from './node-environment.ts'

export interface KafkaListenerOptions {
  readonly environment: Environment
  readonly config: NodeConfig
  /** The port to try if `kafka.listener.port` is not set; falls back to a free port if it is in use. Default: no listener. */
  readonly defaultKafkaPort?: number
}

export interface KafkaListener extends Listener {
  /** The advertised host:port. */
  readonly address: string
  /** Starts serving. The broker is created after the listener, because it registers the listener's address. */
  serve(broker: BrokerNode): void
}

/** Returns null if the Kafka listener is disabled. Throws INVALID_ARGUMENT if the port is in use. */
export async function listenForKafka(
  options: KafkaListenerOptions,
  native: AdvertisedUrl,
): Promise<KafkaListener | null> {
  let accept = (stream: FrameStream): void => stream.close()
  const listener = await openPort(options, (stream) => accept(stream))
  if (listener === null) return null
  const { texts, integers } = options.config
  const givenHost = texts['kafka.advertised.host']
  const host = withoutBrackets(givenHost ?? parseServerUrl(native.url).host)
  const port = integers['kafka.advertised.port'] || listener.port
  const isGuess = givenHost === null && native.isGuess
  let stop = (): void => {}
  return {
    port: listener.port,
    address: formatKafkaAddress({ host, port }),
    serve(broker) {
      const service = new KafkaService(broker)
      accept = (stream) => void service.accept(stream, { host: isGuess ? stream.localHost : host, port })
      stop = () => service.stop()
    },
    close() {
      stop()
      return listener.close()
    },
  }
}

async function openPort(
  { environment, config, defaultKafkaPort }: KafkaListenerOptions,
  onStream: (stream: FrameStream) => void,
): Promise<Listener | null> {
  const isDefault = defaultKafkaPort !== undefined && !config.named.has('kafka.listener.port')
  const port = isDefault ? defaultKafkaPort : config.integers['kafka.listener.port']
  if (port === -1 || !config.roles.broker) return null
  const { frameListeners, log } = environment
  if (frameListeners === undefined)
    throw new VltavaError(
      'INVALID_CONFIG',
      'kafka.listener.port: needs real sockets, and this node has none.',
    )
  const listenOptions = {
    host: config.texts['listener.host'] ?? '127.0.0.1',
    frameMaxBytes: KAFKA_FRAME_MAX_BYTES,
    needsLogin: config.texts.login === 'required',
    onStream,
  }
  try {
    return await frameListeners.listen({ ...listenOptions, port })
  } catch (cause) {
    if (!(cause instanceof VltavaError)) throw cause
    if (!isDefault) throw new VltavaError(cause.code, `kafka.listener.port: ${cause.message}`, { cause })
    const listener = await frameListeners.listen({ ...listenOptions, port: 0 })
    const reason = `Port ${port} is not free, so Kafka's clients connect to ${listener.port}. Set kafka.listener.port to choose one.`
    log.info('kafka-port-taken', { port: listener.port, reason })
    return listener
  }
}
