// Converts between timestamps and the values of `datetime-local` inputs, which have no time zone.
import { timeFormat } from './format.ts'

const DAY_MS = 86_400_000

export function formatWallTime(ms: number, timeZone: string): string {
  return timeFormat(timeZone)(ms).slice(0, 19).replace(' ', 'T')
}

/**
 * A daylight saving change repeats or skips an hour. Such times resolve to the earlier instant, so no record is missed.
 * @returns epoch milliseconds, or NaN if `wallTime` is invalid.
 */
export function parseWallTime(wallTime: string, timeZone: string): number {
  const asUtcMs = Date.parse(`${wallTime}Z`)
  if (asUtcMs < 2 * DAY_MS) return 0
  const format = timeFormat(timeZone)
  const shiftAt = (ms: number): number => Date.parse(`${format(ms).replace(' ', 'T')}Z`) - ms
  const guesses = [-DAY_MS, DAY_MS].map((awayMs) => asUtcMs - shiftAt(asUtcMs + awayMs))
  return guesses.find((ms) => ms + shiftAt(ms) === asUtcMs) ?? Math.min(...guesses)
}
