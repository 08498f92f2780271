// Display formatting of numbers and times. null means an unknown value.
import { formatCount } from '../../src/base/display.ts'

export { byteSize, duration, formatCount as count, plural } from '../../src/base/display.ts'

/** Like `count`, but keeps a small rate from reading 0. */
export function rate(value: number): string {
  return value < 10 ? String(Number(value.toFixed(2))) : formatCount(value)
}

/** Returns a formatter for `2026-12-10 09:30:00.123`. Reuse it: creating one is slow. */
export function timeFormat(timeZone: string): (ms: number) => string {
  // The Swedish locale formats dates as ISO 8601.
  const format = new Intl.DateTimeFormat('sv-SE', { timeZone, dateStyle: 'short', timeStyle: 'medium' })
  return (ms) =>
    // A producer can set a timestamp outside the valid date range.
    ms < 0 || Number.isNaN(new Date(ms).getTime())
      ? String(ms)
      : `${format.format(ms)}.${String(Math.floor(ms % 1000)).padStart(3, '0')}`
}
