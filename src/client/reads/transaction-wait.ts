// A read_committed read ends at the last stable offset, so an open transaction hides acknowledged records of other producers too.
// A read that must be complete first waits here.
import type { Clock } from '../../base/clock.ts'
import type { OpenTransactionReport } from '../../formats/protocol/fetch.ts'
import { VltavaError } from '../../model/errors.ts'
import type { Offset, PartitionIndex } from '../../model/ids.ts'
import { type BlockingTransaction, describeBlockingTransaction } from '../common/blocking-transaction.ts'
import type { ClientEnvironment } from '../common/client-options.ts'
import { integerOption } from '../common/options.ts'
import type { TopicPartition } from '../common/topic-partition.ts'

export const TRANSACTION_WAIT_OPTION = integerOption({ min: 0, max: 3_600_000, fallback: 5_000 })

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
}

/** From a lookup of the latest offset with read_uncommitted. */
export interface PartitionEnd {
  readonly highWatermark: Offset
  readonly lastStableOffset?: Offset | undefined
  readonly openTransaction?: OpenTransactionReport | undefined
}

interface TransactionWait {
  readonly topic: string
  readonly timeoutMs: number
  readonly clock: Clock
  readonly transactionScope?: ClientEnvironment['transactionScope']
  readonly lookUp: () => Promise<ReadonlyMap<PartitionIndex, PartitionEnd>>
  readonly sleep: (delayMs: number) => Promise<unknown>
}

/** Waits only for the transactions that are open at the first lookup: a busy topic always has some open. */
export async function findBlockedPartitions({
  topic,
  timeoutMs,
  clock,
  transactionScope,
  lookUp,
  sleep,
}: TransactionWait): Promise<BlockedPartition[]> {
  const first = await lookUp()
  const deadlineMs = clock.monotonicMs() + timeoutMs
  for (let ends = first, pauseMs = FIRST_PAUSE_MS; ; pauseMs *= 2) {
    const blocked: BlockedPartition[] = []
    for (const [partition, { highWatermark, lastStableOffset = highWatermark, openTransaction }] of ends) {
      const blockedBy = openTransaction ? { transactionalId: null, ...openTransaction } : null
      if (lastStableOffset < Math.min(highWatermark, first.get(partition)?.highWatermark ?? 0))
        blocked.push({ topic, partition, lastStableOffset, highWatermark, blockedBy })
    }
    const leftMs = deadlineMs - clock.monotonicMs()
    // If the read runs inside a transaction that blocks it, give up at once, because that transaction cannot end before the read does. Do
    // not wait for the other partitions either: two such reads could each wait for the other's transaction.
    const isBlockedByCaller = transactionScope
      ?.enclosing()
      .some(({ producerId }) => blocked.some(({ blockedBy }) => blockedBy?.producerId === producerId))
    if (blocked.length === 0 || isBlockedByCaller || leftMs <= 0) return blocked
    await sleep(Math.min(pauseMs, PAUSE_MAX_MS, Math.ceil(leftMs)))
    ends = await lookUp()
  }
}

/** Names the first of the partitions, of which there must be at least one. */
export function incompleteReadError(blocked: readonly BlockedPartition[]): VltavaError {
  const { topic, partition, lastStableOffset, blockedBy } = blocked[0]!
  const cause = blockedBy
    ? describeBlockingTransaction(blockedBy)
    : `a transaction at offset ${lastStableOffset}`
  const others = blocked.length > 1 ? ` (one of ${blocked.length} partitions)` : ''
  return new VltavaError(
    'TRANSACTION_STILL_OPEN',
    `The read is incomplete: ${topic}/${partition}${others} is blocked by ${cause}. Read again when it has ended.`,
  )
}
