// The latency of a modest producer: alone, beside a flood at its quota, and beside the same flood without one. The first two take
// turns, so that a drift of the machine meets them alike.
import { fork } from 'node:child_process'
import { once } from 'node:events'
import { setTimeout as sleep } from 'node:timers/promises'
import { Latencies } from '../../dist/cli/bench/bench-stats.js'
import type { Client } from '../../dist/client/client.js'
import { createClient } from '../../dist/client/node.js'
import type { BenchmarkOptions } from '../benchmark.js'
import { median, withReadyCluster } from '../cluster.js'

const QUOTA_BYTES_PER_SECOND = 1_000_000
const PAUSE_MS = 2

interface Stage {
  readonly client: Client
  readonly bootstrap: string
  readonly turnMs: number
}

interface Turn {
  readonly p99Ms: number
  readonly floodBytesPerSecond: number
}

export function benchmarkQuotas({
  small,
  print,
}: BenchmarkOptions): Promise<Readonly<Record<string, unknown>>> {
  const replicationFactor = small ? 1 : 3
  return withReadyCluster(replicationFactor, async ({ bootstrap }) => {
    const client = createClient({ bootstrap })
    const stage = { client, bootstrap: String(bootstrap), turnMs: small ? 100 : 5_000 }
    const create = (name: string): Promise<unknown> =>
      client.admin.createTopic({ name, partitions: replicationFactor, replicationFactor })
    try {
      await Promise.all([create('modest'), create('flood')])
      await p99Ms(stage)
      const alone: number[] = []
      const limited: Turn[] = []
      await client.admin.quotas.set({ clientId: 'flooder' }, { producer_byte_rate: QUOTA_BYTES_PER_SECOND })
      for (let round = 0; round < (small ? 1 : 5); round++) {
        alone.push(await p99Ms(stage))
        limited.push(await besideFlood(stage))
      }
      await client.admin.quotas.set({ clientId: 'flooder' }, { producer_byte_rate: null })
      const result = {
        aloneP99Ms: median(alone),
        besideQuotaP99Ms: median(limited.map((turn) => turn.p99Ms)),
        besideFloodP99Ms: (await besideFlood({ ...stage, turnMs: stage.turnMs / 2 })).p99Ms,
        partOfQuota:
          median(limited.map((turn) => turn.floodBytesPerSecond)) /
          replicationFactor /
          QUOTA_BYTES_PER_SECOND,
      }
      const changePercent = Math.round(100 * (result.besideQuotaP99Ms / result.aloneP99Ms - 1))
      print(
        `quotas: p99 ${result.aloneP99Ms} ms alone, ${result.besideQuotaP99Ms} ms (${changePercent} %) beside a flood that gets ` +
          `${Math.round(100 * result.partOfQuota)} % of its quota of 1 MB/s at each broker, ${result.besideFloodP99Ms} ms without that quota`,
      )
      return { ...result, changePercent }
    } finally {
      await client.close()
    }
  })
}

async function p99Ms({ client, turnMs }: Stage): Promise<number> {
  const producer = client.producer()
  const latencies = new Latencies()
  const value = new Uint8Array(100)
  const endMs = performance.now() + turnMs
  do {
    const startMs = performance.now()
    await producer.send({ topic: 'modest', value })
    latencies.add(performance.now() - startMs)
    await sleep(PAUSE_MS)
  } while (performance.now() < endMs)
  await producer.close()
  return latencies.summary()!.p99Ms
}

async function besideFlood(stage: Stage): Promise<Turn> {
  const child = fork(new URL('./flooder.js', import.meta.url), [stage.bootstrap])
  const exited = once(child, 'exit')
  const ended = new AbortController()
  child.on('exit', () => ended.abort('the flooder has ended'))
  const told = async (): Promise<number> => (await once(child, 'message', { signal: ended.signal }))[0]
  const bytes = (): Promise<number> => {
    child.send('bytes')
    return told()
  }
  try {
    await told()
    // The flood first uses up the budget that it has saved.
    await sleep(stage.turnMs / 3)
    const before = await bytes()
    return {
      p99Ms: await p99Ms(stage),
      floodBytesPerSecond: (1_000 * ((await bytes()) - before)) / stage.turnMs,
    }
  } finally {
    child.kill()
    await exited
  }
}
