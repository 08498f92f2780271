// Brokers that behave as in a container with a memory limit, on any system and without privileges. Nothing enforces the limit:
// each broker is told it, and the benchmark watches the peak of its resident memory.
import { readFileSync } from 'node:fs'
import type { LocalNode } from '../../dist/cli/local/cluster-directory.js'
import type { LocalCluster } from '../../dist/cli/local/local-cluster.js'
import { freePorts } from '../../dist/cli/local/ports.js'
import { READY_MS, withCluster } from '../cluster.js'

export const MIB = 2 ** 20
export const LIMIT_BYTES = 256 * MIB

/** The heap sizes are those that V8 derives from this limit in Node 20 (Heap::HeapSizeFromPhysicalMemory). */
const NODE_OPTIONS = [
  '--max-old-space-size=256',
  '--max-semi-space-size=1',
  `--import=data:text/javascript,process.constrainedMemory=()=>${LIMIT_BYTES}`,
].join(' ')

export function withLimitedCluster<T>(
  brokers: number,
  task: (cluster: LocalCluster) => Promise<T>,
): Promise<T> {
  return withCluster(brokers, async (cluster) => {
    const cancelKill = cluster.killAtExit()
    try {
      await startLimited(cluster)
      return await task(cluster)
    } finally {
      // The data goes away, so an orderly stop would only take time.
      for (const { id } of cluster.nodes) cluster.signal(id, 'SIGKILL')
      cancelKill()
    }
  })
}

/** The limit applies to the brokers that `start` spawns. */
export function withMemoryLimit(start: () => void): void {
  const inherited = process.env['NODE_OPTIONS'] ?? ''
  process.env['NODE_OPTIONS'] = `${inherited} ${NODE_OPTIONS}`
  start()
  process.env['NODE_OPTIONS'] = inherited
}

async function startLimited(cluster: LocalCluster): Promise<void> {
  const kafkaPorts = await freePorts(cluster.nodes.length)
  for (const [i, node] of cluster.nodes.entries()) {
    node.kafkaPort = kafkaPorts[i]!
    withMemoryLimit(() => cluster.start(node.id, { 'log.cleaner.backoff.ms': '1000' }))
  }
  await cluster.whenReady(READY_MS)
}

export interface MemorySample {
  /** Linux records the peak since the start of the process. Elsewhere this is the present value. */
  readonly peakBytes: number
  readonly usedBytes: ReadonlyMap<string, number>
  readonly limitBytes: ReadonlyMap<string, number>
}

/** Scrapes /metrics, which is part of the workload too. */
export async function sampleMemory(node: LocalNode): Promise<MemorySample> {
  // A connection that is kept could time out at the broker just when it is used again.
  const response = await fetch(`http://127.0.0.1:${node.port}/metrics`, { headers: { connection: 'close' } })
  const metrics = await response.text()
  const byBudget = (kind: string): ReadonlyMap<string, number> => {
    const lines = metrics.matchAll(
      new RegExp(`^vltava_memory_${kind}_bytes\\{budget="(\\w+)"\\} (\\S+)`, 'gm'),
    )
    return new Map(Array.from(lines, ([, budget, bytes]) => [budget!, Number(bytes)]))
  }
  const peakBytes =
    process.platform === 'linux'
      ? 1024 * Number(/VmHWM:\s+(\d+) kB/.exec(readFileSync(`/proc/${node.process!.pid}/status`, 'utf8'))![1])
      : Number(/^process_resident_memory_bytes (\S+)/m.exec(metrics)![1])
  return { peakBytes, usedBytes: byBudget('used'), limitBytes: byBudget('limit') }
}

/** The warnings in the logs of all brokers, by event. They explain a run in which clients were refused or disconnected. */
export function countWarnings({ nodes }: LocalCluster): ReadonlyMap<string, number> {
  const counts = new Map<string, number>()
  for (const { logFile } of nodes) {
    for (const [, event] of readFileSync(logFile, 'utf8').matchAll(
      /"level":"(?:warn|error)".*"event":"([\w-]+)"/g,
    ))
      counts.set(event!, (counts.get(event!) ?? 0) + 1)
  }
  return counts
}
