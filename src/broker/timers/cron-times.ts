// Calculates when a schedule's cron pattern is next due, with the library croner. Here it starts no timer, and reads no clock.
// biome-ignore lint/style/noRestrictedImports: The package only calculates times, and reads no clock here.
import { Cron } from 'croner'
import type { NextTime } from '../../core/timers/schedules.ts'
import { invalidPattern, quoted } from '../../core/timers/timer-headers.ts'
import { VltavaError } from '../../model/errors.ts'
import { DEFAULT_TIME_ZONE } from '../../model/timers.ts'

/**
 * croner's public `nextRun(after)` calls `_nextTarget(after, new Date())`. The second argument is ignored, but reading the real clock fails
 * a simulation, so this file calls `_nextTarget` directly. That method is private, so croner's version is pinned.
 */
export interface CronInternals {
  _nextTarget(after: Date, now: Date): Date | null
}

/** This function and its result throw INVALID_RECORD, worded to follow "Record 0 of the batch" or "The schedule". */
export function cronTimes(pattern: string, timeZone: string): NextTime {
  const cron = parse(pattern, timeZone)
  return (afterMs) => {
    const nextMs = nextRun(cron, afterMs, timeZone)?.getTime()
    if (nextMs !== undefined && nextMs > afterMs) return nextMs
    throw new VltavaError(
      'INVALID_RECORD',
      `has the cron pattern ${quoted(pattern)}, which never matches. Check that its months have its days`,
    )
  }
}

function parse(pattern: string, timeZone: string): Cron {
  try {
    return new Cron(pattern, {
      // UTC needs no time zone data. croner keeps a formatter for each spelling of a zone for ever, so it gets only one.
      ...(timeZone === DEFAULT_TIME_ZONE ? { utcOffset: 0 } : { timezone: timeZone.toLowerCase() }),
      mode: '5-or-6-parts',
      // Allows 5/15, as BullMQ does.
      sloppyRanges: true,
      // By default, "30 2,14 * * *" would lose a run in spring and repeat one in autumn.
      fixedTimeRule: 'no-wildcard',
    })
  } catch (cause) {
    const reason = (cause as Error).message.replace(/^CronPattern: |\.$/g, '')
    throw new VltavaError('INVALID_RECORD', invalidPattern(pattern, reason), { cause })
  }
}

function nextRun(cron: Cron, afterMs: number, timeZone: string): Date | null {
  try {
    const after = new Date(afterMs)
    return (cron as unknown as CronInternals)._nextTarget(after, after)
  } catch (cause) {
    throw new VltavaError(
      'INVALID_RECORD',
      `has the time zone ${quoted(timeZone)}, which the broker does not know. Use an IANA name such as Europe/Prague; for a new zone, update Node on the brokers`,
      { cause },
    )
  }
}
