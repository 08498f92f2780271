// Parses and validates a queue's rate limit and concurrency limit, for group configs, the CLI and the client alike.
import { parseDurationMs } from '../../base/units.ts'
import { SHARE_LIMIT_MAX, SHARE_RATE_PERIOD_MAX_MS } from '../limits.ts'
import type { QueueRateLimit } from './queue-policy.ts'

/** Whether the value is allowed as a concurrency limit, or as the number of deliveries in a period. */
export function isQueueLimit(value: unknown): boolean {
  return Number.isInteger(value) && (value as number) >= 1 && (value as number) <= SHARE_LIMIT_MAX
}

/** Reads `100/1s`, `100/s`, `1,500 records/s` and `1000/24h burst 50`. Returns undefined if the value is not allowed. */
export function parseRate(text: string): QueueRateLimit | undefined {
  const [, count = '0', period = '', burst] =
    /^(\d+|[1-9]\d{0,2}(?:,\d{3})+)(?: records)? ?\/ ?(.+?)(?: burst (\d+))?$/.exec(text) ?? []
  const max = Number(count.replaceAll(',', ''))
  const perMs = parseDurationMs(/^[a-z]/.test(period) ? `1${period}` : period) ?? 0
  if (!isQueueLimit(max) || perMs < 1 || perMs > SHARE_RATE_PERIOD_MAX_MS) return undefined
  if (burst === undefined) return { max, perMs }
  return isQueueLimit(Number(burst)) ? { max, perMs, burst: Number(burst) } : undefined
}

/** What follows the period in the text of a rate. */
export function burstSuffix({ burst }: QueueRateLimit): string {
  return burst === undefined ? '' : ` burst ${burst}`
}
