// Tells the leaders on this broker how long each follower has been silent, and in what state its disk is. Any fetch or
// notification from a follower shows that it is alive for all partitions. A long stall of this process does not count in full as
// silence, because the followers are not to blame for it.

import type { Clock } from '../../base/clock.ts'
import { RunningTime } from '../../base/running-time.ts'
import type { FollowerHealth } from '../../core/replication/isr.ts'
import type { NodeId } from '../../model/ids.ts'
import type { DiskFault } from '../../model/vitals.ts'

/** A follower counts as down after this much silence, or a multiple of replica.fetch.wait.max.ms if that is longer. */
const SILENCE_UNTIL_DOWN_MIN_MS = 2_000
const FETCH_WAIT_TIMEOUT_FACTOR = 3
/** The leader checks whether a follower is reachable once it has sent nothing for this long plus replica.fetch.wait.max.ms. */
const SILENCE_BEFORE_PROBE_MS = 500

/** What each fetch and notification of a follower says about its disk. */
export interface FollowerDisk {
  readonly diskFull: boolean
  readonly diskFault?: DiskFault | undefined
}

interface FollowerLiveness extends FollowerDisk {
  readonly lastHeardAtMs: number
}

export interface FollowerLivenessOptions {
  readonly clock: Clock
  readonly fetchWaitMaxMs: () => number
  /** Called when the high watermark is held back by a follower that has sent nothing for too long. */
  readonly onFollowerSilent: () => void
  readonly onFollowerSidelined: () => void
}

export class FollowerLivenessTracker implements FollowerHealth {
  readonly #options: FollowerLivenessOptions
  readonly #livenessByFollower = new Map<NodeId, FollowerLiveness>()
  readonly #time: RunningTime

  constructor(options: FollowerLivenessOptions) {
    this.#options = options
    this.#time = new RunningTime(options.clock)
  }

  get silenceUntilDownMs(): number {
    return Math.max(SILENCE_UNTIL_DOWN_MIN_MS, FETCH_WAIT_TIMEOUT_FACTOR * this.#options.fetchWaitMaxMs())
  }

  recordHeardFrom(replicaId: NodeId, { diskFull, diskFault }: FollowerDisk): void {
    const isNews = diskFault !== undefined && diskFault !== this.diskFault(replicaId)
    this.#livenessByFollower.set(replicaId, { lastHeardAtMs: this.#time.nowMs, diskFull, diskFault })
    if (isNews) this.#options.onFollowerSidelined()
  }

  /** Call it several times a second, after pending socket input has been read. */
  tick(): void {
    this.#time.tick()
  }

  silentMs(replicaId: NodeId): number {
    const liveness = this.#livenessByFollower.get(replicaId)
    return liveness === undefined ? Number.POSITIVE_INFINITY : this.#time.nowMs - liveness.lastHeardAtMs
  }

  isDiskFull(replicaId: NodeId): boolean {
    return this.#livenessByFollower.get(replicaId)?.diskFull ?? false
  }

  /** An old report does not count: a broker that has fetched nothing from this one for a while may have recovered since. */
  diskFault(replicaId: NodeId): DiskFault | undefined {
    const fault = this.#livenessByFollower.get(replicaId)?.diskFault
    return fault !== undefined && this.silentMs(replicaId) <= this.silenceUntilDownMs ? fault : undefined
  }

  reportIfAnySilent(replicaIds: readonly NodeId[]): void {
    const suspiciousMs = this.#options.fetchWaitMaxMs() + SILENCE_BEFORE_PROBE_MS
    if (replicaIds.some((replicaId) => this.silentMs(replicaId) > suspiciousMs))
      this.#options.onFollowerSilent()
  }
}
