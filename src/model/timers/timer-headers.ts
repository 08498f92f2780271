// The headers with which a producer schedules a record, and those that the published record gets (docs/reference/timers.md).
import { TIMER_ID_MAX_BYTES } from '../limits.ts'

/** The headers of a record in the timer topic. All values but the key are UTF-8 text. Other headers go to the target. */
export const TIMER_HEADERS = {
  /** The name of the target topic. A cancellation needs it too, because an id is unique only within its target. */
  topic: 'vltava-target-topic',
  /** The key of the published record, as bytes. Without it the record has no key. */
  key: 'vltava-target-key',
  partition: 'vltava-target-partition',
  /** `true` publishes a null value. Without it, a null value cancels the timer. */
  tombstone: 'vltava-target-tombstone',
  /** Milliseconds since 1970, or ISO 8601 with a zone. */
  deliverAt: 'vltava-deliver-at',
  /** A duration with a unit, such as `600000ms` or `10m`, from the moment at which the broker gets the record. */
  delay: 'vltava-delay',
  /** In place of a due time: a cron pattern, which makes the timer a schedule. */
  cron: 'vltava-cron',
  timeZone: 'vltava-time-zone',
  /** In place of a pattern: a duration with a unit. */
  every: 'vltava-every',
  skipIfLate: 'vltava-skip-if-late',
  /** `until-finished` skips a run while the last one is unfinished. */
  unique: 'vltava-target-unique',
} as const

/** The headers that the broker adds to a published record. */
export const PUBLISHED_TIMER_HEADERS = {
  id: 'vltava-timer-id',
  /** Milliseconds since 1970. */
  due: 'vltava-timer-due',
} as const

/** The transactional ids with which brokers publish timers start with this. */
export const TIMER_TRANSACTIONAL_ID_PREFIX = '__vltava_timers-'

/** Excludes U+FFFD too, which is what bytes that are not UTF-8 decode to. */
const TIMER_ID_PATTERN = /^[^\p{Cc}\p{Cs}\uFFFD]+$/u

/** @param sizeBytes the length of the id in UTF-8. */
export function timerIdValidationError(id: string, sizeBytes: number): string | null {
  if (sizeBytes <= TIMER_ID_MAX_BYTES && TIMER_ID_PATTERN.test(id)) return null
  const shown = JSON.stringify(id.length > 60 ? `${id.slice(0, 60)}...` : id)
  return `A timer id has 1 to ${TIMER_ID_MAX_BYTES} bytes of UTF-8 text without control characters, got ${shown}.`
}
