// The names and limits of the features that use a topic by key: conditional appends, ids against duplicates, and reads by key (ADR 88). An
// item is what one append writes: a batch of records with one key and an id.

export const KEY_INDEX = 'key.index'

/** The header of an item's first record that holds the item's id. */
export const ID_HEADER = 'vltava-id'

/** The longest id of an item. Ids are typically UUIDs, or the event ids of other services. */
export const ID_MAX_BYTES = 1024

/**
 * A *call number* tells a client's own retry from another call with the same id. It is random, from 1 to this limit. The batch stores it
 * as its base sequence, which has no other meaning without a producer id, so it survives a failover and no reader sees it.
 */
export const CALL_NUMBER_MAX = 2 ** 31 - 1

/** The longest key that a request can name. Requests carry these keys in their header, which is decoded in one step. */
export const LOOKUP_KEY_MAX_BYTES = 4096

/** Keys of one filtered fetch or read. The broker looks up each of them in each partition of the request. */
export const FILTER_KEYS_MAX = 64

/** Items of one append request, or keys of one get request, in all its partitions. Each can cost a file read. */
export const KEYS_PER_REQUEST_MAX = 1024

/** How long a client may retry an append. */
export const APPEND_TIMEOUT_MAX_MS = 300_000

/** The lowest min.compaction.lag.ms with a key index: a retry must still find its original. */
export const KEY_INDEX_COMPACTION_LAG_MIN_MS = 2 * APPEND_TIMEOUT_MAX_MS

/** The debug event of a client for each failed attempt of an append, erasure or get that it repeats. The CLI reports it. */
export const KEY_RETRY_EVENT = 'key-retry'

export function hasKeyIndex(configs: ReadonlyMap<string, string>): boolean {
  return configs.get(KEY_INDEX) === 'true'
}

/** Marks the records that a queue worker appends for a job. Its value is `result` or `progress`. */
export const JOB_HEADER = 'vltava-job'

/** With the worker option `resultsByKey`, names the job of a result or progress record: by id, or else as `topic/partition@offset`. */
export const JOB_ID_HEADER = 'vltava-job-id'

/** Tells readers that a tombstone is an erasure marker. Brokers ignore it, because any producer can set a header (ADR 100). */
export const ERASED_HEADER = 'vltava-erased'

export function isErasure(record: {
  readonly value?: unknown
  readonly headers?: readonly { readonly key: string }[] | undefined
}): boolean {
  return record.value === null && record.headers?.some(({ key }) => key === ERASED_HEADER) === true
}
