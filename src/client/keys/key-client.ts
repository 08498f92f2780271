import { deferred } from '../../base/async/deferred.ts'
import { VltavaError } from '../../model/errors.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import { abortedError } from '../common/abort.ts'
import { closedError } from '../common/options.ts'
import { AppendApi, type AppendReceipt } from './append-api.ts'
import type { AppendItem } from './append-item.ts'
import { type FoundRecord, GetApi, type Lookup } from './get-api.ts'
import type { CallLimits } from './key-call.ts'
import { KeyDispatcher } from './key-dispatcher.ts'

/** What the appends, gets and updates of all topics of one client share. Its methods throw CLOSED. */
export class KeyClient {
  /** For each topic and key that is being updated: resolves when its last update has ended. */
  readonly lastUpdates = new Map<string, Promise<unknown>>()
  readonly #context: ClientContext
  readonly #waits = new Set<(error: VltavaError) => void>()
  #appends: KeyDispatcher<AppendItem, AppendReceipt> | null = null
  #gets: KeyDispatcher<Lookup, FoundRecord | null> | null = null
  /** Separate, so that a plain get never waits for a leader's confirmation. */
  #linearizableGets: KeyDispatcher<Lookup, FoundRecord | null> | null = null
  #isClosed = false

  constructor(context: ClientContext) {
    this.#context = context
  }

  append(item: AppendItem): Promise<AppendReceipt> {
    if (this.#isClosed) throw closedError('client')
    this.#appends ??= new KeyDispatcher(this.#context, new AppendApi(this.#context))
    return this.#appends.submit(item)
  }

  get(lookup: Lookup): Promise<FoundRecord | null> {
    if (this.#isClosed) throw closedError('client')
    if (lookup.linearizable) {
      this.#linearizableGets ??= new KeyDispatcher(this.#context, new GetApi(this.#context))
      return this.#linearizableGets.submit(lookup)
    }
    this.#gets ??= new KeyDispatcher(this.#context, new GetApi(this.#context))
    return this.#gets.submit(lookup)
  }

  /** Waits for a step that writes nothing, such as a codec. The deadline, the signal and `close` end the wait with a definite error. */
  async wait<T>(step: PromiseLike<T>, { method, deadlineMs, signal }: CallLimits, what: string): Promise<T> {
    const {
      environment: { clock },
      abortListeners,
    } = this.#context
    const { promise, resolve, reject } = deferred<T>()
    step.then(resolve, reject)
    const abort = (): void => reject(abortedError(signal!, { call: method }))
    if (signal?.aborted) abort()
    if (this.#isClosed) reject(closedError('client'))
    const stopListening = signal === null ? null : abortListeners.add(signal, abort)
    const timer = clock.setTimer(deadlineMs - clock.monotonicMs(), () =>
      reject(
        new VltavaError('REQUEST_TIMED_OUT', `${method}: timed out while waiting for ${what}.`, {
          definite: true,
        }),
      ),
    )
    this.#waits.add(reject)
    try {
      return await promise
    } finally {
      this.#waits.delete(reject)
      timer.cancel()
      stopListening?.()
    }
  }

  /** Gives the appends in progress this long, and fails all other calls at once. */
  async close(timeoutMs: number): Promise<void> {
    this.#isClosed = true
    for (const reject of this.#waits) reject(closedError('client'))
    await Promise.all([
      this.#appends?.close(timeoutMs),
      this.#gets?.close(0),
      this.#linearizableGets?.close(0),
    ])
  }
}
