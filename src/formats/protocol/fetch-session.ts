// The fields that `fetch` and `replica-fetch` share for incremental fetch sessions (KIP-227). The fetcher, a consumer or a follower, lists
// a partition again only when its position changes, and the broker responds only for partitions with changes. A session is bound to one
// ordered connection, so both ends agree on its state.
//
// A fetch can also grant a window: a number of bytes that the broker may push, as further responses to the same request, until the next
// fetch arrives. A record that arrives just after a response then need not wait a round trip for the next fetch (ADR 105).

import { integer, list, nullable, optional, struct, withFallback } from '../../base/schema.ts'
import { offsetSchema, partitionIndexSchema, topicIdSchema } from '../../model/id-schemas.ts'
import {
  FETCH_RESPONSE_MAX_BYTES,
  FETCH_SESSIONS_PER_CONNECTION_MAX,
  PARTITIONS_PER_REQUEST_MAX,
  REQUESTS_IN_FLIGHT_MAX,
} from '../../model/limits.ts'

const sessionIdSchema = integer(1, FETCH_SESSIONS_PER_CONNECTION_MAX)

const partitionsSchema = list(
  struct({ topicId: topicIdSchema, partition: partitionIndexSchema }),
  PARTITIONS_PER_REQUEST_MAX,
)

/** Fields of every fetch request. A client that uses no session may leave them out. */
export const sessionRequestFields = {
  /** null for a sessionless fetch of only the listed partitions. */
  session: withFallback(
    nullable(
      struct({
        /** Chosen by the fetcher; unique among its sessions on this connection. */
        id: sessionIdSchema,
        /** 0 starts a new session with the listed partitions; each subsequent request increments it. */
        epoch: integer(0, Number.MAX_SAFE_INTEGER),
      }),
    ),
    null,
  ),
  /** Partitions to remove from the session. */
  forgotten: withFallback(partitionsSchema, []),
} as const

export const fetchesInFlightField = {
  /** With a window: the earlier fetches of the session that still await their response. The broker measures the round trip by it. */
  fetchesInFlight: optional(integer(0, REQUESTS_IN_FLIGHT_MAX)),
} as const

/** The fields by which a fetch grants a window (ADR 105). */
export const windowRequestFields = {
  /**
   * In a session: until the next fetch arrives, the broker may push further responses, up to this many bytes of batches together
   * with the first. `maxBytes` caps it, and the last batch may exceed it.
   */
  windowBytes: optional(integer(0, FETCH_RESPONSE_MAX_BYTES)),
  ...fetchesInFlightField,
} as const

export const continuesAtField = {
  /** Only with a window: the session has moved on to this offset after the batches, so the partition need not be listed again. */
  continuesAt: optional(offsetSchema),
} as const

/** Fields of every fetch response. */
export const sessionResponseFields = {
  /** The session id; null if the request was sessionless or the broker has no capacity for the session. */
  sessionId: nullable(sessionIdSchema),
  /** With a session: the topic and partition of each element of `partitions`. Unlisted partitions are unchanged. */
  about: partitionsSchema,
} as const

/**
 * Whether a partition response (records, an error or a divergence) invalidates the fetch offset that the session holds, so that
 * the fetcher must send it again. Both ends apply this rule.
 */
export function needsNewFetchOffset(response: {
  readonly error: unknown
  readonly diverging: unknown
  readonly batchesBytes: number
  readonly continuesAt?: number | undefined
}): boolean {
  if (response.continuesAt !== undefined) return false
  return response.error !== null || response.diverging !== null || response.batchesBytes > 0
}
