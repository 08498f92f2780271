// Computes how far the queues of a topic have finished one partition, from their stored states. Retention that waits for queues may delete
// only the records below that. The caller can also ask about single offsets, to learn whether any queue may still deliver them.
//
// A *queue* is a share group, and its *jobs* are records. The question about single offsets serves jobs whose id is unique until they are
// finished: a new job may take the id once every queue has finished the old one.
import { VltavaError } from '../../model/errors.ts'
import type { Offset } from '../../model/ids.ts'
import type { ShareState } from '../../model/queues/share-state.ts'
import { hasEnded } from './job-status.ts'
import type { SharePartitionState } from './share-partition.ts'
import { decodeShareState, type LogShape, type SnapshotContext, withinLog } from './snapshot.ts'

export interface QueueProgress {
  readonly groupId: string
  readonly finishedBelow: Offset
  /** Those of the requested offsets that any queue may still deliver. */
  readonly unfinished?: readonly Offset[] | undefined
  /** Those of `unfinished` that a queue with workers has not finished. */
  readonly awaited?: readonly Offset[] | undefined
  /** Those of the requested offsets that at least one queue has finished. */
  readonly finished?: readonly Offset[] | undefined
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
    // After an unclean election, the log may have other records at finished offsets. `withinLog` ends the state where the logs diverge.
    return withinLog(decodeShareState(state, { cpu, nowMs: 0, wallMs: 0 }), log)
  } catch (error) {
    if (error instanceof VltavaError) return NOT_STARTED
    throw error
  }
}

/** Adds what `stuckOffsets` needs to the progress of one queue in the requested `offsets`. */
export function withWorkers(
  progress: QueueProgress,
  offsets: readonly Offset[],
  hasWorkers: boolean,
): QueueProgress {
  const { groupId, unfinished = [] } = progress
  return {
    ...progress,
    awaited: hasWorkers ? unfinished : [],
    finished: without(offsets, unfinished),
    idleQueue: hasWorkers || unfinished.length === 0 ? undefined : { groupId, unfinished },
  }
}

/** Combines the progress of two queues; null stands for no queue. */
export function slowerQueue(a: QueueProgress | null, b: QueueProgress | null): QueueProgress | null {
  if (a === null || b === null) return a ?? b
  return {
    ...(b.finishedBelow < a.finishedBelow ? b : a),
    unfinished: union(a.unfinished, b.unfinished),
    awaited: union(awaitedIn(a), awaitedIn(b)),
    finished: union(finishedIn(a), finishedIn(b)),
    idleQueue: a.idleQueue ?? b.idleQueue,
  }
}

/**
 * The jobs that one queue has finished, and that are unfinished only in queues without workers. Nothing tells whether those queues are
 * abandoned or their workers are down. So another job with the same id can be neither dropped, which the first queue would miss, nor stored,
 * which would give the others the id twice.
 */
export function stuckOffsets(progress: QueueProgress): Offset[] {
  const finished = new Set(finishedIn(progress))
  return without(progress.unfinished ?? [], awaitedIn(progress) ?? []).filter((offset) =>
    finished.has(offset),
  )
}

// A coordinator of 0.6.0 reports only `idleQueue`. It may have another queue that has finished those jobs, so they count as stuck.
function awaitedIn({ awaited, unfinished, idleQueue }: QueueProgress): readonly Offset[] | undefined {
  return awaited ?? (unfinished && without(unfinished, idleQueue?.unfinished ?? []))
}

function finishedIn({ finished, idleQueue }: QueueProgress): readonly Offset[] | undefined {
  return finished ?? idleQueue?.unfinished
}

function union(a: readonly Offset[] | undefined, b: readonly Offset[] | undefined): Offset[] | undefined {
  return (a ?? b) && [...new Set([...(a ?? []), ...(b ?? [])])]
}

function without(offsets: readonly Offset[], excluded: readonly Offset[]): Offset[] {
  const set = new Set(excluded)
  return offsets.filter((offset) => !set.has(offset))
}
