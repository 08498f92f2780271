// The requests with which a client erases a key, and checks how far the erasure has got (ADR 100, ADR 117). All go to the partition's
// leader. `erase-keys` appends an erasure marker: a special tombstone that makes every replica remove the key's earlier records from its
// disk. `describe-erasure` reports whether those records are gone.
//
// A copy of a record, such as a dead letter, names its source: the topic, partition and offset of the original. Its holder asks the leader
// of that source with `find-erasures` whether the original is erased. The functions at the end of this file turn copies into such requests,
// and interpret the responses; they send nothing themselves. Clients hide the erased copies and brokers remove them, so both must use this
// one rule.

import { groupBy } from '../../base/collections.ts'
import { boolean, bytes, integer, list, nullable, oneOf, optional, struct, text } from '../../base/schema.ts'
import {
  leaderEpochOrNoneSchema,
  nodeIdSchema,
  offsetSchema,
  partitionIndexSchema,
  topicIdSchema,
} from '../../model/id-schemas.ts'
import type { PartitionIndex } from '../../model/ids.ts'
import {
  CALL_NUMBER_MAX,
  ID_MAX_BYTES,
  KEYS_PER_REQUEST_MAX,
  LOOKUP_KEY_MAX_BYTES,
} from '../../model/keys.ts'
import { TOPIC_NAME_MAX_CHARACTERS } from '../../model/limits.ts'
import type { CopySource } from '../../model/queues/dead-letter-format.ts'
import { defineApi, type RequestOf, type ResponseOf } from './api.ts'
import { appendResponseSchema, keySchema } from './keys.ts'

export const PENDING_ERASURES_MAX = 10_000
export const PATH_MAX_LENGTH = 8_192

/** The most `records` in one `find-erasures` request. Each of them costs the leader the read of a batch. */
const ERASURE_OFFSETS_PER_REQUEST_MAX = 64

export const pendingReasonSchema = oneOf(['scheduled', 'unreachable', 'other-file'])

export const eraseKeys = defineApi({
  key: 250,
  name: 'erase-keys',
  effect: 'change',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
  doc: 'Appends an erasure marker for each key, unless its id is in the log. Every result waits for its commit, as in `append`.',
  request: struct({
    /** Maximum wait for the in-sync replicas. */
    timeoutMs: integer(0, 300_000),
    partitions: list(
      struct({
        topicId: topicIdSchema,
        partition: partitionIndexSchema,
        /** The leader epoch known to the client; -1 skips the check. */
        currentLeaderEpoch: leaderEpochOrNoneSchema,
        /** Keys whose murmur2 partition this is. */
        items: list(
          struct({
            /** The key to erase. */
            key: keySchema,
            /** Random, and the same in a retry, which would otherwise also erase what was written meanwhile. */
            id: bytes(1, ID_MAX_BYTES),
            /** Becomes the base sequence of the marker, which the result of a duplicate returns. */
            callNumber: optional(integer(1, CALL_NUMBER_MAX)),
          }),
          KEYS_PER_REQUEST_MAX,
        ),
      }),
      KEYS_PER_REQUEST_MAX,
    ),
  }),
  response: appendResponseSchema,
  errors: [
    'KEY_INDEX_REQUIRED',
    'KEY_INDEX_LOADING',
    'UNSUPPORTED_VERSION',
    'UNKNOWN_TOPIC_ID',
    'NOT_LEADER_OR_FOLLOWER',
    'FENCED_LEADER_EPOCH',
    'UNKNOWN_LEADER_EPOCH',
    'LEADER_NOT_AVAILABLE',
    'INVALID_RECORD',
    'INVALID_TOPIC',
    'NOT_ENOUGH_REPLICAS',
    'DISK_FULL',
    'REQUEST_TIMED_OUT',
    'STORAGE_ERROR',
    'SERVER_BUSY',
    'BROKER_FENCED',
    'INVALID_REQUEST',
  ],
})

export const describeErasure = defineApi({
  key: 251,
  name: 'describe-erasure',
  effect: 'read',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
  doc: "The leader finds a key's latest erasure, and checks with every broker whether the erased records have left its disk.",
  request: struct({
    topicId: topicIdSchema,
    partition: partitionIndexSchema,
    /** The leader epoch known to the client; -1 skips the check. */
    currentLeaderEpoch: leaderEpochOrNoneSchema,
    /** A key whose murmur2 partition this is. */
    key: keySchema,
    /** The offset of the marker, which counts only once retention or compaction may have removed it. */
    offset: nullable(offsetSchema),
  }),
  response: struct({
    /** The offset of the marker; null if the log has none for the key. */
    offset: nullable(offsetSchema),
    /** The leader's time at the erasure; -1 if the marker is no longer in the log. */
    erasedAtMs: integer(-1, Number.MAX_SAFE_INTEGER),
    /** The leader's `log.cleaner.erase.max.lag.ms`. */
    maxLagMs: integer(0, Number.MAX_SAFE_INTEGER),
    /** The brokers that may still have erased records. */
    pending: list(
      struct({
        /** The broker's id. */
        brokerId: nodeIdSchema,
        /** As in `check-erasure`, or `unreachable` if the broker did not respond. */
        reason: pendingReasonSchema,
        /** As in `check-erasure`. */
        path: nullable(text(PATH_MAX_LENGTH)),
        /** The other topic that has a copy. Absent for the erased topic itself, and for one that the caller may not describe. */
        topic: optional(text(TOPIC_NAME_MAX_CHARACTERS)),
      }),
      PENDING_ERASURES_MAX,
    ),
  }),
  errors: [
    'KEY_INDEX_REQUIRED',
    'KEY_INDEX_LOADING',
    'UNKNOWN_TOPIC_ID',
    'NOT_LEADER_OR_FOLLOWER',
    'FENCED_LEADER_EPOCH',
    'UNKNOWN_LEADER_EPOCH',
    'INVALID_RECORD',
    'REQUEST_TIMED_OUT',
    'STORAGE_ERROR',
  ],
})

export const findErasures = defineApi({
  key: 293,
  name: 'find-erasures',
  effect: 'read',
  version: 0,
  caller: 'client',
  servedBy: 'broker',
  doc: 'The leader looks up committed erasure markers, so that the holder of a copy of a record can tell whether the record is erased.',
  request: struct({
    topicId: topicIdSchema,
    partition: partitionIndexSchema,
    /** The leader epoch known to the caller; -1 skips the check. */
    currentLeaderEpoch: leaderEpochOrNoneSchema,
    /** The keys to look up. A key of another partition has no marker. */
    keys: list(keySchema, KEYS_PER_REQUEST_MAX),
    /** Records that `keys` cannot decide: the caller lacks the key, or the key's marker is not above the offset. */
    records: list(
      struct({
        /** The offset of the record. */
        offset: offsetSchema,
        /** Its timestamp, which tells it from a record of a later topic with the same name. */
        timestampMs: integer(-1, Number.MAX_SAFE_INTEGER),
        /** Its key, if known. The record then also counts as erased if it is from an earlier log, and the key has a marker in this one. */
        key: nullable(keySchema),
      }),
      ERASURE_OFFSETS_PER_REQUEST_MAX,
    ),
  }),
  response: struct({
    /** The offset of the partition's latest marker of any key; null if the log has none. */
    latestMarker: nullable(offsetSchema),
    /** For each of `keys`, the offset of its latest marker; null if the log has none. */
    markers: list(nullable(offsetSchema), KEYS_PER_REQUEST_MAX),
    /** For each of `records`, whether it is erased. False if retention or compaction may have removed it. */
    areErased: list(boolean(), ERASURE_OFFSETS_PER_REQUEST_MAX),
    /** The last marker that a request to this leader has deleted. Any earlier record may have been erased. */
    deletedMarker: optional(offsetSchema),
  }),
  errors: [
    'KEY_INDEX_REQUIRED',
    'KEY_INDEX_LOADING',
    'UNKNOWN_TOPIC_ID',
    'NOT_LEADER_OR_FOLLOWER',
    'FENCED_LEADER_EPOCH',
    'UNKNOWN_LEADER_EPOCH',
    'LEADER_NOT_AVAILABLE',
    'STORAGE_ERROR',
  ],
})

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
