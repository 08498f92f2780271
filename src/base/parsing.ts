// Helpers for reading what people have typed: lists, dates and misspelled names. Durations and sizes are in units.ts.

/** Splits a list of values that are separated by commas or whitespace. */
export function splitList(text: string): readonly string[] {
  return text.split(/[\s,]+/).filter((entry) => entry !== '')
}

/**
 * Converts the parts of a written date and time to Unix milliseconds; null if the calendar or the clock has no such time. `Date.parse` is
 * of no use for that: it takes 30 February for 2 March, and reads the machine's time zone. Each caller has its own pattern for the
 * spellings that it accepts.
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

/** The Levenshtein distance, by which a misspelled name is matched with a known one. */
export function editDistance(a: string, b: string): number {
  let row = Array.from({ length: b.length + 1 }, (_, i) => i)
  for (let i = 0; i < a.length; i++) {
    const next = [i + 1]
    for (let j = 0; j < b.length; j++) {
      next.push(Math.min(row[j + 1]! + 1, next[j]! + 1, row[j]! + (a[i] === b[j] ? 0 : 1)))
    }
    row = next
  }
  return row[b.length]!
}
