import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { freePorts } from '../../../dist/cli/local/ports.js'
import { kafkaClassPath } from '../downloads.js'
import { type CommandLine, Missing, outputOf, versionOf } from '../processes.js'
import type { Credentials } from './credentials.js'
import { linkedListeners } from './listeners.js'
import { RETENTION_CHECK_MS, type ServerOptions, type Servers } from './servers.js'

/** The heap and the collector that Kafka's own start scripts choose. */
const JVM_FLAGS = [
  '-Xms1G',
  '-Xmx1G',
  '-XX:+UseG1GC',
  '-XX:MaxGCPauseMillis=20',
  '-XX:InitiatingHeapOccupancyPercent=35',
  '-XX:+ExplicitGCInvokesConcurrent',
]
const CLUSTER_ID = 'dmx0YXZhLWJlbmNobWFyaw'

const CONFIG = [
  'process.roles=broker,controller',
  'controller.listener.names=CONTROLLER',
  'auto.create.topics.enable=false',
  'min.insync.replicas=2',
  // The kernel sizes the buffers, as it does for Node. Kafka's defaults are smaller than one batch.
  'socket.send.buffer.bytes=-1',
  'socket.receive.buffer.bytes=-1',
  'replica.socket.receive.buffer.bytes=-1',
  // A deleted topic leaves the disk at once, and not in the turn of another contender.
  'log.segment.delete.delay.ms=100',
  'log.initial.task.delay.ms=100',
  `log.retention.check.interval.ms=${RETENTION_CHECK_MS}`,
  // A follower that fetches a new topic too early would back off for a second.
  'replica.fetch.backoff.ms=50',
  // As in Vltava's cluster.
  'group.initial.rebalance.delay.ms=0',
  'offsets.topic.num.partitions=16',
  // Busy cores must not cause elections.
  'controller.quorum.fetch.timeout.ms=10000',
  'broker.session.timeout.ms=30000',
]

export async function javaWithKafka(mayDownload: boolean): Promise<CommandLine> {
  // The time of a compiler thread can be read only while the thread lives.
  return [
    'java',
    ...JVM_FLAGS,
    '-XX:-UseDynamicNumberOfCompilerThreads',
    '-cp',
    await kafkaClassPath(mayDownload),
  ]
}

function listenerConfig(credentials: Credentials | undefined): readonly string[] {
  const protocols = (map: string): readonly string[] => [
    'inter.broker.listener.name=BROKERS',
    `listener.security.protocol.map=CONTROLLER:PLAINTEXT,${map}`,
  ]
  if (credentials === undefined) return protocols('BROKERS:PLAINTEXT,CLIENTS:PLAINTEXT')
  return [
    ...protocols('BROKERS:SSL,CLIENTS:SASL_SSL'),
    'ssl.keystore.type=PEM',
    `ssl.keystore.location=${credentials.keyStoreFile}`,
    'ssl.truststore.type=PEM',
    `ssl.truststore.location=${credentials.caFile}`,
    'listener.name.brokers.ssl.client.auth=required',
    'sasl.enabled.mechanisms=SCRAM-SHA-256',
    'listener.name.clients.scram-sha-256.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;',
  ]
}

/** @param config lines that override those above */
export async function startKafka(
  { processes, mayDownload, links, credentials }: ServerOptions,
  config: readonly string[] = [],
): Promise<Servers> {
  const javaVersion = await versionOf('java', '17')
  const java = await javaWithKafka(mayDownload)
  const version = /kafka-clients-(4[\d.]+)\.jar/.exec(java.join(' '))?.[1]
  if (version === undefined) throw new Missing('KAFKA_HOME holds no Kafka 4; set it to an unpacked release')
  const all = await freePorts(6)
  const [bound, controllers] = [all.slice(0, 3), all.slice(3)]
  const listeners = links && (await linkedListeners(bound, links))
  const ports = listeners?.clientPorts ?? bound
  const files = bound.map((port, id) => {
    const file = join(processes.directory, `${id}.properties`)
    const addresses = listeners?.bound[id] ?? `PLAINTEXT://127.0.0.1:${port}`
    const own = [
      `node.id=${id}`,
      `log.dirs=${join(processes.directory, String(id))}`,
      `listeners=${addresses},CONTROLLER://127.0.0.1:${controllers[id]}`,
      `controller.quorum.voters=${controllers.map((other, voter) => `${voter}@127.0.0.1:${other}`).join(',')}`,
      ...(listeners
        ? [`advertised.listeners=${listeners.advertised[id]}`, ...listenerConfig(credentials)]
        : []),
    ]
    writeFileSync(file, [...own, ...CONFIG, ...config].join('\n'))
    return file
  })
  const format = ['-XX:TieredStopAtLevel=1', 'kafka.tools.StorageTool', 'format', '-t', CLUSTER_ID]
  if (credentials !== undefined)
    format.push(
      '--add-scram',
      `SCRAM-SHA-256=[name=${credentials.login.user},password=${credentials.login.password}]`,
    )
  await Promise.all(files.map((file) => outputOf([...java, ...format, '-c', file], 'install a JDK')))
  // A release logs through Log4j, which shows only errors without a level.
  for (const file of files) processes.start([...java, '-Dlog4j2.level=INFO', 'kafka.Kafka', file])
  await processes.whenLogged(/Kafka Server started/)
  return {
    ports,
    kafkaPorts: ports,
    pids: processes.pids,
    version: `Kafka ${version} on Java ${javaVersion}`,
  }
}
