// A read inside the callback of `client.transaction()` cannot wait for that transaction, which ends only after the callback. So it looks at
// what the transaction holds back: the read is complete if none of that is committed.
import { read } from '../../formats/protocol/fetch.ts'
import {
  batchSizeOf,
  isControl,
  isTransactional,
  nextOffsetOf,
  producerIdOf,
} from '../../formats/record/batch-format.ts'
import { READ_RECORDS_MAX } from '../../model/limits.ts'
import { Call, toLeader } from '../cluster/call.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import type { CallAbort } from '../common/abort.ts'
import type { BlockedPartition, OwnTransactions } from './transaction-wait.ts'

const PAGE_BYTES = 1024 * 1024

/** A commit is acknowledged before its markers are written, so another producer's transaction counts as open only after this long. */
const MARKER_WAIT_MS = 1_000

/** The read must not wait for all other transactions to end either, because two such reads could each wait for the other's. */
export function ownTransactions(context: ClientContext, abort?: CallAbort): OwnTransactions {
  const isOwn = (producerId: number): boolean =>
    context.environment.transactionScope?.enclosing().some((own) => own.producerId === producerId) === true
  const isBlockedByOwn = ({ blockedBy }: BlockedPartition): boolean =>
    blockedBy !== null && isOwn(blockedBy.producerId)
  return async (blocked, firstEnds, waitedMs) => {
    if (!blocked.some(isBlockedByOwn)) return null
    const writers = await Promise.all(
      blocked.map((one) => {
        const highWatermark = Math.min(one.highWatermark, firstEnds.get(one.partition)!.highWatermark)
        return findOpenWriters(context, { ...one, highWatermark }, abort)
      }),
    )
    if (writers.every((ids) => ids?.every((id) => isOwn(id) || waitedMs >= MARKER_WAIT_MS)))
      return blocked.map((one) => ({ ...one, isUncommitted: true }))
    return blocked.some((one, i) => isBlockedByOwn(one) && writers[i] === null) ? [...blocked] : null
  }
}

/** The producers of the records that are held back; null if one of the records may be committed. */
async function findOpenWriters(
  context: ClientContext,
  blocked: BlockedPartition,
  abort: CallAbort | undefined,
): Promise<readonly number[] | null> {
  const writers = new Set<number>()
  for (let offset = blocked.lastStableOffset; offset < blocked.highWatermark; ) {
    const batches = await readUncommitted(new Call(context, undefined, abort), blocked, offset)
    if (batches.length === 0) return null
    for (let at = 0; at < batches.length && offset < blocked.highWatermark; at += batchSizeOf(batches, at)) {
      const producerId = producerIdOf(batches, at)
      // The marker of a transaction whose records all come before the last stable offset hides nothing.
      if (isControl(batches, at) ? writers.has(producerId) : !isTransactional(batches, at)) return null
      if (!isControl(batches, at)) writers.add(producerId)
      offset = nextOffsetOf(batches, at)
    }
  }
  return [...writers]
}

function readUncommitted(
  call: Call,
  { topic, partition }: BlockedPartition,
  offset: number,
): Promise<Uint8Array> {
  return call.exchange(toLeader(topic, partition), async ({ connection, timeoutMs, target: { topicId } }) => {
    const { payload } = await connection.request(
      read,
      {
        topicId,
        partition,
        currentLeaderEpoch: -1,
        after: [],
        maxWaitMs: 0,
        from: { type: 'place', offset, leaderEpoch: -1 },
        limit: READ_RECORDS_MAX,
        maxBytes: PAGE_BYTES,
        isolation: 'read_uncommitted',
      },
      { timeoutMs },
    )
    return payload
  })
}
