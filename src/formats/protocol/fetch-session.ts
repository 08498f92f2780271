// Incremental fetch sessions (KIP-227). The fetcher lists a partition again only when its position changes, and the broker
// responds only for partitions with changes. A session is bound to one ordered connection, so both ends agree on its state.

import { integer, list, nullable, struct, withFallback } from '../../base/schema.ts'
import { partitionIndexSchema, topicIdSchema } from '../../model/id-schemas.ts'
import { FETCH_SESSIONS_PER_CONNECTION_MAX, PARTITIONS_PER_REQUEST_MAX } from '../../model/limits.ts'

const sessionIdSchema = integer(1, FETCH_SESSIONS_PER_CONNECTION_MAX)

const partitionsSchema = list(
  struct({ topicId: topicIdSchema, partition: partitionIndexSchema }),
  PARTITIONS_PER_REQUEST_MAX,
)

/** Fields of every fetch request. Clients written for 0.1.0 may leave them out. */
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
}): boolean {
  return response.error !== null || response.diverging !== null || response.batchesBytes > 0
}
