// The committed metadata log in memory, and the brokers that wait for new entries. It keeps a few entries from before the newest
// snapshot. A broker that needs older ones starts with the snapshot.
import { assert } from '../base/assert.ts'
import { Sleeper } from '../base/async/sleeper.ts'
import type { Clock } from '../base/clock.ts'
import { VltavaError } from '../model/errors.ts'
import type { MetadataOffset } from '../model/ids.ts'
import { NODES_MAX } from '../model/limits.ts'
import type { Entry, Snapshot } from '../raft/types.ts'

/** Bytes of entries in one answer, beyond the first entry: with its own fields it fits into a 4 MiB frame header. */
const READ_MAX_BYTES = 2 * 1024 * 1024
const READ_MAX_ENTRIES = 10_000
/** The size of an entry in an answer, without its data. */
const ENTRY_OVERHEAD_BYTES = 5
/** The objects of an entry here and in the Raft log. */
const ENTRY_OBJECTS_BYTES = 256
/** Two requests for each node: after a reconnect the parked request of the old link may still wait. */
const PARKED_MAX = 2 * NODES_MAX

export interface ReadRange {
  /** The first offset wanted. */
  readonly fromOffset: MetadataOffset
  readonly maxBytes: number
}

export class CommittedLog {
  /** The entry of offset i stands at i - startOffset; null is the empty entry that starts a term. */
  #entries: (Uint8Array | null)[] = []
  #startOffset: MetadataOffset = 1
  #snapshot: Snapshot | null = null
  readonly #parked: Sleeper

  constructor(clock: Clock) {
    this.#parked = new Sleeper(clock)
  }

  /** The last committed offset; 0 before the first. */
  get endOffset(): MetadataOffset {
    return this.#startOffset - 1 + this.#entries.length
  }

  /** The first offset that can be read. Earlier entries are in the snapshot. */
  get startOffset(): MetadataOffset {
    return this.#startOffset
  }

  /** The estimated memory of the entries. It takes time in proportion to their number. */
  get memoryBytes(): number {
    return this.#entries.reduce((sum, data) => sum + ENTRY_OBJECTS_BYTES + (data?.length ?? 0), 0)
  }

  /** Covers everything up to its index, which is `startOffset - 1` or higher. */
  get snapshot(): Snapshot | null {
    return this.#snapshot
  }

  /** Begins anew behind a snapshot. */
  restore(snapshot: Snapshot): void {
    assert(
      snapshot.index >= this.endOffset,
      `a snapshot up to ${snapshot.index} goes back from ${this.endOffset}`,
    )
    this.#entries = []
    this.#startOffset = snapshot.index + 1
    this.#snapshot = snapshot
  }

  /** Takes over a snapshot of what was appended, and drops the entries up to and with an offset that it stands for. */
  compact(snapshot: Snapshot, lastDropped: MetadataOffset): void {
    assert(
      lastDropped <= snapshot.index && snapshot.index <= this.endOffset,
      `a snapshot up to ${snapshot.index} for ${this.#startOffset} to ${lastDropped} of ${this.endOffset}`,
    )
    this.#snapshot = snapshot
    if (lastDropped < this.#startOffset) return
    this.#entries.splice(0, lastDropped - this.#startOffset + 1)
    this.#startOffset = lastDropped + 1
  }

  append(entry: Entry): void {
    assert(entry.index === this.endOffset + 1, `entry ${entry.index} does not follow ${this.endOffset}`)
    this.#entries.push(entry.data)
  }

  /** The entries from an offset on, which must be `startOffset` or higher. At least one entry, if one exists. */
  read({ fromOffset, maxBytes }: ReadRange): readonly (Uint8Array | null)[] {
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
   * Resolves when the log reaches the offset or the time is up. `wakeAll` may end the wait earlier.
   * @throws VltavaError SERVER_BUSY when too many wait already
   */
  waitFor(fromOffset: MetadataOffset, maxWaitMs: number): Promise<void> {
    if (this.endOffset >= fromOffset || maxWaitMs === 0) return Promise.resolve()
    if (this.#parked.size >= PARKED_MAX) {
      throw new VltavaError('SERVER_BUSY', `${PARKED_MAX} requests wait for the metadata log already.`)
    }
    return this.#parked.sleep(maxWaitMs)
  }

  /** Ends all waits, because entries were committed or this node no longer leads. */
  wakeAll(): void {
    this.#parked.wake()
  }
}
