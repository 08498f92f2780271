// Provides the time by which retention and compaction delete records, and says whether the wall clock can be trusted. A machine that boots
// in the year 2100 must not delete everything. So `WallClockValidator` compares the wall clock with those of the controllers (the voters),
// with the monotonic clock and with the newest records. This file gathers those inputs, and logs each change of the trust.
import { AssertionError } from '../../base/assert.ts'
import { timeSkipsOf } from '../../base/time-skips.ts'
import { utcText } from '../../base/utc-text.ts'
import { type RetentionClockReading, wallTimeAt } from '../../core/log/retention.ts'
import {
  type ClockDistrustReason,
  majorityAgreesWithClock,
  type VoterWallClockReply,
  WallClockValidator,
} from '../../core/log/wall-clock-validator.ts'
import type { VoterClockReader } from '../cluster/voter-clock-reader.ts'
import type { BrokerEnvironment } from '../common/broker-environment.ts'
import type { PartitionRegistry } from '../partition/partition-registry.ts'

/** Once the wall clock is verified, time is extrapolated with the monotonic clock for this long before the next check. */
const WALL_CLOCK_RECHECK_MS = 10_000

export interface ClockCheckOptions {
  readonly environment: Pick<BrokerEnvironment, 'clock' | 'log'>
  readonly registry: Pick<PartitionRegistry, 'hostedPartitions'>
  readonly voterClockReader: VoterClockReader
}

export class ClockCheck {
  readonly #options: ClockCheckOptions
  readonly #wallClockValidator = new WallClockValidator()
  /** The largest record timestamp seen since startup, including deleted segments; -1 before the first. */
  #newestRecordTimestampMs = -1
  /** The last verified wall clock reading; null if the last check failed. */
  #lastTrustedTime: RetentionClockReading | null = null
  #distrustReason: ClockDistrustReason | null = null
  #checkInFlight: Promise<RetentionClockReading> | null = null

  constructor(options: ClockCheckOptions) {
    this.#options = options
  }

  async now(): Promise<RetentionClockReading> {
    if (timeSkipsOf(this.#options.environment.clock)?.isControlled) {
      // A test cluster can skip time, and its clock is always trusted. It plans the skips by the records' timestamps, so load those.
      await this.#updateNewestTimestamp()
      return { ...this.#readClocks(), isTrusted: true }
    }
    const monotonicMs = this.#options.environment.clock.monotonicMs()
    const trusted = this.#lastTrustedTime
    if (trusted !== null && monotonicMs - trusted.monotonicMs < WALL_CLOCK_RECHECK_MS)
      return { wallMs: wallTimeAt(trusted, monotonicMs)!, monotonicMs, isTrusted: true }
    this.#checkInFlight ??= this.#check().finally(() => {
      this.#checkInFlight = null
    })
    return await this.#checkInFlight
  }

  async #check(): Promise<RetentionClockReading> {
    await this.#updateNewestTimestamp()
    const { voterClockReader } = this.#options
    const voters = await voterClockReader.query((times) => majorityAgreesWithClock(this.#readClocks(), times))
    const now = this.#readClocks()
    const distrustReason = this.#wallClockValidator.check(
      { ...now, newestRecordMs: this.#newestRecordTimestampMs },
      voters,
    )
    // Log nothing if there are no records to delete, or if the voters did not respond only because the broker is stopping.
    if (this.#newestRecordTimestampMs >= 0 && !voterClockReader.isStopped)
      this.#logTrustChange(distrustReason, now.wallMs, voters)
    const time = { ...now, isTrusted: distrustReason === null }
    this.#lastTrustedTime = time.isTrusted ? time : null
    return time
  }

  #readClocks(): { readonly wallMs: number; readonly monotonicMs: number } {
    const { clock } = this.#options.environment
    return { wallMs: clock.wallMs(), monotonicMs: clock.monotonicMs() }
  }

  async #updateNewestTimestamp(): Promise<void> {
    for (const { log } of [...this.#options.registry.hostedPartitions]) {
      try {
        this.#newestRecordTimestampMs = Math.max(
          this.#newestRecordTimestampMs,
          await log.retentionStats.newestTimestampMs(),
        )
      } catch (error) {
        // Ignore the error: the log was closed in the meantime, or is corrupt, which the scrubber reports.
        if (error instanceof AssertionError) throw error
      }
    }
  }

  /** Logs only changes of the trust or of its reason, because a clock may stay wrong for weeks. */
  #logTrustChange(
    distrustReason: ClockDistrustReason | null,
    wallMs: number,
    voters: readonly VoterWallClockReply[],
  ): void {
    if (distrustReason === this.#distrustReason) return
    this.#distrustReason = distrustReason
    const { log } = this.#options.environment
    const times = {
      brokerTime: utcText(wallMs),
      controllerTimes: Object.fromEntries(
        voters.map(({ nodeId, response }) => [nodeId, formatVoterWallClock(response)]),
      ),
      newestRecord: utcText(this.#newestRecordTimestampMs),
    }
    if (distrustReason === null) {
      log.info('retention-clock-believed', times)
      return
    }
    log.warn('retention-clock-doubted', {
      reason: distrustReason,
      ...times,
      advice:
        'set the clocks of the brokers and controllers right (NTP); until then records count as being as old as this process ' +
        'has known them, and tombstones stay',
    })
  }
}

function formatVoterWallClock(response: VoterWallClockReply['response']): string {
  return response === null ? 'no answer' : utcText(response.wallMs)
}
