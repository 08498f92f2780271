// Provides the time by which retention and compaction delete records, and says whether the wall clock can be trusted. A machine that boots
// in the year 2100 must not delete everything. So `WallClockValidator` compares the wall clock with those of the controllers (the voters),
// with the monotonic clock and with the newest records. This file gathers those inputs, and logs each change of the trust.
import { AssertionError } from '../../base/assert.ts'
import { timeSkipsOf } from '../../base/clock.ts'
import { utcText } from '../../base/display.ts'
import { type RetentionClockReading, wallTimeAt } from '../../core/log/retention.ts'
import {
  type ClockDistrustReason,
  majorityAgreesWithClock,
  type VoterWallClockReply,
  WallClockValidator,
} from '../../core/log/wall-clock-validator.ts'
import { findController } from '../../formats/protocol/peer/quorum.ts'
import type { NodeId } from '../../model/ids.ts'
import type { BrokerContext } from '../cluster/broker-context.ts'
import { type ControllerAddress, knownControllers } from '../cluster/controller-channel.ts'
import type { HostingContext } from '../partition/partition-registry.ts'

/** Once the wall clock is verified, time is extrapolated with the monotonic clock for this long before the next check. */
const WALL_CLOCK_RECHECK_MS = 10_000

export class ClockCheck {
  readonly #context: HostingContext
  readonly #voterClockReader: VoterClockReader
  readonly #wallClockValidator = new WallClockValidator()
  /** The largest record timestamp seen since startup, including deleted segments; -1 before the first. */
  #newestRecordTimestampMs = -1
  /** The last verified wall clock reading; null if the last check failed. */
  #lastTrustedTime: RetentionClockReading | null = null
  #distrustReason: ClockDistrustReason | null = null
  #checkInFlight: Promise<RetentionClockReading> | null = null

  constructor(context: HostingContext, voterClockReader: VoterClockReader) {
    this.#context = context
    this.#voterClockReader = voterClockReader
  }

  async now(): Promise<RetentionClockReading> {
    if (timeSkipsOf(this.#context.environment.clock)?.isControlled) {
      // A test cluster can skip time, and its clock is always trusted. It plans the skips by the records' timestamps, so load those.
      await this.#updateNewestTimestamp()
      return { ...this.#readClocks(), isTrusted: true }
    }
    const monotonicMs = this.#context.environment.clock.monotonicMs()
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
    const voters = await this.#voterClockReader.query((times) =>
      majorityAgreesWithClock(this.#readClocks(), times),
    )
    const now = this.#readClocks()
    const distrustReason = this.#wallClockValidator.check(
      { ...now, newestRecordMs: this.#newestRecordTimestampMs },
      voters,
    )
    // Log nothing if there are no records to delete, or if the voters did not respond only because the broker is stopping.
    if (this.#newestRecordTimestampMs >= 0 && !this.#voterClockReader.isStopped)
      this.#logTrustChange(distrustReason, now.wallMs, voters)
    const time = { ...now, isTrusted: distrustReason === null }
    this.#lastTrustedTime = time.isTrusted ? time : null
    return time
  }

  #readClocks(): { readonly wallMs: number; readonly monotonicMs: number } {
    const { clock } = this.#context.environment
    return { wallMs: clock.wallMs(), monotonicMs: clock.monotonicMs() }
  }

  async #updateNewestTimestamp(): Promise<void> {
    for (const { log } of [...this.#context.registry.hostedPartitions]) {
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
    const { log } = this.#context.environment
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

const CLOCK_QUERY_TIMEOUT_MS = 5_000

/**
 * Asks all voters of the controller quorum for their wall-clock time, so that a broker can check its own clock before it acts on it, as
 * when it deletes records by age. Asking only the active controller would not do, because its clock may be the wrong one.
 */
export class VoterClockReader {
  readonly #context: BrokerContext

  constructor(context: BrokerContext) {
    this.#context = context
  }

  get isStopped(): boolean {
    return this.#context.tasks.isStopped
  }

  /** Resolves when enough or all voters have responded, on timeout, or when the scope stops. The result lists all voters. */
  async query(
    isEnough: (voters: readonly VoterWallClockReply[]) => boolean,
  ): Promise<readonly VoterWallClockReply[]> {
    const { tasks, voters: configured, image } = this.#context
    const voters = knownControllers(configured, image()).filter(({ isVoter }) => isVoter)
    const responses = new Map<NodeId, VoterWallClockReply['response']>()
    const times = (): VoterWallClockReply[] =>
      voters.map(({ nodeId }) => ({ nodeId, response: responses.get(nodeId) ?? null }))
    if (tasks.isStopped || voters.length === 0) return times()
    const wait = tasks.child()
    const end = (): void => wait.cancel()
    // The requests are not tasks, because a stop must not wait for a voter that is slow to connect.
    for (const voter of voters) {
      this.#queryVoter(voter).then((response) => {
        responses.set(voter.nodeId, response)
        if (responses.size === voters.length || isEnough(times())) end()
      }, end)
    }
    await wait.sleep(CLOCK_QUERY_TIMEOUT_MS)
    end()
    return times()
  }

  async #queryVoter({ nodeId, url }: ControllerAddress): Promise<VoterWallClockReply['response']> {
    const {
      environment: { clock },
      connectPeer,
    } = this.#context
    try {
      const connection = await connectPeer(nodeId, url)
      const requestedAtMs = clock.monotonicMs()
      const { body } = await connection.request(findController, {}, { timeoutMs: CLOCK_QUERY_TIMEOUT_MS })
      if (body.wallMs === null) return null
      return { wallMs: body.wallMs, requestedAtMs, respondedAtMs: clock.monotonicMs() }
    } catch {
      return null
    }
  }
}
