// Has the cluster create the timer topic, which does not exist before the first delayed record.
import { toVltavaError, VltavaError } from '../../model/errors.ts'
import { prepareTimers } from '../../protocol/timers/timers.ts'
import type { ClientContext } from './client-context.ts'

export class TimerTopicCreator {
  readonly #context: Pick<ClientContext, 'calls' | 'metadata'>
  #isRunning = false
  #failure: VltavaError | null = null

  constructor(context: Pick<ClientContext, 'calls' | 'metadata'>) {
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
    const { calls } = this.#context
    this.#isRunning = true
    calls
      .sendToAny((connection, timeoutMs) => {
        if (connection.supports(prepareTimers)) return connection.request(prepareTimers, {}, { timeoutMs })
        throw new VltavaError('UNSUPPORTED_VERSION', 'A broker is too old for it. Upgrade all nodes.')
      }, calls.deadlineMs())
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
