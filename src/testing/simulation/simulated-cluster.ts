// The nodes and clients of a simulation. Each runs the real code on a simulated clock, network and disk.
import type { Client } from '../../client/client.ts'
import type { Auth } from '../../client/common/auth.ts'
import type { ClusterImage } from '../../core/metadata/cluster-image.ts'
import { MemoryBuckets } from '../../io/object-storage/store/memory-store.ts'
import type { MemoryFileSystem } from '../../io/storage/files/memory-file-system.ts'
import type { NodeId } from '../../model/ids.ts'
import type { ConfigSource } from '../../server/config-sources.ts'
import type { NodeServer } from '../../server/node-server.ts'
import { nodeName } from '../cluster/node-lifecycle.ts'
import { createTestClient, operatorAuth, type TestClientOptions } from '../cluster/test-client.ts'
import { HaltableClock } from '../process/memory-process.ts'
import { SimulatedClock } from './simulated-clock.ts'
import { SimulatedNode, type SimulatedNodeOptions, simulatedSecret } from './simulated-node.ts'

export const DATA_DIR = '/data'
export const PORT = 1

export interface SimulatedClusterOptions extends SimulatedNodeOptions {
  readonly nodes: number
  readonly voters: number
  /** Nodes are assigned round-robin to this many hosts. Default null: no node has a `broker.host`. */
  readonly hosts?: number | null
  /** The hosts, or else the nodes, are assigned round-robin to this many racks. Default null: no racks. */
  readonly racks?: number | null
  readonly settings: Readonly<Record<string, string | number>>
  /** The credentials for clients without `auth`, if the nodes require authentication. Default: the cluster secret. */
  readonly auth?: Auth | null
  /** The object stores behind `memory://` URLs. Default: new, empty ones. */
  readonly buckets?: MemoryBuckets | undefined
}

/** A running node's state, as exposed to the simulation's invariant checks. */
export interface RunningNodeView {
  readonly id: NodeId
  /** Counts the starts of this node, from 1. */
  readonly incarnationNumber: number
  readonly server: NodeServer
  readonly isStopping: boolean
  readonly fileSystem: MemoryFileSystem
  readonly dataDir: string
}

export interface SimulatedClient {
  readonly name: string
  readonly client: Client
  readonly clock: SimulatedClock
  readonly timerCountingClock: HaltableClock
}

export interface SimulatedClientOptions {
  /** Identifies the client in network faults. Default: a unique name. */
  readonly name?: string
  /** The clock of the process that owns the client. Default: a new clock. */
  readonly clock?: SimulatedClock
  readonly options?: TestClientOptions
  /** The nodes that the client contacts first. Default: all. */
  readonly bootstrapNodes?: readonly NodeId[]
}

export class SimulatedCluster {
  readonly nodes: readonly SimulatedNode[]
  readonly buckets: MemoryBuckets
  readonly clients: SimulatedClient[] = []
  readonly #options: SimulatedClusterOptions
  readonly #changedNodes = new Set<NodeId>()
  /** If the current simulation event ran no node or client code, it was an injected fault, which may have changed any node. */
  #wasNodeOrClientCallback = false

  constructor(options: SimulatedClusterOptions) {
    this.#options = options
    this.buckets = options.buckets ?? new MemoryBuckets()
    this.nodes = Array.from({ length: options.nodes }, (_, i) => i + 1).map(
      (id) =>
        new SimulatedNode({
          ...options,
          id,
          buckets: this.buckets,
          config: this.#nodeConfig(id),
          beforeTimerCallback: () => this.#onNodeOrClientCallback(id),
        }),
    )
  }

  get bootstrap(): string {
    return bootstrapOf(this.nodes.map(({ id }) => id))
  }

  /** The groups of nodes that can fail together with this one: its host and its rack. None unless the nodes have hosts. */
  failureDomainsOf({ id }: SimulatedNode): readonly (readonly SimulatedNode[])[] {
    const { hosts = null, racks = null } = this.#options
    if (hosts === null) return []
    // A node's host is (id - 1) % hosts, and its rack is that host % racks, as in `#nodeConfig`.
    const sharing = (count: number): readonly SimulatedNode[] =>
      this.nodes.filter((other) => ((other.id - 1) % hosts) % count === ((id - 1) % hosts) % count)
    return racks === null ? [sharing(hosts)] : [sharing(hosts), sharing(racks)]
  }

  /** The names of all nodes and clients on the network. Clients in the same process share a name. */
  get hostNames(): readonly string[] {
    return [...new Set([...this.nodes, ...this.clients].map(({ name }) => name))]
  }

  node(id: NodeId): SimulatedNode {
    return this.nodes[id - 1]!
  }

  runningNodes(): readonly RunningNodeView[] {
    const views: RunningNodeView[] = []
    for (const { id, currentIncarnation, disk } of this.nodes) {
      if (currentIncarnation === null || currentIncarnation.server === null) continue
      views.push({
        id,
        incarnationNumber: currentIncarnation.number,
        server: currentIncarnation.server,
        isStopping: currentIncarnation.isStopping,
        fileSystem: disk.fileSystem,
        dataDir: DATA_DIR,
      })
    }
    return views
  }

  /** The nodes that may have changed since the last call, so that invariant checks can skip the others. null means all. */
  takeChangedNodeIds(): ReadonlySet<NodeId> | null {
    const changed = this.#wasNodeOrClientCallback ? new Set(this.#changedNodes) : null
    this.#wasNodeOrClientCallback = false
    this.#changedNodes.clear()
    return changed
  }

  client(given: SimulatedClientOptions = {}): SimulatedClient {
    const { kernel, network, streams } = this.#options
    const number = this.clients.length + 1
    const {
      name = `client-${number}`,
      clock = new SimulatedClock({ kernel, onCall: () => this.#onNodeOrClientCallback(null) }),
    } = given
    const timerCountingClock = new HaltableClock(clock)
    const owner = { nodeId: null, isAlive: () => !clock.isHalted }
    const client = createTestClient(given.options ?? {}, {
      bootstrap: given.bootstrapNodes === undefined ? this.bootstrap : bootstrapOf(given.bootstrapNodes),
      nodeSettings: this.#options.settings,
      defaultAuth: this.#options.auth ?? operatorAuth(simulatedSecret(), clock),
      clock: this.#options.time?.clockFor(timerCountingClock, owner) ?? timerCountingClock,
      random: streams.stream(`client-${number}`),
      transport: () => network.endpoint({ name, clock }),
    })
    const simulatedClient = { name, client, clock, timerCountingClock }
    this.clients.push(simulatedClient)
    return simulatedClient
  }

  #onNodeOrClientCallback(id: NodeId | null): void {
    this.#wasNodeOrClientCallback = true
    if (id !== null) this.#changedNodes.add(id)
  }

  #nodeConfig(id: NodeId): ConfigSource {
    const { voters, settings, racks = null, hosts = null } = this.#options
    const machine = hosts === null ? id - 1 : (id - 1) % hosts
    const voterAddresses = Array.from({ length: voters }, (_, i) => `${i + 1}@${nodeName(i + 1)}:${PORT}`)
    return {
      ...settings,
      'node.id': id,
      'process.roles': id <= voters ? 'broker,controller' : 'broker',
      'log.dir': DATA_DIR,
      'listener.host': nodeName(id),
      'listener.port': PORT,
      'controller.quorum.voters': voterAddresses.join(','),
      ...(racks === null ? {} : { 'broker.rack': `rack-${1 + (machine % racks)}` }),
      ...(hosts === null ? {} : { 'broker.host': `host-${1 + machine}` }),
    }
  }
}

function bootstrapOf(ids: readonly NodeId[]): string {
  return ids.map((id) => `ws://${nodeName(id)}:${PORT}`).join(',')
}

interface ExpectedHealth {
  /** The nodes that need not be ready, or in sync. */
  readonly excused: readonly NodeId[]
  readonly topics: readonly { readonly name: string }[]
}

/** null if there is no active controller. */
export function activeControllerImage(cluster: SimulatedCluster): ClusterImage | null {
  const active = cluster.runningNodes().find(({ server }) => server.controller?.isActive === true)
  return active?.server.controller?.image ?? null
}

/**
 * null if all nodes are ready, a controller is active, the expected topics exist, and every partition has a leader, a full ISR and no
 * reassignment. It inspects the nodes directly, and sends no requests.
 */
export function unhealthyReason(
  cluster: SimulatedCluster,
  { excused, topics }: ExpectedHealth = { excused: [], topics: [] },
): string | null {
  for (const node of cluster.nodes) {
    if (!excused.includes(node.id) && !node.isReady)
      return `${node.name} is ${node.currentIncarnation === null ? 'down' : 'not ready'}`
  }
  const image = activeControllerImage(cluster)
  if (image === null) return 'there is no active controller'
  for (const { name } of topics) if (!image.topicIds.has(name)) return `topic ${name} is not there yet`
  for (const { name, partitions } of image.topics.values()) {
    for (const { partition, leader, isr, elr, replicas, observers, reassignment } of partitions) {
      const expected = replicas.filter((id) => !excused.includes(id) && !observers.includes(id))
      if (leader === null)
        return `${name}/${partition} has no leader (ISR ${isr.join(',')}, ELR ${elr.join(',')})`
      if (reassignment !== null)
        return `${name}/${partition} still moves to ${reassignment.target.join(',')} (ISR ${isr.join(',')})`
      if (!expected.every((id) => isr.includes(id)))
        return `${name}/${partition} has the ISR ${isr.join(',')} of ${replicas.join(',')}`
    }
  }
  return null
}
