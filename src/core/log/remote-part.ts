// How the part of a partition that is in the object store (its remote log) relates to the log on one replica's disk. The objects normally
// hold the oldest offsets, and the local log continues them. Everything in the objects was committed, so where the two disagree after an
// unclean election, the objects win (OBJ-05).
//
// A remote log's `range` has the offsets of its objects, and its `manifest` is null if there are none. `source` is set while the partition
// is being restored from a backup.
import type { LeaderEpoch, Offset } from '../../model/ids.ts'
import type { RemoteLog, RemoteRange } from '../../model/object-storage/remote-log.ts'
import type { EpochEntry, ReadonlyEpochHistory } from './epoch-history.ts'

export interface LocalPart {
  readonly localLogStartOffset: Offset
  readonly logEndOffset: Offset
  readonly epochs: ReadonlyEpochHistory
}

/** The objects from which reads are served; null if there are none, or if a restore downloads them to the replicas instead. */
export function rangeInPlace(remoteLog: RemoteLog | null | undefined): RemoteRange | null {
  if (!remoteLog || remoteLog.range.manifest === null || remoteLog.source?.download === true) return null
  return remoteLog.range
}

export function wholeLogStart(range: RemoteRange | null, localStartOffset: Offset): Offset {
  return Math.min(localStartOffset, range?.startOffset ?? localStartOffset)
}

/** Whether the leader epochs miss the start of the objects, such as after they were rebuilt from the local batches. */
export function lacksRemoteEpochs(log: LocalPart & { readonly logStartOffset: Offset }): boolean {
  return log.logStartOffset < log.localLogStartOffset && log.epochs.epochAt(log.logStartOffset) < 0
}

/**
 * What a replica must do before it can lead: `download` the rest of a restored log, or `start-at-remote-end` because its log does not
 * continue the objects; null if it is ready. This depends only on the metadata and the local log, so that a clean election succeeds while
 * the store is down.
 */
export function leaderPreparation(
  remoteLog: RemoteLog,
  log: LocalPart,
): 'download' | 'start-at-remote-end' | null {
  const { range, source } = remoteLog
  if (range.manifest === null) return null
  if (source?.download === true) return log.logEndOffset < range.endOffset ? 'download' : null
  return continuesRange(log, range) ? null : 'start-at-remote-end'
}

/**
 * The leader epochs that the log is known to share with the objects, whose last epoch is `lastEpoch`. A log that has that epoch has the
 * objects' history up to there. For any other log nothing is known, and the result is empty.
 */
export function sharedEpochs({ epochs }: LocalPart, lastEpoch: LeaderEpoch): readonly EpochEntry[] {
  return epochs.entries.slice(0, epochs.entries.findIndex(({ epoch }) => epoch === lastEpoch) + 1)
}

function continuesRange({ logEndOffset, epochs }: LocalPart, range: RemoteRange): boolean {
  if (logEndOffset < range.endOffset) return false
  const epoch = epochs.epochAt(range.endOffset - 1)
  if (epoch >= 0) return epoch === range.lastEpoch
  // The epochs before the local log were lost. Its records may be committed, so it counts as continuing the objects unless its first epoch
  // is older than their last, which proves a divergence.
  return (epochs.entries[0]?.epoch ?? range.lastEpoch) >= range.lastEpoch
}
