// Reports the background tasks that keep failing. No I/O.
import { FAILURE_STREAK_GAP_MS, type TaskMonitor } from '../../base/async/task-monitor.ts'
import { messageWithCauses } from '../../base/error-causes.ts'
import type { NodeId } from '../../model/ids.ts'
import type { NodeFinding } from '../../model/problems.ts'

/** A failover makes tasks fail for a few seconds. */
const FAILING_MIN_MS = 60_000
const FAILURES_MIN = 3

/** Their failures have a code of their own, with a better remedy. */
const REPORTED_ELSEWHERE: ReadonlySet<string> = new Set([
  'broker-heartbeat',
  'metadata-fetch',
  'log-repair',
  'dead-letter-write',
  'object-store-check',
  'restore-step',
  'history-download',
])

export function taskProblems(
  { failing, streaks }: TaskMonitor,
  { nodeId, nowMs }: { readonly nodeId: NodeId; readonly nowMs: number },
): readonly NodeFinding[] {
  const errors = new Map<string, unknown>()
  for (const [name, { sinceMs, lastMs, count, error }] of streaks) {
    const isCurrent = nowMs - lastMs <= FAILURE_STREAK_GAP_MS
    if (isCurrent && count >= FAILURES_MIN && lastMs - sinceMs >= FAILING_MIN_MS) errors.set(name, error)
  }
  for (const [{ failureCount }, { name, sinceMs, error }] of failing)
    if (failureCount >= FAILURES_MIN && nowMs - sinceMs >= FAILING_MIN_MS) errors.set(name, error)
  return [...errors]
    .filter(([name]) => !REPORTED_ELSEWHERE.has(name))
    .map(([name, error]) => ({
      code: 'task-failing',
      message: `The background task ${name} of broker ${nodeId} keeps failing: ${messageWithCauses(error)}`,
      advice: "Fix the cause; the broker's log has the details. The task then continues by itself.",
      mayNameAnything: true,
    }))
}
