// Limits how many calls on single jobs, such as `status()` and `cancel()`, a client has in flight. A broker serves only a few at once, and
// the retries of thousands would take all of its time. The calls are dealt out to a fixed number of lanes, and wait for the previous call
// of their lane.
import { settledWithin } from '../../../base/async/settled-within.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { Call } from '../../cluster/call.ts'

const LANES = 16
/** After this long, a call no longer holds up its lane: its partition may be the only one that is unavailable. */
const HOLD_MAX_MS = 1_000

export class JobCallLanes {
  readonly #tails: Promise<unknown>[] = []
  #callCount = 0

  async run<T>(call: Call, task: () => Promise<T>): Promise<T> {
    const { clock } = call.context.environment
    const lane = this.#callCount++ % LANES
    const previous = this.#tails[lane] ?? Promise.resolve()
    const result = call.abort
      .step(() => settledWithin(clock, [previous], call.remainingMs))
      .then(() => {
        if (!call.isExpired) return task()
        const detail =
          "The call timed out behind the client's other calls on jobs. Make fewer at once, or raise the timeout."
        throw new VltavaError('REQUEST_TIMED_OUT', detail, { definite: true })
      })
    this.#tails[lane] = previous.then(() => settledWithin(clock, [result], HOLD_MAX_MS))
    return await result
  }
}
