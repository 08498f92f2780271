// A cluster in which each broker stands for one small machine.
import { setTimeout as delay } from 'node:timers/promises'
import { LocalCluster } from '../../dist/cli/local/local-cluster.js'
import { freePorts } from '../../dist/cli/local/ports.js'
import { type Client, createClient } from '../../dist/client/node.js'
import { loopCpuSeconds, processCpuSeconds } from '../cpu-time.js'
import { type Processes, READY_MS } from '../peers/processes.js'
import type { Turn } from '../report/rows.js'
import { CpuLimit } from './cpu-limit.js'

/** Nine brokers then leave more than half of two cores to the client. */
export const CORE_SHARE = 0.1
/** The brokers are spread over this many racks, as over the zones of a cloud. */
const RACKS = 3
/** V8 discards code while a broker is idle or when its load changes. So each turn begins without limits, for this share of its length. */
const LEAD_IN_SHARE = 0.2
/** The time in which queues and batches adapt to the limit, before a turn counts. */
const SETTLE_SHARE = 0.1

/** A load runs until the signal aborts. It calls `count` for the operations that have finished. */
export type Load = (
  signal: AbortSignal,
  count: (operations: number) => void,
  isWarmUp: boolean,
) => Promise<void>

export class SmallMachines {
  readonly client: Client
  readonly size: number
  readonly #pids: readonly number[]
  readonly #limits: readonly CpuLimit[]

  private constructor(cluster: LocalCluster, limits: readonly CpuLimit[]) {
    this.client = createClient({ bootstrap: cluster.bootstrap })
    this.size = cluster.nodes.length
    this.#pids = cluster.nodes.map((node) => node.process!.pid)
    this.#limits = limits
  }

  static async start(processes: Processes, brokers: number): Promise<SmallMachines> {
    const cluster = LocalCluster.create({
      dataDir: processes.directory,
      brokers,
      ports: await freePorts(brokers),
    })
    const limits: CpuLimit[] = []
    for (const { id } of cluster.nodes) {
      cluster.start(id, { 'broker.rack': `zone-${(id - 1) % RACKS}`, 'broker.host': `machine-${id}` })
      const limit = CpuLimit.create(cluster.node(id).process!.pid)
      if (limit !== null) limits.push(limit)
      processes.atEnd(() => {
        limit?.remove()
        cluster.signal(id, 'SIGKILL')
      })
    }
    await cluster.whenReady(READY_MS)
    return new SmallMachines(cluster, limits)
  }

  get isLimited(): boolean {
    return this.#limits.length === this.size
  }

  /**
   * The figure is operations a second. Without limits it is an estimate: the operations in the time in which the busiest event loop would
   * use `CORE_SHARE` of a second. A warm-up has no limits, because V8 would take ten times as long to compile.
   */
  async turn(load: Load, turnMs: number, isWarmUp: boolean): Promise<Turn & { readonly note: string }> {
    const isLimited = this.isLimited && !isWarmUp
    const stop = new AbortController()
    let operations = 0
    let onCount = (): void => {}
    const count = (more: number): void => {
      operations += more
      onCount()
    }
    const running = load(stop.signal, count, isWarmUp)
    await Promise.race([running, delay(isWarmUp ? 0 : LEAD_IN_SHARE * turnMs)])
    for (const limit of this.#limits) limit.set(isLimited ? CORE_SHARE : null)
    await Promise.race([running, delay(SETTLE_SHARE * turnMs)])
    const before = { ...this.#usage(), operations }
    // Brokers without a warm-up can need longer than a short turn for their first response.
    const counted = new Promise<void>((resolve) => {
      onCount = resolve
    })
    await Promise.race([running, Promise.all([delay(turnMs), counted])])
    onCount = (): void => {}
    const after = { ...this.#usage(), operations }
    for (const limit of this.#limits) limit.set(null)
    stop.abort()
    await running

    const seconds = after.seconds - before.seconds
    const busiest = (kind: 'loops' | 'brokers'): number =>
      Math.max(...after[kind].map((used, i) => used - before[kind][i]!))
    const percent = (used: number): number => Math.round((100 * used) / seconds)
    return {
      figure: (after.operations - before.operations) / (isLimited ? seconds : busiest('loops') / CORE_SHARE),
      seconds,
      note: `the busiest broker used ${percent(busiest('brokers'))} % of a core, and the client ${percent(after.client - before.client)} %`,
    }
  }

  #usage(): { seconds: number; client: number; loops: number[]; brokers: number[] } {
    return {
      seconds: performance.now() / 1_000,
      client: processCpuSeconds(process.pid),
      loops: this.#pids.map(loopCpuSeconds),
      brokers: this.#pids.map(processCpuSeconds),
    }
  }
}
