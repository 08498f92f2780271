import type { ReadPriority } from './response-budget.ts'

/** A tailing consumer keeps its priority through a burst that takes this many responses. */
const BURST_RESPONSES_MAX = 4

/** The priority of a fetch session, or of the fetches of a connection without one. A consumer is tailing once it has caught up. */
export class ReaderPriority {
  readonly #isFollower: boolean
  #responsesBehind = BURST_RESPONSES_MAX

  constructor(isFollower: boolean) {
    this.#isFollower = isFollower
  }

  get current(): ReadPriority {
    if (this.#isFollower) return 'follower'
    return this.#responsesBehind < BURST_RESPONSES_MAX ? 'tailing' : 'backlog'
  }

  /** A read reached the end of all partitions. */
  caughtUp(): void {
    this.#responsesBehind = 0
  }

  /** A response with records left others unread. */
  stayedBehind(): void {
    this.#responsesBehind++
  }
}
