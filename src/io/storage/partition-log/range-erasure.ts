// Gives up a corrupt range of a log that no replica can repair. The range is "repaired" with empty batches. The log then looks as if
// compaction had removed the records, which every reader, replica and key index already handles.
// In this file, to erase means only that. It has nothing to do with the erasure of a key.
import { concatBytes } from '../../../base/bytes.ts'
import { TransactionScan } from '../../../core/log/transaction-state.ts'
import { emptyBatch, MARKER_BYTES } from '../../../formats/record/special-batches.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { Offset } from '../../../model/ids.ts'
import { offsetAfter } from '../segment/tail-cache.ts'
import type { CorruptRange } from './log-corruption.ts'
import type { PartitionLog } from './partition-log.ts'

const SCAN_READ_BYTES = 1024 * 1024

/**
 * Replaces the corrupt range by empty batches. Its records are lost for good.
 * @throws VltavaError STORAGE_ERROR
 */
export async function eraseRange(log: PartitionLog, range: CorruptRange): Promise<void> {
  const { cleanedBelow, removedBelow } = log.compaction.level
  const replacement = {
    bytes: emptyBatchesFor(log, range),
    compactedBelow: range.endOffset,
    cleanedBelow: Math.max(cleanedBelow, removedBelow),
  }
  const { state } = log.producers
  let isSaved = true
  // If the log's transactions await a rebuild from the batches, that rebuild must start no later than this range. It keeps the aborted
  // transactions from before its start, and one of them may end in this range.
  if (state.transactions?.pendingRebuild) {
    state.transactions.invalidateFrom(range.offset)
    isSaved = await log.producers.saveNow()
  }
  if (isSaved && (await log.repair.repair(range, async () => replacement))) return
  throw new VltavaError('STORAGE_ERROR', `${range.path} could not be rewritten. Check the disk.`)
}

/**
 * The first offset of a transaction whose outcome could change if the range is erased; null if there is none. The range may contain a
 * commit or abort marker. Without its marker, a transaction would end with the next marker of its producer: aborted records could appear,
 * and committed ones vanish.
 */
export async function findEndangeredTransaction(
  log: PartitionLog,
  range: CorruptRange,
): Promise<Offset | null> {
  const state = log.producers.state.transactions
  const isOneDataBatch =
    range.endOffset - range.offset === 1 && range.endPosition - range.position > MARKER_BYTES
  if (state === null || isOneDataBatch) return null
  // Scan the log as if the range were gone, and note how the transactions end that are open at its start.
  const abortedByFirstOffset = new Map<Offset, boolean>()
  const scan = new TransactionScan(({ firstOffset, lastOffset }, isAborted) => {
    if (firstOffset < range.offset && lastOffset >= range.offset)
      abortedByFirstOffset.set(firstOffset, isAborted)
  })
  await scanIntactBatches(log, scan, log.firstReadableOffset, range.offset)
  const open = [...scan.open.values()]
  if (state.pendingRebuild !== null) return open[0]?.firstOffset ?? null
  // No rebuild is pending, so the transaction state was built before the damage, and knows the true outcomes.
  const aborted = await log.transactions.abortedIn(
    Math.max(range.offset, log.firstReadableOffset),
    range.endOffset,
  )
  const losesMarker = aborted.find(({ lastOffset }) => lastOffset < range.endOffset)
  if (losesMarker !== undefined) return losesMarker.firstOffset
  if (open.length > 0) await scanIntactBatches(log, scan, range.endOffset, log.logEndOffset)
  const changed = open.find(({ producerId, firstOffset }) => {
    const isReallyAborted = aborted.some(
      (one) => one.producerId === producerId && one.firstOffset < range.offset,
    )
    // This is undefined if no marker follows the range, which counts as a change too.
    const isAbortedWithoutRange = abortedByFirstOffset.get(firstOffset)
    return isAbortedWithoutRange !== isReallyAborted
  })
  return changed?.firstOffset ?? null
}

async function scanIntactBatches(
  log: PartitionLog,
  scan: TransactionScan,
  fromOffset: Offset,
  endOffset: Offset,
): Promise<void> {
  for (let offset = fromOffset; offset < endOffset; ) {
    const corrupt = log.health.corruptRangeAt(offset)
    if (corrupt !== undefined) {
      offset = corrupt.endOffset
      continue
    }
    const parts = await log.read({ offset, endOffset, maxBytes: SCAN_READ_BYTES, atLeastOneBatch: true })
    if (parts.length === 0)
      throw new VltavaError('OFFSET_NOT_AVAILABLE', `Offset ${offset} cannot be read yet.`)
    for (const bytes of parts) scan.applyAll(bytes, 0)
    offset = offsetAfter(parts)
  }
}

/** Empty batches that cover the range, one for each leader epoch in it. */
function emptyBatchesFor(
  { epochs, context, firstReadableOffset }: PartitionLog,
  { offset, endOffset }: CorruptRange,
): Uint8Array {
  const firstOffset = Math.max(offset, firstReadableOffset)
  const later = epochs.entries.filter(
    ({ startOffset }) => firstOffset < startOffset && startOffset < endOffset,
  )
  const parts = [{ epoch: epochs.epochAt(firstOffset), startOffset: offset }, ...later]
  return concatBytes(
    parts.map(({ epoch: leaderEpoch, startOffset: baseOffset }, i) =>
      emptyBatch(
        { baseOffset, nextOffset: parts[i + 1]?.startOffset ?? endOffset, leaderEpoch },
        context.cpu,
      ),
    ),
  )
}
