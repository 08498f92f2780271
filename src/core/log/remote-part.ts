// How the objects of a partition relate to the log of one replica. Everything in the objects was committed, so where the two
// disagree after an unclean election, the objects win (OBJ-05).
import type { LeaderEpoch, Offset } from '../../model/ids.ts'
import type { RemoteLog, RemoteRange } from '../../model/object-storage/remote-log.ts'
import type { EpochEntry, ReadonlyEpochHistory } from './epoch-history.ts'

export interface LocalPart {
  readonly localLogStartOffset: Offset
  readonly logEndOffset: Offset
  readonly epochs: ReadonlyEpochHistory
}

/** The objects that are read in place; null if there are none. */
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
 * What a replica needs from the store before it can lead. It decides by the metadata alone, so that a clean election succeeds while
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

/** A log that has reached the last leader epoch of the objects has their history up to there. Of any other, that is not known. */
export function sharedEpochs({ epochs }: LocalPart, lastEpoch: LeaderEpoch): readonly EpochEntry[] {
  return epochs.entries.slice(0, epochs.entries.findIndex(({ epoch }) => epoch === lastEpoch) + 1)
}

function continuesRange({ logEndOffset, epochs }: LocalPart, range: RemoteRange): boolean {
  if (logEndOffset < range.endOffset) return false
  const epoch = epochs.epochAt(range.endOffset - 1)
  if (epoch >= 0) return epoch === range.lastEpoch
  // The epochs before the local log were lost. Its records may be committed, so only a proof of divergence discards them.
  return (epochs.entries[0]?.epoch ?? range.lastEpoch) >= range.lastEpoch
}
