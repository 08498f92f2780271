// Encodes the state of a share partition for its next write to the coordinator, either as a whole snapshot or as a patch: the difference in
// bytes from the last confirmed snapshot (ADR 118). Each job that is cancelled inside a backlog adds a range to the snapshot, so with whole
// snapshots, the bytes written would grow with the square of the cancellations. Only a partition with cancellations writes patches.
//
// A patch never adds or removes an error text. When a text goes, the state is written whole, and so replaces every stored record that had
// the text. Compaction can then remove it from the disks, as an erasure requires.
import { createPatch } from '../../base/byte-patch.ts'
import type { ShareStateChange } from '../../model/queues/share-state.ts'
import { encodeShareState, type ShareSnapshot, type SnapshotContext } from './snapshot-format.ts'

/** A snapshot below this size is written whole. That costs less than the second record that a patch needs later: its tombstone. */
const SNAPSHOT_MIN_BYTES = 256
/** The most edits in a patch. It is enough for dozens of cancellations in one write, and bounds the search to a few milliseconds. */
const EDITS_MAX = 1_024
/**
 * A snapshot stores each backoff as the wait from a base time. The base time is kept for this long, so that those bytes do not change with
 * every write. The price is that a leader whose clock is behind can prolong a backoff by as much.
 */
const TIME_BASE_MAX_AGE_MS = 10_000

interface Written {
  readonly snapshot: Uint8Array
  /** The ranges and history entries that have an error text. They are immutable, so their identity stands for their content. */
  readonly failures: readonly object[]
  /** Monotonic clock. */
  readonly timeBaseMs: number
}

export class SnapshotPatcher {
  #sent: Written | null = null
  #isConfirmed = false

  /** The size of the snapshot that is kept as the base of the next patch. */
  get sizeBytes(): number {
    return this.#sent?.snapshot.length ?? 0
  }

  next(snapshot: ShareSnapshot, context: SnapshotContext): ShareStateChange {
    // After a write without a confirmation, it is unknown which snapshot the coordinator has.
    const base = this.#isConfirmed ? this.#sent : null
    this.#sent = null
    this.#isConfirmed = false
    if (!snapshot.history?.outcomes.entries.some(({ outcome }) => outcome === 'cancelled'))
      return encodeShareState(snapshot, context)
    const { cpu, nowMs, wallMs } = context
    const timeBaseMs =
      base !== null && nowMs - base.timeBaseMs < TIME_BASE_MAX_AGE_MS ? base.timeBaseMs : nowMs
    const atTimeBase = { cpu, nowMs: timeBaseMs, wallMs: wallMs - Math.floor(nowMs - timeBaseMs) }
    const state = encodeShareState(snapshot, atTimeBase)
    const { length } = state.snapshot
    if (length < SNAPSHOT_MIN_BYTES) return state
    const failures = failuresOf(snapshot)
    this.#sent = { snapshot: state.snapshot, failures, timeBaseMs }
    if (base?.failures.length !== failures.length || failures.some((one, i) => one !== base.failures[i]))
      return state
    const patch = createPatch(base.snapshot, state.snapshot, Math.min(EDITS_MAX, length / 2))
    return patch === null || patch.length >= length ? state : { ...state, snapshot: patch, isPatch: true }
  }

  /** The coordinator has stored the last result of `next`. */
  onConfirmed(): void {
    this.#isConfirmed = true
  }
}

function failuresOf({ ranges, history }: ShareSnapshot): object[] {
  const entries = [...(history?.outcomes.entries ?? []), ...(history?.attempts.entries ?? [])]
  return [...ranges.filter(({ reason }) => reason !== null), ...entries.filter(({ error }) => error !== null)]
}
