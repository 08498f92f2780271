// Converts the parts of a written date and time to Unix milliseconds. `Date.parse` is of no use for that: it takes 30 February for
// 2 March, and reads the machine's time zone. Each caller has its own pattern for the spellings that it accepts.

/**
 * Returns null if the calendar or the clock has no such time.
 * @param parts the year, month (1 to 12), day, hour, minute and second; a missing one counts as 0
 * @param zone an offset such as `+01`, `+0100` or `-01:30`; any other text stands for UTC
 */
export function calendarTimeMs(parts: readonly number[], zone = 'Z'): number | null {
  const [year = 0, month = 0, day = 0, hour = 0, minute = 0, second = 0] = parts
  if (month < 1 || month > 12 || day < 1 || hour > 23 || minute > 59 || second > 59) return null
  const timeMs = Date.UTC(year, month - 1, day, hour, minute, second)
  if (day > 28 && new Date(timeMs).getUTCDate() !== day) return null
  if (zone[0] !== '+' && zone[0] !== '-') return timeMs
  const [zoneHour, zoneMinute] = [Number(zone.slice(1, 3)), Number(zone.slice(3).replace(':', ''))]
  if (zoneHour > 23 || zoneMinute > 59) return null
  return timeMs - (zone[0] === '-' ? -1 : 1) * (zoneHour * 60 + zoneMinute) * 60_000
}
