// Lets a test cluster skip time (`advanceTime`) without overtaking a worker. Before it moves the clock, the cluster waits until every
// worker is idle. This listener reports what a group's worker is still doing, and which partitions it reads.
// Only a consumer with a handler takes part. A `for await` loop reads whenever it likes, so it has no idle state.
import type { SkipListener } from '../../base/time-skips.ts'
import type { Assignment } from './assignment.ts'
import type { ConsumerCoordinator } from './consumer-coordinator.ts'
import type { GroupContext } from './group-context.ts'
import type { HandlerScheduler } from './handler-scheduler.ts'
import type { OwnedPartition } from './owned-partition.ts'

export function workerSkipListener(
  { options: { group, isWorker, autoCommit } }: GroupContext,
  assignment: Assignment,
  parts: () => { readonly coordinator: ConsumerCoordinator; readonly scheduler: HandlerScheduler | null },
): SkipListener {
  const uncommitted = (): readonly OwnedPartition[] => {
    const { coordinator, scheduler } = parts()
    if (scheduler === null || group === null || !(autoCommit || coordinator.exactlyOnce !== null)) return []
    return assignment
      .partitions()
      .filter((one) => one.phase === 'reading' && one.hasUncommittedProgress && one.commitError === null)
  }
  return {
    // A test cluster calls this while a test waits. Without an early commit, the group would look stalled after a skip of time,
    // and retention could pass its offsets. A partition with `hasUncommittedOffset` has a commit under way already.
    flush() {
      if (uncommitted().some((one) => !one.hasUncommittedOffset)) parts().coordinator.autoCommitNow()
    },
    activity() {
      const { coordinator, scheduler } = parts()
      // The scheduler runs the handlers. A worker has none until it has started, and a consumer without a handler never has one.
      if (scheduler === null && !isWorker) return null
      if (scheduler?.isBusy) {
        const attempts = Array.from(assignment.inFlightDeliveries, (task) => [
          task.pending.startedAtMs,
          task.pending.readOrder,
          task.pending.offset,
          'attempt' in task ? Number(task.attempt) : 1,
        ])
        return { what: `a handler of group ${group} is running`, progress: attempts.join() }
      }
      if (coordinator.isClosing) return null
      if (scheduler === null || (group !== null && coordinator.health().memberEpoch === 0))
        return { what: `a worker has not joined group ${group}` }
      return uncommitted().length > 0 ? { what: `a worker of group ${group} has yet to commit` } : null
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
