import type { Offset, TopicPartition } from '../../model/ids.ts'
import type { QueuePolicy, QueueStart } from '../../model/queues/queue-policy.ts'
import type { LeaderRole } from '../partition/leader-role.ts'
import type { ListOffsetsHandler } from '../requests/list-offsets-flow.ts'

/** Where a share partition without stored state begins, if it is loaded now. */
export async function findStartOffset(
  listOffsets: Pick<ListOffsetsHandler, 'findOffset'>,
  { id, role }: { readonly id: TopicPartition; readonly role: LeaderRole },
  {
    start,
    startsByRecovery,
  }: { readonly start: QueueStart; readonly startsByRecovery?: boolean | undefined },
  { isolation }: QueuePolicy,
): Promise<Offset> {
  if (start.type === 'beginning') return role.log.logStartOffset
  const target = { ...id, currentLeaderEpoch: role.leaderEpoch }
  // The end is taken first, or a record that arrives between the two lookups would be skipped.
  const end = await listOffsets.findOffset(
    target,
    { type: 'latest', atRecovery: startsByRecovery },
    isolation,
  )
  const found = start.type === 'timestamp' ? await listOffsets.findOffset(target, start, isolation) : null
  return found === null || (startsByRecovery && end!.offset < found.offset) ? end!.offset : found.offset
}
