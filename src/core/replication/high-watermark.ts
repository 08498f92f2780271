// The high watermark is the offset below which all records are committed. PartitionLeader and PartitionFollower share this class.
import { assert } from '../../base/assert.ts'
import type { Offset } from '../../model/ids.ts'

/** A replica's high watermark within one leader epoch. It never decreases, but the next leader may start lower (REP-32). */
export class HighWatermark {
  #offset: Offset

  /** Clamps the last known high watermark to the log's range, since a crash or a deletion may leave it outside. */
  constructor(checkpointed: Offset, log: { readonly logStartOffset: Offset; readonly logEndOffset: Offset }) {
    assert(log.logStartOffset <= log.logEndOffset, 'a log must not end before it starts')
    this.#offset = Math.min(Math.max(checkpointed, log.logStartOffset), log.logEndOffset)
  }

  get offset(): Offset {
    return this.#offset
  }

  /** Returns whether the high watermark advanced. */
  raiseTo(offset: Offset): boolean {
    if (offset <= this.#offset) return false
    this.#offset = offset
    return true
  }
}
