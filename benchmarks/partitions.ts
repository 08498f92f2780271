// Measures the cost of 10,000 idle partitions with replication factor 3 on three broker processes: each broker's CPU and memory,
// a client's metadata load time, and the failover time of 1,000 partitions whose leader is killed.
import { setTimeout as delay } from 'node:timers/promises'
import { createClient } from '../dist/client/node.js'
import type { BenchmarkOptions } from './benchmark.js'
import { median, withReadyCluster } from './cluster.js'
import { processCpuSeconds } from './cpu-time.js'
import { residentMebibytes } from './resident-memory.js'

const BROKERS = 3
const READY_MS = 60_000
/** Creating a log takes several fsyncs, and there are 30,000 logs. */
const IN_SYNC_TIMEOUT_MS = 1_200_000
const SETTLE_MS = 10_000
const IDLE_MS = 20_000
const METADATA_ROUNDS = 7
/** The interval between leadership checks. Each covers thousands of partitions and adds load to the brokers. */
const POLL_MS = 50
const PARTITIONS_PER_CREATE = 1_000

type Client = ReturnType<typeof createClient>
type Cluster = Parameters<Parameters<typeof withReadyCluster<void>>[1]>[0]

interface BrokerCost {
  readonly broker: number
  /** Percent of one core. */
  readonly cpuPercent: number
  readonly residentMebibytes: number
}

async function idleCosts(cluster: Cluster, idleMs: number): Promise<readonly BrokerCost[]> {
  const pids = cluster.nodes.map(({ id }) => cluster.node(id).process!.pid)
  const before = pids.map(processCpuSeconds)
  const startMs = performance.now()
  await delay(idleMs)
  const seconds = (performance.now() - startMs) / 1_000
  return pids.map((pid, i) => ({
    broker: cluster.nodes[i]!.id,
    cpuPercent: Math.round(((processCpuSeconds(pid) - before[i]!) / seconds) * 1_000) / 10,
    residentMebibytes: Math.round(residentMebibytes(pid)),
  }))
}

/** Creates one topic at a time, because brokers respond slowly while creating thousands of logs. */
async function createTopicsInSync(client: Client, name: string, partitions: number): Promise<void> {
  for (let left = partitions; left > 0; left -= PARTITIONS_PER_CREATE) {
    const topic = `${name}-${partitions - left}`
    await createTopic(client, topic, Math.min(left, PARTITIONS_PER_CREATE))
    await waitUntilInSync(client, [topic])
  }
}

async function createTopic(client: Client, name: string, partitions: number): Promise<void> {
  try {
    await client.admin.createTopic({ name, partitions, replicationFactor: BROKERS, timeoutMs: READY_MS })
  } catch (error) {
    // A retry fails this way if the first attempt timed out but succeeded.
    if (!hasCode(error, 'TOPIC_ALREADY_EXISTS')) throw error
  }
}

function hasCode(error: unknown, code: string): boolean {
  return error instanceof Error && 'code' in error && error.code === code
}

async function waitUntilInSync(client: Client, topics: readonly string[]): Promise<void> {
  const deadlineMs = performance.now() + IN_SYNC_TIMEOUT_MS
  for (const topic of topics) {
    while (!(await isInSync(client, topic))) {
      if (performance.now() > deadlineMs)
        throw new Error(`${topic} is not whole after ${IN_SYNC_TIMEOUT_MS} ms`)
      await delay(500)
    }
  }
}

async function isInSync(client: Client, topic: string): Promise<boolean> {
  const { partitions } = await describe(client, topic)
  // A new partition starts with a full ISR. Its logs are known to exist only once the followers have fetched.
  return partitions.every(
    ({ isr, leader, replicaStates }) =>
      isr.length === BROKERS &&
      leader !== null &&
      replicaStates.filter(({ lagRecords }) => lagRecords !== null).length === BROKERS,
  )
}

async function describe(client: Client, topic: string): ReturnType<Client['admin']['describeTopic']> {
  for (;;) {
    try {
      return await client.admin.describeTopic(topic, { timeoutMs: READY_MS })
    } catch (error) {
      // The broker's metadata may lag while it creates thousands of logs.
      if (!hasCode(error, 'UNKNOWN_TOPIC_OR_PARTITION')) throw error
    }
  }
}

/** The time a new client takes to load the metadata of all topics. */
async function metadataMs(cluster: Cluster): Promise<number> {
  const client = createClient({ bootstrap: cluster.bootstrap })
  try {
    // Connect before timing: that cost does not depend on the partition count.
    await client.admin.describeCluster()
    const startMs = performance.now()
    await client.admin.listTopics()
    return performance.now() - startMs
  } finally {
    await client.close()
  }
}

/** Kills a broker and measures the time until a client sees a new leader for every partition that it led. */
async function measureFailover(
  cluster: Cluster,
  size: { readonly partitions: number },
): Promise<{ readonly led: number; readonly ms: number }> {
  const client = createClient({ bootstrap: cluster.bootstrap })
  try {
    const topic = 'led-by-one'
    await createTopic(client, topic, size.partitions * BROKERS)
    await waitUntilInSync(client, [topic])
    const { controllerId } = await client.admin.describeCluster()
    const victim = cluster.nodes.find(({ id }) => id !== controllerId)!.id
    const before = await describe(client, topic)
    const led = before.partitions.filter(({ leader }) => leader === victim).length
    cluster.signal(victim, 'SIGKILL')
    const startMs = performance.now()
    for (;;) {
      // Use metadata only: `describeTopic` would request the offsets of all partitions on every poll.
      const listed = await client.admin.listTopics({ timeoutMs: READY_MS })
      const partitions = listed.find(({ name }) => name === topic)?.partitions ?? []
      if (partitions.length > 0 && partitions.every(({ leader }) => leader !== null && leader !== victim))
        break
      if (performance.now() - startMs > IN_SYNC_TIMEOUT_MS)
        throw new Error(`${topic} is not led again after ${IN_SYNC_TIMEOUT_MS} ms`)
      await delay(POLL_MS)
    }
    return { led, ms: Math.round(performance.now() - startMs) }
  } finally {
    await client.close()
  }
}

async function idlePartitions(options: BenchmarkOptions): Promise<Readonly<Record<string, unknown>>> {
  const count = options.small ? 100 : Number(process.env['BENCH_PARTITIONS'] ?? 10_000)
  return withReadyCluster(BROKERS, async (cluster) => {
    const [empty] = [await idleCosts(cluster, options.small ? 500 : IDLE_MS)]
    const client = createClient({ bootstrap: cluster.bootstrap })
    const startMs = performance.now()
    try {
      await createTopicsInSync(client, 'idle', count)
    } finally {
      await client.close()
    }
    const wholeSeconds = Math.round((performance.now() - startMs) / 100) / 10
    await delay(options.small ? 0 : SETTLE_MS)
    const costs = await idleCosts(cluster, options.small ? 500 : IDLE_MS)
    const rounds: number[] = []
    for (let i = 0; i < (options.small ? 1 : METADATA_ROUNDS); i++) rounds.push(await metadataMs(cluster))
    const loadMs = Math.round(median(rounds))
    const shown = (each: readonly BrokerCost[]): string =>
      each.map(({ cpuPercent, residentMebibytes: rss }) => `${cpuPercent} % and ${rss} MiB`).join(', ')
    options.print(
      `partitions: ${count} idle ones made and in sync in ${wholeSeconds} s; then each broker takes ${shown(costs)} ` +
        `(targets: below 10 % of a core, 400 MiB; without partitions ${shown(empty!)}); metadata in ${loadMs} ms (target 200)`,
    )
    return {
      count,
      wholeSeconds,
      empty,
      idle: costs,
      metadataMs: loadMs,
      metadataMaxMs: Math.round(Math.max(...rounds)),
    }
  })
}

async function killedLeader(options: BenchmarkOptions): Promise<Readonly<Record<string, unknown>>> {
  return withReadyCluster(BROKERS, async (cluster) => {
    const { led, ms } = await measureFailover(cluster, { partitions: options.small ? 10 : 1_000 })
    options.print(
      `partitions: ${led} led by one broker are led again ${ms} ms after it was killed (target 2,000)`,
    )
    return { led, ms }
  })
}

export async function benchmarkPartitions(
  options: BenchmarkOptions,
): Promise<Readonly<Record<string, unknown>>> {
  return { ...(await idlePartitions(options)), killed: await killedLeader(options) }
}
