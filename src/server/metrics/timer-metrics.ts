// The Prometheus metrics of timers, and of schedules, which are recurring timers. A timer's target is the topic to which it is published.
// Each broker reports the partitions of the timer topic that it leads, so sum over the brokers for the cluster's figures.
import type { TargetCount } from '../../broker/timers/timer-shard.ts'
import { brokerCounter, brokerGauge, topicSumGauge } from './broker-metrics.ts'
import type { MetricDefinition } from './metric-row.ts'

function targetGauge(
  name: string,
  help: string,
  field: keyof TargetCount & ('pending' | 'blocked' | 'schedules'),
): MetricDefinition {
  return topicSumGauge(name, help, ({ timers }) =>
    Array.from(timers.localCounts(), (count) => [count.topic, count[field] ?? 0]),
  )
}

export const TIMER_METRICS: readonly MetricDefinition[] = [
  targetGauge(
    'vltava_timers_pending',
    'Delayed records that this broker has yet to publish, by target topic.',
    'pending',
  ),
  targetGauge(
    'vltava_timers_blocked',
    'Delayed records that are due, but that their target topic does not take.',
    'blocked',
  ),
  brokerGauge(
    'vltava_timer_overdue_seconds',
    'How long ago the oldest pending timer of this broker was due; 0 if none is due.',
    (broker) => {
      const { timers } = broker
      const nowMs = broker.environment.clock.wallMs()
      let oldestMs = nowMs
      for (const { nextDueMs } of timers.localCounts()) oldestMs = Math.min(oldestMs, nextDueMs)
      return (nowMs - oldestMs) / 1_000
    },
  ),
  brokerCounter(
    'vltava_timers_published_total',
    'Delayed records that this broker has published.',
    ({ timers }) => timers.counts.published,
  ),
  brokerCounter(
    'vltava_timer_lateness_seconds_total',
    'The time from due to committed, summed over the published timers. Divide by their number for the mean.',
    ({ timers }) => timers.counts.latenessMs / 1_000,
  ),
  brokerCounter(
    'vltava_timers_dropped_total',
    'Delayed records that this broker dropped because their target topic was deleted, or their job id was taken.',
    ({ timers }) => timers.counts.dropped,
  ),
  targetGauge(
    'vltava_schedules',
    'The pending timers of this broker that are schedules, by target topic.',
    'schedules',
  ),
  brokerCounter(
    'vltava_schedule_runs_published_total',
    'Runs of schedules that this broker has published. They also count as published timers.',
    ({ timers }) => timers.counts.publishedRuns,
  ),
  brokerCounter(
    'vltava_schedule_runs_skipped_total',
    'Runs of schedules that were left out after an outage, by skipIfLate or by skipIfUnfinished. A lower bound if a cron pattern missed several in a row.',
    ({ timers }) => timers.counts.skippedRuns,
  ),
]
