import type { Offset, TopicPartition } from '../../model/ids.ts'
import type { QueuePolicy, QueueStart } from '../../model/queues/queue-policy.ts'
import type { LeaderRole } from '../partition/leader-role.ts'
import type { ListOffsetsHandler } from '../requests/list-offsets.ts'

/**
 * Returns the offset at which a queue begins in a partition for which it has no stored state: the log start, the latest offset for its
 * isolation level, or the first record at or after a timestamp.
 * `startsByRecovery` is set if the queue subscribed to the topic before the cluster's last forced recovery. That recovery may have lost the
 * queue's state, and starting at the latest offset would skip the jobs that were sent since. So `atRecovery` asks for the offset at which
 * the log ended right after the recovery, and the queue starts no later than there.
 */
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
    // A start by time also passes over the records that an open transaction holds back.
    start.type === 'timestamp' ? 'read_uncommitted' : isolation,
  )
  const found =
    start.type === 'timestamp'
      ? await listOffsets.findOffset(target, { ...start, type: 'start-by-time' }, isolation)
      : null
  // The queue starts at `end` if no timestamp was asked for, or no record is that late. With `startsByRecovery`, `end` also caps the offset
  // of a timestamp.
  return found === null || (startsByRecovery && end!.offset < found.offset) ? end!.offset : found.offset
}
