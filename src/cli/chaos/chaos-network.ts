// The network of a chaos run: one proxy for each pair of nodes, and one between the clients and each node.
import { ChaosProxy, HEALTHY_LINK, type LinkConditions } from './chaos-proxy.ts'

export type Endpoint = number | 'clients'

/** One direction of traffic between two endpoints (nodes or the clients). */
export interface Direction {
  readonly from: Endpoint
  readonly to: Endpoint
}

/** Who connects to whom: `from` (a node or the clients) opens TCP connections to the node `to`. */
export interface DialDirection extends Direction {
  readonly to: number
}

/** A network fault. Several can be active at once, and their effects add up. */
export interface NetworkFault {
  readonly cut?: readonly Direction[]
  /** New connections in these directions are refused with a TCP reset. */
  readonly refuse?: readonly DialDirection[]
  /** Pairs of endpoints with high latency and low bandwidth in both directions. */
  readonly slow?: {
    readonly between: readonly Direction[]
    readonly delayMs: number
    readonly bytesPerSecond: number | null
  }
}

interface Link extends DialDirection {
  readonly proxy: ChaosProxy
}

export interface NetworkNode {
  readonly id: number
  readonly port: number
}

export class ChaosNetwork {
  readonly #links: readonly Link[]
  readonly #faults = new Set<NetworkFault>()

  private constructor(links: readonly Link[]) {
    this.#links = links
  }

  static async open(nodes: readonly NetworkNode[]): Promise<ChaosNetwork> {
    const endpoints: readonly Endpoint[] = ['clients', ...nodes.map(({ id }) => id)]
    const directions = nodes.flatMap(({ id, port }) =>
      endpoints.filter((source) => source !== id).map((source) => ({ from: source, to: id, port })),
    )
    const links: Link[] = []
    try {
      for (const { from, to, port } of directions) {
        links.push({ from, to, proxy: await ChaosProxy.open(port) })
      }
    } catch (error) {
      await Promise.all(links.map(({ proxy }) => proxy.close()))
      throw error
    }
    return new ChaosNetwork(links)
  }

  port(source: Endpoint, target: number): number {
    return this.#link(source, target).proxy.port
  }

  /** Applies a fault until the returned function or `heal` is called. */
  applyFault(fault: NetworkFault): () => void {
    this.#faults.add(fault)
    this.#apply()
    return () => {
      if (this.#faults.delete(fault)) this.#apply()
    }
  }

  /**
   * Resets the connections that were opened in these directions.
   * @param afterBytes null resets all now; a number breaks one connection per direction after that many more bytes
   * @returns the number of connections reset now
   */
  reset(directions: readonly DialDirection[], afterBytes: number | null): number {
    const proxies = directions.map(({ from, to }) => this.#link(from, to).proxy)
    if (afterBytes === null) return proxies.reduce((count, proxy) => count + proxy.reset(), 0)
    for (const proxy of proxies) proxy.breakAfter(afterBytes)
    return 0
  }

  heal(): void {
    this.#faults.clear()
    for (const { proxy } of this.#links) proxy.cancelBreak()
    this.#apply()
  }

  async close(): Promise<void> {
    await Promise.all(this.#links.map(({ proxy }) => proxy.close()))
  }

  #link(source: Endpoint, target: number): Link {
    const link = this.#links.find((candidate) => candidate.from === source && candidate.to === target)
    if (link === undefined) throw new Error(`there is no link from ${source} to ${target}`)
    return link
  }

  #apply(): void {
    const faults = [...this.#faults]
    for (const { from, to, proxy } of this.#links) {
      const conditions = linkConditions({ from, to }, faults)
      if (!sameConditions(conditions, proxy.conditions)) proxy.setConditions(conditions)
    }
  }
}

/** Combines the faults on one network link: any fault can block it, delays add up, and the lowest bandwidth wins. */
export function linkConditions(link: Direction, faults: readonly NetworkFault[]): LinkConditions {
  const back = { from: link.to, to: link.from }
  let { holdsForward, holdsBackward, refuses, delayMs, bytesPerSecond } = HEALTHY_LINK
  for (const { cut = [], refuse = [], slow } of faults) {
    holdsForward ||= includes(cut, link)
    holdsBackward ||= includes(cut, back)
    refuses ||= includes(refuse, link)
    if (slow === undefined || !(includes(slow.between, link) || includes(slow.between, back))) continue
    delayMs += slow.delayMs
    const narrowest = Math.min(bytesPerSecond ?? Infinity, slow.bytesPerSecond ?? Infinity)
    bytesPerSecond = Number.isFinite(narrowest) ? narrowest : null
  }
  return { holdsForward, holdsBackward, refuses, delayMs, bytesPerSecond }
}

function includes(directions: readonly Direction[], wanted: Direction): boolean {
  return directions.some(({ from, to }) => from === wanted.from && to === wanted.to)
}

function sameConditions(a: LinkConditions, b: LinkConditions): boolean {
  return (Object.keys(a) as (keyof LinkConditions)[]).every((name) => a[name] === b[name])
}
