// Runs work that can take longer than a request may wait. The caller repeats its request until the result is ready. So it notices
// a dead broker as quickly as with any other request, and a timeout wastes no work.
import { settledWithin } from '../../base/async/waiting.ts'
import { VltavaError } from '../../model/errors.ts'
import type { FeatureContext } from './broker-feature.ts'

const POLL_WAIT_MS = 1_000

interface Call<Result> {
  readonly result: Promise<Result>
  isSettled: boolean
}

export class PolledCalls<Result> {
  readonly #context: FeatureContext
  readonly #taskName: string
  readonly #callsMax: number
  readonly #calls = new Map<string, Call<Result>>()

  constructor(context: FeatureContext, taskName: string, callsMax: number) {
    this.#context = context
    this.#taskName = taskName
    this.#callsMax = callsMax
  }

  /** Starts the work unless an equal request has started it. Resolves to null if it is still in progress after a short wait. */
  async poll(request: object, work: () => Promise<Result>): Promise<Result | null> {
    const key = JSON.stringify(request)
    const call = this.#calls.get(key) ?? this.#start(key, work)
    await settledWithin(this.#context.environment.clock, [call.result], POLL_WAIT_MS)
    if (!call.isSettled) return null
    if (this.#calls.get(key) === call) this.#calls.delete(key)
    return await call.result
  }

  #start(key: string, work: () => Promise<Result>): Call<Result> {
    const { tasks } = this.#context
    if (tasks.isStopped) throw new VltavaError('SHUTTING_DOWN', 'The broker is stopping.')
    if (this.#calls.size >= this.#callsMax) {
      const unclaimed = [...this.#calls].find(([, { isSettled }]) => isSettled)
      if (unclaimed === undefined)
        throw new VltavaError(
          'SERVER_BUSY',
          `The broker is already working on ${this.#callsMax} such requests; try again.`,
        )
      this.#calls.delete(unclaimed[0])
    }
    const result = work().finally(() => {
      call.isSettled = true
    })
    // The caller may never return for the result, so a task awaits the work and records its failure.
    tasks.spawn({ name: this.#taskName, onError: 'fatal' }, (run) =>
      result.catch((error: unknown) => run.recordFailure(error)),
    )
    const call: Call<Result> = { result, isSettled: false }
    this.#calls.set(key, call)
    return call
  }
}
