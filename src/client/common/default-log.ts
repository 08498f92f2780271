// The default logger: prints warnings and errors as rate-limited lines of text.
import type { Clock } from '../../base/clock.ts'
import { stackFrames } from '../../base/error-causes.ts'
import type { Log } from '../../base/log.ts'
import { eventLine } from '../../base/log-text.ts'
import { createLog } from '../../base/logger-adapter.ts'
import { isError } from '../../base/type-checks.ts'

const RATE_LIMIT_WINDOW_MS = 60_000
const LINES_PER_WINDOW = 5

/** Events that are not printed, because the client either recovers or throws the same error. */
const ROUTINE_EVENTS: ReadonlySet<string> = new Set(['metadata-refresh-failed', 'producer-sequence-broken'])

interface RateLimitWindow {
  readonly endMs: number
  count: number
}

/** Rate-limits each event name separately, so that one frequent warning cannot hide another. */
export function createDefaultLog(clock: Clock, print: (line: string) => void): Log {
  const windows = new Map<string, RateLimitWindow>()
  return createLog((level, event, fields) => {
    if (level === 'debug' || level === 'info' || ROUTINE_EVENTS.has(event)) return
    const nowMs = clock.monotonicMs()
    let current = windows.get(event)
    let suppressed: number | undefined
    if (current === undefined || nowMs >= current.endMs) {
      if (current !== undefined && current.count > LINES_PER_WINDOW)
        suppressed = current.count - LINES_PER_WINDOW
      current = { endMs: nowMs + RATE_LIMIT_WINDOW_MS, count: 0 }
      windows.set(event, current)
    }
    current.count++
    if (current.count > LINES_PER_WINDOW) return
    const error = Object.values(fields).find(isError)
    const stack = error === undefined ? undefined : stackFrames(error)[0]
    const notice =
      current.count === LINES_PER_WINDOW
        ? ' (more of these are suppressed for up to a minute; pass a logger as the option log to see all)'
        : ''
    print(eventLine(event, { ...fields, stack, suppressed }) + notice)
  })
}
