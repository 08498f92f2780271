// The faults of a chaos run: generates their schedule, injects them, and describes them. The same seed gives the same schedule, but the
// cluster's timing still varies.
import { type Random, seededRandom } from '../../base/random.ts'
import type { FaultAlias, FaultName } from '../../testing/cluster/faults.ts'
import { randomElement, shuffled } from '../../testing/process/random-choices.ts'
import { type ChaosCluster, sleep } from './chaos-cluster.ts'
import type { Endpoint, SlowLinks, TcpConnectDirection, TrafficDirection } from './chaos-network.ts'

/** The kinds of fault that `vltava chaos run` can inject, with their help texts. */
export const FAULTS = {
  kill: 'SIGKILL to a node, which is started again later',
  'kill-all': 'SIGKILL to all nodes at once, as when the power fails',
  pause: 'SIGSTOP to a node, SIGCONT later',
  'pause-kill': 'SIGSTOP to some nodes, SIGKILL and restart of another one meanwhile, then SIGCONT',
  partition:
    'cuts the network of nodes and clients into halves, around one node, with a bridge, or in one direction',
  reset: 'resets connections, at once or in the middle of a message, and refuses new ones for a while',
  slow: 'adds latency to links and limits their bandwidth',
  restart: 'SIGTERM to a node, which is started again when it has stopped',
} as const satisfies Partial<Record<FaultName | FaultAlias, string>>

export type ChaosFaultName = keyof typeof FAULTS
export const CHAOS_FAULT_NAMES = Object.keys(FAULTS) as readonly ChaosFaultName[]

interface NetworkPartitionLayout {
  /** The sides of the network partition as text, such as "1 | 2, 3". */
  readonly description: string
  readonly cut: readonly TrafficDirection[]
}

export type Fault =
  | { readonly kind: 'kill' | 'restart'; readonly node: number; readonly downMs: number }
  | { readonly kind: 'kill-all'; readonly downMs: number }
  | { readonly kind: 'pause'; readonly node: number; readonly pausedMs: number }
  | {
      readonly kind: 'pause-kill'
      readonly paused: readonly number[]
      readonly killed: number
      /** The three delays are consecutive: from the pause to the kill, then to the restart, then to the resume. */
      readonly killAfterMs: number
      readonly downMs: number
      readonly resumeAfterMs: number
    }
  | ({ readonly kind: 'partition'; readonly durationMs: number } & NetworkPartitionLayout)
  | {
      readonly kind: 'reset'
      readonly directions: readonly TcpConnectDirection[]
      /** Break a connection after this many more bytes; null resets all connections at once. */
      readonly afterBytes: number | null
      readonly refusedMs: number
    }
  | ({ readonly kind: 'slow'; readonly durationMs: number } & SlowLinks)

export interface ScheduledFault {
  /** Milliseconds from the start of the workload. */
  readonly atMs: number
  readonly fault: Fault
}

interface ScheduleOptions {
  readonly seed: number
  readonly faults: readonly ChaosFaultName[]
  readonly nodes: readonly number[]
  readonly durationMs: number
  /** The mean time between the starts of two faults. */
  readonly intervalMs: number
}

/** Fault durations range from too short to be noticed to well above the broker session timeout (3 s). */
const FAULT_DURATION_MIN_MS = 50
const FAULT_DURATION_MAX_MS = 6_000
const ALLOW_MAJORITY_LOSS_ONE_IN = 4

/** Faults may overlap, but each node has at most one kill, restart or pause at a time, and the network at most one partition. */
export function generateSchedule(options: ScheduleOptions): readonly ScheduledFault[] {
  const { seed, faults, durationMs, intervalMs } = options
  const random = seededRandom(seed)
  const generator = new FaultGenerator(random, options.nodes)
  const schedule: ScheduledFault[] = []
  let atMs = generator.delayToNextFaultMs(intervalMs)
  while (atMs < durationMs) {
    const fault = generator.fault(randomElement(random, faults), atMs)
    if (fault !== null) schedule.push({ atMs, fault })
    atMs += generator.delayToNextFaultMs(intervalMs)
  }
  return schedule
}

class FaultGenerator {
  readonly #random: Random
  readonly #nodes: readonly number[]
  /** When the current fault of each node, and the current network partition, ends. */
  readonly #faultEndMsByTarget = new Map<number | 'network', number>()

  constructor(random: Random, nodes: readonly number[]) {
    this.#random = random
    this.#nodes = nodes
  }

  delayToNextFaultMs(meanMs: number): number {
    return Math.ceil(meanMs / 2) + this.#random.below(Math.max(1, meanMs))
  }

  /**
   * Returns null if the fault has no free target. A kill, restart or pause usually also gets null if it would take down a majority of the
   * nodes; `kill-all` and `pause-kill` have no such limit.
   */
  fault(kind: ChaosFaultName, atMs: number): Fault | null {
    const free = this.#nodes.filter((node) => (this.#faultEndMsByTarget.get(node) ?? 0) <= atMs)
    switch (kind) {
      case 'kill':
      case 'restart':
      case 'pause':
        return this.#mayFailAnotherNode(free)
          ? this.#processFault(kind, randomElement(this.#random, free), atMs)
          : null
      case 'kill-all': {
        if (free.length < this.#nodes.length) return null
        const downMs = this.#durationMs()
        this.#markFaultedUntil(this.#nodes, atMs + downMs)
        return { kind, downMs }
      }
      case 'pause-kill':
        return free.length < 2 ? null : this.#pauseAndKillFault(free, atMs)
      case 'partition':
        return (this.#faultEndMsByTarget.get('network') ?? 0) > atMs
          ? null
          : this.#networkPartitionFault(atMs)
      case 'reset': {
        const afterBytes = this.#chance(2) ? this.#random.below(64 * 1024) : null
        const refusedMs = this.#chance(2) ? this.#durationMs() : 0
        return { kind, directions: this.#pickConnectDirections(), afterBytes, refusedMs }
      }
      case 'slow': {
        const delayMs = this.#logUniform(1, 500)
        const bytesPerSecond = this.#chance(2) ? this.#logUniform(2_000, 1_000_000) : null
        return {
          kind,
          between: this.#pickConnectDirections(),
          delayMs,
          bytesPerSecond,
          durationMs: this.#durationMs(),
        }
      }
    }
  }

  /** Rarely lets a majority of nodes be down: the cluster then makes no progress, and most bugs only show under load. */
  #mayFailAnotherNode(free: readonly number[]): boolean {
    if (free.length === 0) return false
    const faultedCount = this.#nodes.length - free.length
    const keepsMajority = faultedCount + 1 <= Math.floor((this.#nodes.length - 1) / 2)
    return faultedCount === 0 || keepsMajority || this.#chance(ALLOW_MAJORITY_LOSS_ONE_IN)
  }

  #processFault(kind: 'kill' | 'restart' | 'pause', node: number, atMs: number): Fault {
    const durationMs = this.#durationMs()
    this.#markFaultedUntil([node], atMs + durationMs)
    return kind === 'pause' ? { kind, node, pausedMs: durationMs } : { kind, node, downMs: durationMs }
  }

  #pauseAndKillFault(free: readonly number[], atMs: number): Fault {
    const [killed, ...others] = shuffled(this.#random, free)
    const paused = others.slice(0, 1 + this.#random.below(others.length)).toSorted((a, b) => a - b)
    const killAfterMs = this.#durationMs() / 3
    const downMs = this.#durationMs() / 3
    const resumeAfterMs = this.#durationMs() / 3
    this.#markFaultedUntil([killed!, ...paused], atMs + killAfterMs + downMs + resumeAfterMs)
    return { kind: 'pause-kill', paused, killed: killed!, killAfterMs, downMs, resumeAfterMs }
  }

  #networkPartitionFault(atMs: number): Fault {
    const durationMs = this.#durationMs()
    this.#faultEndMsByTarget.set('network', atMs + durationMs)
    const nodes = shuffled(this.#random, this.#nodes)
    const shapes = nodes.length < 2 ? ['clients'] : ['halves', 'alone', 'one-way', 'clients']
    if (nodes.length > 2) shapes.push('bridge')
    const { description, cut } = this.#partitionLayout(randomElement(this.#random, shapes), nodes)
    return { kind: 'partition', description, cut, durationMs }
  }

  #partitionLayout(name: string, nodes: readonly number[]): NetworkPartitionLayout {
    const [first, ...rest] = nodes
    const middle = Math.floor(nodes.length / 2)
    switch (name) {
      case 'halves':
        return this.#partitionIntoTwoSides(nodes.slice(0, middle), nodes.slice(middle))
      case 'alone':
        return this.#partitionIntoTwoSides([first!], rest)
      case 'bridge': {
        // A "bridge" partition: two groups of nodes cannot reach each other, but both reach the first node.
        const half = Math.floor(rest.length / 2)
        const cut = directionsBetween(rest.slice(0, half), rest.slice(half))
        return {
          description: `${endpointsText(rest.slice(0, half))} | ${endpointsText(rest.slice(half))} over ${first}`,
          cut,
        }
      }
      case 'one-way': {
        const hears = this.#chance(2)
        const cut = rest.map((other) => (hears ? { from: first!, to: other } : { from: other, to: first! }))
        return {
          description: `${first} ${hears ? 'hears the others, who do not hear it' : 'does not hear the others'}`,
          cut,
        }
      }
      default:
        return { description: `clients | ${first}`, cut: directionsBetween(['clients'], [first!]) }
    }
  }

  #partitionIntoTwoSides(left: readonly number[], right: readonly number[]): NetworkPartitionLayout {
    const cut = directionsBetween(left, right)
    // The clients reach both sides (0), only the left one (1), or only the right one (2).
    const clientsSee = this.#random.below(3)
    if (clientsSee === 0) return { description: `${endpointsText(left)} | ${endpointsText(right)}`, cut }
    const unseen = clientsSee === 1 ? right : left
    const sides: readonly (readonly Endpoint[])[] =
      clientsSee === 1 ? [['clients', ...left], right] : [left, ['clients', ...right]]
    return {
      description: sides.map(endpointsText).join(' | '),
      cut: [...cut, ...directionsBetween(['clients'], unseen)],
    }
  }

  /** Randomly picks the network links that a fault affects: those into one node, all of one node, a single one, or all. */
  #pickConnectDirections(): readonly TcpConnectDirection[] {
    const all = (['clients', ...this.#nodes] as const).flatMap((source) =>
      this.#nodes
        .filter((target) => target !== source)
        .map((target): TcpConnectDirection => ({ from: source, to: target })),
    )
    const node = randomElement(this.#random, this.#nodes)
    switch (this.#random.below(4)) {
      case 0:
        return all.filter(({ to }) => to === node)
      case 1:
        return all.filter(({ from, to }) => from === node || to === node)
      case 2:
        return [randomElement(this.#random, all)]
      default:
        return all
    }
  }

  #markFaultedUntil(nodes: readonly number[], untilMs: number): void {
    for (const node of nodes) this.#faultEndMsByTarget.set(node, untilMs)
  }

  #chance(oneIn: number): boolean {
    return this.#random.below(oneIn) === 0
  }

  #durationMs(): number {
    return this.#logUniform(FAULT_DURATION_MIN_MS, FAULT_DURATION_MAX_MS)
  }

  /** Picks a log-uniform random number, because the timeouts under test span orders of magnitude. */
  #logUniform(min: number, max: number): number {
    return Math.round(min * (max / min) ** (this.#random.below(1_001) / 1_000))
  }
}

function directionsBetween(
  left: readonly Endpoint[],
  right: readonly Endpoint[],
): readonly TrafficDirection[] {
  return left.flatMap((a) =>
    right.flatMap((b) => [
      { from: a, to: b },
      { from: b, to: a },
    ]),
  )
}

function endpointsText(endpoints: readonly Endpoint[]): string {
  return endpoints.map(String).toSorted().join(', ')
}

/** Injects the scheduled faults and returns their count by kind. After an abort the caller must heal those still active. */
export async function injectFaults(
  cluster: ChaosCluster,
  schedule: readonly ScheduledFault[],
  signal: AbortSignal,
  onFault: (text: string) => void,
): Promise<ReadonlyMap<ChaosFaultName, number>> {
  const injected = new Map<ChaosFaultName, number>()
  const startMs = performance.now()
  const running: Promise<void>[] = []
  for (const { atMs, fault } of schedule) {
    await sleep(startMs + atMs - performance.now(), signal)
    if (signal.aborted) break
    onFault(describeFault(fault))
    injected.set(fault.kind, (injected.get(fault.kind) ?? 0) + 1)
    running.push(inject(fault, cluster, signal))
  }
  await Promise.all(running)
  return injected
}

async function inject(fault: Fault, cluster: ChaosCluster, signal: AbortSignal): Promise<void> {
  const { network } = cluster
  const restart = async (afterMs: number, ids: readonly number[]): Promise<void> => {
    await sleep(afterMs, signal)
    if (!signal.aborted) for (const id of ids) cluster.start(id)
  }
  switch (fault.kind) {
    case 'kill':
      await cluster.kill(fault.node)
      return restart(fault.downMs, [fault.node])
    case 'kill-all':
      await cluster.killAll()
      return restart(
        fault.downMs,
        cluster.nodes.map(({ id }) => id),
      )
    case 'restart':
      await cluster.stop(fault.node)
      return restart(fault.downMs, [fault.node])
    case 'pause':
      cluster.pause(fault.node)
      await sleep(fault.pausedMs, signal)
      return cluster.resume(fault.node)
    case 'pause-kill':
      for (const id of fault.paused) cluster.pause(id)
      await sleep(fault.killAfterMs, signal)
      await inject({ kind: 'kill', node: fault.killed, downMs: fault.downMs }, cluster, signal)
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

export function describeFault(fault: Fault): string {
  const seconds = (ms: number): string => `${(ms / 1_000).toFixed(2)} s`
  switch (fault.kind) {
    case 'kill':
      return `kill node ${fault.node}, start it after ${seconds(fault.downMs)}`
    case 'restart':
      return `restart node ${fault.node} in order, start it ${seconds(fault.downMs)} after it stopped`
    case 'kill-all':
      return `kill all nodes, start them after ${seconds(fault.downMs)}`
    case 'pause':
      return `pause node ${fault.node} for ${seconds(fault.pausedMs)}`
    case 'pause-kill': {
      const pausedMs = fault.killAfterMs + fault.downMs + fault.resumeAfterMs
      return `pause ${endpointsText(fault.paused)} for ${seconds(pausedMs)}, kill ${fault.killed} meanwhile and start it after ${seconds(fault.downMs)}`
    }
    case 'partition':
      return `partition ${fault.description} for ${seconds(fault.durationMs)}`
    case 'reset': {
      const when = fault.afterBytes === null ? 'at once' : `behind ${fault.afterBytes} bytes`
      const refusing = fault.refusedMs === 0 ? '' : `, refuse new ones for ${seconds(fault.refusedMs)}`
      return `reset connections ${directionsText(fault.directions)} ${when}${refusing}`
    }
    case 'slow': {
      const width = fault.bytesPerSecond === null ? '' : `, ${fault.bytesPerSecond} bytes/s`
      return `slow ${directionsText(fault.between)}: ${fault.delayMs} ms${width}, for ${seconds(fault.durationMs)}`
    }
  }
}

function directionsText(links: readonly TrafficDirection[]): string {
  const shown = links.slice(0, 4).map(({ from, to }) => `${from}-${to}`)
  return links.length > 4 ? `${shown.join(' ')} and ${links.length - 4} more` : shown.join(' ')
}
