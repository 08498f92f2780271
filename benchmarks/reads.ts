// Measures follower reads on three broker processes and one partition: the leader's share of the work as readers spread over
// replicas, read latency with and without a consistency token, and the cost of a receipt's getters.
import type { LocalNode } from '../dist/cli/local/cluster-directory.js'
import { type Client, createClient } from '../dist/client/node.js'
import type { BenchmarkOptions } from './benchmark.js'
import { median, withReadyCluster } from './cluster.js'
import { processCpuSeconds } from './cpu-time.js'

const TOPIC_PARTITION = { topic: 'bench', partition: 0 } as const
const RECORD = { ...TOPIC_PARTITION, value: new Uint8Array(100).fill(120) } as const
/** Divides evenly among one, two and three replicas. */
const READERS = 6
const PAGE_RECORDS = 20
/** Followers replicate these writes, so they use some CPU time even without readers. */
const READS_FOR_EACH_WRITE = 100
const SENDS_IN_FLIGHT = 2_000
const BYTES_OUT = /^kafka_server_brokertopicmetrics_bytesout_total\{.*topic="bench".*\} (\S+)$/m

type Results = Readonly<Record<string, number>>

interface Bench extends BenchmarkOptions {
  readonly client: Client
  /** The leader is first. */
  readonly nodes: readonly LocalNode[]
}

interface BrokerUsage {
  readonly seconds: number
  readonly bytes: number
}

export function benchmarkReads(options: BenchmarkOptions): Promise<Readonly<Record<string, unknown>>> {
  return withReadyCluster(3, async (cluster) => {
    const client = createClient({ bootstrap: cluster.bootstrap })
    try {
      await client.admin.createTopic({ name: TOPIC_PARTITION.topic, partitions: 1, replicationFactor: 3 })
      const { leader } = (await client.admin.describeTopic(TOPIC_PARTITION.topic)).partitions[0]!
      const nodes = cluster.nodes.toSorted((a, b) => Number(b.id === leader) - Number(a.id === leader))
      const bench: Bench = { ...options, client, nodes }
      // Warm up the read path in all three brokers.
      await readPages(bench, nodes.length)
      const shares: Results[] = []
      for (const replicas of [1, 2, 3]) shares.push(await measureShare(bench, replicas))
      return { shares, latency: await measureLatency(bench), receipts: await measureReceipts(bench) }
    } finally {
      await client.close()
    }
  })
}

/** Each reader writes a page of records in its own session, then reads it repeatedly from its replica. @returns the read count */
async function readPages({ client, nodes, small }: Bench, replicas: number): Promise<number> {
  const writes = small ? 1 : 20
  const readers = Array.from({ length: READERS }, async (_, reader) => {
    const session = client.session()
    const readFrom = nodes[reader % replicas]!.id
    for (let write = 0; write < writes; write++) {
      const [first] = await Promise.all(Array.from({ length: PAGE_RECORDS }, () => session.send(RECORD)))
      for (let read = 0; read < READS_FOR_EACH_WRITE; read++) {
        const { records } = await session.read({
          ...TOPIC_PARTITION,
          from: first!.offset,
          limit: PAGE_RECORDS,
          readFrom,
        })
        if (records.length !== PAGE_RECORDS)
          throw new Error(`broker ${readFrom} gave ${records.length} of ${PAGE_RECORDS} records`)
      }
    }
  })
  await Promise.all(readers)
  return READERS * writes * READS_FOR_EACH_WRITE
}

async function brokerUsage(node: LocalNode): Promise<BrokerUsage> {
  const metrics = await (await fetch(`http://127.0.0.1:${node.port}/metrics`)).text()
  const bytes = BYTES_OUT.exec(metrics)?.[1]
  if (bytes === undefined) throw new Error(`broker ${node.id} has counted no bytes for readers`)
  return { seconds: processCpuSeconds(node.process!.pid), bytes: Number(bytes) }
}

async function measureShare(bench: Bench, replicas: number): Promise<Results> {
  const before = await Promise.all(bench.nodes.map(brokerUsage))
  const reads = await readPages(bench, replicas)
  const after = await Promise.all(bench.nodes.map(brokerUsage))
  const leaderPercent = (kind: keyof BrokerUsage): number => {
    const spent = after.map((work, i) => work[kind] - before[i]![kind])
    return Math.round((100 * spent[0]!) / spent.reduce((sum, part) => sum + part))
  }
  const [processorPercent, bytesPercent] = [leaderPercent('seconds'), leaderPercent('bytes')]
  bench.print(
    `reads: with readers on ${replicas} of 3 replicas the leader takes ${processorPercent} % of the brokers' processor time and serves ${bytesPercent} % of the bytes`,
  )
  return { replicas, reads, processorPercent, bytesPercent }
}

/** Interleaves the kinds of reads, so that other load on the machine affects them equally. */
async function measureLatency({ client, nodes, small, print }: Bench): Promise<Results> {
  const producer = client.producer()
  const times: Record<'fresh' | 'token' | 'plain', number[]> = { fresh: [], token: [], plain: [] }
  for (let round = 0; round < (small ? 10 : 500); round++) {
    const { offset, token } = await producer.send(RECORD)
    const read = { ...TOPIC_PARTITION, from: offset, limit: 1, readFrom: nodes[1]!.id }
    // The brokers are still busy with the write during the second read, so alternate the order of the last two.
    const later = round % 2 === 0 ? (['token', 'plain'] as const) : (['plain', 'token'] as const)
    for (const kind of ['fresh', ...later] as const) {
      const startMs = performance.now()
      const { records } = await client.read(kind === 'plain' ? read : { ...read, after: token })
      times[kind].push(performance.now() - startMs)
      if (records[0]?.offset !== offset) throw new Error(`the follower did not give offset ${offset}`)
    }
  }
  await producer.close()
  const [plainMs, tokenMs, freshMs] = [
    roundedMedian(times.plain),
    roundedMedian(times.token),
    roundedMedian(times.fresh),
  ]
  print(
    `reads: one record from a follower takes ${plainMs} ms, with a token ${tokenMs} ms, and right after its acknowledgement ${freshMs} ms (medians)`,
  )
  return { plainMs, tokenMs, freshMs }
}

async function measureReceipts({ client, small, print }: Bench): Promise<Results> {
  const producer = client.producer()
  const records = SENDS_IN_FLIGHT * (small ? 1 : 40)
  // `topic` is a plain field: the baseline for a receipt whose getters are never called.
  const times: Record<'topic' | 'token' | 'replicas', number[]> = { topic: [], token: [], replicas: [] }
  for (let round = 0; round < (small ? 1 : 7); round++) {
    for (const field of ['topic', 'token', 'replicas'] as const) {
      const start = process.cpuUsage()
      for (let sent = 0; sent < records; sent += SENDS_IN_FLIGHT) {
        const receipts = await Promise.all(
          Array.from({ length: SENDS_IN_FLIGHT }, () => producer.send(RECORD)),
        )
        if (receipts.some((receipt) => receipt[field].length === 0))
          throw new Error(`a receipt has no ${field}`)
      }
      const { user, system } = process.cpuUsage(start)
      times[field].push((user + system) / records)
    }
  }
  await producer.close()
  const [unreadUs, tokenUs, replicasUs] = [
    roundedMedian(times.topic),
    roundedMedian(times.token),
    roundedMedian(times.replicas),
  ]
  print(
    `reads: send() takes ${unreadUs} µs of the client's processor time, with receipt.token ${tokenUs} µs, with receipt.replicas ${replicasUs} µs (medians)`,
  )
  return { unreadUs, tokenUs, replicasUs }
}

function roundedMedian(values: readonly number[]): number {
  return Number(median(values).toFixed(2))
}
