// Has the cluster create the timer topic, which does not exist before the first delayed record.

import { prepareTimers } from '../../formats/protocol/timers/timers.ts'
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import { Call } from './call.ts'
import type { ClientContext } from './client-context.ts'
import { ANY_BROKER } from './routes.ts'

export class TimerTopicCreator {
  readonly #context: ClientContext
  #isRunning = false
  #failure: VltavaError | null = null

  constructor(context: ClientContext) {
    this.#context = context
  }

  /**
   * Call it while the metadata lacks the topic. Each attempt ends with a metadata refresh, which wakes the caller.
   * @returns why the last attempt failed, once; null while the topic may still appear
   */
  poll(): VltavaError | null {
    const failure = this.#failure
    this.#failure = null
    if (failure === null && !this.#isRunning) this.#create()
    return failure
  }

  #create(): void {
    this.#isRunning = true
    new Call(this.#context)
      .exchange(ANY_BROKER, ({ send }) => send(prepareTimers, {}))
      .then(
        () => this.#end(null),
        (thrown: unknown) => this.#end(toVltavaError(thrown)),
      )
  }

  #end(cause: VltavaError | null): void {
    this.#isRunning = false
    this.#failure =
      cause &&
      new VltavaError(cause.code, `Delayed delivery is not available. ${cause.message}`, {
        cause,
        definite: true,
      })
    this.#context.metadata.requestRefresh()
  }
}
