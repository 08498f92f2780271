// The options with which `produce` sends delayed records.

import { duration } from '../../base/number-text.ts'
import { DURATION_FORMS, parseDurationMs } from '../../base/units.ts'
import type { Delayed } from '../../client/producer/timer-record.ts'
import { TIMER_DELAY_MAX_MS } from '../../model/limits.ts'
import { timerIdValidationError } from '../../model/timers/timer-headers.ts'
import { UsageError } from '../terminal/terminal.ts'
import { ABSOLUTE_TIME_FORMATS_HELP, parseTime } from '../terminal/text-options.ts'

export interface DelayFlags {
  readonly delay?: string
  readonly at?: string
  readonly timerId?: string
}

/** @returns null for records that are published at once */
export function parseDelayFlags({ delay, at, timerId }: DelayFlags, nowMs: number): Delayed | null {
  if (delay !== undefined && at !== undefined) throw new UsageError('give --delay or --at, not both')
  if (timerId !== undefined) checkTimerId(timerId)
  if (delay !== undefined) return { delay: parseDelay(delay), timerId }
  if (at !== undefined) return { at: parseAt(at, nowMs), timerId }
  if (timerId !== undefined) throw new UsageError('--timer-id needs --delay or --at')
  return null
}

export function checkTimerId(id: string): void {
  const problem = timerIdValidationError(id, Buffer.byteLength(id))
  if (problem !== null) throw new UsageError(problem)
}

/** Requires a unit, because a plain number could be meant as seconds. */
function parseDelay(text: string): number {
  const delayMs = parseDurationMs(text)
  if (delayMs !== null && delayMs <= TIMER_DELAY_MAX_MS) return delayMs
  throw new UsageError(
    `--delay: must be ${DURATION_FORMS}, at most ${duration(TIMER_DELAY_MAX_MS)}, got ${JSON.stringify(text)}`,
  )
}

function parseAt(given: string, nowMs: number): number {
  const text = given.replace(/^@/, '')
  const got = `got ${JSON.stringify(given)}`
  // Other commands read a duration as a time ago, which would publish the records at once.
  if (parseDurationMs(text) !== null)
    throw new UsageError(`--at: must be a point in time, ${got}; for a length of time, use --delay`)
  const dueMs = parseTime(text, nowMs)
  if (dueMs === null) throw new UsageError(`--at: must be ${ABSOLUTE_TIME_FORMATS_HELP}, ${got}`)
  if (dueMs - nowMs > TIMER_DELAY_MAX_MS)
    throw new UsageError(`--at: may be at most ${duration(TIMER_DELAY_MAX_MS)} ahead, ${got}`)
  return dueMs
}
