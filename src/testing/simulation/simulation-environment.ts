// Wires up one simulation, which runs a whole cluster in memory and is determined by its seed. The *kernel* runs all events on virtual
// time, the *trace* records them, and the *nemesis* injects faults into the network and the nodes. Shared by `simulate` and `npm run sim`.

import { createMacrotaskRunner } from '../../io/platform/node/node-clock.ts'
import { createNodeCpu } from '../../io/platform/node/node-cpu.ts'
import { createNodeDigest } from '../../io/platform/node/node-crypto.ts'
import type { NodeId } from '../../model/ids.ts'
import { SimulatedNetwork } from '../network/simulated-network.ts'
import type { RandomStreams } from '../process/random-choices.ts'
import { ClusterTime } from '../time/cluster-time.ts'
import { type FaultHooks, type FaultInjectionConfig, Nemesis } from './nemesis.ts'
import { SimulatedClock } from './simulated-clock.ts'
import { SimulatedCluster, type SimulatedClusterOptions } from './simulated-cluster.ts'
import type { DiskSpeed } from './simulated-disk.ts'
import { SimulationKernel, type SimulationKernelOptions } from './simulation-kernel.ts'
import { Trace } from './trace.ts'

/** For this long after a disk fault, the node may log errors and crash without failing the simulation. */
const DISK_FAULT_GRACE_MS = 60_000
const NON_IO_TRACE_LINES_KEPT = 12
const DISK_TRACE_LINE_PATTERN = /^\S+ disk #/

export interface EnvironmentConfig extends FaultInjectionConfig {
  readonly nodes: number
  /** The number of nodes that are also controllers, starting with node 1. */
  readonly voters: number
  /** The number of racks, less than the number of nodes. Default: nodes have no rack. */
  readonly racks?: number
  /** The number of hosts: at least that of the racks, and less than that of the nodes. Default: nodes have no host. */
  readonly hosts?: number
  readonly disk: DiskSpeed
}

interface SimulationEnvironmentOptions
  extends Pick<SimulationKernelOptions, 'onTurn' | 'onStray'>,
    Pick<
      SimulatedClusterOptions,
      | 'settings'
      | 'auth'
      | 'buckets'
      | 'fileRules'
      | 'onFailure'
      | 'onDiskFault'
      | 'onLoggedError'
      | 'onLogEvent'
    > {
  readonly streams: RandomStreams
  readonly config: EnvironmentConfig
  readonly faultHooks: FaultHooks
  /** Enables `advanceTime`, unless the fault `clock` gives each node a time of its own. */
  readonly canSkipTime?: boolean
  readonly onTraceLine: ((line: string) => void) | undefined
}

export class SimulationEnvironment {
  readonly config: EnvironmentConfig
  readonly randomStreams: RandomStreams
  readonly kernel: SimulationKernel
  readonly time: ClusterTime | undefined
  readonly trace: Trace
  readonly network: SimulatedNetwork
  readonly cluster: SimulatedCluster
  readonly nemesis: Nemesis
  /** Oldest first; excludes network and disk operations. */
  readonly recentNonIoTraceLines: string[] = []
  readonly #lastDiskFaultMs = new Map<NodeId, number>()

  constructor({
    streams,
    config,
    faultHooks,
    canSkipTime = false,
    onTraceLine,
    onTurn,
    onStray,
    ...clusterOptions
  }: SimulationEnvironmentOptions) {
    const onTrace = (text: string): void => this.log(text)
    const cpu = createNodeCpu()
    const kernel = new SimulationKernel({
      random: streams.stream('order'),
      runInOneLoopTurn: createMacrotaskRunner(),
      onTurn,
      onStray,
    })
    const network = new SimulatedNetwork({
      random: streams.stream('network'),
      onEvent: (event) => this.trace.add(event),
      crc32c: (bytes) => cpu.crc32c(bytes),
      link: { latency: config.latency, bytesPerMs: config.bytesPerMs },
      backsOff: config.faults.includes('blackout'),
    })
    const shared = { kernel, network, onTrace }
    this.config = config
    this.randomStreams = streams
    this.kernel = kernel
    this.network = network
    const hasOneClock = !config.faults.includes('clock')
    this.time = canSkipTime && hasOneClock ? new ClusterTime(new SimulatedClock({ kernel })) : undefined
    this.trace = new Trace(createNodeDigest(), () => kernel.nowMs, onTraceLine)
    this.cluster = new SimulatedCluster({
      ...clusterOptions,
      ...shared,
      streams,
      time: this.time,
      nodes: config.nodes,
      voters: config.voters,
      racks: config.racks ?? null,
      hosts: config.hosts ?? null,
      diskSpeed: config.disk,
      onDiskFault: (node, name) => {
        if (name !== 'short-write') this.#lastDiskFaultMs.set(node, kernel.nowMs)
        clusterOptions.onDiskFault?.(node, name)
      },
    })
    this.nemesis = new Nemesis({
      ...faultHooks,
      ...shared,
      config,
      cluster: this.cluster,
      random: streams.stream('nemesis'),
    })
  }

  log(text: string): void {
    const line = this.trace.add(text)
    if (DISK_TRACE_LINE_PATTERN.test(text)) return
    this.recentNonIoTraceLines.push(line)
    if (this.recentNonIoTraceLines.length > NON_IO_TRACE_LINES_KEPT) this.recentNonIoTraceLines.shift()
  }

  hasRecentDiskFault(node: NodeId): boolean {
    return (
      this.kernel.nowMs - (this.#lastDiskFaultMs.get(node) ?? Number.NEGATIVE_INFINITY) < DISK_FAULT_GRACE_MS
    )
  }
}
