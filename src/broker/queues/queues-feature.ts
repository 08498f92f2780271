// Builds a broker's components for queues, and registers the handlers of their requests. The leader of a partition delivers its jobs to the
// workers, and the queue's coordinator (`groups`) stores which jobs are finished. One broker can be both.
//
// The requests that this file handles itself come from other brokers:
// - `offerPermits`: a coordinator tells a leader that it can get permits. A permit lets the leader deliver one job of a queue that has a
//   concurrency limit or a rate limit.
// - `findSlowestQueues`: a leader asks a coordinator which queue has finished the least of a log, so that retention can wait for it.
// - `findQueues`: a leader asks a coordinator for the queues of a topic, to remove the error texts of erased jobs from their states.
// - `expectDeadLetters`: a replica learns that dead letters or job results are coming, and lets them use the disk's reserved space.

import { findQueues } from '../../formats/protocol/peer/erasure.ts'
import { expectDeadLetters, findSlowestQueues, offerPermits } from '../../formats/protocol/peer/queues.ts'
import type { BrokerFeature, FeatureContext } from '../feature/broker-feature.ts'
import type { ResponseMemoryBudget } from '../fetch/response-memory-budget.ts'
import type { GroupCoordinator } from '../groups/group-coordinator.ts'
import { addQueueHandlers } from '../groups/native-queues.ts'
import { readSlowestQueues, readTopicQueues } from '../groups/slowest-queues.ts'
import type { ListOffsetsHandler } from '../requests/list-offsets.ts'
import { onJobOutcomesAnnounced } from './dead-letter-writer.ts'
import { JobErrorEraser } from './job-error-eraser.ts'
import { JobInspector } from './job-inspector.ts'
import { addJobHandlers, addShareHandlers } from './native-shares.ts'
import { holdFinding, QueueRetention } from './queue-retention.ts'
import { ShareManager } from './share-manager.ts'

export function queuesFeature(
  context: FeatureContext,
  groups: GroupCoordinator,
  budget: ResponseMemoryBudget,
  listOffsets: ListOffsetsHandler,
): BrokerFeature & {
  /** Runs the share partitions that this broker leads, and the sessions of their workers. */
  readonly shares: ShareManager
  /**
   * Stops the retention of a topic with `retention.wait.for.queues` at its first unfinished job. Its `holds` are the cases in which it
   * keeps expired records for that.
   */
  readonly retention: QueueRetention
  /** Lists and describes the jobs of a share partition. */
  readonly inspector: JobInspector
  /** Removes the error texts of erased jobs, which may quote their records, from the stored states of queues. */
  readonly jobErrors: JobErrorEraser
} {
  const shares = new ShareManager(context, budget, listOffsets)
  const retention = new QueueRetention(context, shares)
  const jobsContext = { ...context, listOffsets, shares }
  const inspector = new JobInspector(jobsContext)
  const jobErrors = new JobErrorEraser(jobsContext, inspector)
  return {
    shares,
    jobErrors,
    inspector,
    retention,
    addHandlers(router) {
      addQueueHandlers(router, groups, context.tasks)
      addJobHandlers(router, jobsContext, inspector)
      addShareHandlers(router, jobsContext)
      router.handle(offerPermits, ({ body }) => {
        shares.onPermitsOffered(body)
        return null
      })
      router.handle(findSlowestQueues, async ({ body }) => ({
        body: { queues: await readSlowestQueues(groups, body, context.environment) },
      }))
      router.handle(findQueues, async ({ body }) => ({
        body: { groupIds: await readTopicQueues(groups, body) },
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
