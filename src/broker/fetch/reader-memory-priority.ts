import type { ReadPriority } from './response-memory-budget.ts'

/** A consumer loses the priority of caught-up consumers after this many responses that leave records unread. */
const LAGGING_RESPONSES_MAX = 4

/**
 * The priority of a fetch session, or of a connection's sessionless fetches, when the memory for responses is scarce. Followers come first.
 * Next are `tailing` consumers, which have recently read to the end of their partitions. All other consumers, including new ones, count as
 * reading a `backlog`.
 */
export class ReaderMemoryPriority {
  readonly #isFollower: boolean
  #laggingResponseCount = LAGGING_RESPONSES_MAX

  constructor(isFollower: boolean) {
    this.#isFollower = isFollower
  }

  get current(): ReadPriority {
    if (this.#isFollower) return 'follower'
    return this.#laggingResponseCount < LAGGING_RESPONSES_MAX ? 'tailing' : 'backlog'
  }

  markCaughtUp(): void {
    this.#laggingResponseCount = 0
  }

  /** Called when a fetch response had records but left others unread. */
  recordLaggingResponse(): void {
    this.#laggingResponseCount++
  }
}
