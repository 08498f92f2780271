// Decides whether a broker's wall clock can be trusted for time-based retention. A machine that boots in the year 2100 must not delete
// everything (STO-25). Three checks apply: a majority of the controllers must report the same time, the monotonic clock reveals jumps, and
// the latest records give the producers' approximate time. The last two help when all controllers run on one machine.
//
// Timers rely on the controllers' clocks too, through `quorumTimeBounds`.
import type { NodeId } from '../../model/ids.ts'

/** How far the clock may be ahead of the newest record on this broker, which may have been down or idle. */
export const CLOCK_AHEAD_OF_RECORDS_MAX_MS = 30 * 24 * 60 * 60 * 1000
/** The largest drift between wall clock and monotonic clock, between two checks, that does not count as a jump. */
export const CLOCK_JUMP_THRESHOLD_MS = 10 * 60 * 1000
export const CLOCK_SKEW_MAX_MS = 60 * 1000
/** After a jump, a record timestamp this close to the clock makes the clock trusted again. */
const RECORD_CLOCK_MATCH_TOLERANCE_MS = 60 * 60 * 1000

interface ClockReading {
  readonly wallMs: number
  readonly monotonicMs: number
  /** The largest record timestamp on this broker; -1 if it has no records. */
  readonly newestRecordMs: number
}

export interface VoterWallClockReply {
  readonly nodeId: NodeId
  /** null if the voter did not respond. */
  readonly response: {
    /** The voter's wall clock. */
    readonly wallMs: number
    /** Local monotonic times of the request and the response. The voter read its clock between them. */
    readonly requestedAtMs: number
    readonly respondedAtMs: number
  } | null
}

export type ClockDistrustReason =
  | 'controllers show another time'
  | 'too few controllers tell the time'
  | 'it jumped'
  | 'no record is that new'

export class WallClockValidator {
  #previousReading: ClockReading | null = null
  #hasJumped = false
  /** Stays true until a majority of the controllers agrees with the local clock again. */
  #differsFromControllerClocks = false

  /**
   * Call before each retention check. After a jump, the clock is distrusted until a record has about its time, or until the controllers,
   * which had disagreed with it, agree again.
   * @param voters all voters of the quorum; empty if there is nothing to compare with.
   * @returns why the wall clock cannot be trusted; null if it can.
   */
  check(now: ClockReading, voters: readonly VoterWallClockReply[] = []): ClockDistrustReason | null {
    const aheadMs = now.wallMs - now.newestRecordMs
    const isCorrected = this.#differsFromControllerClocks && majorityAgreesWithClock(now, voters)
    if (this.#detectJump(now)) this.#hasJumped = true
    if (isCorrected || Math.abs(aheadMs) <= RECORD_CLOCK_MATCH_TOLERANCE_MS) this.#hasJumped = false
    const problem = checkAgainstVoterClocks(now, voters)
    this.#differsFromControllerClocks =
      !isCorrected && (this.#differsFromControllerClocks || problem === 'controllers show another time')
    if (problem !== null) return problem
    if (this.#hasJumped) return 'it jumped'
    return aheadMs > CLOCK_AHEAD_OF_RECORDS_MAX_MS ? 'no record is that new' : null
  }

  #detectJump(now: ClockReading): boolean {
    const before = this.#previousReading
    this.#previousReading = now
    if (before === null) return false
    const driftMs = now.wallMs - before.wallMs - (now.monotonicMs - before.monotonicMs)
    return Math.abs(driftMs) > CLOCK_JUMP_THRESHOLD_MS
  }
}

type VoterClockComparison = 'agrees' | 'differs' | 'inconclusive'

/** Whether most voters report about the same wall clock time as this node, which may itself be one of them. */
export function majorityAgreesWithClock(
  now: Pick<ClockReading, 'wallMs' | 'monotonicMs'>,
  voters: readonly VoterWallClockReply[],
): boolean {
  return 2 * voters.filter((voter) => compareWithVoterClock(now, voter) === 'agrees').length > voters.length
}

function checkAgainstVoterClocks(
  now: ClockReading,
  voters: readonly VoterWallClockReply[],
): ClockDistrustReason | null {
  if (voters.length === 0 || majorityAgreesWithClock(now, voters)) return null
  const isContradicted = voters.some((voter) => compareWithVoterClock(now, voter) === 'differs')
  return isContradicted ? 'controllers show another time' : 'too few controllers tell the time'
}

/** A slow response is inconclusive, because the voter may have read its clock at any time during the round trip. */
function compareWithVoterClock(
  now: Pick<ClockReading, 'wallMs' | 'monotonicMs'>,
  { response }: VoterWallClockReply,
): VoterClockComparison {
  if (response === null) return 'inconclusive'
  const aheadMaxMs = now.wallMs - (response.wallMs + now.monotonicMs - response.respondedAtMs)
  const aheadMinMs = now.wallMs - (response.wallMs + now.monotonicMs - response.requestedAtMs)
  if (aheadMinMs >= -CLOCK_SKEW_MAX_MS && aheadMaxMs <= CLOCK_SKEW_MAX_MS) return 'agrees'
  return aheadMinMs > CLOCK_SKEW_MAX_MS || aheadMaxMs < -CLOCK_SKEW_MAX_MS ? 'differs' : 'inconclusive'
}

/** Each bound is an offset. Add it to the local monotonic time to get a wall time. */
export interface TimeBounds {
  /** A majority of the controllers shows at least this time. */
  readonly lowerOffsetMs: number
  /** A majority of the controllers shows at most this time. */
  readonly upperOffsetMs: number
}

/**
 * Bounds the time that a majority of the controllers shows, so that no single wrong clock makes a timer early.
 * @returns null unless a majority has responded, and agrees.
 */
export function quorumTimeBounds(voters: readonly VoterWallClockReply[]): TimeBounds | null {
  const lower: number[] = []
  const upper: number[] = []
  for (const { response } of voters) {
    if (response === null) continue
    // The controller read its clock at some moment between the request and the response, which gives the two bounds of its offset.
    lower.push(response.wallMs - response.respondedAtMs)
    upper.push(response.wallMs - response.requestedAtMs)
  }
  // Of three voters, for example, two show at least the second highest lower bound, and two at most the second lowest upper bound.
  const lastOfMajority = voters.length >> 1
  const lowerOffsetMs = lower.sort((a, b) => b - a)[lastOfMajority]
  const upperOffsetMs = upper.sort((a, b) => a - b)[lastOfMajority]
  if (lowerOffsetMs === undefined || upperOffsetMs === undefined) return null
  return upperOffsetMs - lowerOffsetMs <= CLOCK_SKEW_MAX_MS ? { lowerOffsetMs, upperOffsetMs } : null
}
