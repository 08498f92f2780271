// Automatic preferred leader election, run periodically and shortly after brokers return. Without it, a restarted broker would
// never get its leaderships back.
import type { Clock, Timer } from '../base/clock.ts'
import { type ClusterImage, isActive } from '../metadata/cluster-image.ts'
import { hasLeadershipsToReturn } from '../metadata/decisions/decide-elect-leader.ts'
import type { ControllerSettings } from './controller-environment.ts'

/** Debounce delay after a broker state change, so that leaders move only once when several nodes start in sequence. */
const QUIET_MS = 5_000
/** The debounce delay while some broker is down, as during a rolling restart. */
const QUIET_WITHOUT_ALL_MS = 30_000
/** Maximum debounce delay. The delay doubles after each rebalance, in case a broker is flapping. */
const QUIET_MAX_MS = 60_000

export interface LeaderBalancerOptions {
  readonly clock: Clock
  /** `balanceIntervalMs` may change at any time. */
  readonly settings: Pick<ControllerSettings, 'balanceIntervalMs'>
  /** Runs one preferred leader election. Failures are retried at the next check. */
  readonly balance: () => void
}

export class LeaderBalancer {
  readonly #options: LeaderBalancerOptions
  #image: ClusterImage
  #timer: Timer | null = null
  #intervalMs = 0
  #quietTimer: Timer | null = null
  #quietMs = QUIET_MS

  /** The first rebalance is delayed, because a new active controller has few heartbeats from its brokers yet. */
  constructor(options: LeaderBalancerOptions, image: ClusterImage) {
    this.#options = options
    this.#image = image
    this.#schedule()
    this.#waitForQuiet()
  }

  /** Call with each committed image. Restarts the timers if the interval or a broker changed. */
  follow(image: ClusterImage): void {
    const { brokers } = this.#image
    this.#image = image
    const isOtherInterval = this.#options.settings.balanceIntervalMs !== this.#intervalMs
    if (isOtherInterval) this.#schedule()
    if (isOtherInterval || image.brokers !== brokers) this.#waitForQuiet()
  }

  stop(): void {
    this.#timer?.cancel()
    this.#quietTimer?.cancel()
  }

  #schedule(): void {
    const { clock, settings, balance } = this.#options
    this.#timer?.cancel()
    this.#intervalMs = settings.balanceIntervalMs
    if (this.#intervalMs === 0) return
    this.#timer = clock.setTimer(this.#intervalMs, () => {
      this.#quietMs = QUIET_MS
      this.#schedule()
      balance()
    })
  }

  #waitForQuiet(): void {
    this.#quietTimer?.cancel()
    if (this.#intervalMs === 0) return
    const isComplete = [...this.#image.brokers.values()].every(isActive)
    const pauseMs = Math.max(this.#quietMs, isComplete ? QUIET_MS : QUIET_WITHOUT_ALL_MS)
    this.#quietTimer = this.#options.clock.setTimer(pauseMs, () => {
      if (!hasLeadershipsToReturn(this.#image)) return
      this.#quietMs = Math.min(this.#quietMs * 2, QUIET_MAX_MS)
      // Check again later for preferred replicas that are not in the ISR yet.
      this.#waitForQuiet()
      this.#options.balance()
    })
  }
}
