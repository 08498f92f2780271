// The network of `vltava chaos`, which injects faults into a local cluster. All traffic passes through TCP proxies that can block, slow or
// break it: one for each ordered pair of nodes, and one between the clients and each node.
import type { LocalNode } from '../local/cluster-file.ts'
import type { LinkSpeed } from './chaos-pipe.ts'
import { ChaosProxy, HEALTHY_NETWORK, type NetworkConditions } from './chaos-proxy.ts'

export type Endpoint = number | 'clients'

export interface TrafficDirection {
  readonly from: Endpoint
  readonly to: Endpoint
}

/** Who connects to whom: `from` (a node or the clients) opens TCP connections to the node `to`. */
export interface TcpConnectDirection extends TrafficDirection {
  readonly to: number
}

/** Pairs of endpoints with high latency and low bandwidth in both directions. */
export interface SlowLinks extends LinkSpeed {
  readonly between: readonly TrafficDirection[]
}

/** A network fault. Several can be active at once, and their effects add up. */
export interface NetworkFault {
  /** No bytes get through in these directions. */
  readonly cut?: readonly TrafficDirection[]
  /** New connections in these directions are refused with a TCP reset. */
  readonly refuse?: readonly TcpConnectDirection[]
  readonly slow?: SlowLinks
}

interface ProxiedRoute extends TcpConnectDirection {
  readonly proxy: ChaosProxy
}

export class ChaosNetwork {
  readonly #proxiedRoutes: readonly ProxiedRoute[]
  readonly #faults = new Set<NetworkFault>()

  private constructor(proxiedRoutes: readonly ProxiedRoute[]) {
    this.#proxiedRoutes = proxiedRoutes
  }

  static async open(nodes: readonly Pick<LocalNode, 'id' | 'port'>[]): Promise<ChaosNetwork> {
    const endpoints: readonly Endpoint[] = ['clients', ...nodes.map(({ id }) => id)]
    const directions = nodes.flatMap(({ id, port }) =>
      endpoints.filter((source) => source !== id).map((source) => ({ from: source, to: id, port })),
    )
    const routes: ProxiedRoute[] = []
    try {
      for (const { from, to, port } of directions) {
        routes.push({ from, to, proxy: await ChaosProxy.open(port) })
      }
    } catch (error) {
      await Promise.all(routes.map(({ proxy }) => proxy.close()))
      throw error
    }
    return new ChaosNetwork(routes)
  }

  port(source: Endpoint, target: number): number {
    return this.#findProxiedRoute(source, target).proxy.port
  }

  /** Applies a fault until the returned function or `heal` is called. */
  applyFault(fault: NetworkFault): () => void {
    this.#faults.add(fault)
    this.#applyFaultsToProxies()
    return () => {
      if (this.#faults.delete(fault)) this.#applyFaultsToProxies()
    }
  }

  /** Breaks connections: all at once if `afterBytes` is null, otherwise one per direction after that many more bytes. */
  reset(directions: readonly TcpConnectDirection[], afterBytes: number | null): void {
    const proxies = directions.map(({ from, to }) => this.#findProxiedRoute(from, to).proxy)
    for (const proxy of proxies) {
      if (afterBytes === null) proxy.resetConnections()
      else proxy.disconnectAfterBytes(afterBytes)
    }
  }

  heal(): void {
    this.#faults.clear()
    for (const { proxy } of this.#proxiedRoutes) proxy.cancelPendingDisconnect()
    this.#applyFaultsToProxies()
  }

  async close(): Promise<void> {
    await Promise.all(this.#proxiedRoutes.map(({ proxy }) => proxy.close()))
  }

  #findProxiedRoute(source: Endpoint, target: number): ProxiedRoute {
    const route = this.#proxiedRoutes.find(
      (candidate) => candidate.from === source && candidate.to === target,
    )
    if (route === undefined) throw new Error(`there is no link from ${source} to ${target}`)
    return route
  }

  #applyFaultsToProxies(): void {
    const faults = [...this.#faults]
    for (const { from, to, proxy } of this.#proxiedRoutes) {
      const conditions = networkConditionsFor({ from, to }, faults)
      if (!sameConditions(conditions, proxy.conditions)) proxy.setConditions(conditions)
    }
  }
}

/** Combines the faults on one network link: any fault can block it, delays add up, and the lowest bandwidth wins. */
export function networkConditionsFor(
  link: TrafficDirection,
  faults: readonly NetworkFault[],
): NetworkConditions {
  const back = { from: link.to, to: link.from }
  let { blocksClientToServer, blocksServerToClient, refusesConnections, delayMs, bytesPerSecond } =
    HEALTHY_NETWORK
  for (const { cut = [], refuse = [], slow } of faults) {
    blocksClientToServer ||= includesDirection(cut, link)
    blocksServerToClient ||= includesDirection(cut, back)
    refusesConnections ||= includesDirection(refuse, link)
    if (
      slow === undefined ||
      !(includesDirection(slow.between, link) || includesDirection(slow.between, back))
    )
      continue
    delayMs += slow.delayMs
    const narrowest = Math.min(bytesPerSecond ?? Infinity, slow.bytesPerSecond ?? Infinity)
    bytesPerSecond = Number.isFinite(narrowest) ? narrowest : null
  }
  return { blocksClientToServer, blocksServerToClient, refusesConnections, delayMs, bytesPerSecond }
}

function includesDirection(directions: readonly TrafficDirection[], wanted: TrafficDirection): boolean {
  return directions.some(({ from, to }) => from === wanted.from && to === wanted.to)
}

function sameConditions(a: NetworkConditions, b: NetworkConditions): boolean {
  return (Object.keys(a) as (keyof NetworkConditions)[]).every((name) => a[name] === b[name])
}
