// The two clusters that Kafka's clients are pointed at, and their topics.

import { randomUUID } from 'node:crypto'
import { setTimeout as delay } from 'node:timers/promises'
import kafkajs, { type Kafka, type Producer } from 'kafkajs'
import { kafkaAddressOf } from '../../dist/cli/local/cluster-directory.js'
import { LocalCluster } from '../../dist/cli/local/local-cluster.js'
import { freePorts } from '../../dist/cli/local/ports.js'
import { chooseKafkaPorts } from '../../dist/cli/local/up-options.js'
import { addresses } from '../peers/clients/driver.js'
import { type Processes, READY_MS } from '../peers/processes.js'
import { startKafka } from '../peers/servers/kafka.js'

const PARTITIONS = 6
const FIRST_WRITE_TRIES = 50

export interface System {
  readonly name: 'vltava' | 'kafka'
  readonly version: string
  /** host:port of each broker. */
  readonly brokers: readonly string[]
  readonly pids: () => readonly number[]
}

export interface Vltava extends System {
  /** For Vltava's own client. */
  readonly bootstrap: LocalCluster['bootstrap']
  /** Starts the brokers that were killed. */
  revive(): Promise<void>
}

export async function startVltava(processes: Processes): Promise<Vltava> {
  const cluster = LocalCluster.create({ dataDir: processes.directory, brokers: 3, ports: await freePorts(3) })
  await chooseKafkaPorts(cluster, 0)
  for (const { id } of cluster.nodes) processes.atEnd(() => cluster.signal(id, 'SIGKILL'))
  const revive = (): Promise<void> => {
    for (const { id } of cluster.nodes) cluster.start(id, { 'group.initial.rebalance.delay.ms': '0' })
    return cluster.whenReady(READY_MS)
  }
  await revive()
  return {
    name: 'vltava',
    version: `Node ${process.versions.node}`,
    brokers: cluster.nodes.map((node) => kafkaAddressOf(node)!),
    pids: () => cluster.nodes.map((node) => node.process!.pid),
    bootstrap: cluster.bootstrap,
    revive,
  }
}

export async function startApacheKafka(
  processes: Processes,
  extraConfig: readonly string[] = [],
): Promise<System> {
  // The session has Kafka's default, because it decides the time of a failover.
  const config = ['broker.session.timeout.ms=9000', ...extraConfig]
  const {
    ports,
    pids,
    version = '',
  } = await startKafka({ processes, fsync: true, mayDownload: true }, config)
  return { name: 'kafka', version, brokers: addresses(ports), pids: () => pids }
}

export function kafkajsOf({ brokers }: System): Kafka {
  return new kafkajs.Kafka({ brokers: [...brokers], logLevel: kafkajs.logLevel.NOTHING })
}

/** One record for each partition, with acks=all. */
export async function writeEverywhere(producer: Producer, topic: string): Promise<void> {
  const messages = Array.from({ length: PARTITIONS }, (_, partition) => ({
    partition,
    value: Buffer.alloc(100),
  }))
  await producer.send({ topic, messages })
}

/** Resolves to the name of a new topic, once all its replicas work. */
export async function createTopic(system: System, fsync: boolean): Promise<string> {
  const topic = randomUUID()
  const configEntries = [{ name: 'flush.messages', value: String(fsync ? 1 : Number.MAX_SAFE_INTEGER) }]
  const admin = kafkajsOf(system).admin()
  const producer = kafkajsOf(system).producer({ allowAutoTopicCreation: false })
  try {
    await Promise.all([admin.connect(), producer.connect()])
    // The wait of kafkajs fails at a broker that does not know the topic yet.
    await admin.createTopics({
      topics: [{ topic, numPartitions: PARTITIONS, replicationFactor: 3, configEntries }],
      waitForLeaders: false,
      timeout: 20_000,
    })
    for (let tries = 1; ; tries++) {
      try {
        await writeEverywhere(producer, topic)
        return topic
      } catch (error) {
        if (tries === FIRST_WRITE_TRIES) throw error
        await delay(100)
      }
    }
  } finally {
    await Promise.all([admin.disconnect(), producer.disconnect()])
  }
}

export async function deleteTopic(system: System, topic: string): Promise<void> {
  const admin = kafkajsOf(system).admin()
  await admin.connect()
  await admin.deleteTopics({ topics: [topic], timeout: 20_000 }).finally(() => void admin.disconnect())
}
