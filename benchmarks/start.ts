// Measures a broker's cold start (from process spawn until /readyz returns 200) and its idle memory.
import { setTimeout as delay } from 'node:timers/promises'
import type { BenchmarkOptions } from './benchmark.js'
import { median, withCluster } from './cluster.js'
import { residentMebibytes } from './resident-memory.js'

const ROUNDS = 7
const IDLE_MS = 3_000

export async function benchmarkStart(options: BenchmarkOptions): Promise<Readonly<Record<string, unknown>>> {
  const starts: number[] = []
  const idle: number[] = []
  for (let round = 0; round < (options.small ? 1 : ROUNDS); round++) {
    await withCluster(1, async (cluster) => {
      const startMs = performance.now()
      cluster.start(1)
      await cluster.whenReady(30_000)
      starts.push(performance.now() - startMs)
      await delay(options.small ? 0 : IDLE_MS)
      idle.push(residentMebibytes(cluster.node(1).process!.pid))
    })
  }
  const startMs = Math.round(median(starts))
  const idleMebibytes = Math.round(median(idle))
  options.print(
    `start: one broker serves ${startMs} ms after its process was started (target below 500), idle RSS ${idleMebibytes} MiB (target below 90)`,
  )
  return { startMs, startMaxMs: Math.round(Math.max(...starts)), idleMebibytes, rounds: starts.length }
}
