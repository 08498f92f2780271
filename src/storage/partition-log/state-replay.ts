// Rebuilds the producer state of a log that was just opened: from its snapshot and the batches behind it (STO-35).

import { VltavaError } from '../../model/errors.ts'
import type { Offset } from '../../model/ids.ts'
import { nextOffsetOf } from '../../record/batch-format.ts'
import { forEachBatch } from '../../record/batch-reader.ts'
import type { DerivedStateManager } from '../append/derived-state.ts'
import { SNAPSHOT_INTERVAL_BYTES } from '../append/derived-state.ts'
import type { LogSegments, SegmentView } from '../segment/log-segment.ts'
import type { PartitionLog } from './partition-log.ts'

const READ_BYTES = 1024 * 1024

/**
 * A log without a snapshot is read only this far back. A log of this release has a snapshot before it is that long; one of
 * release 0.1.0 can have terabytes, and no idempotent producer but those of the upgrade.
 */
const WITHOUT_SNAPSHOT_MAX_BYTES = 2 * SNAPSHOT_INTERVAL_BYTES

/** Goes around damage; its repair brings the missing batches. @throws errors of the file system. */
export async function replayState(
  derived: DerivedStateManager,
  log: PartitionLog,
  segments: LogSegments,
): Promise<void> {
  const { logStartOffset, logEndOffset: endOffset } = log
  let offset = (await derived.load(logStartOffset)) ?? Math.max(logStartOffset, await recentOffset(segments))
  while (offset < endOffset) {
    const parts = await soundBatchesAt(log, offset)
    if (parts.length === 0) {
      const damaged = log.health.damagedRanges.find(
        (range) => range.offset <= offset && offset < range.endOffset,
      )
      offset = damaged?.endOffset ?? segments.floor(offset)!.endOffset
    }
    for (const bytes of parts) {
      forEachBatch(bytes, (position) => {
        offset = nextOffsetOf(bytes, position)
      })
      derived.apply(bytes, offset)
    }
  }
}

/** @returns none where the log is damaged. */
async function soundBatchesAt(log: PartitionLog, offset: Offset): Promise<readonly Uint8Array[]> {
  try {
    return await log.read({
      offset,
      endOffset: log.logEndOffset,
      maxBytes: READ_BYTES,
      atLeastOneBatch: true,
    })
  } catch (error) {
    if (!(error instanceof VltavaError)) throw error
    if (error.code === 'CORRUPT_MESSAGE') return []
    // The owner of the log tells a passing error from a lost log by the error of the file system.
    throw error.cause ?? error
  }
}

async function recentOffset(segments: LogSegments): Promise<Offset> {
  let leftBytes = WITHOUT_SNAPSHOT_MAX_BYTES
  for (const segment of segments.all.toReversed()) {
    const found = await segment.use(async (open) => {
      leftBytes -= open.sizeBytes
      return leftBytes > 0 ? null : offsetBefore(open, -leftBytes)
    })
    if (found !== null) return found
  }
  return segments.first.baseOffset
}

/** The offset of the last index entry at or before a position. */
function offsetBefore({ offsetIndex }: SegmentView, position: number): Offset {
  let entry = offsetIndex.last
  while (entry.position > position) entry = offsetIndex.floor(entry.offset - 1)
  return entry.offset
}
