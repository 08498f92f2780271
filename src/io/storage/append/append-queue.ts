// The appends of one log that wait to be written. Appends that arrive during a write are coalesced into a single writev; they
// succeed or fail together and share one promise.
import { type Deferred, deferred } from '../../../base/async/deferred.ts'
import type { EpochEntry } from '../../../core/log/epoch-history.ts'
import type { LeaderEpoch, Offset } from '../../../model/ids.ts'
import { RELATIVE_OFFSET_MAX } from '../segment/offset-index.ts'

/** Record batches with their final offsets and leader epochs. */
export interface Append {
  readonly bytes: Uint8Array
  readonly baseOffset: Offset
  readonly endOffset: Offset
  /** The leader epochs that start in these batches. */
  readonly newEpochs: readonly EpochEntry[]
}

/**
 * What the caller of an append waits for, on a topic that flushes each record:
 * - `ack-on-write`: only the write, as for `acks=1`.
 * - `ack-on-flush`: the flush, as for `acks=all` and on followers.
 * - `replicate-first`: the flush too, but the leader's followers may fetch the batches before they are written.
 */
export type AppendMode = 'ack-on-write' | 'ack-on-flush' | 'replicate-first'

export interface AppendResult {
  readonly baseOffset: Offset
  readonly endOffset: Offset
  /**
   * Resolves when the batches are written, but perhaps not yet fsynced. Rejects with STORAGE_ERROR; if the error has `definite`
   * set, the batches are not in the log and their offsets are reused.
   */
  readonly written: Promise<void>
}

/** For a duplicate batch, the offsets, epoch and time are those of the original. */
export interface LeaderAppendResult extends AppendResult {
  readonly leaderEpoch: LeaderEpoch
  /** Only for batches with LogAppendTime. */
  readonly logAppendTimeMs?: number | undefined
  readonly isDuplicate: boolean
}

export interface CoalescedAppends {
  readonly kind: 'write'
  readonly appends: Append[]
  readonly baseOffset: Offset
  endOffset: Offset
  sizeBytes: number
  /** Whether a producer of these appends waits only for their write. */
  isAckedOnWrite: boolean
  readonly written: Deferred<void>
}

/** A task that must not overlap with a write. It runs after everything queued before it, and never rejects. */
interface QueuedTask {
  readonly kind: 'task'
  readonly run: () => Promise<void>
}

/** The size limit of appends coalesced into one write, unless a single one is larger. 8 MiB take a few milliseconds. */
const COALESCED_WRITE_MAX_BYTES = 8 * 1024 * 1024

export class AppendQueue {
  readonly #items: (CoalescedAppends | QueuedTask)[] = []
  #queuedBytes = 0

  get queuedBytes(): number {
    return this.#queuedBytes
  }

  get isEmpty(): boolean {
    return this.#items.length === 0
  }

  /** Queues an append, coalescing it with the previous ones if they fit into one segment. Resolves when they are written. */
  push(append: Append, segmentBytes: number, isAckedOnWrite: boolean): Promise<void> {
    this.#queuedBytes += append.bytes.length
    const last = this.#items.at(-1)
    if (last?.kind === 'write' && canCoalesce(last, append, segmentBytes)) {
      last.appends.push(append)
      last.sizeBytes += append.bytes.length
      last.endOffset = append.endOffset
      last.isAckedOnWrite ||= isAckedOnWrite
      return last.written.promise
    }
    const written = deferred<void>()
    // A producer with acks=0 does not await the promise; its rejection must not count as unhandled.
    written.promise.catch(() => {})
    this.#items.push({
      kind: 'write',
      appends: [append],
      baseOffset: append.baseOffset,
      endOffset: append.endOffset,
      sizeBytes: append.bytes.length,
      isAckedOnWrite,
      written,
    })
    return written.promise
  }

  pushTask(run: () => Promise<void>): void {
    this.#items.push({ kind: 'task', run })
  }

  /** Dequeues the next coalesced write or task. A write's bytes count as queued until `markDone` is called. */
  take(): CoalescedAppends | QueuedTask | undefined {
    return this.#items.shift()
  }

  markDone(group: CoalescedAppends): void {
    this.#queuedBytes -= group.sizeBytes
  }

  takeAllAppends(): CoalescedAppends[] {
    const groups: CoalescedAppends[] = []
    const items = this.#items.splice(0)
    for (const item of items) {
      if (item.kind === 'write') groups.push(item)
      else this.#items.push(item)
    }
    return groups
  }
}

/** Appends coalesced into one write go into one segment, so they must fit its index's 31-bit relative offsets. */
function canCoalesce(group: CoalescedAppends, append: Append, segmentBytes: number): boolean {
  return (
    group.sizeBytes + append.bytes.length <= Math.min(COALESCED_WRITE_MAX_BYTES, segmentBytes) &&
    append.endOffset - group.baseOffset <= RELATIVE_OFFSET_MAX
  )
}
