// Reports to a test cluster whether a consumer with a handler is idle. A loop over records has no such state: it reads when it likes.
import type { SkipListener } from '../../base/time-skips.ts'
import type { Assignment } from './assignment.ts'
import type { ConsumerCoordinator } from './consumer-coordinator.ts'
import type { GroupContext } from './group-context.ts'
import type { HandlerScheduler } from './handler-scheduler.ts'

export function workerSkipListener(
  { options: { group, isWorker } }: GroupContext,
  assignment: Assignment,
  parts: () => { readonly coordinator: ConsumerCoordinator; readonly scheduler: HandlerScheduler | null },
): SkipListener {
  return {
    activity() {
      const { coordinator, scheduler } = parts()
      if (scheduler === null && !isWorker) return null
      if (scheduler?.isBusy) {
        const attempts = Array.from(
          assignment.inFlightDeliveries,
          (job) => `${job.pending.startedAtMs}/${job.pending.readOrder}/${'attempt' in job && job.attempt}`,
        )
        return { what: `a handler of group ${group} is running`, progress: attempts.join() }
      }
      if (coordinator.isClosing) return null
      if (scheduler === null || (group !== null && coordinator.health().memberEpoch === 0))
        return { what: `a worker has not joined group ${group}` }
      const hasOutput =
        coordinator.exactlyOnce !== null && assignment.partitions().some((one) => one.hasUncommittedProgress)
      return hasOutput
        ? {
            what: `a worker of group ${group} has yet to commit`,
            progress: assignment
              .partitions()
              .map((one) => one.readOffset)
              .join(),
          }
        : null
    },
    subscription() {
      const { coordinator, scheduler } = parts()
      if (scheduler === null || coordinator.isClosing) return null
      const owned = assignment.partitions().map((one) => {
        const isReading = scheduler.takesRecords && !one.isThrottled && !assignment.isPaused(one)
        return { ...one.topicPartition, nextOffset: isReading ? one.readOffset : null }
      })
      return { group, topics: coordinator.topicWatcher.topics, owned }
    },
  }
}
