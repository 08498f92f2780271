// Builds a broker's components for queues, and registers the handlers of their requests.
import { findQueues } from '../../formats/protocol/queues/find-queues.ts'
import { expectDeadLetters, findSlowestQueues } from '../../formats/protocol/queues/queue-retention-apis.ts'
import { offerPermits } from '../../formats/protocol/queues/share-peer-apis.ts'
import type { BrokerContext, BrokerFeature } from '../feature/broker-feature.ts'
import type { GroupCoordinator } from '../groups/group-coordinator.ts'
import { addQueueHandlers } from '../groups/native-queues.ts'
import { readSlowestQueues } from '../groups/slowest-queues.ts'
import { readTopicQueues } from '../groups/topic-queues.ts'
import { onJobOutcomesAnnounced } from './dead-letter-space.ts'
import { ErasedJobs } from './erased-jobs.ts'
import { JobErrorEraser } from './job-error-eraser.ts'
import { JobInspector } from './job-inspector.ts'
import { addJobHandlers, addShareHandlers } from './native-shares.ts'
import { QueueRetention } from './queue-retention.ts'
import { holdFinding } from './retention-holds.ts'
import { ShareManager, type ShareManagerOptions } from './share-manager.ts'

export function queuesFeature(
  context: BrokerContext,
  parts: Pick<ShareManagerOptions, 'budget' | 'listOffsets' | 'counters'> & {
    readonly groups: GroupCoordinator
  },
): BrokerFeature & {
  readonly shares: ShareManager
  readonly retention: QueueRetention
  readonly inspector: JobInspector
  readonly jobErrors: JobErrorEraser
  readonly erasedJobs: ErasedJobs
} {
  const shares = new ShareManager({ ...context, ...parts })
  const retention = new QueueRetention(context, shares)
  const jobsContext = { ...context, listOffsets: parts.listOffsets, shares }
  const inspector = new JobInspector(jobsContext)
  const jobErrors = new JobErrorEraser(jobsContext, inspector)
  return {
    shares,
    jobErrors,
    erasedJobs: new ErasedJobs(context.registry, shares, jobErrors),
    inspector,
    retention,
    addHandlers(router) {
      addQueueHandlers(router, parts.groups, context.tasks)
      addJobHandlers(router, jobsContext, inspector)
      addShareHandlers(router, shares, parts.counters)
      router.handle(offerPermits, ({ body }) => {
        shares.onPermitsOffered(body)
        return null
      })
      router.handle(findSlowestQueues, async ({ body }) => ({
        body: { queues: await readSlowestQueues(parts.groups, body, context.environment) },
      }))
      router.handle(findQueues, async ({ body }) => ({
        body: { groupIds: await readTopicQueues(parts.groups, body) },
      }))
      router.handle(expectDeadLetters, ({ body }) => {
        onJobOutcomesAnnounced(context, body)
        return null
      })
    },
    onImage() {
      shares.onImage()
      jobErrors.wake()
    },
    beforeShutdown: () => shares.storeBeforeShutdown(),
    stop: () => shares.stop(),
    memory: () => ({ share_partitions: shares.memory, share_reads: shares.readMemory }),
    problems: () => [...shares.losses.problems(), ...retention.holds.map(holdFinding)],
  }
}
