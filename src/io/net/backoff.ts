import { backoffDelayMs } from '../../base/pacing.ts'
import type { Random } from '../../base/random.ts'

interface BackoffOptions {
  /** Failed attempts so far, from 1. */
  readonly attempt: number
  /** Delay after the first failure; default 50 (Kafka's reconnect.backoff.ms). */
  readonly baseMs?: number
  /** Default 1,000 (Kafka's reconnect.backoff.max.ms). */
  readonly maxMs?: number
  readonly random: Random
}

/**
 * Exponential backoff with jitter: a random integer from delay/2 to delay, where delay = min(max, base * 2^(attempt-1)). The
 * jitter is wider than Kafka's 20 % to spread out clients that lost a node together.
 */
export function backoffMs(options: BackoffOptions): number {
  const { attempt, baseMs = 50, maxMs = 1_000, random } = options
  const delayMs = backoffDelayMs({ baseMs, maxMs }, attempt)
  const fixedMs = Math.floor(delayMs / 2)
  return fixedMs + random.below(Math.floor(delayMs - fixedMs) + 1)
}
