// What the full client does about the open transactions that hold back a read: it waits for them, recognizes the caller's own, looks up
// their ids, and tells the gateway of a page that one has cut short. The wait itself is in transaction-wait.ts, which the browser's reader
// uses too.
import { InterruptibleSleep } from '../../base/async/waiting.ts'
import type { RequestOf } from '../../formats/protocol/api.ts'
import { read } from '../../formats/protocol/fetch.ts'
import { identifyTransactions } from '../../formats/protocol/transactions.ts'
import {
  batchSizeOf,
  isControl,
  isTransactional,
  nextOffsetOf,
  producerIdOf,
} from '../../formats/record/batch-format.ts'
import type { TopicId } from '../../model/ids.ts'
import { READ_RECORDS_MAX, TRANSACTIONS_PER_RESPONSE_MAX } from '../../model/limits.ts'
import { ANY_BROKER, Call, toLeader } from '../cluster/call.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import { fetchOffsets } from '../cluster/partition-offsets.ts'
import { type CallAbort, neverAborted } from '../common/abort.ts'
import type { TopicPartition } from '../common/records.ts'
import {
  type BlockedPartition,
  findBlockedPartitions,
  type OwnTransactions,
  requireComplete,
  TRANSACTION_WAIT_MS,
} from './transaction-wait.ts'

const PAGE_BYTES = 1024 * 1024

/** A commit is acknowledged before its markers are written, so another producer's transaction counts as open only after this long. */
const MARKER_WAIT_MS = 1_000

const LOOKUP_TIMEOUT_MS = 3_000

/**
 * Lets a call that has reached an open transaction in one partition wait for it, before it reports that partition's end. Resolves once
 * every record that is committed now can be read.
 * @throws VltavaError TRANSACTION_STILL_OPEN after `timeoutMs`, or as a lookup of offsets does
 */
export async function waitForPartition(
  context: ClientContext,
  { topic, partition }: TopicPartition,
  abort: CallAbort = neverAborted(),
  timeoutMs: number = TRANSACTION_WAIT_MS,
): Promise<void> {
  const { clock } = context.environment
  let topicId: TopicId | undefined
  const blocked = await findBlockedPartitions({
    topic,
    timeoutMs,
    clock,
    own: ownTransactions(context, abort),
    lookUp: () =>
      fetchOffsets(new Call(context, TRANSACTION_WAIT_MS, abort), topic, {
        isolation: 'read_uncommitted',
        queriesFor: (found) => {
          topicId = found.topicId
          return new Map([[partition, { type: 'latest' }]])
        },
      }),
    sleep: (delayMs) => abort.step(() => new InterruptibleSleep(clock).sleep(delayMs)),
  })
  requireComplete(
    await withTransactionalIds(new Call(context, TRANSACTION_WAIT_MS, abort), topicId!, blocked),
  )
}

/**
 * A read inside the callback of `client.transaction()` cannot wait for that transaction, which ends only after the callback. So it looks at
 * what the transaction holds back: the read is complete if none of that is committed. The read must not wait for all other transactions to
 * end either, because two such reads could each wait for the other's.
 * @returns a function that resolves to null to go on waiting, or else to the blocked partitions with which the wait ends
 */
export function ownTransactions(context: ClientContext, abort?: CallAbort): OwnTransactions {
  const isOwn = (producerId: number): boolean =>
    context.environment.transactionScope?.enclosing().some((own) => own.producerId === producerId) === true
  const isBlockedByOwn = ({ blockedBy }: BlockedPartition): boolean =>
    blockedBy !== null && isOwn(blockedBy.producerId)
  // A partition is *blocked* while an open transaction holds back its records from the last stable offset on; `blockedBy` is the oldest
  // such transaction. `firstEnds` has the ends of the partitions when the wait began, and the read needs no later records. In the result,
  // `isUncommitted` marks a partition that does not fail the read; for any other, `requireComplete` throws TRANSACTION_STILL_OPEN.
  return async (blocked, firstEnds, waitedMs) => {
    if (!blocked.some(isBlockedByOwn)) return null
    const writers = await Promise.all(
      blocked.map((one) => {
        const highWatermark = Math.min(one.highWatermark, firstEnds.get(one.partition)!.highWatermark)
        return findOpenWriters(context, { ...one, highWatermark }, abort)
      }),
    )
    // If only open transactions have written what is held back, the read misses nothing.
    if (writers.every((ids) => ids?.every((id) => isOwn(id) || waitedMs >= MARKER_WAIT_MS)))
      return blocked.map((one) => ({ ...one, isUncommitted: true }))
    // If the caller's own transaction hides a record that may be committed, waiting cannot help.
    return blocked.some((one, i) => isBlockedByOwn(one) && writers[i] === null) ? [...blocked] : null
  }
}

/**
 * The producers of the records that are held back; null if one of the records may be committed, because it is not transactional, is
 * followed by a marker of its producer, or cannot be read.
 */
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

/**
 * Returns the transactional id of each open transaction, or null where it is unknown. The ids only add to a diagnosis, so a
 * failed lookup is no error, and only the first 1,000 are looked up.
 * @throws VltavaError ABORTED
 */
export async function findTransactionalIds(
  call: Call,
  transactions: RequestOf<typeof identifyTransactions>['transactions'],
): Promise<readonly (string | null)[]> {
  if (transactions.length === 0) return []
  const request = {
    transactions: transactions.slice(0, TRANSACTIONS_PER_RESPONSE_MAX),
    statePartitions: null,
  }
  const response = await call
    .within(LOOKUP_TIMEOUT_MS)
    .send(identifyTransactions, request, ANY_BROKER)
    .catch(() => null)
  call.abort.throwIfAborted()
  return transactions.map((_, i) => response?.transactionalIds[i] ?? null)
}

/** Sorts the partitions, and adds the transactional ids that can be found. */
export async function withTransactionalIds(
  call: Call,
  topicId: TopicId,
  blocked: readonly BlockedPartition[],
): Promise<readonly BlockedPartition[]> {
  const open = blocked.flatMap(({ partition, blockedBy }) =>
    blockedBy === null ? [] : [{ ...blockedBy, topicId, partition }],
  )
  const found = await findTransactionalIds(call, open)
  const ids = new Map(open.map(({ partition }, i) => [partition, found[i]]))
  return blocked
    .map((one) => ({
      ...one,
      blockedBy: one.blockedBy && { ...one.blockedBy, transactionalId: ids.get(one.partition) ?? null },
    }))
    .sort((a, b) => a.partition - b.partition)
}

/** A key for the options of `client.read()`. It is a symbol, because it is not part of the public API. */
export const ON_HELD_BACK = Symbol.for('vltava.onHeldBack')

/**
 * A page of `client.read()` ends at the last stable offset, and the gateway must not call such a page the end of its partition.
 * `onHeldBack` is called if an open transaction may hide records after the page.
 */
export function reportingHeldBack<Options extends object>(options: Options, onHeldBack: () => void): Options {
  return { ...options, [ON_HELD_BACK]: onHeldBack }
}
