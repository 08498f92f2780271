// A read_committed read ends at the last stable offset, so an open transaction hides acknowledged records of other producers too.
// A read that must be complete first waits here.
import type { Clock } from '../../base/clock.ts'
import type { OpenTransactionReport } from '../../formats/protocol/fetch.ts'
import { VltavaError } from '../../model/errors.ts'
import type { Offset, PartitionIndex } from '../../model/ids.ts'
import { integerOption } from '../common/options.ts'
import {
  type BlockingTransaction,
  describeBlockingTransaction,
  type TopicPartition,
} from '../common/records.ts'

export const TRANSACTION_WAIT_MS = 5_000
export const TRANSACTION_WAIT_OPTION = integerOption({
  min: 0,
  max: 3_600_000,
  fallback: TRANSACTION_WAIT_MS,
})

/** Most transactions end within milliseconds, so the pause between lookups starts short, and doubles. */
const FIRST_PAUSE_MS = 10
const PAUSE_MAX_MS = 500

/** A partition whose last records an open transaction holds back. */
export interface BlockedPartition extends TopicPartition {
  /** The first offset that cannot be read yet. */
  readonly lastStableOffset: Offset
  /** The offset after the last record that is held back. */
  readonly highWatermark: Offset
  /** The oldest open transaction; null if the leader did not report it. */
  readonly blockedBy: BlockingTransaction | null
  /** Set for a call inside a transaction's callback, if only records of open transactions are held back. A read then misses nothing. */
  readonly isUncommitted?: true
}

/** From a lookup of the latest offset with read_uncommitted. */
export interface PartitionEnd {
  readonly highWatermark: Offset
  readonly lastStableOffset?: Offset | undefined
  readonly openTransaction?: OpenTransactionReport | undefined
}

/**
 * Ends the wait early if the read runs inside the callback of a transaction that blocks it. Resolves to the wait's result, or to null if
 * the wait goes on.
 * @param firstEnds the ends of the partitions when the wait began
 */
export type OwnTransactions = (
  blocked: readonly BlockedPartition[],
  firstEnds: ReadonlyMap<PartitionIndex, PartitionEnd>,
  waitedMs: number,
) => Promise<BlockedPartition[] | null>

interface TransactionWait {
  readonly topic: string
  readonly timeoutMs: number
  readonly clock: Clock
  readonly own?: OwnTransactions | undefined
  readonly lookUp: () => Promise<ReadonlyMap<PartitionIndex, PartitionEnd>>
  readonly sleep: (delayMs: number) => Promise<unknown>
}

/** Waits only for the transactions that are open at the first lookup: a busy topic always has some open. */
export async function findBlockedPartitions({
  topic,
  timeoutMs,
  clock,
  own,
  lookUp,
  sleep,
}: TransactionWait): Promise<BlockedPartition[]> {
  const first = await lookUp()
  const startMs = clock.monotonicMs()
  for (let ends = first, pauseMs = FIRST_PAUSE_MS; ; pauseMs *= 2) {
    const blocked: BlockedPartition[] = []
    for (const [partition, { highWatermark, lastStableOffset = highWatermark, openTransaction }] of ends) {
      const blockedBy = openTransaction ? { transactionalId: null, ...openTransaction } : null
      if (lastStableOffset < Math.min(highWatermark, first.get(partition)?.highWatermark ?? 0))
        blocked.push({ topic, partition, lastStableOffset, highWatermark, blockedBy })
    }
    const waitedMs = clock.monotonicMs() - startMs
    const leftMs = timeoutMs - waitedMs
    const settled = await own?.(blocked, first, waitedMs)
    if (settled) return settled
    if (blocked.length === 0 || leftMs <= 0) return blocked
    await sleep(Math.min(pauseMs, PAUSE_MAX_MS, Math.ceil(leftMs)))
    ends = await lookUp()
  }
}

/** @throws VltavaError TRANSACTION_STILL_OPEN if a read would miss records. It names the first such partition. */
export function requireComplete(partitions: readonly BlockedPartition[]): void {
  const blocked = partitions.filter(({ isUncommitted }) => !isUncommitted)
  if (blocked.length === 0) return
  const { topic, partition, lastStableOffset, blockedBy } = blocked[0]!
  const cause = blockedBy
    ? describeBlockingTransaction(blockedBy)
    : `a transaction at offset ${lastStableOffset}`
  const others = blocked.length > 1 ? ` (one of ${blocked.length} partitions)` : ''
  throw new VltavaError(
    'TRANSACTION_STILL_OPEN',
    `The read is incomplete: ${topic}/${partition}${others} is blocked by ${cause}. Read again when it has ended.`,
  )
}
