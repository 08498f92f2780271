// What a restore from a backup does to groups (ADR 71). A group's progress is its committed offsets, or the state of a queue.
//
// When a whole cluster is restored, its groups come back without their members. When a single topic is restored, its groups get their
// progress before the topic is created. So nobody can have read the topic yet, and there is no newer progress to overwrite.
import { VltavaError } from '../../model/errors.ts'
import { type Offset, partitionKey, type TopicId } from '../../model/ids.ts'
import { PARTITIONS_PER_GROUP_MAX } from '../../model/limits.ts'
import { assignsTopic } from './classic-group.ts'
import { epochOf } from './committed-offsets.ts'
import type { CoordinatorContext, TopicIdentity } from './context.ts'
import type { Group } from './group.ts'
import { committedOffsetBytes, requireMemory } from './group-limits.ts'
import type { CommittedOffset, GroupRecord } from './group-records.ts'
import type { ShareCaller } from './share-topics.ts'
import type { StoredGroup } from './stored-group.ts'

interface BackedUpTopic extends TopicIdentity {
  /** By partition, the offsets that the backup has. */
  readonly ranges: readonly { readonly startOffset: Offset; readonly endOffset: Offset }[]
}

/**
 * Removes members that may have read records which the log lacks, after a restore or a loss of records. Their commits are then refused,
 * and they rejoin at the committed offsets. Like any change of members, this also restarts the retention of those offsets.
 */
export function evictMembers(
  group: Group,
  memberIds: readonly string[],
  ctx: CoordinatorContext,
  reason = 'it joined before a restore',
): void {
  const reportedCount = ctx.removed.length
  if (group.classic !== null)
    group.classic.leave(
      memberIds.map((memberId) => ({ memberId, instanceId: null })),
      ctx,
    )
  for (const memberId of memberIds) {
    group.members.leave({ memberId, willReturn: false }, ctx)
    group.share?.members.leave(memberId, ctx)
  }
  // Each `leave` has reported that the member left, so replace that reason.
  const evicted = ctx.removed.splice(reportedCount)
  for (const { memberId } of evicted) ctx.removed.push({ memberId, reason })
}

/** A backed-up group's progress in one topic, as records about the restored topic. Those of a queue start with its options. */
export function progressRecords(
  groupId: string,
  stored: StoredGroup,
  { source, target }: { readonly source: BackedUpTopic; readonly target: TopicIdentity },
): GroupRecord[] {
  const { name: topic, topicId } = target
  if (!stored.isShareGroup)
    return [...(stored.offsets.get(source.name) ?? [])].flatMap(([partition, committed]): GroupRecord[] => {
      const range = source.ranges[partition]
      const value = range && restoredOffset(committed, source.topicId, range)
      return value ? [{ type: 'offset', groupId, topic, partition, value: { ...value, topicId } }] : []
    })
  const options = stored.share!.topics.get(source.name)
  if (options === undefined) return []
  const rule = options.startRule
  const startRule = rule?.topicId === source.topicId ? { ...rule, topicId } : rule
  return [
    { type: 'share-topic', groupId, topic, value: { ...options, startRule } },
    ...source.ranges.flatMap((_, partition): GroupRecord[] => {
      const value = stored.share!.partitionAt(partitionKey(source.topicId, partition))
      return value?.state ? [{ type: 'share-partition', groupId, topicId, partition, value }] : []
    }),
  ]
}

/**
 * The offset to restore, if any. An offset with another topic id belongs to an earlier topic of that name, so the group begins at the
 * start. An offset beyond the end of the backup moves back to that end, or it would skip new records. Its leader epoch may then not be that
 * of the record before it, and is kept only as an upper bound, in `storedInEpoch`, which clients never see.
 */
function restoredOffset(
  committed: CommittedOffset,
  topicId: TopicId,
  { startOffset, endOffset }: BackedUpTopic['ranges'][number],
): CommittedOffset | null {
  if (committed.topicId !== topicId)
    return { ...committed, offset: startOffset, leaderEpoch: -1, storedInEpoch: undefined }
  const storedInEpoch = epochOf(committed) < 0 ? undefined : epochOf(committed)
  if (committed.offset > endOffset) return { ...committed, offset: endOffset, leaderEpoch: -1, storedInEpoch }
  return committed.offset < 0 ? null : committed
}

/**
 * Applies all or part of what `progressRecords` returned. Repeating the call changes nothing. Once the topic exists, the call is refused,
 * so a late request cannot rewind the group.
 */
export function restoreProgress(
  group: Group,
  { topicId, records }: { readonly topicId: TopicId; readonly records: readonly GroupRecord[] },
  caller: ShareCaller & { readonly newStateEpoch: () => number },
  ctx: CoordinatorContext,
): void {
  const name = ctx.catalog.restoring.get(topicId)
  if (name === undefined)
    throw new VltavaError('UNKNOWN_TOPIC_ID', `No restore is about to create a topic with the id ${topicId}.`)
  const [first] = records
  if (first?.type !== 'share-topic' || first.value === null) {
    restoreOffsets(group, { name, topicId }, records, ctx)
    return
  }
  const topic = first.value
  const states = records.flatMap((record) => {
    if (record.type !== 'share-partition' || !record.value?.state) return []
    const { state } = record.value
    return [{ topicId, partition: record.partition, startOffset: state.startOffset, state }]
  })
  group.applyToShareGroup('INCONSISTENT_GROUP_PROTOCOL', ctx, (share) =>
    share.restore(name, topic, states, caller, ctx),
  )
}

function restoreOffsets(
  group: Group,
  topic: TopicIdentity,
  records: readonly GroupRecord[],
  ctx: CoordinatorContext,
): void {
  group.requireNotShare('INCONSISTENT_GROUP_PROTOCOL')
  const { groupId, offsets, classic } = group
  const restored = new Map(
    records.flatMap((record) =>
      record.type === 'offset' && record.value !== null ? [[record.partition, record.value] as const] : [],
    ),
  )
  const added = [...restored].filter(([partition]) => !offsets.includes(topic.name, partition))
  if (offsets.sizeWithPending() + added.length > PARTITIONS_PER_GROUP_MAX)
    throw new VltavaError(
      'GROUP_MAX_SIZE_REACHED',
      `Group ${groupId} may have committed offsets for ${PARTITIONS_PER_GROUP_MAX} partitions at most.`,
    )
  requireMemory(
    groupId,
    added.reduce((sum, [, value]) => sum + committedOffsetBytes(value), 0),
    ctx,
  )
  offsets.restore(topic, restored, ctx)
  // Members of Kafka's classic protocol know topics only by name. A member that has missed the deletion of the original topic would read
  // the restored one from its old position, so it is evicted.
  const unaware = classic?.storedMembers.filter(({ assignment }) =>
    assignsTopic(classic.protocolType, assignment, topic.name),
  )
  if (unaware?.length)
    evictMembers(
      group,
      unaware.map(({ memberId }) => memberId),
      ctx,
    )
}
