// Decides which copies of records, such as dead letters, belong to an erased key. A copy names its source: the topic, partition and offset
// of the original record. An erasure appends a marker to the key's partition, and erases the key's records below that marker.
//
// This file turns copies into `find-erasures` requests for the leaders of their sources, and interprets the responses. It sends nothing
// itself. Clients hide the erased copies and brokers remove them, so both must use this one rule.
import { groupBy } from '../../../base/group-by.ts'
import type { PartitionIndex } from '../../../model/ids.ts'
import { KEYS_PER_REQUEST_MAX, LOOKUP_KEY_MAX_BYTES } from '../../../model/keys.ts'
import { TOPIC_NAME_MAX_CHARACTERS } from '../../../model/limits.ts'
import type { CopySource } from '../../../model/queues/dead-letter-format.ts'
import type { RequestOf, ResponseOf } from '../api.ts'
import { ERASURE_OFFSETS_PER_REQUEST_MAX, type findErasures } from './erasure-apis.ts'

/** Limits the keys of one request. They travel in the request's header, which is decoded in one step. */
const KEYS_MAX_BYTES = 256 * 1024

export interface RecordCopy {
  readonly key: Uint8Array | null
  readonly source: CopySource
}

export type ErasureQuery = Pick<RequestOf<typeof findErasures>, 'keys' | 'records'>

export interface CopyGroup<Copy> {
  readonly topic: string
  /** The partition that would have the erasure markers of these copies. */
  readonly partition: PartitionIndex
  readonly copies: readonly Copy[]
}

/**
 * Whether the copy needs a check. A record without a key cannot be erased. But a dead letter that was written without its record
 * (`omitted`) may lack a key although the original has one.
 */
export function mayBeErased({ key, source }: RecordCopy): boolean {
  // The source comes from record headers, which any producer can write, so it may be invalid.
  if (source.partition < 0 || source.offset < 0 || source.topic.length > TOPIC_NAME_MAX_CHARACTERS)
    return false
  return key === null ? source.omitted !== undefined : key.length <= LOOKUP_KEY_MAX_BYTES
}

export function sourceName({ topic, partition }: Pick<CopySource, 'topic' | 'partition'>): string {
  return `${topic}/${partition}`
}

/**
 * Groups the copies that may be erased by the partition to ask. A marker lies in the key's partition of the current topic. That may differ
 * from the partition that a copy names, because the topic may have been recreated, or have got its key index later.
 * @param partitionOfKey returns null for a topic without a key index
 */
export function groupBySource<Copy extends RecordCopy>(
  copies: readonly Copy[],
  partitionOfKey: (topic: string, key: Uint8Array) => PartitionIndex | null,
): CopyGroup<Copy>[] {
  const placeOf = ({ key, source: { topic, partition } }: Copy): Omit<CopyGroup<Copy>, 'copies'> => ({
    topic,
    partition: (key && partitionOfKey(topic, key)) ?? partition,
  })
  const groups = groupBy(copies.filter(mayBeErased), (copy) => sourceName(placeOf(copy)))
  return Array.from(groups.values(), (group) => ({ ...placeOf(group[0]!), copies: group }))
}

/**
 * Yields each request, must be resumed with its response, and returns the erased copies. It first looks up the markers of the keys. For the
 * copies that a marker does not decide, it then asks about the original records.
 */
export function* searchErased<Copy extends RecordCopy>({
  partition,
  copies,
}: CopyGroup<Copy>): Generator<ErasureQuery, Copy[], ResponseOf<typeof findErasures>> {
  const erased: Copy[] = []
  const undecided = copies.filter(({ key }) => key === null)
  const keyed = copies.filter(({ key }) => key !== null)
  for (const part of splitForRequests(keyed, KEYS_PER_REQUEST_MAX)) {
    const response = yield { keys: part.map(({ key }) => key!), records: [] }
    for (const [i, copy] of part.entries()) {
      const marker = response.markers[i] ?? null
      if (marker === null) continue
      // A source in another partition is older than the marker: since the topic got its index, the key has only been written here.
      if (marker > copy.source.offset || copy.source.partition !== partition) erased.push(copy)
      else undecided.push(copy)
    }
  }
  for (const part of splitForRequests(undecided, ERASURE_OFFSETS_PER_REQUEST_MAX)) {
    const records = part.map(({ key, source: { offset, timestampMs } }) => ({
      offset,
      timestampMs: Math.max(-1, timestampMs),
      key,
    }))
    const response = yield { keys: [], records }
    erased.push(...part.filter((_, i) => response.areErased[i]))
  }
  return erased
}

function splitForRequests<Copy extends RecordCopy>(copies: readonly Copy[], countMax: number): Copy[][] {
  const parts: Copy[][] = []
  let keyBytes = 0
  for (const copy of copies) {
    if ((parts.at(-1)?.length ?? countMax) >= countMax || keyBytes >= KEYS_MAX_BYTES) {
      parts.push([])
      keyBytes = 0
    }
    parts.at(-1)!.push(copy)
    keyBytes += copy.key?.length ?? 0
  }
  return parts
}
