// Automatic preferred leader election, run periodically and shortly after brokers return. Without it, a restarted broker would
// never get its leaderships back.
import type { Timer } from '../base/clock.ts'
import { type ClusterImage, isBrokerActive, ordinaryBrokers } from '../core/metadata/cluster-image.ts'
import { hasLeaderImbalance } from '../core/metadata/decisions/decide-elections.ts'
import type { ControllerContext } from './controller-context.ts'

/** Debounce delay after a broker state change, so that leaders move only once when several nodes start in sequence. */
const DEBOUNCE_MS = 5_000
/** The debounce delay while some broker is down, as during a rolling restart. */
const DEBOUNCE_BROKER_DOWN_MS = 30_000
/** Maximum debounce delay. The delay doubles after each rebalance, in case a broker is flapping. */
const DEBOUNCE_MAX_MS = 60_000

export class LeaderBalancer {
  readonly #context: ControllerContext
  /** Runs one preferred leader election. Failures are retried at the next check. */
  readonly #balance: () => void
  #image: ClusterImage
  #periodicBalanceTimer: Timer | null = null
  #intervalMs = 0
  #debounceTimer: Timer | null = null
  #debounceMs = DEBOUNCE_MS

  /** The first rebalance is delayed, because a new active controller has few heartbeats from its brokers yet. */
  constructor(context: ControllerContext, image: ClusterImage, balance: () => void) {
    this.#context = context
    this.#balance = balance
    this.#image = image
    this.#schedulePeriodicBalance()
    this.#scheduleDebouncedBalance()
  }

  /** Call with each committed metadata image. */
  onImage(image: ClusterImage): void {
    const { brokers } = this.#image
    this.#image = image
    // The leader rebalance interval is a dynamic config.
    const intervalChanged = this.#context.settings.balanceIntervalMs !== this.#intervalMs
    if (intervalChanged) this.#schedulePeriodicBalance()
    if (intervalChanged || image.brokers !== brokers) this.#scheduleDebouncedBalance()
  }

  stop(): void {
    this.#periodicBalanceTimer?.cancel()
    this.#debounceTimer?.cancel()
  }

  #schedulePeriodicBalance(): void {
    const { clock, settings } = this.#context
    this.#periodicBalanceTimer?.cancel()
    this.#intervalMs = settings.balanceIntervalMs
    if (this.#intervalMs === 0) return
    this.#periodicBalanceTimer = clock.setTimer(this.#intervalMs, () => {
      this.#debounceMs = DEBOUNCE_MS
      this.#schedulePeriodicBalance()
      this.#balance()
    })
  }

  #scheduleDebouncedBalance(): void {
    this.#debounceTimer?.cancel()
    if (this.#intervalMs === 0) return
    const allActive = ordinaryBrokers(this.#image).every(isBrokerActive)
    const pauseMs = Math.max(this.#debounceMs, allActive ? DEBOUNCE_MS : DEBOUNCE_BROKER_DOWN_MS)
    this.#debounceTimer = this.#context.clock.setTimer(pauseMs, () => {
      if (!hasLeaderImbalance(this.#image)) return
      this.#debounceMs = Math.min(this.#debounceMs * 2, DEBOUNCE_MAX_MS)
      // Check again later for preferred replicas that are not in the ISR yet.
      this.#scheduleDebouncedBalance()
      this.#balance()
    })
  }
}
