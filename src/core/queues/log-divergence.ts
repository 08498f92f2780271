// Fits the stored state of a share partition to the log of the leader that loads it. After an unclean election, the log may have other
// records at offsets that the queue has finished, and those must be delivered. The state has the leader epochs of the log that it
// was written for, so comparing the epochs shows where the two logs diverge.

import type { Offset } from '../../model/ids.ts'
import { type EpochEntry, startOfLaterEpochs } from '../log/epoch-history.ts'
import { historyBelow } from './job-history.ts'
import type { SharePartitionState } from './share-partition.ts'
import type { ShareSnapshot } from './snapshot-format.ts'

export interface LogShape {
  readonly logStartOffset: Offset
  readonly logEndOffset: Offset
  readonly epochs: readonly EpochEntry[]
}

/** The part of a stored state that is about records of this log. */
export function withinLog(snapshot: ShareSnapshot, log: LogShape): SharePartitionState {
  // Records of later epochs than the state's are new to it. This also covers a state without a list of epochs, as after a reset, and a log
  // that has lost more epochs than the state lists.
  const newRecordsOffset = startOfLaterEpochs(log.epochs, snapshot.leaderEpoch) ?? log.logEndOffset
  const endOffset = Math.min(snapshot.endOffset, newRecordsOffset, commonEndOffset(snapshot, log))
  const ranges = snapshot.ranges
    .filter(({ firstOffset }) => firstOffset < endOffset)
    .map((range) => ({ ...range, lastOffset: Math.min(range.lastOffset, endOffset - 1) }))
  return {
    endOffset,
    ranges,
    ...(snapshot.history && { history: historyBelow(snapshot.history, endOffset) }),
  }
}

/** Two logs agree up to where the newest epoch that both have ends in either of them. */
function commonEndOffset({ epochs, endOffset }: ShareSnapshot, log: LogShape): Offset {
  for (let i = epochs.length - 1; i >= 0; i--) {
    const at = log.epochs.findLastIndex(({ epoch }) => epoch === epochs[i]!.epoch)
    if (at < 0) continue
    return Math.min(
      epochs[i + 1]?.startOffset ?? endOffset,
      log.epochs[at + 1]?.startOffset ?? log.logEndOffset,
    )
  }
  // The two have no epoch in common. Offsets below the state's first epoch cannot be compared, and those below the log start offset were
  // deleted together with their epochs. Neither is a divergence, so the logs count as equal up to the higher of the two.
  return Math.max(epochs[0]?.startOffset ?? endOffset, log.logStartOffset)
}
