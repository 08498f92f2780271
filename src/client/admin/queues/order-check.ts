import { forEachConcurrently } from '../../../base/async/for-each-concurrently.ts'
import {
  describeOrderRisk,
  describeUncheckedOrder,
  ORDER_CHECK_CONCURRENCY,
  ORDER_CHECK_TIMEOUT_MS,
  type TopicGrowth,
} from '../../../formats/protocol/queues/queue-order.ts'
import { toVltavaError, VltavaError } from '../../../model/errors.ts'
import { QUEUE_ORDER_EVENT } from '../../../model/queues/jobs.ts'
import type { Call } from '../../cluster/call.ts'
import { attemptWithin } from '../admin-call.ts'
import { fetchQueue } from './fetch-queue.ts'
import { fetchQueues } from './queue-admin.ts'

/**
 * A check that fails only warns, because most topics have no ordered queue, and adding partitions needs no coordinator.
 * @throws VltavaError POLICY_VIOLATION, ABORTED, CLOSED
 */
export async function requireOrderedQueuesDrained(call: Call, growth: TopicGrowth): Promise<void> {
  const risks: string[] = []
  let failure: VltavaError | undefined
  const timeoutMs = Math.min(ORDER_CHECK_TIMEOUT_MS, Math.ceil(call.remainingMs / 2))
  const outcome = await attemptWithin(call, timeoutMs, async (part, signal) =>
    forEachConcurrently(await fetchQueues(part), ORDER_CHECK_CONCURRENCY, async ({ queue }) => {
      try {
        const risk = describeOrderRisk(queue, (await fetchQueue(part, queue)).response, growth)
        if (risk !== null) risks.push(risk)
      } catch (thrown) {
        if (signal.aborted) throw thrown
        const error = toVltavaError(thrown)
        if (error.code !== 'GROUP_ID_NOT_FOUND') failure = error
      }
    }),
  )
  if (risks.length > 0) {
    const detail = `${risks.toSorted()[0]} No partition was added. Stop the producers until the queue is drained, or confirm with --allow-reordering (allowReordering: true).`
    throw new VltavaError('POLICY_VIOLATION', detail, { definite: true })
  }
  if (outcome instanceof VltavaError) failure = outcome
  if (failure !== undefined)
    call.context.environment.log.warn(QUEUE_ORDER_EVENT, {
      topic: growth.topic,
      detail: describeUncheckedOrder(failure.message),
    })
}
