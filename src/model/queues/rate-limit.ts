// The values that a queue's limits allow, for group configs, the CLI and the client alike.
import { parseDurationMs } from '../../base/units.ts'
import { SHARE_LIMIT_MAX, SHARE_RATE_PERIOD_MAX_MS } from '../limits.ts'
import type { QueueRateLimit } from './queue-policy.ts'

/** For active jobs, or for the deliveries in a period. */
export function isQueueLimit(value: unknown): boolean {
  return Number.isInteger(value) && (value as number) >= 1 && (value as number) <= SHARE_LIMIT_MAX
}

/** Reads `100/1s` and `100/s`. Returns undefined if the value is not allowed. */
export function parseRate(text: string): QueueRateLimit | undefined {
  const [, count = '0', period = ''] = /^(\d+) ?\/ ?(.+)$/.exec(text) ?? []
  const max = Number(count)
  const perMs = parseDurationMs(/^[a-z]/.test(period) ? `1${period}` : period) ?? 0
  return isQueueLimit(max) && perMs >= 1 && perMs <= SHARE_RATE_PERIOD_MAX_MS ? { max, perMs } : undefined
}
