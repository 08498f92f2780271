// The nemesis (Jepsen's term) injects faults into a simulated cluster at random times, and heals each after a random delay.
// The exceptions are the faults of clocks and of stored files, which stay. Healing a partition or a cut heals all blocked links.

import type { Random } from '../../base/random.ts'
import type { NodeId } from '../../model/ids.ts'
import type { FaultName } from '../cluster/faults.ts'
import type { Latency } from '../network/network-context.ts'
import type { SimulatedNetwork } from '../network/simulated-network.ts'
import { randomElement, randomExponential, randomIntBetween, shuffled } from '../process/random-choices.ts'
import type { SimulatedCluster } from './simulated-cluster.ts'
import { type DiskFaults, HEALTHY_DISK } from './simulated-disk.ts'
import type { SimulatedNode } from './simulated-node.ts'
import type { SimulationKernel } from './simulation-kernel.ts'

export interface FaultInjectionConfig {
  readonly faults: readonly FaultName[]
  /** Mean virtual milliseconds between two faults. */
  readonly faultEveryMs: number
  /** Mean virtual milliseconds until a fault is healed or a dead node is restarted. */
  readonly faultLastsMs: number
  /** The network latency without faults. */
  readonly latency: Latency
  /** The bandwidth of each network link without faults. */
  readonly bytesPerMs: number
}

export interface NemesisOptions extends FaultHooks {
  readonly kernel: SimulationKernel
  readonly random: Random
  readonly cluster: Pick<SimulatedCluster, 'nodes' | 'hostNames'> &
    Partial<Pick<SimulatedCluster, 'failureDomainsOf'>>
  readonly network: SimulatedNetwork
  readonly config: FaultInjectionConfig
  readonly onTrace: (line: string) => void
}

/** Callbacks for fault injection. A fault whose optional hook is missing, such as a disk wipe, is skipped. */
export interface FaultHooks {
  readonly onFault: (name: FaultName) => void
  /** Whether all committed records would survive the loss of this disk. */
  readonly mayWipe?: (id: NodeId) => boolean
  readonly onWiped?: (id: NodeId) => void
  /**
   * Whether fault injection may continue after this node's disk was wiped. With min.insync.replicas=1 it must wait until the node
   * has registered again: if all other replicas were fenced first, the last ISR member would be the one without data. With 2, the
   * ELR tracks the replicas that have the data.
   */
  readonly mayInjectAfterWipe?: (id: NodeId) => boolean
  /**
   * Flips a bit of a committed record on the node's disk; with `where: 'end'`, in one of the last batches.
   * @returns false if there is no record that another replica could repair
   */
  readonly flipBit?: (node: SimulatedNode, where: 'anywhere' | 'end') => boolean
  readonly addForeignFiles?: (node: SimulatedNode) => boolean
}

/** A network outage cuts all links for long enough that TCP's retransmission backoff grows large. */
const NETWORK_OUTAGE_MIN_MS = 3_000
const NETWORK_OUTAGE_MAX_MS = 12_000

/** Mean time from SIGTERM to a power loss during shutdown. */
const SIGTERM_TO_POWER_LOSS_MS = 100

export class Nemesis {
  readonly #options: NemesisOptions
  #isStopped = false
  #wipedNodeId: NodeId | null = null

  constructor(options: NemesisOptions) {
    this.#options = options
  }

  start(): void {
    if (this.#options.config.faults.length > 0) this.#scheduleNextFault()
  }

  get isStopped(): boolean {
    return this.#isStopped
  }

  /** Restarts a crashed node, as a supervisor would. A slow disk can report an injected error long after `stop`. */
  restartCrashedNode(node: SimulatedNode): void {
    const { kernel } = this.#options
    if (this.#isStopped) kernel.schedule(kernel.nowMs, () => node.start())
    else this.#startNodeLater(node)
  }

  /** Stops injecting faults, heals the network and disks, and resumes paused nodes. Dead nodes stay down. */
  stop(): void {
    this.#isStopped = true
    const { cluster, network } = this.#options
    network.heal()
    for (const node of cluster.nodes) {
      this.#restoreNetworkSpeed(node)
      node.disk.faults = HEALTHY_DISK
      node.resume()
    }
  }

  #scheduleNextFault(): void {
    const { kernel, random, config } = this.#options
    kernel.schedule(kernel.nowMs + config.faultEveryMs * randomExponential(random), () => {
      if (this.#isStopped) return
      if (this.#wipedNodeId === null || this.#options.mayInjectAfterWipe?.(this.#wipedNodeId) !== false)
        this.#injectAtRandomNode(randomElement(random, config.faults))
      this.#scheduleNextFault()
    })
  }

  #injectAtRandomNode(name: FaultName): void {
    const { random, cluster, onTrace, onFault } = this.#options
    const node = randomElement(random, cluster.nodes)
    onTrace(`fault ${name} ${node.name}`)
    if (this.#tryApplyFault(name, node)) onFault(name)
  }

  /** @returns false if the fault does not apply to the node in its current state */
  #tryApplyFault(name: FaultName, node: SimulatedNode): boolean {
    const { cluster } = this.#options
    switch (name) {
      case 'kill':
        return this.#withNeighbours(node, (each) => this.#kill(each))
      case 'kill-all':
        return this.#applyToAllNodes((each) => this.#kill(each))
      case 'power-loss':
        return this.#losePower(node)
      case 'power-loss-all':
        return this.#applyToAllNodes((each) => this.#losePower(each))
      case 'restart':
        return this.#withNeighbours(node, (each) => this.#restart(each))
      case 'restart-all':
        return this.#rollingRestart(cluster.nodes)
      case 'pause':
        return this.#pause(node)
      case 'pause-kill':
        return this.#pauseOthersAndKill(node)
      case 'partition':
      case 'cut':
      case 'break':
      case 'slow-link':
        return this.#injectNetworkFault(name, node)
      case 'slow-disk':
        return this.#injectDiskFault(node, {
          latencyMultiplier: randomElement(this.#options.random, [10, 100]),
        })
      case 'short-writes':
        return this.#injectDiskFault(node, { shortWritesPerMille: 200 })
      case 'failed-sync':
        return this.#injectDiskFault(node, { failedSyncsPerMille: 50 })
      case 'full-disk':
        return this.#injectDiskFault(node, { full: true })
      case 'clock':
        return this.#injectClockFault(node)
      case 'wipe':
        return this.#wipeDisk(node)
      case 'bit-flip':
        return this.#options.flipBit?.(node, 'anywhere') ?? false
      case 'dead-flip':
        return this.#corruptAndKill(node)
      case 'stop-power-loss':
        return this.#losePowerDuringShutdown(node)
      case 'blackout':
        return this.#injectNetworkOutage()
      case 'foreign-files':
        return this.#options.addForeignFiles?.(node) ?? false
    }
  }

  /** Corrupts the last fsynced records and kills the node, so that log recovery finds the corruption before the scrubber does. */
  #corruptAndKill(node: SimulatedNode): boolean {
    if (!this.#options.flipBit?.(node, 'end')) return false
    this.#kill(node)
    return true
  }

  #losePowerDuringShutdown(node: SimulatedNode): boolean {
    const { currentIncarnation } = node
    if (currentIncarnation === null || !this.#restart(node)) return false
    const { kernel, random } = this.#options
    kernel.schedule(kernel.nowMs + SIGTERM_TO_POWER_LOSS_MS * randomExponential(random), () => {
      if (!this.#isStopped && node.currentIncarnation === currentIncarnation) this.#losePower(node)
    })
    return true
  }

  #kill(node: SimulatedNode): boolean {
    if (node.currentIncarnation === null) return false
    node.kill()
    this.#startNodeLater(node)
    return true
  }

  #losePower(node: SimulatedNode): boolean {
    const wasRunning = node.currentIncarnation !== null
    node.losePower()
    if (wasRunning) this.#startNodeLater(node)
    return wasRunning
  }

  #restart(node: SimulatedNode): boolean {
    if (node.server === null) return false
    node.stop()
    this.#startNodeLater(node)
    return true
  }

  #rollingRestart(nodes: readonly SimulatedNode[]): boolean {
    for (const node of shuffled(this.#options.random, nodes))
      this.#afterFaultDuration(() => this.#restart(node))
    return true
  }

  #pause(node: SimulatedNode): boolean {
    if (node.currentIncarnation === null) return false
    node.pause()
    this.#afterFaultDuration(() => node.resume())
    return true
  }

  /** Pauses the other nodes while one is killed, so that they resume with stale state (JEP-17). */
  #pauseOthersAndKill(node: SimulatedNode): boolean {
    for (const other of this.#options.cluster.nodes) if (other !== node) this.#pause(other)
    return this.#kill(node)
  }

  /** If the nodes have hosts, the fault hits the node alone, its whole host or its whole rack. */
  #withNeighbours(node: SimulatedNode, act: (node: SimulatedNode) => boolean): boolean {
    const { cluster, random } = this.#options
    const domains = cluster.failureDomainsOf?.(node) ?? []
    if (domains.length === 0) return act(node)
    return randomElement(random, [[node], ...domains])
      .map(act)
      .includes(true)
  }

  #applyToAllNodes(act: (node: SimulatedNode) => boolean): boolean {
    return this.#options.cluster.nodes.map(act).includes(true)
  }

  /** `cut` blocks one link in one direction, and `break` resets connections. */
  #injectNetworkFault(name: 'partition' | 'cut' | 'break' | 'slow-link', node: SimulatedNode): boolean {
    const { network, random, cluster } = this.#options
    const { hostNames } = cluster
    const other = randomElement(
      random,
      hostNames.filter((host) => host !== node.name),
    )
    switch (name) {
      case 'partition':
        network.partition(this.#randomPartitionGroups(node.name, hostNames))
        this.#afterFaultDuration(() => network.heal())
        return true
      case 'cut':
        if (random.below(2) === 0) network.blockOneWay(node.name, other)
        else network.blockOneWay(other, node.name)
        this.#afterFaultDuration(() => network.heal())
        return true
      case 'break':
        if (random.below(2) === 0) return network.breakRandomChannel() !== null
        return network.breakChannels(node.name, other) > 0
      case 'slow-link':
        for (const [from, to] of [
          [node.name, other],
          [other, node.name],
        ] as const) {
          network.setLink(from, to, {
            latency: { minMs: 5, meanMs: randomIntBetween(random, 20, 400) },
            bytesPerMs: 500,
          })
        }
        this.#afterFaultDuration(() => {
          for (const each of cluster.nodes) this.#restoreNetworkSpeed(each)
        })
        return true
    }
  }

  #injectNetworkOutage(): boolean {
    const { kernel, network } = this.#options
    kernel.schedule(kernel.nowMs + startNetworkOutage(this.#options), () => {
      if (!this.#isStopped) network.heal()
    })
    return true
  }

  #randomPartitionGroups(name: string, hostNames: readonly string[]): readonly (readonly string[])[] {
    const { random } = this.#options
    if (random.below(2) === 0) return [[name], hostNames.filter((host) => host !== name)]
    const order = shuffled(random, hostNames)
    const at = randomIntBetween(random, 1, order.length - 1)
    return [order.slice(0, at), order.slice(at)]
  }

  #injectDiskFault({ disk }: SimulatedNode, faults: Partial<DiskFaults>): boolean {
    disk.faults = { ...disk.faults, ...faults }
    this.#afterFaultDuration(() => {
      const healthy = Object.keys(faults).map((name) => [name, HEALTHY_DISK[name as keyof DiskFaults]])
      disk.faults = { ...disk.faults, ...(Object.fromEntries(healthy) as Partial<DiskFaults>) }
    })
    return true
  }

  #injectClockFault(node: SimulatedNode): boolean {
    const { random } = this.#options
    node.currentIncarnation?.clock.jumpWall(randomIntBetween(random, -3_600_000, 3_600_000))
    node.clockSettings = {
      rate: 1 + randomIntBetween(random, -100, 100) / 1_000,
      wallAheadMs: randomIntBetween(random, -3_600_000, 3_600_000),
    }
    return true
  }

  #wipeDisk(node: SimulatedNode): boolean {
    if (!this.#options.mayWipe?.(node.id)) return false
    this.#wipedNodeId = node.id
    node.kill()
    node.wipeDisk()
    this.#options.onWiped?.(node.id)
    this.#startNodeLater(node)
    return true
  }

  #startNodeLater(node: SimulatedNode): void {
    this.#afterFaultDuration(() => {
      // If the node is still shutting down, try the start again later.
      if (node.currentIncarnation === null) node.start()
      else if (node.currentIncarnation.isStopping) this.#startNodeLater(node)
    })
  }

  #afterFaultDuration(act: () => void): void {
    const { kernel, random, config } = this.#options
    kernel.schedule(kernel.nowMs + faultDurationMs(random, config), () => {
      if (!this.#isStopped) act()
    })
  }

  #restoreNetworkSpeed(node: SimulatedNode): void {
    const { network, config, cluster } = this.#options
    const { latency, bytesPerMs } = config
    for (const host of cluster.hostNames) {
      if (host === node.name) continue
      network.setLink(node.name, host, { latency, bytesPerMs })
      network.setLink(host, node.name, { latency, bytesPerMs })
    }
  }
}

export function faultDurationMs(random: Random, config: FaultInjectionConfig): number {
  return random.below(5) === 0 ? 0 : config.faultLastsMs * randomExponential(random)
}

/** Cuts every link. Returns the virtual milliseconds until the caller must heal them. */
export function startNetworkOutage({
  network,
  cluster,
  random,
}: Pick<NemesisOptions, 'network' | 'cluster' | 'random'>): number {
  network.partition(cluster.hostNames.map((name) => [name]))
  return randomIntBetween(random, NETWORK_OUTAGE_MIN_MS, NETWORK_OUTAGE_MAX_MS)
}
