import { AssertionError } from '../../base/assert.ts'
import type { TaskRun } from '../../base/async/task-monitor.ts'
import type { TaskScope } from '../../base/async/task-scope.ts'
import type { LogDirectory } from '../../io/storage/log-directory.ts'
import type { BrokerEnvironment, BrokerSettings } from '../common/broker-environment.ts'
import type { PartitionRegistry } from '../partition/partition-registry.ts'

export interface CheckpointerOptions {
  readonly environment: BrokerEnvironment
  readonly settings: Pick<BrokerSettings, 'checkpointIntervalMs' | 'producerIdExpirationMs'>
  readonly directory: LogDirectory
  readonly registry: Pick<PartitionRegistry, 'hostedPartitions' | 'appliedImage'>
}

/**
 * Stores the high watermarks and the producer state. It also removes the saved tails of deleted topics: the files into which a follower has
 * copied records before it truncated them. Rejects only after a failed assertion.
 */
export async function checkpointLogs(
  { directory, environment, settings, registry }: CheckpointerOptions,
  run?: TaskRun,
): Promise<void> {
  // A follower lowers its high watermark only when its truncation has ended, so meanwhile that can be above the log end.
  const highWatermarks = new Map(
    [...registry.hostedPartitions].map(({ key, highWatermark, log }) => [
      key,
      Math.min(highWatermark, log.logEndOffset),
    ]),
  )
  try {
    await directory.checkpoint(highWatermarks)
    for (const { log } of [...registry.hostedPartitions])
      await log.producers.checkpoint(settings.producerIdExpirationMs)
    await directory.topicDirectories.savedTails.prune((topicId) =>
      registry.appliedImage.deletedTopics.has(topicId),
    )
  } catch (error) {
    if (error instanceof AssertionError) throw error
    run?.recordFailure(error)
    environment.log.error('checkpoint-failed', { error })
  }
}

export function startCheckpoints(tasks: TaskScope, options: CheckpointerOptions): void {
  tasks.every(
    { name: 'log-checkpoint', onError: 'fatal' },
    () => options.settings.checkpointIntervalMs,
    (run) => checkpointLogs(options, run),
  )
}
