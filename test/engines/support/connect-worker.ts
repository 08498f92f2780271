// One worker of Kafka Connect in distributed mode, and its REST API.
import type { Vltava } from './clusters.ts'
import { startJava } from './java.ts'
import type { Testbed } from './testbed.ts'

export interface ConnectWorker {
  /** Creates a connector. */
  add(name: string, config: Readonly<Record<string, string | number>>): Promise<void>
  taskStates(name: string): Promise<readonly string[]>
  stop(): Promise<void>
}

/** A later worker continues with the connectors and offsets that an earlier one stored in the cluster. */
export async function startWorker(
  bed: Testbed,
  vltava: Vltava,
  properties: Readonly<Record<string, string>> = {},
): Promise<ConnectWorker> {
  const url = `http://127.0.0.1:${await bed.port()}`
  const config = bed.properties('connect', {
    'bootstrap.servers': vltava.kafkaBootstrap,
    'group.id': 'connect',
    listeners: url,
    'rest.advertised.host.name': '127.0.0.1',
    'key.converter': 'org.apache.kafka.connect.storage.StringConverter',
    'value.converter': 'org.apache.kafka.connect.storage.StringConverter',
    'config.storage.topic': 'connect-configs',
    'offset.storage.topic': 'connect-offsets',
    'status.storage.topic': 'connect-status',
    ...properties,
    // These only shorten the test.
    'plugin.discovery': 'service_load',
    'offset.flush.interval.ms': 1_000,
    'scheduled.rebalance.max.delay.ms': 0,
  })
  const worker = await startJava(bed, 'connect', 'connect', [
    'org.apache.kafka.connect.cli.ConnectDistributed',
    config,
  ])
  const call = async (path: string, init?: RequestInit): Promise<unknown> => {
    const response = await fetch(url + path, init)
    if (!response.ok) throw new Error(`${path}: ${await response.text()}`)
    return response.json()
  }
  await bed.until('the worker is healthy', () => call('/health'))
  return {
    // The REST API refuses changes during a rebalance, and PUT is idempotent.
    add: (name, connector) =>
      bed.until(`the worker accepts the connector ${name}`, () =>
        call(`/connectors/${name}/config`, {
          method: 'PUT',
          headers: { 'content-type': 'application/json' },
          body: JSON.stringify(connector),
        }),
      ),
    async taskStates(name) {
      const { tasks } = (await call(`/connectors/${name}/status`)) as { tasks: { state: string }[] }
      return tasks.map(({ state }) => state)
    },
    stop: () => worker.stop(),
  }
}
