// Bounds the time that a majority of the controllers shows, so that no single wrong clock makes a timer early.
import { CLOCK_SKEW_MAX_MS, type VoterWallClockReply } from '../log/wall-clock-validator.ts'

/** Each bound is an offset. Add it to the local monotonic time to get a wall time. */
export interface TimeBounds {
  /** A majority of the controllers shows at least this time. */
  readonly lowerOffsetMs: number
  /** A majority of the controllers shows at most this time. */
  readonly upperOffsetMs: number
}

/** @returns null unless a majority has responded, and agrees. */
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
