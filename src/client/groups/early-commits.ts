// Shortens the wait of a client that wants to know when a group has processed a certain record (ADR 76).
// That client waits for the group's committed offset, which normally moves only once in each commit interval. So the coordinator tells the
// member which offsets are awaited, and the member commits as soon as it has processed the records before one of them.
import type { Clock, Timer } from '../../base/clock.ts'
import type { AwaitedOffsets } from '../../formats/protocol/groups/await-offsets.ts'
import type { Assignment } from './assignment.ts'

/** However many clients wait, a member makes at most 200 early commits a second. */
const EARLY_COMMIT_GAP_MS = 5

export class EarlyCommits {
  readonly #clock: Clock
  readonly #assignment: Assignment
  readonly #commit: () => void
  #awaited: AwaitedOffsets = []
  #checkTimer: Timer | null = null
  #notBeforeMs = Number.NEGATIVE_INFINITY

  constructor(clock: Clock, assignment: Assignment, commit: () => void) {
    this.#clock = clock
    this.#assignment = assignment
    this.#commit = commit
  }

  setAwaited(offsets: AwaitedOffsets): void {
    this.#awaited = offsets
    this.onProgress()
  }

  /** Called for every record, so it only schedules a check. */
  onProgress(): void {
    if (this.#awaited.length === 0 || this.#checkTimer !== null) return
    const waitMs = this.#notBeforeMs - this.#clock.monotonicMs()
    const check = (): void => this.#check()
    this.#checkTimer = waitMs > 0 ? this.#clock.setTimer(waitMs, check) : this.#clock.afterPendingIo(check)
  }

  close(): void {
    this.#awaited = []
    this.#checkTimer?.cancel()
  }

  #check(): void {
    this.#checkTimer = null
    const unreached = this.#awaited.filter((awaited) => {
      const owned = this.#assignment.find(awaited)
      return owned?.phase !== 'reading' || (owned.processedPosition?.offset ?? -1) < awaited.offset
    })
    if (unreached.length === this.#awaited.length) return
    this.#awaited = unreached
    this.#notBeforeMs = this.#clock.monotonicMs() + EARLY_COMMIT_GAP_MS
    this.#commit()
  }
}
