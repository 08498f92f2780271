// A codec that depends on a service, such as a schema registry, reports an outage with CODEC_UNAVAILABLE. That says nothing about
// the record, so it is postponed without losing an attempt. So is a replay or a retry whose source cannot tell whether it is erased.
import { isCodecUnavailable, VltavaError } from '../../model/errors.ts'
import { type GroupContext, nextRetryState, type RetryState } from './group-context.ts'
import type { WorkerHandlerContext } from './run-options.ts'

const PAUSE_MIN_MS = 250
export const CODEC_PAUSE_MAX_MS = 5_000

/** A handler whose own send fails may have had effects, so only one with `exactlyOnce` is repeated without a limit. */
export function costsNoAttempt(thrown: unknown, context: WorkerHandlerContext): thrown is VltavaError {
  if (thrown instanceof VltavaError && thrown.code === 'LEADER_NOT_AVAILABLE')
    return context.decoded === undefined
  return isCodecUnavailable(thrown) && (context.decoded === undefined || context.collectOutput !== undefined)
}

/** Counts a failure, and logs the first of an outage. */
export function nextCodecOutage(
  {
    clock,
    log,
    options,
  }: Pick<GroupContext, 'clock' | 'log'> & { readonly options: { readonly group: string | null } },
  before: RetryState | null,
  error: VltavaError,
): RetryState {
  const fields = { group: options.group, detail: error.message }
  if (before === null && isCodecUnavailable(error)) log.warn('codec-unavailable', fields)
  else if (before === null) log.warn('replay-postponed', fields)
  return nextRetryState(before, error, clock.monotonicMs())
}

/** As long as the outage has lasted, so that the pauses double however many records fail. */
export function codecPauseMs({ firstFailureAtMs }: RetryState, nowMs: number): number {
  return Math.min(CODEC_PAUSE_MAX_MS, Math.max(PAUSE_MIN_MS, Math.ceil(nowMs - firstFailureAtMs)))
}
