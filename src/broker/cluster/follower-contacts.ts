import type { Clock } from '../../base/clock.ts'
import type { NodeId } from '../../model/ids.ts'
import type { FollowerHealth } from '../../replication/follower-progress.ts'

/** At most this much of the time between two ticks counts as follower silence. The rest is a stall of this process. */
const TICK_GAP_MAX_MS = 1_000
/** A follower counts as down after this much silence, or a multiple of replica.fetch.wait.max.ms if that is longer. */
const DOWN_AFTER_MIN_MS = 2_000
const DOWN_AFTER_FETCH_WAITS = 3
/** A follower that is silent for this long plus replica.fetch.wait.max.ms is probed for reachability. */
const PROBE_AFTER_MS = 500

interface Contact {
  readonly heardAtMs: number
  readonly isDiskFull: boolean
}

export interface FollowerContactsOptions {
  readonly clock: Clock
  readonly fetchWaitMaxMs: () => number
  /** Called when commits wait for a silent follower. */
  readonly onSilent: () => void
}

/**
 * Tracks when each follower last sent a fetch or notification, and whether its disk is full. A fetch for any partition shows that
 * the follower is alive for all of them.
 */
export class FollowerContacts implements FollowerHealth {
  readonly #options: FollowerContactsOptions
  readonly #contacts = new Map<NodeId, Contact>()
  /** The time at the last tick, on a clock that excludes stalls of this process. */
  #activeMs = 0
  #tickedAtMs: number

  constructor(options: FollowerContactsOptions) {
    this.#options = options
    this.#tickedAtMs = options.clock.monotonicMs()
  }

  get goneAfterMs(): number {
    return Math.max(DOWN_AFTER_MIN_MS, DOWN_AFTER_FETCH_WAITS * this.#options.fetchWaitMaxMs())
  }

  recordContact(replicaId: NodeId, isFull: boolean): void {
    this.#contacts.set(replicaId, { heardAtMs: this.#nowMs, isDiskFull: isFull })
  }

  /** Call it several times a second, after pending socket input has been read. */
  tick(): void {
    this.#activeMs = this.#nowMs
    this.#tickedAtMs = this.#options.clock.monotonicMs()
  }

  silentMs(replicaId: NodeId): number {
    const contact = this.#contacts.get(replicaId)
    return contact === undefined ? Number.POSITIVE_INFINITY : this.#nowMs - contact.heardAtMs
  }

  isFull(replicaId: NodeId): boolean {
    return this.#contacts.get(replicaId)?.isDiskFull ?? false
  }

  /** Calls `onSilent` if any of these followers, which commits are waiting for, is silent. */
  checkSilence(replicaIds: readonly NodeId[]): void {
    const suspiciousMs = this.#options.fetchWaitMaxMs() + PROBE_AFTER_MS
    if (replicaIds.some((replicaId) => this.silentMs(replicaId) > suspiciousMs)) this.#options.onSilent()
  }

  get #nowMs(): number {
    const passedMs = this.#options.clock.monotonicMs() - this.#tickedAtMs
    return this.#activeMs + Math.min(passedMs, TICK_GAP_MAX_MS)
  }
}
