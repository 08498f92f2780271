// The committed metadata log in memory, and the long-polling fetches that wait on it. A few entries from before the latest
// snapshot are retained; a broker that needs older ones fetches the snapshot.
import { assert } from '../base/assert.ts'
import { InterruptibleSleep } from '../base/async/waiting.ts'
import type { Clock } from '../base/clock.ts'
import type { Entry } from '../core/raft/messages.ts'
import type { Snapshot } from '../core/raft/raft-log.ts'
import { VltavaError } from '../model/errors.ts'
import type { MetadataOffset } from '../model/ids.ts'
import { NODES_MAX } from '../model/limits.ts'

/** Maximum bytes of log entries per response (but at least one entry), to stay below the 4 MiB limit on a frame's header. */
const READ_MAX_BYTES = 2 * 1024 * 1024
const READ_MAX_ENTRIES = 10_000
const ENTRY_OVERHEAD_BYTES = 5
/** Estimated heap overhead per log entry, in CommittedLog and RaftLog together. */
const ENTRY_HEAP_OVERHEAD_BYTES = 256
/** Maximum waiting fetches: two per node, because one from the previous connection may remain after a reconnect. */
const WAITING_FETCHES_MAX = 2 * NODES_MAX

export class CommittedLog {
  /** Indexed by offset - startOffset. Null is the no-op entry that starts a term. */
  #entries: (Uint8Array | null)[] = []
  #startOffset: MetadataOffset = 1
  #snapshot: Snapshot | null = null
  readonly #waitingFetches: InterruptibleSleep

  constructor(clock: Clock) {
    this.#waitingFetches = new InterruptibleSleep(clock)
  }

  /** The last committed offset; 0 before the first. */
  get lastOffset(): MetadataOffset {
    return this.#startOffset - 1 + this.#entries.length
  }

  /** The first offset that can be read. Earlier entries are in the snapshot. */
  get startOffset(): MetadataOffset {
    return this.#startOffset
  }

  /** An estimate, computed in O(n) time. */
  get memoryBytes(): number {
    return this.#entries.reduce((sum, data) => sum + ENTRY_HEAP_OVERHEAD_BYTES + (data?.length ?? 0), 0)
  }

  /** The latest snapshot; its index is at least `startOffset - 1`. */
  get snapshot(): Snapshot | null {
    return this.#snapshot
  }

  restore(snapshot: Snapshot): void {
    assert(
      snapshot.index >= this.lastOffset,
      `a snapshot up to ${snapshot.index} goes back from ${this.lastOffset}`,
    )
    this.#entries = []
    this.#startOffset = snapshot.index + 1
    this.#snapshot = snapshot
  }

  /** Records a local snapshot and drops the log entries up to and including `lastDropped`. */
  compact(snapshot: Snapshot, lastDropped: MetadataOffset): void {
    assert(
      lastDropped <= snapshot.index && snapshot.index <= this.lastOffset,
      `a snapshot up to ${snapshot.index} for ${this.#startOffset} to ${lastDropped} of ${this.lastOffset}`,
    )
    this.#snapshot = snapshot
    if (lastDropped < this.#startOffset) return
    this.#entries.splice(0, lastDropped - this.#startOffset + 1)
    this.#startOffset = lastDropped + 1
  }

  append(entry: Entry): void {
    assert(entry.index === this.lastOffset + 1, `entry ${entry.index} does not follow ${this.lastOffset}`)
    this.#entries.push(entry.data)
  }

  /** Returns entries from `fromOffset` (not below `startOffset`), at least one if any exists. */
  read({
    fromOffset,
    maxBytes,
  }: {
    fromOffset: MetadataOffset
    maxBytes: number
  }): readonly (Uint8Array | null)[] {
    assert(fromOffset >= this.#startOffset, `offset ${fromOffset} is in the snapshot`)
    const bytesMax = Math.min(maxBytes, READ_MAX_BYTES)
    const start = fromOffset - this.#startOffset
    const endMax = Math.min(this.#entries.length, start + READ_MAX_ENTRIES)
    let end = start
    let bytes = 0
    while (end < endMax) {
      bytes += ENTRY_OVERHEAD_BYTES + (this.#entries[end]?.length ?? 0)
      if (bytes > bytesMax && end > start) break
      end++
    }
    return this.#entries.slice(start, end)
  }

  /**
   * The offset of the first retained entry in this range that has records; undefined if there is none.
   *
   * The caller passes the offsets at which a broker last got empty entries. A controller that was started on an old copy of its disk may
   * have lost those entries, and reused their offsets for records. The broker has missed these records, so its fetch must go back to them.
   */
  firstWithRecords(fromOffset: MetadataOffset, endOffset: MetadataOffset): MetadataOffset | undefined {
    for (let offset = Math.max(fromOffset, this.#startOffset); offset < endOffset; offset++)
      if (this.#entries[offset - this.#startOffset]) return offset
    return undefined
  }

  /**
   * Resolves at once if the log has reached the offset. Otherwise only the timeout or `wakeWaitingFetches` ends the wait; `append` does
   * not. The controller calls `wakeWaitingFetches` after it has applied entries or a snapshot, and when it steps down.
   */
  waitForEntries(fromOffset: MetadataOffset, maxWaitMs: number): Promise<void> {
    if (this.lastOffset >= fromOffset || maxWaitMs === 0) return Promise.resolve()
    if (this.#waitingFetches.pendingSleepCount >= WAITING_FETCHES_MAX) {
      throw new VltavaError(
        'SERVER_BUSY',
        `${WAITING_FETCHES_MAX} requests wait for the metadata log already.`,
      )
    }
    return this.#waitingFetches.sleep(maxWaitMs)
  }

  wakeWaitingFetches(): void {
    this.#waitingFetches.wake()
  }
}
