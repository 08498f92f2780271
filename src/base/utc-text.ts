/** 400 years, after which the calendar repeats. */
const CALENDAR_CYCLE_MS = 146_097 * 86_400_000

/** Formats non-negative epoch milliseconds as `2026-01-31T23:59:00.000Z`, also those beyond the range of a Date. */
export function utcText(ms: number): string {
  const msInCycle = ms % CALENDAR_CYCLE_MS
  const date = new Date(msInCycle)
  const year = date.getUTCFullYear() + 400 * Math.round((ms - msInCycle) / CALENDAR_CYCLE_MS)
  return `${year}${date.toISOString().slice(4)}`
}
