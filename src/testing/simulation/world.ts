// Wires up one simulation: virtual time, trace, network, cluster and fault injection. Shared by `simulate` and `npm run sim`.
import type { NodeId } from '../../model/ids.ts'
import { createNodeCpu } from '../../platform/node/node-cpu.ts'
import { createNodeDigest } from '../../platform/node/node-crypto.ts'
import { createStepRunner } from '../../platform/node/node-fence.ts'
import { SimulatedNetwork } from '../network/simulated-network.ts'
import { type FaultHooks, type FaultPlan, Nemesis } from './nemesis.ts'
import type { RandomStreams } from './random-streams.ts'
import { SimulatedCluster, type SimulatedClusterOptions } from './simulated-cluster.ts'
import type { DiskSpeed } from './simulated-disk.ts'
import { SimulationKernel, type SimulationKernelOptions } from './simulation-kernel.ts'
import { Trace } from './trace.ts'

/** For this long after a disk fault, the node may log errors and crash without failing the simulation. */
const DISK_FAULT_GRACE_MS = 60_000
const HIGHLIGHTS_KEPT = 12
const DISK_LINE = /^\S+ disk #/

export interface WorldPlan extends FaultPlan {
  readonly nodes: number
  /** The number of nodes that are also controllers, starting with node 1. */
  readonly voters: number
  /** The number of racks, less than the number of nodes. Default: nodes have no rack. */
  readonly racks?: number
  readonly disk: DiskSpeed
}

export interface WorldOptions
  extends Pick<SimulationKernelOptions, 'onTurn' | 'onStray'>,
    Pick<
      SimulatedClusterOptions,
      'settings' | 'auth' | 'onFailure' | 'onDiskFault' | 'onLoggedError' | 'onLogEvent'
    > {
  readonly streams: RandomStreams
  readonly plan: WorldPlan
  readonly faultHooks: FaultHooks
  readonly onLine: ((line: string) => void) | undefined
}

export class World {
  readonly plan: WorldPlan
  readonly streams: RandomStreams
  readonly kernel: SimulationKernel
  readonly trace: Trace
  readonly network: SimulatedNetwork
  readonly cluster: SimulatedCluster
  readonly nemesis: Nemesis
  /** The last trace lines without network and disk operations, oldest first. */
  readonly highlights: string[] = []
  readonly #lastDiskFaultMs = new Map<NodeId, number>()

  constructor({ streams, plan, faultHooks, onLine, onTurn, onStray, ...clusterOptions }: WorldOptions) {
    const onTrace = (text: string): void => this.log(text)
    const cpu = createNodeCpu()
    const kernel = new SimulationKernel({
      random: streams.stream('order'),
      fence: createStepRunner(),
      onTurn,
      onStray,
    })
    const network = new SimulatedNetwork({
      random: streams.stream('network'),
      onEvent: (event) => this.trace.add(event),
      crc32c: (bytes) => cpu.crc32c(bytes),
      link: { latency: plan.latency, bytesPerMs: plan.bytesPerMs },
      backsOff: plan.faults.includes('blackout'),
    })
    const shared = { kernel, network, onTrace }
    this.plan = plan
    this.streams = streams
    this.kernel = kernel
    this.network = network
    this.trace = new Trace({ digest: createNodeDigest(), nowMs: () => kernel.nowMs, onLine })
    this.cluster = new SimulatedCluster({
      ...clusterOptions,
      ...shared,
      streams,
      nodes: plan.nodes,
      voters: plan.voters,
      racks: plan.racks ?? null,
      diskSpeed: plan.disk,
      onDiskFault: (node, name) => {
        if (name !== 'short-write') this.#lastDiskFaultMs.set(node, kernel.nowMs)
        clusterOptions.onDiskFault?.(node, name)
      },
    })
    this.nemesis = new Nemesis({
      ...faultHooks,
      ...shared,
      plan,
      cluster: this.cluster,
      random: streams.stream('nemesis'),
    })
  }

  log(text: string): void {
    const line = this.trace.add(text)
    if (!DISK_LINE.test(text) && this.highlights.push(line) > HIGHLIGHTS_KEPT) this.highlights.shift()
  }

  hasRecentDiskFault(node: NodeId): boolean {
    return (
      this.kernel.nowMs - (this.#lastDiskFaultMs.get(node) ?? Number.NEGATIVE_INFINITY) < DISK_FAULT_GRACE_MS
    )
  }
}
