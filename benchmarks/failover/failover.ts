// Measures producer unavailability during failover: the longest gap between two acknowledgements on a partition. Three broker
// processes, default configs, acks=all, one record in flight. Scenarios: SIGKILL of the leader (as the active controller or not),
// SIGSTOP of the leader, a rolling restart, and a planned leadership transfer. half-broken.ts has the nodes that go on running.
import { setTimeout as delay } from 'node:timers/promises'
import { createClient } from '../../dist/client/node.js'
import type { BenchmarkOptions } from '../benchmark.js'
import { median, withReadyCluster } from '../cluster.js'

type Client = ReturnType<typeof createClient>
type Cluster = Parameters<Parameters<typeof withReadyCluster<void>>[1]>[0]

const BROKERS = 3
const READY_MS = 60_000
const STEADY_MS = 300
const RECOVERY_TIMEOUT_MS = 30_000
const MOVES = 50
/** The first leadership transfers run on cold (not yet JIT-compiled) code, and are reported separately. */
const COLD_MOVES = 2

interface SendStats {
  acknowledged: number
  failed: number
  longestGapMs: number
}

/** Sends records to a partition one at a time until stopped. */
class SerialProducer {
  readonly stats: SendStats = { acknowledged: 0, failed: 0, longestGapMs: 0 }
  readonly #done: Promise<void>
  #isStopped = false

  constructor(client: Client, target: { readonly topic: string; readonly partition: number }) {
    this.#done = this.#run(client, target)
  }

  async stop(): Promise<SendStats> {
    this.#isStopped = true
    await this.#done
    return this.stats
  }

  async #run(client: Client, target: { readonly topic: string; readonly partition: number }): Promise<void> {
    const { topic, partition } = target
    const producer = client.producer()
    // The first send includes the metadata lookup and connection setup, so it is not measured.
    let lastMs: number | null = null
    while (!this.#isStopped) {
      try {
        await producer.send({ topic, partition, value: 'x'.repeat(100) })
        this.stats.acknowledged++
      } catch {
        this.stats.failed++
      }
      const nowMs = performance.now()
      if (lastMs !== null) this.stats.longestGapMs = Math.max(this.stats.longestGapMs, nowMs - lastMs)
      lastMs = nowMs
    }
  }
}

interface Victim {
  readonly broker: number
  readonly topic: string
  readonly partition: number
}

/** Creates a topic with leaders on all brokers, and picks the broker to signal and a partition that it leads. */
async function chooseVictim(client: Client, round: string, isController: boolean): Promise<Victim> {
  const topic = `failover-${round}`
  await client.admin.createTopic({ name: topic, partitions: BROKERS, replicationFactor: BROKERS })
  const { controllerId } = await client.admin.describeCluster()
  const { partitions } = await client.admin.describeTopic(topic)
  const led = partitions.find(({ leader }) => leader !== null && (leader === controllerId) === isController)
  if (led === undefined) throw new Error(`no broker to harm leads a partition of ${topic}`)
  return { broker: led.leader!, topic, partition: led.partition }
}

async function waitForFullIsr(client: Client, topic: string): Promise<void> {
  const deadlineMs = performance.now() + READY_MS
  for (;;) {
    const { partitions } = await client.admin.describeTopic(topic)
    if (partitions.every(({ isr, leader }) => isr.length === BROKERS && leader !== null)) return
    if (performance.now() > deadlineMs) throw new Error(`${topic} is not whole again after ${READY_MS} ms`)
    await delay(20)
  }
}

/** Injects one fault under load, measures the longest gap, and restores the cluster. */
async function round(
  cluster: Cluster,
  fault: { readonly name: string; readonly isController: boolean; readonly harm: 'SIGKILL' | 'SIGSTOP' },
): Promise<SendStats> {
  const client = createClient({ bootstrap: cluster.bootstrap })
  try {
    const victim = await chooseVictim(client, fault.name, fault.isController)
    await waitForFullIsr(client, victim.topic)
    const streamer = new SerialProducer(client, victim)
    await delay(STEADY_MS)
    cluster.signal(victim.broker, fault.harm)
    const before = streamer.stats.acknowledged
    const deadlineMs = performance.now() + RECOVERY_TIMEOUT_MS
    while (streamer.stats.acknowledged < before + 20 && performance.now() < deadlineMs) await delay(10)
    const stream = await streamer.stop()
    if (fault.harm === 'SIGSTOP') cluster.signal(victim.broker, 'SIGCONT')
    await restartBroker(cluster, victim.broker)
    await waitForFullIsr(client, victim.topic)
    await client.admin.deleteTopic(victim.topic)
    return stream
  } finally {
    await client.close()
  }
}

/** Restarts the broker if needed. A broker that was paused with SIGSTOP may exit after it resumes. */
async function restartBroker(cluster: Cluster, broker: number): Promise<void> {
  await delay(100)
  cluster.start(broker)
  await cluster.whenReady(READY_MS)
}

async function rounds(
  options: BenchmarkOptions,
  series: {
    readonly what: string
    readonly count: number
    readonly isController: boolean
    readonly harm: 'SIGKILL' | 'SIGSTOP'
  },
): Promise<Readonly<Record<string, number>>> {
  const { what, harm, isController } = series
  const streams: SendStats[] = []
  await withReadyCluster(BROKERS, async (cluster) => {
    for (let i = 0; i < (options.small ? 1 : series.count); i++) {
      const name = `${harm === 'SIGKILL' ? 'k' : 's'}${isController ? 'c' : 'b'}${i}`
      streams.push(await round(cluster, { name, isController, harm }))
    }
  })
  return summary(options, what, streams)
}

/** Prints and returns the statistics of several rounds of one scenario. */
function summary(
  options: BenchmarkOptions,
  what: string,
  streams: readonly SendStats[],
): Readonly<Record<string, number>> {
  const gaps = streams.map(({ longestGapMs }) => longestGapMs)
  const failed = streams.reduce((sum, stream) => sum + stream.failed, 0)
  const result = {
    medianMs: Math.round(median(gaps)),
    minMs: Math.round(Math.min(...gaps)),
    maxMs: Math.round(Math.max(...gaps)),
    failed,
    rounds: gaps.length,
  }
  options.print(
    `failover, ${what}: longest gap between acknowledged records ${result.medianMs} ms (median of ${result.rounds}), ` +
      `from ${result.minMs} to ${result.maxMs} ms; ${failed} sends failed`,
  )
  return result
}

/** Gracefully restarts each broker in turn, under load on all partitions. */
async function rollingRestart(options: BenchmarkOptions): Promise<Readonly<Record<string, number>>> {
  return withReadyCluster(BROKERS, async (cluster) => {
    const client = createClient({ bootstrap: cluster.bootstrap })
    try {
      const topic = 'rolling'
      await client.admin.createTopic({ name: topic, partitions: BROKERS, replicationFactor: BROKERS })
      await waitForFullIsr(client, topic)
      const streamers = Array.from(
        { length: BROKERS },
        (_, partition) => new SerialProducer(client, { topic, partition }),
      )
      await delay(STEADY_MS)
      for (const { id } of cluster.nodes) {
        cluster.signal(id, 'SIGTERM')
        if (!(await cluster.whenStopped(id, READY_MS))) throw new Error(`broker ${id} did not stop`)
        cluster.start(id)
        await cluster.whenReady(READY_MS)
        await waitForFullIsr(client, topic)
      }
      const streams = await Promise.all(streamers.map((streamer) => streamer.stop()))
      const failed = streams.reduce((sum, stream) => sum + stream.failed, 0)
      const acknowledged = streams.reduce((sum, stream) => sum + stream.acknowledged, 0)
      const maxMs = Math.round(Math.max(...streams.map(({ longestGapMs }) => longestGapMs)))
      options.print(
        `failover, rolling restart of ${BROKERS} brokers: ${failed} of ${acknowledged + failed} sends failed, longest gap ${maxMs} ms`,
      )
      return { failed, acknowledged, maxMs }
    } finally {
      await client.close()
    }
  })
}

/** Repeatedly transfers a partition's leadership to another replica, under load. */
async function plannedMoves(
  options: BenchmarkOptions,
): Promise<Readonly<Record<string, Readonly<Record<string, number>>>>> {
  return withReadyCluster(BROKERS, async (cluster) => {
    const client = createClient({ bootstrap: cluster.bootstrap })
    try {
      const topic = 'moves'
      await client.admin.createTopic({ name: topic, partitions: 1, replicationFactor: BROKERS })
      await waitForFullIsr(client, topic)
      const moves = async (count: number): Promise<readonly SendStats[]> => {
        const streams: SendStats[] = []
        for (let i = 0; i < count; i++) streams.push(await moveUnderLoad(client, topic))
        return streams
      }
      const cold = await moves(COLD_MOVES)
      const warm = await moves(options.small ? 3 : MOVES)
      return {
        plannedMoveCold: summary(options, 'the first planned moves of a cluster', cold),
        plannedMove: summary(options, 'planned move of a leader', warm),
      }
    } finally {
      await client.close()
    }
  })
}

async function moveUnderLoad(client: Client, topic: string): Promise<SendStats> {
  const [partition] = (await client.admin.describeTopic(topic)).partitions
  const replica = partition!.isr.find((id) => id !== partition!.leader)!
  const streamer = new SerialProducer(client, { topic, partition: 0 })
  await delay(STEADY_MS)
  const [elected] = await client.admin.electLeaders({
    topic,
    partitions: [0],
    election: { kind: 'replica', replica },
  })
  if (elected!.error !== null) throw elected!.error
  await delay(STEADY_MS)
  const stream = await streamer.stop()
  await waitForFullIsr(client, topic)
  return stream
}

export async function benchmarkFailover(
  options: BenchmarkOptions,
): Promise<Readonly<Record<string, unknown>>> {
  const kill = { harm: 'SIGKILL', isController: false } as const
  return {
    killLeader: await rounds(options, { ...kill, what: 'kill -9 of a leader', count: 50 }),
    killLeaderAndController: await rounds(options, {
      ...kill,
      isController: true,
      what: 'kill -9 of a leader that is the active controller',
      count: 20,
    }),
    // Windows has no signal that pauses a process.
    stopLeader:
      process.platform === 'win32'
        ? null
        : await rounds(options, {
            harm: 'SIGSTOP',
            isController: false,
            what: 'SIGSTOP of a leader (session 3,000 ms)',
            count: 5,
          }),
    ...(await plannedMoves(options)),
    rollingRestart: await rollingRestart(options),
  }
}
