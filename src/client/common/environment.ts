// What a client needs from its platform, and the parts of that which are the same in Node and in browsers.

import type { AsyncScope } from '../../base/async/async-scope.ts'
import type { Clock } from '../../base/clock.ts'
import type { ChecksumsAndCodecs, Hashing } from '../../base/cpu.ts'
import { stackFrames } from '../../base/errors.ts'
import { createLog, eventLine, type Log } from '../../base/log.ts'
import type { Random } from '../../base/random.ts'
import { isError } from '../../base/type-checks.ts'
import type { Transport } from '../../io/net/transport.ts'
import type { VltavaError } from '../../model/errors.ts'

/** The client's platform dependencies, supplied by the Node or browser entry point, or by tests. */
export interface ClientEnvironment {
  readonly clock: Clock
  /** For backoff jitter, broker selection and partitioning records without a key. */
  readonly random: Random
  readonly log: Log
  readonly cpu: ChecksumsAndCodecs
  /** null if the platform has no cryptographic hashing. */
  readonly hashing: Hashing | null
  readonly transport: Transport
  /** Lets a read recognize the transactions whose callback has called it. Absent in a client that only reads. */
  readonly transactionScope?: AsyncScope<{ readonly producerId: number | null }>
  /** Only in Cloudflare Workers: returns an error if the client belongs to another request than the caller. */
  readonly crossRequestError?: (() => VltavaError | null) | undefined
}

/**
 * In Cloudflare Workers, a connection belongs to the HTTP request that opened it, and no other request may use it. So a client cannot be
 * shared between requests, for example in a global variable. This check turns that mistake into a clear error, and does nothing on other
 * platforms. Call it at the start of a method, before the method queues anything or waits for work that an earlier call has started.
 * @throws VltavaError CROSS_REQUEST_IO
 */
export function requireOwnRequest({ environment }: { readonly environment: ClientEnvironment }): void {
  const error = environment.crossRequestError?.()
  if (error) throw error
}

const RATE_LIMIT_WINDOW_MS = 60_000
const LINES_PER_WINDOW = 5

/** Events that are not printed, because the client either recovers or throws the same error. */
const ROUTINE_EVENTS: ReadonlySet<string> = new Set(['metadata-refresh-failed', 'producer-sequence-broken'])

interface RateLimitWindow {
  readonly endMs: number
  count: number
}

/**
 * Prints warnings and errors as lines of text. Each event name has its own rate limit, so that one frequent warning cannot hide another.
 */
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
