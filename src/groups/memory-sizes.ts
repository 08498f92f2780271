// Estimates of the heap that the parts of a group take, from measurements in Node 20. The coordinator's budgets count them.
import type { MemberMetadata } from './group-records.ts'

/** A group without members and offsets. */
export const GROUP_BYTES = 1_536
/** A topic for which a group has committed offsets. */
export const COMMITTED_TOPIC_BYTES = 256
/** A member with its ids and its link to a connection. */
export const MEMBER_BYTES = 2_048
/** A partition in the target assignment and in the assignment of its owner. */
export const ASSIGNED_PARTITION_BYTES = 160
/** A buffer of a classic member, without its contents. */
export const BUFFER_BYTES = 256

const OFFSET_BYTES = 192
const STRING_BYTES = 48
/** The metadata of an offset counts in steps, so that a commit whose metadata is a digit longer needs no more memory. */
const METADATA_STEP_CHARACTERS = 64

export function committedOffsetBytes(
  committed: { readonly metadata?: string | undefined } | null | undefined,
): number {
  if (committed === null || committed === undefined) return 0
  const steps = Math.ceil((committed.metadata?.length ?? 0) / METADATA_STEP_CHARACTERS)
  return OFFSET_BYTES + 2 * METADATA_STEP_CHARACTERS * steps
}

export function subscriptionBytes({ topics, pattern = '' }: MemberMetadata): number {
  return topics.reduce((sum, { length }) => sum + STRING_BYTES + length, pattern.length)
}
