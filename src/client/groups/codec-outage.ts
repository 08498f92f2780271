// Keeps an outage outside the handler from using up a record's attempts, and so from turning it into a dead letter.
// A codec that depends on a service, such as a schema registry, reports an outage with CODEC_UNAVAILABLE. That says nothing about the
// record, so the worker postpones it without counting an attempt. The worker does the same if it must check whether a replayed or retried
// record has been erased, and cannot reach the partition from which the record came.
import { isCodecUnavailable, VltavaError } from '../../model/errors.ts'
import { type GroupContext, nextRetryState, type RetryState } from './group-context.ts'
import type { WorkerHandlerContext } from './run-options.ts'

const PAUSE_MIN_MS = 250
export const CODEC_PAUSE_MAX_MS = 5_000

/**
 * Whether the failure is such an outage. `context.decoded` is undefined until the record is decoded, so it shows that the failure came
 * before the handler. LEADER_NOT_AVAILABLE at that stage is how the check for erased records fails.
 * A codec's outage in the handler's own code, as when it encodes a record to send, counts only with `exactlyOnce`, which sets
 * `collectOutput`. Any other handler may already have had effects, so it must not be repeated without a limit.
 */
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

/** The pause before the next try. It is as long as the outage has lasted, within limits, so the pauses double however many records fail. */
export function codecPauseMs({ firstFailureAtMs }: RetryState, nowMs: number): number {
  return Math.min(CODEC_PAUSE_MAX_MS, Math.max(PAUSE_MIN_MS, Math.ceil(nowMs - firstFailureAtMs)))
}
