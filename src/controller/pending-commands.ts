// Controller commands waiting for a commit, either of their own records or of earlier records that they depend on.
import { assert } from '../base/assert.ts'
import { AdaptiveTimeout } from '../base/async/adaptive-timeout.ts'
import type { Clock, Timer } from '../base/clock.ts'
import { VltavaError } from '../model/errors.ts'
import type { MetadataOffset } from '../model/ids.ts'
import { COMMAND_TIMEOUT_MS } from './controller-environment.ts'

export interface CommitWaitOptions {
  /** The metadata offset that must be committed before the command's result is returned. */
  readonly offset: MetadataOffset
  /** Whether the command proposed records of its own. If so, losing leadership leaves its outcome unknown. */
  readonly hasProposedRecords: boolean
  /** Default: COMMAND_TIMEOUT_MS, or longer while commits are slow. */
  readonly timeoutMs: number | undefined
}

interface PendingCommand extends Omit<CommitWaitOptions, 'timeoutMs'> {
  readonly startedAtMs: number
  readonly timeoutTimer: Timer
  isSettled: boolean
  resolve(): void
  reject(error: VltavaError): void
}

export class PendingCommands {
  readonly #clock: Clock
  readonly #term: number
  readonly #timeout: AdaptiveTimeout
  /** Sorted by offset. */
  #pending: PendingCommand[] = []

  constructor(clock: Clock, term: number) {
    this.#clock = clock
    this.#term = term
    this.#timeout = new AdaptiveTimeout(clock)
  }

  /** Resolves when this term's entry at the offset is committed. Rejects on timeout or loss of leadership. */
  waitForCommit({
    offset,
    hasProposedRecords,
    timeoutMs = this.#timeout.atLeast(COMMAND_TIMEOUT_MS),
  }: CommitWaitOptions): Promise<void> {
    assert(offset >= (this.#pending.at(-1)?.offset ?? 0), 'commands wait in the order of the log')
    return new Promise((resolve, reject) => {
      const timeoutTimer = this.#clock.setTimer(timeoutMs, () => {
        const what = hasProposedRecords ? 'The change was not committed' : 'The answer was not confirmed'
        const detail = `${what} within ${timeoutMs} ms; a majority of the voters must be reachable.`
        settleOnce(pending, () =>
          reject(new VltavaError('REQUEST_TIMED_OUT', detail, { definite: !hasProposedRecords })),
        )
      })
      const pending: PendingCommand = {
        offset,
        hasProposedRecords,
        startedAtMs: this.#clock.monotonicMs(),
        timeoutTimer,
        isSettled: false,
        resolve,
        reject,
      }
      this.#pending.push(pending)
    })
  }

  /** Settles the commands up to this committed offset. If `term` is another leader's, they were overwritten and fail. */
  settleUpTo(offset: MetadataOffset, term: number): void {
    let count = 0
    for (const pending of this.#pending) {
      if (pending.offset > offset) break
      count++
      this.#timeout.recordSince(pending.startedAtMs)
      if (term === this.#term) settleOnce(pending, () => pending.resolve())
      else settleOnce(pending, () => pending.reject(leadershipLostError(pending.hasProposedRecords)))
    }
    this.#pending.splice(0, count)
  }

  failAll(): void {
    const pendings = this.#pending
    this.#pending = []
    for (const pending of pendings) {
      settleOnce(pending, () => pending.reject(leadershipLostError(pending.hasProposedRecords)))
    }
  }
}

function settleOnce(pending: PendingCommand, outcome: () => void): void {
  if (pending.isSettled) return
  pending.isSettled = true
  pending.timeoutTimer.cancel()
  outcome()
}

function leadershipLostError(proposed: boolean): VltavaError {
  const detail = proposed
    ? 'This node stopped being the active controller before the change was committed; it may or may not take effect.'
    : 'This node stopped being the active controller before the answer was confirmed; nothing was changed.'
  return new VltavaError('NOT_CONTROLLER', detail, { definite: !proposed })
}
