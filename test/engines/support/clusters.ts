// The clusters that engines connect to: Vltava's broker processes, and Apache Kafka as the source or target of a copy.
import { randomBytes } from 'node:crypto'
import { join } from 'node:path'
import { LocalCluster } from '../../../src/cli/local/local-cluster.ts'
import { freePorts } from '../../../src/cli/local/ports.ts'
import type { Client } from '../../../src/client/client.ts'
import { createClient } from '../../../src/client/node.ts'
import { runJava, startJava } from './java.ts'
import type { Testbed } from './testbed.ts'

const READY_MS = 180_000

export interface Vltava {
  /** Kafka's `bootstrap.servers`. */
  readonly kafkaBootstrap: string
  /** The native addresses, for `vltava -b`. */
  readonly bootstrap: string
  readonly client: Client
  /** Kills a broker with SIGKILL and starts it again. */
  readonly crashBroker: (id: number) => Promise<void>
}

export async function startVltava(
  bed: Testbed,
  { brokers = 3, settings = {} }: { brokers?: number; settings?: Readonly<Record<string, string>> } = {},
): Promise<Vltava> {
  const [ports, kafkaPorts] = [await freePorts(brokers), await freePorts(brokers)]
  const cluster = LocalCluster.create({ dataDir: join(bed.directory, `vltava-${ports[0]}`), brokers, ports })
  bed.atEnd(() => cluster.stop(0))
  const startStoppedBrokers = async (): Promise<void> => {
    for (const { id } of cluster.nodes)
      cluster.start(id, {
        'offsets.topic.num.partitions': '3',
        // Starting JVMs can keep a broker off the CPU for seconds.
        'broker.session.timeout.ms': '9000',
        ...settings,
        'kafka.listener.port': String(kafkaPorts[id - 1]),
      })
    await cluster.whenReady(READY_MS)
  }
  await startStoppedBrokers()
  const client = createClient({ bootstrap: cluster.bootstrap })
  bed.atEnd(() => client.close({ timeoutMs: 0 }))
  return {
    kafkaBootstrap: kafkaPorts.map((port) => `127.0.0.1:${port}`).join(','),
    bootstrap: cluster.bootstrap,
    client,
    async crashBroker(id) {
      cluster.signal(id, 'SIGKILL')
      await cluster.whenStopped(id, READY_MS)
      await startStoppedBrokers()
    },
  }
}

export interface KafkaOptions {
  /** Added to server.properties. */
  readonly properties?: Readonly<Record<string, string | number | boolean>>
  /** Listeners beside the plain one, such as `SASL_SSL://127.0.0.1:19093`. Their names must be security protocols. */
  readonly listeners?: readonly string[]
  /** Added to `kafka-storage format`, such as `--add-scram`. */
  readonly formatArgs?: readonly string[]
}

/** Starts one node of Apache Kafka, and returns the address of its plain listener once it serves requests. */
export async function startKafka(
  bed: Testbed,
  options: KafkaOptions = {},
): Promise<{ kafkaBootstrap: string }> {
  const [address, controller] = (await freePorts(2)).map((port) => `127.0.0.1:${port}`) as [string, string]
  const listeners = [`PLAINTEXT://${address}`, ...(options.listeners ?? [])].join(',')
  const config = bed.properties('kafka', {
    'node.id': 1,
    'process.roles': 'broker,controller',
    'controller.quorum.voters': `1@${controller}`,
    'controller.listener.names': 'CONTROLLER',
    listeners: `${listeners},CONTROLLER://${controller}`,
    'advertised.listeners': listeners,
    'listener.security.protocol.map':
      'CONTROLLER:PLAINTEXT,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT,SASL_SSL:SASL_SSL',
    'log.dirs': join(bed.directory, 'kafka-data'),
    // The default of 128 MiB is a quarter of the heap.
    'log.cleaner.dedupe.buffer.size': 4 * 1024 ** 2,
    'group.initial.rebalance.delay.ms': 0,
    'offsets.topic.num.partitions': 1,
    'offsets.topic.replication.factor': 1,
    'transaction.state.log.num.partitions': 1,
    'transaction.state.log.replication.factor': 1,
    'transaction.state.log.min.isr': 1,
    ...options.properties,
  })
  const clusterId = `--cluster-id=${randomBytes(16).toString('base64url')}`
  const format = ['kafka.tools.StorageTool', 'format', clusterId, '--config', config]
  await runJava(bed, 'kafka-storage', 'kafka', [...format, ...(options.formatArgs ?? [])])
  const logStart = '-Dorg.slf4j.simpleLogger.log.kafka.server.KafkaRaftServer=info'
  const kafka = await startJava(bed, 'kafka', 'kafka', [logStart, 'kafka.Kafka', config])
  await bed.until('Kafka has started', () => kafka.log().includes('Kafka Server started'))
  return { kafkaBootstrap: address }
}
