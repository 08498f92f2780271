// How far a queue has finished a log, which is how far retention may go.
import { VltavaError } from '../../model/errors.ts'
import type { Offset } from '../../model/ids.ts'
import type { ShareState } from '../../model/queues/share-state.ts'
import { type LogShape, withinLog } from './log-divergence.ts'
import { decodeShareState, type SnapshotContext } from './snapshot-format.ts'

export interface QueueProgress {
  readonly groupId: string
  readonly finishedBelow: Offset
}

/** Where a leader that loaded the state would start (JOB-03). A state that is missing or unreadable has finished nothing. */
export function firstUnfinishedOffset(
  state: ShareState | null,
  log: LogShape,
  cpu: SnapshotContext['cpu'],
): Offset {
  if (state === null) return 0
  try {
    const { ranges, endOffset } = withinLog(decodeShareState(state, { cpu, nowMs: 0, wallMs: 0 }), log)
    return ranges[0]?.firstOffset ?? endOffset
  } catch (error) {
    if (error instanceof VltavaError) return 0
    throw error
  }
}

/** null stands for no queue. */
export function slowerQueue(a: QueueProgress | null, b: QueueProgress | null): QueueProgress | null {
  return a === null || (b !== null && b.finishedBelow < a.finishedBelow) ? b : a
}
