// The mixed workload. Each activity repeats at its own pace, so the load is the same on every machine that keeps up.
import { setTimeout as delay } from 'node:timers/promises'
import type { LocalCluster } from '../../dist/cli/local/local-cluster.js'
import { type Client, createClient } from '../../dist/client/node.js'
import { readAsKafkaClient } from './kafka-reader.js'
import type { Ledger } from './ledger.js'

const EVENTS = 'events'
const FILES = 'files'
const STATE = 'state'
const FILES_PARTITIONS = 12
const LARGE_RECORD_BYTES = 1_000_000
const STATE_KEYS = 100_000

export interface Workload {
  readonly eventPartitions: number
  /** Records of 1 MB that are sent at once, each by its own client. */
  readonly largeBurst: number
  /** Of each protocol. */
  readonly backlogReaders: number
  readonly backlogBytes: number
  readonly tailingConsumers: number
  readonly idleConnections: number
}

export interface Stage {
  readonly cluster: LocalCluster
  readonly client: Client
  readonly ledger: Ledger
  readonly workload: Workload
}

export interface Activity {
  readonly name: string
  readonly intervalMs: number
  readonly step: (round: number) => Promise<unknown>
}

/** The topics have no fsync, because the disk is not what is measured. */
export async function createTopics(stage: Stage): Promise<void> {
  const { client, workload } = stage
  const configs = { 'flush.messages': '1000000' }
  await client.admin.createTopic({ name: EVENTS, partitions: workload.eventPartitions, configs })
  await client.admin.createTopic({ name: FILES, partitions: FILES_PARTITIONS, configs })
  const compacted = { ...configs, 'cleanup.policy': 'compact', 'segment.bytes': '2000000' }
  await client.admin.createTopic({ name: STATE, partitions: 1, configs: compacted })
  // Each broker leads a part of the backlog, and a Kafka reader reads from one broker.
  const backlogBytes = workload.backlogBytes * stage.cluster.nodes.length
  for (let bytes = 0; bytes < backlogBytes; bytes += FILES_PARTITIONS * LARGE_RECORD_BYTES)
    await sendLarge(stage, FILES_PARTITIONS)
}

export function activitiesOf(stage: Stage): readonly Activity[] {
  const { client, ledger, workload } = stage
  const steady = client.producer()
  const sendToAll = (producer = steady): Promise<unknown> =>
    times(workload.eventPartitions, (partition) =>
      ledger.send(producer, { topic: EVENTS, partition, valueBytes: 20 }),
    )
  const runJob = async (own: Client): Promise<unknown> => sendToAll(own.producer())
  const updateKeys = (round: number): Promise<unknown> =>
    times(1_000, (i) => {
      const key = `customer-${(round * 1_000 + i) % STATE_KEYS}`
      return ledger.send(steady, { topic: STATE, partition: 0, key, valueBytes: 50 })
    })
  return [
    { name: 'rounds of single-record batches', intervalMs: 500, step: () => sendToAll() },
    { name: 'short-lived producers', intervalMs: 250, step: () => withClient(stage, runJob) },
    {
      name: 'bursts of large records',
      intervalMs: 20_000,
      step: () => sendLarge(stage, workload.largeBurst),
    },
    { name: 'rounds of keyed records', intervalMs: 1_000, step: updateKeys },
    { name: 'waves of backlog readers', intervalMs: 45_000, step: () => readBacklog(stage) },
    { name: 'short-lived groups', intervalMs: 1_500, step: (round) => runGroup(stage, `job-${round}`) },
  ]
}

/** Starts the clients that stay. @returns closes them, and rejects if a consumer has failed */
export async function startResidentClients(stage: Stage): Promise<() => Promise<void>> {
  const { cluster, workload } = stage
  const clients: Client[] = []
  const connect = (): Client => {
    clients.push(createClient({ bootstrap: cluster.nodes[0]!.url }))
    return clients.at(-1)!
  }
  for (let i = 0; i < workload.idleConnections; i++) await connect().admin.listTopics()
  const tailing = times(workload.tailingConsumers, async (i) => {
    const consumer = connect().consumer({ group: `service-${i % 2}`, topics: [EVENTS] })
    for await (const batch of consumer.batches()) void batch
  })
  tailing.catch(() => {})
  return async () => {
    await Promise.all(clients.map((client) => client.close()))
    await tailing
  }
}

/** Repeats the step until the deadline. A step that is late is not made up for. @returns the number of steps */
export async function repeat({ intervalMs, step }: Activity, endMs: number): Promise<number> {
  for (let round = 0; ; round++) {
    const nextMs = performance.now() + intervalMs
    await step(round)
    if (Math.max(nextMs, performance.now()) >= endMs) return round + 1
    await delay(Math.max(0, nextMs - performance.now()))
  }
}

function sendLarge(stage: Stage, records: number): Promise<unknown> {
  return times(records, (i) => {
    const write = { topic: FILES, partition: i % FILES_PARTITIONS, valueBytes: LARGE_RECORD_BYTES }
    return withClient(stage, (client) => stage.ledger.send(client.producer(), write))
  })
}

async function readBacklog(stage: Stage): Promise<unknown> {
  const { cluster, client, workload } = stage
  const { partitions } = await client.admin.describeTopic(FILES)
  const readNatively = async (own: Client): Promise<void> => {
    let bytes = 0
    for await (const { value } of own.consumer({ topic: FILES, from: 'beginning' })) {
      bytes += value!.length
      if (bytes >= workload.backlogBytes) return
    }
  }
  return times(workload.backlogReaders, (i) => {
    const { leader } = partitions[i % partitions.length]!
    const kafka = readAsKafkaClient({
      port: cluster.node(leader!).kafkaPort!,
      topic: FILES,
      partitions: partitions.filter((each) => each.leader === leader).map(({ partition }) => partition),
      totalBytes: workload.backlogBytes,
    })
    return Promise.all([kafka, withClient(stage, readNatively)])
  })
}

/** The group commits an offset for each partition and is never deleted, as after a run of a command-line consumer. */
function runGroup(stage: Stage, group: string): Promise<void> {
  return withClient(stage, (client) => client.consumer({ group, topics: [EVENTS] }).ready())
}

async function withClient<T>({ cluster }: Stage, task: (client: Client) => Promise<T>): Promise<T> {
  // Each short-lived group starts at the end on purpose, and would warn of it.
  const client = createClient({ bootstrap: cluster.bootstrap, log: null })
  try {
    return await task(client)
  } finally {
    await client.close()
  }
}

function times(count: number, task: (index: number) => Promise<unknown>): Promise<unknown> {
  return Promise.all(Array.from({ length: count }, (_, i) => task(i)))
}
