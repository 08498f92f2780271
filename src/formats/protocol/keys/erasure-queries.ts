// Turns copies of records, such as dead letters, into `find-erasures` requests, and the responses into the copies that are erased.
// Clients hide those copies and brokers remove them, so both must use this one rule.
import { groupBy } from '../../../base/group-by.ts'
import { KEYS_PER_REQUEST_MAX, LOOKUP_KEY_MAX_BYTES } from '../../../model/keys.ts'
import { TOPIC_NAME_MAX_CHARACTERS } from '../../../model/limits.ts'
import type { DeadLetterInfo } from '../../../model/queues/dead-letter-format.ts'
import type { RequestOf, ResponseOf } from '../api.ts'
import { ERASURE_OFFSETS_PER_REQUEST_MAX, type findErasures } from './erasure-apis.ts'

/** The keys travel in the request's header, which is decoded in one step. */
const KEYS_MAX_BYTES = 256 * 1024

export interface RecordCopy {
  readonly key: Uint8Array | null
  readonly source: Pick<DeadLetterInfo, 'topic' | 'partition' | 'offset' | 'timestampMs' | 'omitted'>
}

export type ErasureQuery = Pick<RequestOf<typeof findErasures>, 'keys' | 'records'>

interface PlannedQuery<Copy> {
  readonly query: ErasureQuery
  readonly erasedIn: (response: ResponseOf<typeof findErasures>) => Copy[]
}

/** A record without a key cannot be erased, but a letter that has omitted its record may have lost the key too. */
export function mayBeErased({ key, source }: RecordCopy): boolean {
  // Any producer can write the headers.
  if (source.partition < 0 || source.offset < 0 || source.topic.length > TOPIC_NAME_MAX_CHARACTERS)
    return false
  return key === null ? source.omitted !== undefined : key.length <= LOOKUP_KEY_MAX_BYTES
}

export function sourceName({ topic, partition }: Pick<DeadLetterInfo, 'topic' | 'partition'>): string {
  return `${topic}/${partition}`
}

/** Groups the copies that may be erased by their source partition. No group is empty. */
export function groupBySource<Copy extends RecordCopy>(copies: readonly Copy[]): (readonly Copy[])[] {
  return [...groupBy(copies.filter(mayBeErased), ({ source }) => sourceName(source)).values()]
}

/** @param copies one group of `groupBySource` */
export function planErasureQueries<Copy extends RecordCopy>(copies: readonly Copy[]): PlannedQuery<Copy>[] {
  const parts: { keyed: Copy[]; keyless: Copy[]; keyBytes: number }[] = []
  for (const copy of copies) {
    const last = parts.at(-1)
    const hasSpace =
      last !== undefined &&
      last.keyed.length < KEYS_PER_REQUEST_MAX &&
      last.keyless.length < ERASURE_OFFSETS_PER_REQUEST_MAX &&
      last.keyBytes < KEYS_MAX_BYTES
    if (!hasSpace) parts.push({ keyed: [], keyless: [], keyBytes: 0 })
    const part = parts.at(-1)!
    if (copy.key === null) part.keyless.push(copy)
    else part.keyed.push(copy)
    part.keyBytes += copy.key?.length ?? 0
  }
  return parts.map(({ keyed, keyless }) => ({
    query: {
      keys: keyed.map(({ key }) => key!),
      records: keyless.map(({ source }) => ({
        offset: source.offset,
        timestampMs: Math.max(-1, source.timestampMs),
      })),
    },
    erasedIn: ({ markers, areErased }) => [
      ...keyed.filter(({ source }, i) => (markers[i] ?? -1) > source.offset),
      ...keyless.filter((_, i) => areErased[i]),
    ],
  }))
}
