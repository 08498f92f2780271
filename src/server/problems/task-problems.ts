// A finding for `vltava cluster health`: a background task of this node that keeps failing. No I/O.
import { FAILURE_STREAK_GAP_MS, type TaskMonitor } from '../../base/async/task-monitor.ts'
import { messageWithCauses } from '../../base/error-causes.ts'
import { fileErrorCodeOf } from '../../io/storage/files/file-system.ts'
import type { NodeId } from '../../model/ids.ts'
import type { NodeFinding } from '../../model/problems.ts'

/** A task is reported only after it has failed for this long, because a failover makes tasks fail for a few seconds. */
const FAILING_MIN_MS = 60_000
const FAILURES_MIN = 3

/** The tasks whose failures have a problem code of their own, with a better remedy. */
const REPORTED_ELSEWHERE: ReadonlySet<string> = new Set([
  'broker-heartbeat',
  'metadata-fetch',
  'log-repair',
  'dead-letter-write',
  'object-store-check',
  'restore-step',
  'history-download',
])

export interface TaskProblemOptions {
  readonly role: 'broker' | 'controller'
  readonly nodeId: NodeId
  readonly nowMs: number
  /**
   * Whether a broker has asked this controller on behalf of its own caller, who could be anyone. An error's message may name a topic, so
   * the problem then gives only the error's code.
   */
  readonly isRelayed: boolean
}

/**
 * `failing` has the tasks that are failing now. `streaks` has the recent failures by task name, which covers the tasks that are spawned
 * anew for each attempt.
 */
export function taskProblems(
  { failing, streaks }: TaskMonitor,
  { role, nodeId, nowMs, isRelayed }: TaskProblemOptions,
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
      message: `The background task ${name} of ${role} ${nodeId} keeps failing${isRelayed ? codeSuffix(error) : `: ${messageWithCauses(error)}`}`,
      advice: `Fix the cause; the ${role}'s log has the details. The task then continues by itself.`,
      mayNameAnything: true,
    }))
}

function codeSuffix(error: unknown): string {
  const code = fileErrorCodeOf(error)
  return code === undefined ? '' : `: ${code}`
}
