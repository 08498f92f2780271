// The network of a chaos run: one proxy for each pair of nodes, and one between the clients and each node.
import { ChaosProxy, CLEAR, type LinkConditions } from './chaos-proxy.ts'

/** A node by its id, or all clients together. */
export type Place = number | 'clients'

/** A direction of packets. Connections have their own type below. */
export interface Direction {
  readonly from: Place
  readonly to: Place
}

/** A direction of dialing: from a place to a node. */
export interface Dialled extends Direction {
  readonly to: number
}

/** A disturbance of the network. Several can act at once; their effects add up. */
export interface Disturbance {
  /** Directions in which nothing passes. */
  readonly cut?: readonly Direction[]
  /** Directions in which new connections are reset at once. */
  readonly refuse?: readonly Dialled[]
  /** Pairs of places with high latency and low bandwidth in both directions. */
  readonly slow?: {
    readonly between: readonly Direction[]
    readonly delayMs: number
    readonly bytesPerSecond: number | null
  }
}

interface Link extends Dialled {
  readonly proxy: ChaosProxy
}

export interface NetworkNode {
  readonly id: number
  readonly port: number
}

export class ChaosNetwork {
  readonly #links: readonly Link[]
  readonly #disturbances = new Set<Disturbance>()

  private constructor(links: readonly Link[]) {
    this.#links = links
  }

  static async open(nodes: readonly NetworkNode[]): Promise<ChaosNetwork> {
    const places: readonly Place[] = ['clients', ...nodes.map(({ id }) => id)]
    const directions = nodes.flatMap(({ id, port }) =>
      places.filter((source) => source !== id).map((source) => ({ from: source, to: id, port })),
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

  /** The port through which a place reaches a node. */
  port(source: Place, target: number): number {
    return this.#link(source, target).proxy.port
  }

  /** Applies a disturbance until the returned function is called or the network is healed. */
  disturb(disturbance: Disturbance): () => void {
    this.#disturbances.add(disturbance)
    this.#apply()
    return () => {
      if (this.#disturbances.delete(disturbance)) this.#apply()
    }
  }

  /**
   * Resets connections that were dialed in these directions.
   * @param afterBytes null resets all of them at once. A number breaks one connection of each link: the one that carries the byte
   * after this many more.
   * @returns the number of connections that were reset at once
   */
  reset(directions: readonly Dialled[], afterBytes: number | null): number {
    const proxies = directions.map(({ from, to }) => this.#link(from, to).proxy)
    if (afterBytes === null) return proxies.reduce((count, proxy) => count + proxy.reset(), 0)
    for (const proxy of proxies) proxy.breakAfter(afterBytes)
    return 0
  }

  /** Ends all disturbances. */
  heal(): void {
    this.#disturbances.clear()
    for (const { proxy } of this.#links) proxy.keepWhole()
    this.#apply()
  }

  async close(): Promise<void> {
    await Promise.all(this.#links.map(({ proxy }) => proxy.close()))
  }

  #link(source: Place, target: number): Link {
    const link = this.#links.find((candidate) => candidate.from === source && candidate.to === target)
    if (link === undefined) throw new Error(`there is no link from ${source} to ${target}`)
    return link
  }

  #apply(): void {
    const disturbances = [...this.#disturbances]
    for (const { from, to, proxy } of this.#links) {
      const conditions = conditionsOf({ from, to }, disturbances)
      if (!sameConditions(conditions, proxy.conditions)) proxy.setConditions(conditions)
    }
  }
}

/** Combines the disturbances of one link: any cut counts, delays add up, and the lowest bandwidth counts. */
export function conditionsOf(link: Direction, disturbances: readonly Disturbance[]): LinkConditions {
  const back = { from: link.to, to: link.from }
  let { holdsForward, holdsBackward, refuses, delayMs, bytesPerSecond } = CLEAR
  for (const { cut = [], refuse = [], slow } of disturbances) {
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
