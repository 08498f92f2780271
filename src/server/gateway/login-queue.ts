// Queues the logins that the gateway makes at the brokers for its callers' tokens and passwords. The brokers limit connections by address,
// and they see the gateway's address for all callers. So this queue shares what the brokers allow fairly among the callers, and slows down
// when the brokers refuse connections (HTTP-12).
import { type Deferred, deferred } from '../../base/async/deferred.ts'
import { InterruptibleSleep } from '../../base/async/interruptible-sleep.ts'
import type { Clock } from '../../base/clock.ts'
import type { Caller } from '../../base/fair-set.ts'
import { HttpError } from '../../http/common/reply.ts'
import { toVltavaError } from '../../model/errors.ts'
import { FairTurns } from './fair-turns.ts'

/** The most logins at once. Each has a connection to a broker. Further logins wait for their turn. */
const LOGINS_MAX = 32

const WAIT_MAX_MS = 15_000

/** While the brokers refuse connections, logins run one at a time. Otherwise the caller who tries most often would get them all. */
const PACING = { pauseMs: 100, durationMs: 2_000 } as const

/**
 * Matches a broker's refusal of a connection, and captures `ip` or `user` for those two limits. The brokers refuse with SERVER_BUSY, and
 * the client wraps that error, so only its text tells the limit.
 */
const LIMIT_PATTERN =
  /or raise (?:max\.connections\.per\.(ip|user)|[\w.]*creation[._]rate)|as many connections of clients/

export interface LoginQueueOptions {
  readonly clock: Clock
  readonly waitingMax: number
}

export interface LoginRequest<T> {
  readonly caller: Caller
  readonly logIn: () => Promise<T>
  /** Closes another client, because a broker has too many connections of the gateway or of this user. Returns false if it cannot. */
  readonly makeRoom: (among: 'all' | 'own') => boolean
}

interface Turn {
  readonly started: Deferred<void>
  readonly ended: Deferred<void>
}

export class LoginQueue {
  readonly #options: LoginQueueOptions
  readonly #sleeper: InterruptibleSleep
  readonly #turns = new FairTurns<Turn>(LOGINS_MAX, ({ started, ended }) => {
    started.resolve()
    return ended.promise
  })
  #pacedUntilMs = Number.NEGATIVE_INFINITY

  constructor(options: LoginQueueOptions) {
    this.#options = options
    this.#sleeper = new InterruptibleSleep(options.clock)
  }

  /**
   * Calls `logIn` when it is the caller's turn, and retries while a broker refuses it for a connection limit. At the limit of a user, it
   * retries only if another client of that user could be closed.
   * @throws HttpError BUSY, or the error of `logIn`
   */
  async run<T>({ caller, logIn, makeRoom }: LoginRequest<T>): Promise<T> {
    const { clock } = this.#options
    const deadlineMs = clock.monotonicMs() + WAIT_MAX_MS
    while (clock.monotonicMs() < deadlineMs) {
      const turn = await this.#takeTurn(caller, deadlineMs)
      const wasPaced = this.#turns.countMax === 1
      try {
        return await logIn()
      } catch (thrown) {
        const { retriable, message } = toVltavaError(thrown)
        const limit = retriable ? LIMIT_PATTERN.exec(message) : null
        if (limit === null || (limit[1] === 'user' && !makeRoom('own'))) throw thrown
        if (limit[1] !== 'user') this.#pacedUntilMs = clock.monotonicMs() + PACING.durationMs
        // Until the logins are paced, their own connections may be what fills the limit.
        if (limit[1] === 'ip' && wasPaced) makeRoom('all')
        await this.#sleeper.sleep(PACING.pauseMs)
      } finally {
        this.#applyPace()
        turn.ended.resolve()
      }
    }
    throw new HttpError('BUSY', 'The brokers take no more connections from this server now. Try again.')
  }

  stop(): void {
    this.#sleeper.stop()
  }

  #applyPace(): void {
    this.#turns.countMax = this.#options.clock.monotonicMs() < this.#pacedUntilMs ? 1 : LOGINS_MAX
  }

  /** Waits until the login may start. If too many logins wait, one is refused, of the caller that has the most of them. */
  async #takeTurn(caller: Caller, deadlineMs: number): Promise<Turn> {
    const { clock, waitingMax } = this.#options
    const { waiting } = this.#turns
    const turn: Turn = { started: deferred(), ended: deferred() }
    const refuse = (refused: Turn): void => {
      if (waiting.delete(refused))
        refused.started.reject(
          new HttpError('BUSY', 'The server has too many new tokens and passwords to check. Try again.'),
        )
    }
    this.#applyPace()
    this.#turns.add(turn, caller)
    if (waiting.size > waitingMax) {
      const largest = waiting.largestShare(caller)
      refuse(largest.has(turn) ? turn : largest.values().next().value!)
    }
    const timer = clock.setTimer(Math.max(0, deadlineMs - clock.monotonicMs()), () => refuse(turn))
    await turn.started.promise.finally(() => timer.cancel())
    return turn
  }
}
