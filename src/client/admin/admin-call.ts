import { abortableContext, type ClientContext } from '../cluster/client-context.ts'
import type { ClusterRequests } from '../cluster/cluster-calls.ts'
import { resolveTimeoutOptions, type TimeoutOptions } from './admin-options.ts'

/** One admin call. It must send and wait only through this `context` or its `calls`, or it would outlive its signal. */
export interface AdminCall {
  readonly context: ClientContext
  readonly calls: ClusterRequests
  readonly deadlineMs: number
}

/**
 * Starts the timeout of a call and ties its requests to its signal.
 * @throws VltavaError INVALID_ARGUMENT, ABORTED
 */
export function startCall(client: ClientContext, options: TimeoutOptions, call: string): AdminCall {
  const { timeoutMs, signal } = resolveTimeoutOptions(options, call)
  const context = abortableContext(client, signal, call)
  return { context, calls: context.calls, deadlineMs: context.calls.deadlineMs(timeoutMs) }
}
