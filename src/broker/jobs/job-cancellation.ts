import { equalBytes } from '../../base/bytes.ts'
import type { RecordState } from '../../core/queues/record-ranges.ts'
import type { RequestOf } from '../../formats/protocol/api.ts'
import type { cancelDelayedJob, cancelQueueJobs } from '../../formats/protocol/queues/queue-jobs.ts'
import { VltavaError } from '../../model/errors.ts'
import { checkGroupId } from '../../model/group-names.ts'
import { partitionKey } from '../../model/ids.ts'
import { HIDDEN_SCAN_MAX_BYTES, scanHiddenOffsets } from '../partition/hidden-offsets.ts'
import { consumerBound } from '../partition/replica-read.ts'
import type { JobsContext } from '../queues/share-partition-view.ts'
import { withLoadedHost } from '../queues/with-loaded-host.ts'
import { requestJobTimers } from '../timers/job-timer-client.ts'
import { TIMER_REQUEST_TIMEOUT_MS } from './job-lookup.ts'

/** Resolves to the number of cancelled jobs, once neither an earlier nor a later leader can deliver them. */
export async function cancelOffsets(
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
export async function cancelTimer(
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
