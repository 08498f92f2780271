// A cluster of whole nodes on virtual time and a healthy network, for scenarios in which times matter.

import type { MemoryBuckets } from '../../src/io/object-storage/store/memory-store.ts'
import { createMacrotaskRunner } from '../../src/io/platform/node/node-clock.ts'
import { SimulatedNetwork } from '../../src/testing/network/simulated-network.ts'
import { RandomStreams } from '../../src/testing/process/random-choices.ts'
import { SimulatedCluster } from '../../src/testing/simulation/simulated-cluster.ts'
import { SimulationKernel } from '../../src/testing/simulation/simulation-kernel.ts'

export class VirtualCluster {
  readonly kernel: SimulationKernel
  readonly network: SimulatedNetwork
  readonly cluster: SimulatedCluster
  /** Why nodes ended by themselves. */
  readonly failures: string[] = []
  readonly logged: string[] = []
  /** The names of all events that nodes logged. */
  readonly events: string[] = []

  constructor(options: {
    readonly seed: number
    readonly nodes: number
    /** How many of them, from the first on, are controllers as well. Default: all. */
    readonly voters?: number
    /** In how many racks they stand, in turns. Default: none has one. */
    readonly racks?: number
    /** On how many hosts they run, in turns. Default: none has one. */
    readonly hosts?: number
    readonly settings?: Readonly<Record<string, string | number>>
    /** As of SimulatedNetworkOptions. */
    readonly backsOff?: boolean
    /** The object stores of another cluster, which must have another seed to get another cluster id. */
    readonly buckets?: MemoryBuckets
    readonly onTrace?: (line: string) => void
  }) {
    const streams = new RandomStreams(options.seed)
    this.kernel = new SimulationKernel({
      random: streams.stream('order'),
      runInOneLoopTurn: createMacrotaskRunner(),
    })
    const { backsOff = false } = options
    this.network = new SimulatedNetwork({ random: streams.stream('network'), backsOff })
    this.cluster = new SimulatedCluster({
      kernel: this.kernel,
      streams,
      network: this.network,
      nodes: options.nodes,
      voters: options.voters ?? options.nodes,
      racks: options.racks ?? null,
      hosts: options.hosts ?? null,
      settings: options.settings ?? {},
      buckets: options.buckets,
      diskSpeed: { syncMs: 1, otherMs: 0.1 },
      onTrace: options.onTrace ?? (() => {}),
      onDiskFault: () => {},
      onFailure: ({ node, reason, error }) => this.failures.push(`node ${node}: ${reason}: ${String(error)}`),
      onLoggedError: (node, text) => this.logged.push(`node ${node}: ${text}`),
      onLogEvent: (event) => this.events.push(event),
    })
  }

  /** Lets virtual time go on until the condition holds. @returns how many milliseconds that took. */
  async until(condition: () => boolean, limitMs = 30_000): Promise<number> {
    const startMs = this.kernel.nowMs
    const end = await this.kernel.run({ untilMs: startMs + limitMs, afterEvent: condition })
    // An idle cluster may have no event within a short limit.
    if (end !== 'condition' && !condition()) throw new Error(`not within ${limitMs} ms of virtual time`)
    return this.kernel.nowMs - startMs
  }

  /** Lets time go on until the work is done. @throws what the work throws */
  async done<T>(work: Promise<T>, limitMs?: number): Promise<T> {
    let isDone = false
    const settle = (): void => {
      isDone = true
    }
    work.then(settle, settle)
    await this.until(() => isDone, limitMs)
    return await work
  }

  async pass(ms: number): Promise<void> {
    await this.kernel.run({ untilMs: this.kernel.nowMs + ms })
  }

  async untilAllReady(): Promise<number> {
    return this.until(() => this.cluster.nodes.every((node) => node.isReady))
  }
}
