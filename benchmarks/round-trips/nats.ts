// NATS at its best: the client's server leads the stream and the consumer, so no message is forwarded.
import { addresses, loadPackage } from '../peers/clients/driver.js'
import { retrying } from '../peers/clients/nats.js'
import type { Driver, Operation, Session, SessionOptions } from './driver.js'

interface Connection {
  readonly info: { readonly server_name: string }
  request(subject: string, data: string, options: object): Promise<{ json(): ApiResponse }>
  close(): Promise<void>
}

interface ApiResponse {
  readonly error?: { readonly description: string }
  readonly cluster?: { readonly leader?: string }
}

interface Library {
  jetstream(connection: Connection): {
    publish(subject: string, value: string, options?: object): Promise<unknown>
    readonly consumers: {
      get(
        stream: string,
        name: string,
      ): Promise<{ consume(options: object): Promise<{ close(): Promise<unknown> }> }>
    }
  }
}

const CONSUMERS: Partial<Record<Operation, object>> = {
  group: { ack_policy: 'none' },
  queue: { ack_policy: 'explicit' },
  'ordered-key': { ack_policy: 'explicit', max_ack_pending: 1 },
}

export function natsDriver(ports: readonly number[]): Driver {
  return {
    title: 'NATS JetStream',
    lacks: ['transaction'],
    open: (options) => open(addresses(ports)[0]!, options),
  }
}

async function open(servers: string, { operation, name, onHandled }: SessionOptions): Promise<Session> {
  const transport = await loadPackage<{ connect(options: object): Promise<Connection> }>(
    '@nats-io/transport-node',
  )
  const library = await loadPackage<Library>('@nats-io/jetstream')
  const connection = await transport.connect({ servers })
  const stream = library.jetstream(connection)
  await createNearby(connection, 'STREAM', name, {
    name,
    subjects: [`${name}.*`],
    storage: 'file',
    num_replicas: 3,
  })
  const config = CONSUMERS[operation]
  if (config)
    await createNearby(connection, 'CONSUMER', `${name}.${name}`, {
      stream_name: name,
      config: { durable_name: name, ...config },
    })
  const callback = (message: { string(): string; ack(): void }): void => {
    onHandled(Number(message.string()))
    if (operation !== 'group') message.ack()
  }
  const reader = config && (await (await stream.consumers.get(name, name)).consume({ callback }))
  const closing: Promise<void>[] = []
  return {
    async write(id) {
      const [subject, value] = [`${name}.k${id}`, String(id)]
      if (operation === 'append')
        return stream.publish(subject, value, { expect: { lastSubjectSequence: 0 } })
      if (operation !== 'first-send') return stream.publish(subject, value)
      const fresh = await transport.connect({ servers })
      return library
        .jetstream(fresh)
        .publish(subject, value)
        .finally(() => closing.push(fresh.close()))
    },
    async close() {
      await reader?.close()
      await Promise.all([...closing, connection.close()])
    },
  }
}

async function createNearby(
  connection: Connection,
  kind: 'STREAM' | 'CONSUMER',
  name: string,
  config: object,
): Promise<void> {
  const call = async (verb: string, body?: object): Promise<ApiResponse> => {
    const subject = `$JS.API.${kind}.${verb}.${name}`
    const response = (
      await connection.request(subject, body ? JSON.stringify(body) : '', { timeout: 2_000 })
    ).json()
    if (response.error !== undefined) throw new Error(`NATS: ${subject}: ${response.error.description}`)
    return response
  }
  const preferred = connection.info.server_name
  await retrying(() => call('CREATE', config))
  await retrying(async () => {
    if ((await call('INFO')).cluster?.leader === preferred) return
    await call('LEADER.STEPDOWN', { placement: { preferred } })
    throw new Error(`NATS: ${preferred} did not become the leader of ${name}`)
  })
}
