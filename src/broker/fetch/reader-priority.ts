import type { ReadPriority } from './response-budget.ts'

/** A caught-up consumer keeps its `tailing` priority until it has been behind for this many responses. */
const BURST_RESPONSES_MAX = 4

/** The memory priority of a fetch session, or of a connection's sessionless fetches. A consumer that has caught up is tailing. */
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

  caughtUp(): void {
    this.#responsesBehind = 0
  }

  /** Called when a response had records but left others unread. */
  stayedBehind(): void {
    this.#responsesBehind++
  }
}
