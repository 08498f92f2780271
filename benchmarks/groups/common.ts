// The parts that the benchmarks of groups share.

import { formatCount } from '../../dist/base/display.js'
import type { LocalCluster } from '../../dist/cli/local/local-cluster.js'
import { type Client, createClient } from '../../dist/client/node.js'
import { withReadyCluster } from '../cluster.js'
import type { WaitLimits } from '../until.js'

export const TOPIC = 'work'
export const GROUP = 'workers'
const WAIT_MS = 180_000

export interface Stage {
  readonly cluster: LocalCluster
  readonly client: Client
  /** Makes a client with connections of its own. The stage closes it. */
  readonly connect: () => Client
}

/** The topic has no fsync, because its producer only sets the scene. The positions of groups keep theirs. */
export function withStage<T>(
  size: { readonly brokers: number; readonly replicas?: number; readonly partitions: number },
  task: (stage: Stage) => Promise<T>,
): Promise<T> {
  return withReadyCluster(size.brokers, async (cluster) => {
    const clients: Client[] = []
    const connect = (): Client => {
      clients.push(createClient({ bootstrap: cluster.bootstrap }))
      return clients.at(-1)!
    }
    const letLive = cluster.killAtExit()
    try {
      const client = connect()
      await client.admin.createTopic({
        name: TOPIC,
        replicationFactor: size.replicas,
        partitions: size.partitions,
        configs: { 'flush.messages': '1000000' },
      })
      return await task({ cluster, client, connect })
    } finally {
      await Promise.all(clients.map((client) => client.close()))
      // The data goes away, so an orderly stop would only take time.
      for (const { id } of cluster.nodes) cluster.signal(id, 'SIGKILL')
      letLive()
    }
  })
}

/** Writes as many records into each partition. */
export async function fill(
  client: Client,
  size: { readonly partitions: number; readonly records: number; readonly valueBytes: number },
): Promise<void> {
  const producer = client.producer()
  const value = new Uint8Array(size.valueBytes)
  let failure: Error | null = null
  const settled = (error: Error | null): void => {
    failure ??= error
  }
  for (let partition = 0; partition < size.partitions; partition++)
    for (let i = 0; i < size.records; i++)
      while (!producer.enqueue({ topic: TOPIC, partition, value }, settled)) await producer.writable()
  await producer.close()
  if (failure !== null) throw new Error('the topic was not filled', { cause: failure })
}

export const GROUP_WAIT: WaitLimits = { timeoutMs: WAIT_MS, pollMs: 100 }

/** A monotonic clock that all processes of a machine share. */
export function machineMs(): number {
  return Number(process.hrtime.bigint()) / 1e6
}

export function againstGoal(
  figure: number,
  unit: string,
  goal: { readonly atMost: number } | { readonly atLeast: number },
): string {
  const [limit, isMet] =
    'atMost' in goal ? [goal.atMost, figure <= goal.atMost] : [goal.atLeast, figure >= goal.atLeast]
  return `${figure < 10 ? Number(figure.toFixed(1)) : formatCount(figure)} ${unit} (goal ${formatCount(limit)}: ${isMet ? 'met' : 'missed'})`
}
