// Heap size estimates for the coordinator's memory budgets, measured on Node 20.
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
