// Like Date.prototype.toISOString, for pure code that must not use Date. Supports years above 9999.

const DAY_MS = 86_400_000
/** Days in 400 years, after which the calendar repeats. */
const DAYS_PER_400_YEARS = 146_097
/** Days from March 1 of the year 0 to 1970. Starting years in March puts the leap day last. */
const DAYS_TO_1970 = 719_468

/** Formats non-negative epoch milliseconds as `2026-01-31T23:59:00.000Z`. */
export function utcText(ms: number): string {
  const days = Math.floor(ms / DAY_MS) + DAYS_TO_1970
  const dayOfEra = days % DAYS_PER_400_YEARS
  const yearOfEra = Math.floor(
    (dayOfEra -
      Math.floor(dayOfEra / 1_460) +
      Math.floor(dayOfEra / 36_524) -
      Math.floor(dayOfEra / 146_096)) /
      365,
  )
  const dayOfYear = dayOfEra - (365 * yearOfEra + Math.floor(yearOfEra / 4) - Math.floor(yearOfEra / 100))
  const month = Math.floor((5 * dayOfYear + 2) / 153)
  const day = dayOfYear - Math.floor((153 * month + 2) / 5) + 1
  const year = 400 * Math.floor(days / DAYS_PER_400_YEARS) + yearOfEra + (month >= 10 ? 1 : 0)
  const msOfDay = ms % DAY_MS
  const [hours, minutes] = [Math.floor(msOfDay / 3_600_000), Math.floor(msOfDay / 60_000) % 60]
  const date = `${zeroPad(year, 4)}-${zeroPad(((month + 2) % 12) + 1, 2)}-${zeroPad(day, 2)}`
  const seconds = `${zeroPad(Math.floor(msOfDay / 1_000) % 60, 2)}.${zeroPad(Math.floor(msOfDay % 1_000), 3)}`
  return `${date}T${zeroPad(hours, 2)}:${zeroPad(minutes, 2)}:${seconds}Z`
}

function zeroPad(value: number, length: number): string {
  return String(value).padStart(length, '0')
}
