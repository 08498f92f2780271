// Adds the request handlers that find and cancel single jobs (ADR 107). The key index turns a job's id into an offset, and the queue's
// state tells what became of that offset. A delayed job has no offset yet, and is found among the timers.
//
// The *copies* of a job are its records in a dead-letter topic, or in a retry topic, through which a dead letter is delivered again.

import { equalBytes } from '../../base/bytes.ts'
import type { RecordState } from '../../core/queues/record-ranges.ts'
import type { RequestOf } from '../../formats/protocol/api.ts'
import {
  cancelDelayedJob,
  cancelQueueJobs,
  findJobCopies,
  findJobs,
} from '../../formats/protocol/queue-jobs.ts'
import { VltavaError } from '../../model/errors.ts'
import { checkGroupId } from '../../model/group-names.ts'
import { partitionKey } from '../../model/ids.ts'
import { ACTIONS } from '../../security/acl/actions.ts'
import { perRequest, policy, throwIfDenied } from '../../security/acl/native-policy.ts'
import type { BrokerFeature } from '../feature/broker-feature.ts'
import { HIDDEN_SCAN_MAX_BYTES, scanHiddenOffsets } from '../partition/hidden-offsets.ts'
import { consumerBound } from '../partition/replica-read.ts'
import { mayRead } from '../queues/native-shares.ts'
import { type JobsContext, withLoadedHost } from '../queues/share-partition-access.ts'
import { requestJobTimers } from '../timers/job-timer-client.ts'
import { JobCopies } from './job-copies.ts'
import { type JobLookupContext, lookUpJobs, TIMER_REQUEST_TIMEOUT_MS } from './job-lookup.ts'

export function jobsFeature(context: JobLookupContext): BrokerFeature {
  const copies = new JobCopies(context, context.inspector)
  return {
    addHandlers(router) {
      router.handle(
        findJobs,
        policy(ACTIONS.describeGroup, ({ body, check, permissions, serve }) => {
          // A web page's token may have only a scope for its own key. That suffices, since the handler reports no job with another key.
          if (body.key !== null && permissions.isLimitedToKeys(body.topicId))
            throwIfDenied(permissions.keyAccess('read', body.topicId).check(body.key))
          else throwIfDenied(check(body.groupId) ?? ACTIONS.describeTopic.check(permissions, body))
          return serve()
        }),
        async ({ body }, permissions) => ({
          body: await lookUpJobs(context, body, mayRead(context, permissions, body.topicId)),
        }),
      )
      router.handle(
        findJobCopies,
        perRequest(ACTIONS.readTopic, ({ topicId }) => ({ topicId })),
        async ({ body }) => ({ body: await copies.find(body) }),
      )
      router.handle(
        cancelQueueJobs,
        policy(ACTIONS.readTopic, ({ body, check, permissions, serve }) => {
          throwIfDenied(ACTIONS.consumeInGroup.check(permissions, body.groupId) ?? check(body))
          return serve()
        }),
        async ({ body }) => ({
          body: { cancelledCount: await cancelOffsets(context, body) },
        }),
      )
      router.handle(
        cancelDelayedJob,
        perRequest(ACTIONS.produce, ({ topicId }) => ({ topicId })),
        async ({ body }) => ({
          body: { isCancelled: await cancelTimer(context, body) },
        }),
      )
    },
    memory: () => ({}),
  }
}

/**
 * Cancels jobs that are in the log, in the share partition at their leader. The job that a worker holds is `acquired`, and one that waits
 * for a retry is in `backoff`.
 * Resolves to the number of cancelled jobs, once neither an earlier nor a later leader can deliver them.
 */
async function cancelOffsets(
  context: JobsContext,
  request: RequestOf<typeof cancelQueueJobs>,
): Promise<number> {
  const { groupId, topicId, partition, firstOffset, lastOffset } = request
  checkGroupId(groupId)
  if (lastOffset < firstOffset) throw new VltavaError('INVALID_REQUEST', 'The range of offsets is empty.')
  const role = context.registry.require(partitionKey(topicId, partition)).requireLeader()
  if (lastOffset >= role.highWatermark)
    throw new VltavaError(
      'OFFSET_NOT_AVAILABLE',
      `Offset ${lastOffset} is not known to be committed; try again.`,
    )
  const states: RecordState[] = ['available']
  if (request.includesBackoff) states.push('backoff')
  if (request.includesActive) states.push('acquired')
  return await withLoadedHost(context, request, async (host, { core, stateWriter, predecessorStopped }) => {
    // The share partition has not read the offsets from its `endOffset` on, so `cancel` counts each of those as a job.
    const fromOffset = Math.max(firstOffset, core.state.endOffset)
    const count = core.cancel(firstOffset, lastOffset, states)
    host.onChange()
    // Wait until the cancellation is stored, and then until the lease of the previous leader has run out.
    const error = await stateWriter.confirm()
    if (error === null) host.notifyOfCancellations(request)
    if (error === null && (await predecessorStopped)) {
      const isolation = consumerBound(core.policy.isolation)
      const scan = { isolation, fromOffset, endOffset: lastOffset + 1, maxBytes: HIDDEN_SCAN_MAX_BYTES }
      // The count includes transaction markers and aborted records, which are no jobs. If the scan for them fails, as when retention has
      // deleted them, the only harm is that they stay in the count.
      const hidden = await scanHiddenOffsets(role, scan).catch(() => null)
      return count - (hidden?.count ?? 0)
    }
    const detail = `The cancellation is not confirmed, and may still take effect. ${(error ?? host.endError)?.message ?? 'The broker is stopping.'}`
    throw new VltavaError('REQUEST_TIMED_OUT', detail)
  })
}

/**
 * Resolves to whether the delayed job is cancelled. `sendId` is the random id of the send that created it, so a later job with the same id
 * is left alone.
 */
async function cancelTimer(
  context: JobsContext,
  { topicId, key, id, sendId }: RequestOf<typeof cancelDelayedJob>,
): Promise<boolean> {
  const [timer] = await requestJobTimers(
    context,
    [{ key, id, cancel: sendId }],
    topicId,
    TIMER_REQUEST_TIMEOUT_MS,
  )
  if (timer instanceof VltavaError) throw timer
  return timer?.state === 'cancelled' && equalBytes(timer.sendId, sendId)
}
