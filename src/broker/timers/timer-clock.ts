// The time by which timers, which are records with a delayed delivery, become due. It is the earlier of this broker's clock and that of
// most controllers, and there is none while the clock is in doubt: a timer may be late, but never early.
//
// A reading is one query of the controllers' clocks. It gives a lower and an upper bound of their time, as offsets from this broker's
// monotonic clock. The controllers are asked only when a timer needs the time.
//
// The clock is in doubt without a recent reading, and while `clockCheck`, which retention uses too, distrusts the wall clock. `timeSkipsOf`
// returns something only in a test cluster, which can skip time.
//
// The three times differ in their direction and their fallback:
// - `nowMs`, by which timers become due, is a lower bound. It is null while the clock is in doubt.
// - `delayStartMs`, from which a delay counts, is an upper bound. It is null only before the first reading.
// - `scheduleStartMs` is the same, but null without a recent reading.

import { timeSkipsOf } from '../../base/clock.ts'
import { type Backoff, backoffDelayMs } from '../../base/pacing.ts'
import {
  quorumTimeBounds,
  type TimeBounds,
  type VoterWallClockReply,
} from '../../core/log/wall-clock-validator.ts'
import type { FeatureContext } from '../feature/broker-feature.ts'
import type { VoterClockReader } from '../upkeep/clock-check.ts'

const REFRESH_INTERVAL_MS = 1_000
/**
 * The pause between readings while the clock is in doubt. It starts short, because a broker without any record doubts its clock only until
 * the first timer is stored.
 */
const BACKOFF: Backoff = { baseMs: 20, maxMs: REFRESH_INTERVAL_MS }
/** The best of the readings of this period counts, so that one slow response makes no timer late. */
const READING_LIFETIME_MS = 5_000
/** If the wall clock and the monotonic clock part by more, the wall clock was set or the machine was suspended. */
const JUMP_MIN_MS = 1_000

interface Reading extends TimeBounds {
  readonly monotonicMs: number
  /** The local wall time minus the monotonic time. */
  readonly localOffsetMs: number
}

export class TimerClock {
  readonly #context: FeatureContext
  readonly #voterClockReader: VoterClockReader
  #readings: readonly Reading[] = []
  #lastReading: Reading | null = null
  #isTrusted = true
  #doubtsCount = 0
  #nextRefreshAtMs = Number.NEGATIVE_INFINITY
  #refreshing: Promise<void> | null = null

  constructor(context: FeatureContext, voterClockReader: VoterClockReader) {
    this.#context = context
    this.#voterClockReader = voterClockReader
  }

  /** A time that has certainly been reached; null if there is no verified one. Call `refresh` regularly to keep it so. */
  nowMs(): number | null {
    const { clock } = this.#context.environment
    if (timeSkipsOf(clock)?.isControlled) return clock.wallMs()
    const readings = this.#currentReadings()
    if (!this.#isTrusted || readings.length === 0) return null
    const offsetMs = Math.max(...readings.map(({ lowerOffsetMs }) => lowerOffsetMs))
    return Math.floor(Math.min(clock.wallMs(), clock.monotonicMs() + offsetMs))
  }

  /**
   * The time from which a delay counts. It errs on the late side, and falls back on an older reading, so that writes go on.
   * null if the controllers have never confirmed a time: the local clock alone could be behind.
   */
  delayStartMs(): number | null {
    const { clock } = this.#context.environment
    // The nodes of a test cluster share one clock, and a skip of exactly the delay must reach the due time.
    if (timeSkipsOf(clock) !== undefined) return clock.wallMs()
    const offsets = this.#currentReadings().map(({ upperOffsetMs }) => upperOffsetMs)
    if (offsets.length > 0) return Math.ceil(clock.monotonicMs() + Math.min(...offsets))
    if (this.#lastReading === null) return null
    return Math.ceil(Math.max(clock.wallMs(), clock.monotonicMs() + this.#lastReading.upperOffsetMs))
  }

  /** Like `delayStartMs`, but without the fallback: by a local clock that is ahead, a schedule would miss its first runs. */
  scheduleStartMs(): number | null {
    const isKnown = this.hasReading || timeSkipsOf(this.#context.environment.clock) !== undefined
    return isKnown ? this.delayStartMs() : null
  }

  /** Whether `delayStartMs` rests on a recent reading. */
  get hasReading(): boolean {
    return this.#currentReadings().length > 0
  }

  /** Verifies the time, unless that was just done. Returns the verification that is in progress, if any. */
  refresh(): Promise<void> | null {
    const { clock } = this.#context.environment
    if (timeSkipsOf(clock)?.isControlled) return null
    const hasJumped = this.#readings.length > 0 && !this.hasReading
    if (this.#refreshing !== null || (!hasJumped && clock.monotonicMs() < this.#nextRefreshAtMs))
      return this.#refreshing
    this.#context.tasks.spawn({ name: 'timer-clock', onError: 'fatal' }, (run) => {
      this.#refreshing = this.#read().finally(() => {
        if (!this.#isTrusted) run.skip()
        this.#doubtsCount = this.#isTrusted ? 0 : this.#doubtsCount + 1
        const delayMs = this.#isTrusted ? REFRESH_INTERVAL_MS : backoffDelayMs(BACKOFF, this.#doubtsCount)
        this.#nextRefreshAtMs = clock.monotonicMs() + delayMs
        this.#refreshing = null
      })
      return this.#refreshing
    })
    return this.#refreshing
  }

  #currentReadings(): readonly Reading[] {
    const { clock } = this.#context.environment
    const nowMs = clock.monotonicMs()
    const offsetMs = clock.wallMs() - nowMs
    return this.#readings.filter(
      ({ monotonicMs, localOffsetMs }) =>
        nowMs - monotonicMs < READING_LIFETIME_MS && Math.abs(offsetMs - localOffsetMs) <= JUMP_MIN_MS,
    )
  }

  async #read(): Promise<void> {
    const { environment, clockCheck } = this.#context
    const { clock } = environment
    const agreesWithLocalClock = (voters: readonly VoterWallClockReply[]): boolean => {
      const lowerOffsetMs = quorumTimeBounds(voters)?.lowerOffsetMs ?? Number.NEGATIVE_INFINITY
      return Math.abs(clock.wallMs() - clock.monotonicMs() - lowerOffsetMs) <= JUMP_MIN_MS
    }
    const [checked, voters] = await Promise.all([
      clockCheck.now(),
      this.#voterClockReader.query(agreesWithLocalClock),
    ])
    if (this.#voterClockReader.isStopped) return
    const monotonicMs = clock.monotonicMs()
    const localOffsetMs = clock.wallMs() - monotonicMs
    const bounds = quorumTimeBounds(voters)
    if (bounds !== null) this.#lastReading = { ...bounds, monotonicMs, localOffsetMs }
    this.#readings = [...this.#currentReadings(), ...(bounds === null ? [] : [this.#lastReading!])]
    // `clockCheck` caches its result, which may be from before a jump of the wall clock. Timers must not be published on that basis.
    // Publishing writes transaction markers with the new time, and `clockCheck`, which compares the clock with the timestamps in the logs,
    // would take those for a confirmation.
    const isCheckCurrent = Math.abs(checked.wallMs - checked.monotonicMs - localOffsetMs) <= JUMP_MIN_MS
    this.#isTrusted = checked.isTrusted && isCheckCurrent && this.#readings.length > 0
  }
}
