// The limits of a group: its members, its topics and partitions, and the coordinator's memory. The heap sizes are estimates, measured on
// Node 20.
import { VltavaError } from '../../model/errors.ts'
import type { TopicName } from '../../model/ids.ts'
import { MEMBERS_PER_GROUP_MAX, PARTITIONS_PER_GROUP_MAX, TOPICS_PER_GROUP_MAX } from '../../model/limits.ts'
import type { CoordinatorContext, TopicCatalog } from './context.ts'
import type { MemberMetadata } from './group-records.ts'

/** Excludes the group's members and offsets. */
export const HEAP_BYTES_PER_GROUP = 1_536
export const HEAP_BYTES_PER_OFFSETS_TOPIC = 256
/** What an offset takes in addition while its transaction is open. */
export const HEAP_BYTES_PER_PENDING_OFFSET = 384
/** Includes the member's ids and connection state. */
export const HEAP_BYTES_PER_MEMBER = 2_048
/** Heap bytes per assigned partition, covering its entries in both the target and the current assignment. */
export const HEAP_BYTES_PER_PARTITION = 160
/** Includes the topic's name and options. */
export const HEAP_BYTES_PER_SHARE_TOPIC = 768
/** Excludes the contents of the snapshot. */
export const HEAP_BYTES_PER_SHARE_PARTITION = 640
/** Overhead of a Uint8Array, excluding its contents. */
export const BUFFER_OVERHEAD_BYTES = 256

const HEAP_BYTES_PER_OFFSET = 192
const STRING_OVERHEAD_BYTES = 48
/** Offset metadata length is rounded up to a multiple of this, so that small changes need no extra memory budget. */
const METADATA_ROUNDING_CHARACTERS = 64

export function committedOffsetBytes(
  committed: { readonly metadata?: string | undefined } | null | undefined,
): number {
  if (committed === null || committed === undefined) return 0
  const steps = Math.ceil((committed.metadata?.length ?? 0) / METADATA_ROUNDING_CHARACTERS)
  return HEAP_BYTES_PER_OFFSET + 2 * METADATA_ROUNDING_CHARACTERS * steps
}

export function subscriptionBytes({
  topics,
  pattern = '',
}: Pick<MemberMetadata, 'topics' | 'pattern'>): number {
  return topics.reduce((sum, { length }) => sum + STRING_OVERHEAD_BYTES + length, pattern.length)
}

/** The error for one more member of a group that has `members`; null if there is space. */
export function groupFullError(
  groupId: string,
  members: number,
  setting: 'group.max.size' | 'group.consumer.max.size' | 'group.share.max.size',
  settingValue: number,
): VltavaError | null {
  const membersMax = Math.min(settingValue, MEMBERS_PER_GROUP_MAX)
  if (members < membersMax) return null
  const remedy =
    membersMax < MEMBERS_PER_GROUP_MAX
      ? `Stop a member, or raise the brokers' ${setting}.`
      : 'Divide its topics among several groups.'
  const detail = `Group ${groupId} is full: it may have ${membersMax} ${membersMax === 1 ? 'member' : 'members'}. ${remedy}`
  return new VltavaError('GROUP_MAX_SIZE_REACHED', detail)
}

export function checkSubscription(
  groupId: string,
  topics: ReadonlySet<TopicName>,
  catalog: TopicCatalog,
): void {
  let partitions = 0
  for (const name of topics) partitions += catalog.byName(name)?.partitions.length ?? 0
  if (topics.size <= TOPICS_PER_GROUP_MAX && partitions <= PARTITIONS_PER_GROUP_MAX) return
  throw new VltavaError(
    'GROUP_MAX_SIZE_REACHED',
    `Group ${groupId} would read ${topics.size} topics with ${partitions} partitions; at most ${TOPICS_PER_GROUP_MAX} with ` +
      `${PARTITIONS_PER_GROUP_MAX} are allowed. Divide the topics among several groups.`,
  )
}

export function requireMemory(groupId: string, addedBytes: number, ctx: CoordinatorContext): void {
  if (addedBytes === 0 || addedBytes <= (ctx.freeOffsetBytes ?? Number.POSITIVE_INFINITY)) return
  throw new VltavaError(
    'GROUP_MAX_SIZE_REACHED',
    `The coordinator has no memory for more topics or partitions of group ${groupId}. Delete unused groups and queues, or give the brokers more memory.`,
  )
}
