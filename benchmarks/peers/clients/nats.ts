import { setTimeout as delay } from 'node:timers/promises'
import { addresses, type Driver, loadPackage, PARTITIONS } from './driver.js'
import { gatheringWriter } from './gathering-writer.js'

interface Transport {
  connect(options: object): Promise<unknown>
}

interface Library {
  jetstream(
    connection: unknown,
    options: object,
  ): {
    publish(subject: string, value: Uint8Array): Promise<unknown>
    readonly consumers: {
      get(stream: string): Promise<{ consume(options: object): Promise<{ close(): Promise<unknown> }> }>
    }
  }
  jetstreamManager(
    connection: unknown,
    options: object,
  ): Promise<{
    readonly streams: { add(config: object): Promise<unknown>; delete(name: string): Promise<unknown> }
  }>
}

const CREATE_ATTEMPTS = 20
/** A pull right after a consumer's creation can get no response, and the library notices that only after a turn has timed out. */
const CONSUMER_SETTLE_MS = 200

export async function connect(ports: readonly number[]): Promise<Driver> {
  const transport = await loadPackage<Transport>('@nats-io/transport-node')
  const library = await loadPackage<Library>('@nats-io/jetstream')
  // By default the library takes a stack trace for each request.
  const connection = await transport.connect({ servers: addresses(ports), noAsyncTraces: true })
  const stream = library.jetstream(connection, { timeout: 30_000 })
  const { streams } = await library.jetstreamManager(connection, { timeout: 10_000 })
  const each = <T>(topic: string, task: (name: string) => Promise<T>): Promise<T[]> =>
    Promise.all(PARTITIONS.map((partition) => task(`${topic}-${partition}`)))
  return {
    create: async (topic) => {
      // A new cluster places no stream until its leader has heard from all servers.
      await each(topic, (name) =>
        retrying(() => streams.add({ name, subjects: [name], storage: 'file', num_replicas: 3 })),
      )
      // A new stream has no responder until the other servers know its leader's subscription.
      await each(topic, (name) => retrying(() => stream.publish(name, Buffer.from('.'))))
    },
    remove: async (topic) => {
      await each(topic, (name) => streams.delete(name))
    },
    writer: (topic) =>
      gatheringWriter({ inFlight: 4, recordsMax: 64 }, (partition, values) =>
        Promise.all(values.map((value) => stream.publish(`${topic}-${partition}`, value))),
      ),
    read: async (topic, onValue) => {
      const callback = ({ data }: { readonly data: Uint8Array }): void => onValue(data)
      // A consumer without a name is an ordered one: like a reader of a log, it acknowledges nothing.
      const consumers = await each(topic, (name) => stream.consumers.get(name))
      await delay(CONSUMER_SETTLE_MS)
      const readers = await Promise.all(
        consumers.map((consumer) => consumer.consume({ max_messages: 5_000, callback })),
      )
      return async () => {
        await Promise.all(readers.map((reader) => reader.close()))
      }
    },
  }
}

export function retrying(call: () => Promise<unknown>, attempts: number = CREATE_ATTEMPTS): Promise<unknown> {
  return call().catch((error: unknown) => {
    if (attempts === 1) throw error
    return delay(250).then(() => retrying(call, attempts - 1))
  })
}
