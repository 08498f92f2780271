// Rebuilds the state that a log derives from its batches, which is its idempotent producers and its transactions, when the log is opened.
// It restores their snapshot, and replays the batches after it (STO-35). Where that cannot give the right transactions, as after a corrupt
// batch, it marks them as invalid from that offset on, and LogTransactions rebuilds them later.

import { nextOffsetOf } from '../../../formats/record/batch-format.ts'
import { forEachBatch } from '../../../formats/record/batch-reader.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { Offset } from '../../../model/ids.ts'
import type { LogDerivedStateManager } from '../append/log-derived-state.ts'
import { SNAPSHOT_INTERVAL_BYTES } from '../append/log-derived-state.ts'
import type { LogSegments, SegmentView } from '../segment/log-segment.ts'
import type { PartitionLog } from './partition-log.ts'

const REPLAY_READ_BYTES = 1024 * 1024

/**
 * How far back a log without a snapshot is replayed. Current releases write a snapshot before a log is this long. A log from
 * release 0.1.0 can hold terabytes, but no idempotent batches. A log with transactions is replayed whole.
 */
const REPLAY_WITHOUT_SNAPSHOT_MAX_BYTES = 2 * SNAPSHOT_INTERVAL_BYTES

/** Corrupt ranges are skipped until they are repaired. Throws file system errors. */
export async function replayState(
  derived: LogDerivedStateManager,
  log: PartitionLog,
  segments: LogSegments,
): Promise<void> {
  const { localLogStartOffset: logStartOffset, logEndOffset: endOffset } = log
  const { state, transactionsFlag } = log.producers
  // Start after the snapshot. Without one, replay the whole log if it has ever had transactions (the flag), and otherwise only its end.
  const replayStart = (await derived.load(logStartOffset)) ?? (transactionsFlag.isSet ? logStartOffset : null)
  let offset = replayStart ?? Math.max(logStartOffset, await findReplayStart(segments))
  let firstSkippedOffset = replayStart === null && offset > logStartOffset ? logStartOffset : null
  if (transactionsFlag.isSet || state.transactions !== null) reconcileTransactions(log, offset)
  while (offset < endOffset) {
    const parts = await readValidBatches(log, offset)
    if (parts.length === 0) {
      firstSkippedOffset ??= offset
      if (transactionsFlag.isSet || state.transactions !== null)
        state.useTransactions().invalidateFrom(offset)
      const corrupt = log.health.corruptRangeAt(offset)
      offset = corrupt?.endOffset ?? segments.floor(offset)!.endOffset
    }
    for (const bytes of parts) {
      forEachBatch(bytes, (position) => {
        offset = nextOffsetOf(bytes, position)
      })
      // A transactional batch without the file `has-transactions` means that the file was lost. So the skipped batches may be transactional
      // after all.
      if (firstSkippedOffset !== null && transactionsFlag.mustSetBefore(bytes))
        state.useTransactions().invalidateFrom(firstSkippedOffset)
      derived.apply(bytes, offset)
    }
    await log.transactions.writeDueIndexFiles()
  }
}

/** Requires a rebuild if the log has changed since the snapshot in a way that a replay would not notice. */
function reconcileTransactions(log: PartitionLog, replayStart: Offset): void {
  const { localLogStartOffset: logStartOffset, logEndOffset, compaction } = log
  const transactions = log.producers.state.useTransactions()
  // Deleted records reappear if the `log-start-offsets` file is lost.
  if (transactions.aborted.startOffset > logStartOffset) transactions.invalidateFrom(logStartOffset)
  transactions.aborted.startOffset = logStartOffset
  // Compaction may have removed the marker of a transaction that is open in the snapshot.
  if (transactions.open.size > 0 && replayStart < Math.min(compaction.compactedBelow, logEndOffset))
    transactions.invalidateFrom(replayStart)
}

/** @returns no batches if the offset is in a corrupt range. */
async function readValidBatches(log: PartitionLog, offset: Offset): Promise<readonly Uint8Array[]> {
  try {
    return await log.read({
      offset,
      endOffset: log.logEndOffset,
      maxBytes: REPLAY_READ_BYTES,
      atLeastOneBatch: true,
    })
  } catch (error) {
    if (!(error instanceof VltavaError)) throw error
    if (error.code === 'CORRUPT_MESSAGE') return []
    // The caller needs the file system error to distinguish a transient failure from a lost log.
    throw error.cause ?? error
  }
}

async function findReplayStart(segments: LogSegments): Promise<Offset> {
  let leftBytes = REPLAY_WITHOUT_SNAPSHOT_MAX_BYTES
  for (const segment of segments.all.toReversed()) {
    const found = await segment.use(async (open) => {
      leftBytes -= open.sizeBytes
      return leftBytes > 0 ? null : indexedOffsetAtOrBefore(open, -leftBytes)
    })
    if (found !== null) return found
  }
  return segments.first.baseOffset
}

function indexedOffsetAtOrBefore({ offsetIndex }: SegmentView, position: number): Offset {
  let entry = offsetIndex.last
  while (entry.position > position) entry = offsetIndex.floor(entry.offset - 1)
  return entry.offset
}
