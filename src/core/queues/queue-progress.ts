// Computes how far the queues of a topic have finished one partition, from their stored states. Retention that waits for queues may delete
// only the records below that. The caller can also ask about single offsets, to learn whether any queue may still deliver them.
import { VltavaError } from '../../model/errors.ts'
import type { Offset } from '../../model/ids.ts'
import type { ShareState } from '../../model/queues/share-state.ts'
import { hasEnded } from './job-status.ts'
import { type LogShape, withinLog } from './log-divergence.ts'
import type { SharePartitionState } from './share-partition.ts'
import { decodeShareState, type SnapshotContext } from './snapshot-format.ts'

export interface QueueProgress {
  readonly groupId: string
  readonly finishedBelow: Offset
  /** Those of the requested offsets that any queue may still deliver. */
  readonly unfinished?: readonly Offset[] | undefined
  /** Whether only the cancellation of a job has named the queue so far, and no worker has joined it. */
  readonly isProvisional?: boolean | undefined
  /** A queue without workers that has not finished some of the requested offsets. It need not be the slowest. */
  readonly idleQueue?: { readonly groupId: string; readonly unfinished: readonly Offset[] } | undefined
}

const NOT_STARTED: SharePartitionState = { endOffset: 0, ranges: [] }

/**
 * The progress that the partition's leader would find if it loaded the queue's stored state (JOB-03). In that state, the records below
 * `endOffset` are finished, except those in `ranges`.
 */
export function progressIn(
  state: ShareState | null,
  log: LogShape & { readonly offsets?: readonly Offset[] | undefined },
  cpu: SnapshotContext['cpu'],
): Omit<QueueProgress, 'groupId'> {
  const loaded = load(state, log, cpu)
  return {
    finishedBelow: loaded.ranges[0]?.firstOffset ?? loaded.endOffset,
    unfinished: log.offsets?.filter((offset) => !hasEnded(loaded, offset)),
  }
}

/** A state that is missing or unreadable has finished nothing. */
function load(state: ShareState | null, log: LogShape, cpu: SnapshotContext['cpu']): SharePartitionState {
  if (state === null) return NOT_STARTED
  try {
    return withinLog(decodeShareState(state, { cpu, nowMs: 0, wallMs: 0 }), log)
  } catch (error) {
    if (error instanceof VltavaError) return NOT_STARTED
    throw error
  }
}

/**
 * Combines the progress of two queues; null stands for no queue. The name of a provisional queue may be a typo, so it counts only while the
 * topic has no regular queue.
 */
export function slowerQueue(a: QueueProgress | null, b: QueueProgress | null): QueueProgress | null {
  if (a === null || b === null) return a ?? b
  if (!a.isProvisional !== !b.isProvisional) return a.isProvisional ? b : a
  const unfinished = a.unfinished && [...new Set([...a.unfinished, ...(b.unfinished ?? [])])]
  return { ...(b.finishedBelow < a.finishedBelow ? b : a), unfinished, idleQueue: a.idleQueue ?? b.idleQueue }
}
