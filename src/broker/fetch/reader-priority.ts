import type { ReadPriority } from './response-budget.ts'

/** A consumer loses the priority of caught-up consumers after this many responses that leave records unread. */
const RESPONSES_BEHIND_MAX = 4

/**
 * The priority for response memory of a fetch session, or of a connection's sessionless fetches: followers, then caught-up
 * (tailing) consumers, then the rest.
 */
export class ReaderPriority {
  readonly #isFollower: boolean
  #responsesBehind = RESPONSES_BEHIND_MAX

  constructor(isFollower: boolean) {
    this.#isFollower = isFollower
  }

  get current(): ReadPriority {
    if (this.#isFollower) return 'follower'
    return this.#responsesBehind < RESPONSES_BEHIND_MAX ? 'tailing' : 'backlog'
  }

  caughtUp(): void {
    this.#responsesBehind = 0
  }

  /** Called when a response had records but left others unread. */
  stayedBehind(): void {
    this.#responsesBehind++
  }
}
