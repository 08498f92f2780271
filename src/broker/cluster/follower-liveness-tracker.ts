// Tells the leaders on this broker how long each follower has been silent, and whether its disk is full. Any fetch or
// notification from a follower shows that it is alive for all partitions. A long stall of this process does not count in full as
// silence, because the followers are not to blame for it.
import type { Clock } from '../../base/clock.ts'
import type { FollowerHealth } from '../../core/replication/follower-progress.ts'
import type { NodeId } from '../../model/ids.ts'

/** At most this much of the time between two ticks counts as follower silence. The rest is a stall of this process. */
const SILENCE_PER_TICK_MAX_MS = 1_000
/** A follower counts as down after this much silence, or a multiple of replica.fetch.wait.max.ms if that is longer. */
const SILENCE_UNTIL_DOWN_MIN_MS = 2_000
const FETCH_WAIT_TIMEOUT_FACTOR = 3
/** The leader checks whether a follower is reachable once it has sent nothing for this long plus replica.fetch.wait.max.ms. */
const SILENCE_BEFORE_PROBE_MS = 500

interface FollowerLiveness {
  readonly lastHeardAtMs: number
  readonly isDiskFull: boolean
}

export interface FollowerLivenessOptions {
  readonly clock: Clock
  readonly fetchWaitMaxMs: () => number
  /** Called when the high watermark is held back by a follower that has sent nothing for too long. */
  readonly onFollowerSilent: () => void
}

export class FollowerLivenessTracker implements FollowerHealth {
  readonly #options: FollowerLivenessOptions
  readonly #livenessByFollower = new Map<NodeId, FollowerLiveness>()
  #elapsedExcludingPausesMs = 0
  #lastTickAtMs: number

  constructor(options: FollowerLivenessOptions) {
    this.#options = options
    this.#lastTickAtMs = options.clock.monotonicMs()
  }

  get silenceUntilDownMs(): number {
    return Math.max(SILENCE_UNTIL_DOWN_MIN_MS, FETCH_WAIT_TIMEOUT_FACTOR * this.#options.fetchWaitMaxMs())
  }

  recordHeardFrom(replicaId: NodeId, isDiskFull: boolean): void {
    this.#livenessByFollower.set(replicaId, { lastHeardAtMs: this.#nowExcludingPausesMs, isDiskFull })
  }

  /** Call it several times a second, after pending socket input has been read. */
  tick(): void {
    this.#elapsedExcludingPausesMs = this.#nowExcludingPausesMs
    this.#lastTickAtMs = this.#options.clock.monotonicMs()
  }

  silentMs(replicaId: NodeId): number {
    const liveness = this.#livenessByFollower.get(replicaId)
    return liveness === undefined
      ? Number.POSITIVE_INFINITY
      : this.#nowExcludingPausesMs - liveness.lastHeardAtMs
  }

  isDiskFull(replicaId: NodeId): boolean {
    return this.#livenessByFollower.get(replicaId)?.isDiskFull ?? false
  }

  reportIfAnySilent(replicaIds: readonly NodeId[]): void {
    const suspiciousMs = this.#options.fetchWaitMaxMs() + SILENCE_BEFORE_PROBE_MS
    if (replicaIds.some((replicaId) => this.silentMs(replicaId) > suspiciousMs))
      this.#options.onFollowerSilent()
  }

  get #nowExcludingPausesMs(): number {
    const passedMs = this.#options.clock.monotonicMs() - this.#lastTickAtMs
    return this.#elapsedExcludingPausesMs + Math.min(passedMs, SILENCE_PER_TICK_MAX_MS)
  }
}
