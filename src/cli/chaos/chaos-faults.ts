import { type ChaosCluster, sleep } from './chaos-cluster.ts'
import { type ChaosFaultName, describeFault, type Fault, type ScheduledFault } from './chaos-schedule.ts'

export interface FaultsOptions {
  readonly cluster: ChaosCluster
  readonly schedule: readonly ScheduledFault[]
  readonly signal: AbortSignal
  readonly onFault: (text: string) => void
}

/** Injects the scheduled faults and returns their count by kind. After an abort the caller must heal those still active. */
export async function injectFaults(options: FaultsOptions): Promise<ReadonlyMap<ChaosFaultName, number>> {
  const { schedule, signal, onFault } = options
  const injected = new Map<ChaosFaultName, number>()
  const startMs = performance.now()
  const running: Promise<void>[] = []
  for (const { atMs, fault } of schedule) {
    await sleep(startMs + atMs - performance.now(), signal)
    if (signal.aborted) break
    onFault(describeFault(fault))
    injected.set(fault.kind, (injected.get(fault.kind) ?? 0) + 1)
    running.push(inject(fault, options))
  }
  await Promise.all(running)
  return injected
}

async function inject(fault: Fault, options: FaultsOptions): Promise<void> {
  const { cluster, signal } = options
  const { network } = cluster
  switch (fault.kind) {
    case 'kill':
      await cluster.kill(fault.node)
      return restartNodesAfterDelay([fault.node], fault.downMs, options)
    case 'kill-all':
      await cluster.killAll()
      return restartNodesAfterDelay(
        cluster.nodes.map(({ id }) => id),
        fault.downMs,
        options,
      )
    case 'restart':
      await cluster.stop(fault.node)
      return restartNodesAfterDelay([fault.node], fault.downMs, options)
    case 'pause':
      cluster.pause(fault.node)
      await sleep(fault.pausedMs, signal)
      return cluster.resume(fault.node)
    case 'pause-kill':
      for (const id of fault.paused) cluster.pause(id)
      await sleep(fault.killAfterMs, signal)
      await inject({ kind: 'kill', node: fault.killed, downMs: fault.downMs }, options)
      await sleep(fault.resumeAfterMs, signal)
      for (const id of fault.paused) cluster.resume(id)
      return
    case 'partition': {
      const end = network.applyFault({ cut: fault.cut })
      await sleep(fault.durationMs, signal)
      return end()
    }
    case 'reset': {
      const end = network.applyFault({ refuse: fault.refusedMs > 0 ? fault.directions : [] })
      network.reset(fault.directions, fault.afterBytes)
      await sleep(fault.refusedMs, signal)
      return end()
    }
    case 'slow': {
      const { between, delayMs, bytesPerSecond } = fault
      const end = network.applyFault({ slow: { between, delayMs, bytesPerSecond } })
      await sleep(fault.durationMs, signal)
      return end()
    }
  }
}

async function restartNodesAfterDelay(
  nodes: readonly number[],
  afterMs: number,
  { cluster, signal }: FaultsOptions,
): Promise<void> {
  await sleep(afterMs, signal)
  if (!signal.aborted) for (const id of nodes) cluster.start(id)
}
