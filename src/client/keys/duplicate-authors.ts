// The leader calls an item a duplicate whenever the log has its id, even if an earlier attempt of the same call put it there. This file
// tells the two apart, by the call number (see `CALL_NUMBER_MAX`) of the record that has the id, the *original*.
import type { ResponseOf } from '../../formats/protocol/api.ts'
import { read } from '../../formats/protocol/fetch.ts'
import type { append } from '../../formats/protocol/keys/key-apis.ts'
import {
  baseOffsetOf,
  baseSequenceOf,
  HEADER_BYTES,
  leaderEpochOf,
} from '../../formats/record/batch-format.ts'
import type { Connection } from '../../io/net/connection.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import type { AppendItem } from './append-item.ts'
import type { SentCall } from './key-call.ts'

/** Who stored the original. */
export type Author = 'this-call' | 'other-call' | 'unknown'

type Sent = Omit<SentCall<AppendItem, never>, 'succeed'>
type Results = ResponseOf<typeof append>['partitions']
type ItemResult = Results[number]['items'][number]

/**
 * Returns the authors of the duplicates that their own calls may have stored. The leader has already decided this for a delayed job.
 * @param groups the items of a request by partition, in the order of `results`
 */
export async function findAuthors(
  connection: Connection,
  groups: readonly (readonly Sent[])[],
  results: Results,
  timeoutMs: number,
): Promise<ReadonlyMap<Sent, Author>> {
  const authors = new Map<Sent, Author>()
  for (const [i, { error, items }] of results.entries())
    for (const [j, result] of error === null ? items.entries() : []) {
      if (result.outcome !== 'duplicate' || result.dueMs !== undefined) continue
      const sent = groups[i]![j]!
      const { callNumber, earlier, isErasure } = sent.call
      if (callNumber === undefined || !(sent.mayBeStored || earlier !== undefined)) continue
      // A broker of 0.6.0 returns no call number, and stores none in the erasure markers that it builds.
      const stored =
        result.callNumber ?? (isErasure ? -1 : await readCallNumber(connection, sent, result, timeoutMs))
      if (stored === null || (isErasure && stored < 0)) authors.set(sent, 'unknown')
      else authors.set(sent, stored === callNumber ? 'this-call' : 'other-call')
    }
  return authors
}

/** It is retriable, because a repeat of the call gets the receipt. */
export function unknownAuthorError({ call }: Sent): VltavaError {
  const detail = `${call.limits.method}: the id is stored, but a response was lost, and release 0.6.0 does not tell whether this call stored it. Repeat the call to get the receipt, and upgrade the cluster.`
  return new VltavaError('UNSUPPORTED_VERSION', detail, { definite: false, retriable: true })
}

/** Resolves to null if the original is gone, or the client may not read it. After a retriable error, the whole request is repeated. */
async function readCallNumber(
  connection: Connection,
  { call, target: { topic, partition } }: Sent,
  { baseOffset, leaderEpoch }: ItemResult,
  timeoutMs: number,
): Promise<number | null> {
  const request = {
    topicId: topic.topicId,
    partition,
    currentLeaderEpoch: topic.partitions[partition]!.leaderEpoch,
    after: [],
    maxWaitMs: 0,
    from: { type: 'place', offset: baseOffset, leaderEpoch: -1 },
    limit: 1,
    maxBytes: call.batch.length,
    isolation: 'read_uncommitted',
  } as const
  try {
    const { payload } = await connection.request(read, request, { timeoutMs })
    const isOriginal =
      payload.length >= HEADER_BYTES &&
      baseOffsetOf(payload, 0) === baseOffset &&
      leaderEpochOf(payload, 0) === leaderEpoch
    return isOriginal ? baseSequenceOf(payload, 0) : null
  } catch (thrown) {
    const cause = toVltavaError(thrown)
    if (!cause.retriable) return null
    // Other items of the request may be stored.
    throw new VltavaError(cause.code, cause.message, { cause, definite: false })
  }
}
