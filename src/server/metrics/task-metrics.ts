import type { TaskTotals } from '../../base/async/task-monitor.ts'
import type { MetricDefinition } from './metric-row.ts'

function taskMetric(
  definition: Pick<MetricDefinition, 'name' | 'type' | 'help'>,
  read: (totals: TaskTotals, failingMs: number) => number | null,
): MetricDefinition {
  return {
    ...definition,
    labels: ['task'],
    *samples({ broker, controller }) {
      // The roles of a node share one monitor.
      const tasks = (broker ?? controller)?.tasks
      if (tasks === undefined) return
      const { totals, failing } = tasks.monitor
      const nowMs = tasks.clock.monotonicMs()
      const failingMs = new Map<string, number>()
      for (const { name, sinceMs } of failing.values())
        failingMs.set(name, Math.max(failingMs.get(name) ?? 0, nowMs - sinceMs))
      for (const [task, ofTask] of totals) {
        const value = read(ofTask, failingMs.get(task) ?? 0)
        if (value !== null) yield { labels: { task }, value }
      }
    },
  }
}

export const TASK_METRICS: readonly MetricDefinition[] = [
  taskMetric(
    {
      name: 'vltava_task_failures_total',
      type: 'counter',
      help: 'Failures of a background task of this node. A few are normal during a failover. A task appears with its first outcome.',
    },
    ({ failures }) => failures,
  ),
  taskMetric(
    {
      name: 'vltava_task_last_success_timestamp_seconds',
      type: 'gauge',
      help: 'When a background task last ran without an error, as Unix time. Many tasks run only when they have work.',
    },
    ({ lastSuccessAtMs }) => (lastSuccessAtMs === null ? null : lastSuccessAtMs / 1_000),
  ),
  taskMetric(
    {
      name: 'vltava_task_retrying_seconds',
      type: 'gauge',
      help: 'How long a task that repeats itself has failed without a success; the longest, if each partition has one. Absent otherwise.',
    },
    (_, failingMs) => (failingMs === 0 ? null : failingMs / 1_000),
  ),
]
