// How wrong the clocks of the nodes have been, and so how early a timer may be.
import type { NodeId } from '../../../src/model/ids.ts'
import type { SimulatedClock } from '../../../src/testing/simulation/simulated-clock.ts'
import type { SimulatedCluster } from '../../../src/testing/simulation/simulated-cluster.ts'
import type { SimulationPlan } from '../run/simulation-plan.ts'

export class ClockErrors {
  readonly #cluster: SimulatedCluster
  readonly #plan: SimulationPlan
  readonly #trueClock: SimulatedClock
  /** The most that the wall clock of each node has been ahead, and behind. */
  readonly #aheadMs = new Map<NodeId, number>()
  readonly #behindMs = new Map<NodeId, number>()
  #driftMs = 0

  constructor(
    { cluster, plan }: { readonly cluster: SimulatedCluster; readonly plan: SimulationPlan },
    trueClock: SimulatedClock,
  ) {
    this.#cluster = cluster
    this.#plan = plan
    this.#trueClock = trueClock
  }

  get wereAllRight(): boolean {
    return this.#driftMs === 0 && this.#aheadMs.size === 0
  }

  /** Call it after each event. */
  observe(): void {
    for (const { id, currentIncarnation } of this.#cluster.nodes) {
      if (currentIncarnation === null) continue
      const { clock } = currentIncarnation
      this.#driftMs = Math.max(this.#driftMs, Math.abs(clock.monotonicMs() - this.#trueClock.monotonicMs()))
      const aheadMs = clock.wallMs() - this.#trueClock.wallMs()
      if (aheadMs === 0) continue
      this.#aheadMs.set(id, Math.max(this.#aheadMs.get(id) ?? 0, aheadMs))
      this.#behindMs.set(id, Math.max(this.#behindMs.get(id) ?? 0, -aheadMs))
    }
  }

  /**
   * Timers follow the time of a majority of the controllers, which a broker carries on with its monotonic clock. A delay also
   * begins by that time, so clocks that were behind shorten it.
   */
  timerErrorMs(isDelay: boolean): number {
    const publishingMs = this.#ofMajority(this.#aheadMs) + this.#driftMs
    return isDelay ? publishingMs + this.#ofMajority(this.#behindMs) + this.#driftMs : publishingMs
  }

  /**
   * Sets all wall clocks to one time, as NTP would. It is not behind any earlier clock, so that every delay ends within the run.
   * @returns how far that time is ahead of the true one
   */
  synchronize(): number {
    const wallAheadMs = Math.max(0, ...this.#aheadMs.values())
    for (const node of this.#cluster.nodes) {
      node.clockSettings = { wallAheadMs }
      const clock = node.currentIncarnation?.clock
      clock?.jumpWall(this.#trueClock.wallMs() + wallAheadMs - clock.wallMs())
    }
    return wallAheadMs
  }

  #ofMajority(errorsMs: ReadonlyMap<NodeId, number>): number {
    const { voters, changesVoters } = this.#plan
    // An operator can leave any node as the only voter.
    if (changesVoters) return Math.max(0, ...errorsMs.values())
    const ofVoters = [...errorsMs].filter(([id]) => id <= voters).map(([, errorMs]) => errorMs)
    return ofVoters.sort((a, b) => b - a)[voters >> 1] ?? 0
  }
}
