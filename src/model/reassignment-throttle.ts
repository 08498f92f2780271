// The limits on the rate at which reassignments copy records (ADR 21).
import { integer } from '../base/schema.ts'

/** The broker settings that limit all reassignments, in bytes per second. Kafka's tools set them for the time of a move. */
export const THROTTLE_SETTINGS: readonly string[] = [
  'leader.replication.throttled.rate',
  'follower.replication.throttled.rate',
]

/** In bytes per second. Below the minimum, a reassignment would never finish. */
export const THROTTLE_RANGE = { min: 1_024, max: Number.MAX_SAFE_INTEGER - 1 } as const

/** The throttle that a reassignment carries, in bytes per second. */
export const moveThrottleSchema = /* @__PURE__ */ integer(THROTTLE_RANGE.min, THROTTLE_RANGE.max)
