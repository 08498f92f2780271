import { deferred } from '../../base/async/promises.ts'
import { settledWithin } from '../../base/async/waiting.ts'
import { VltavaError } from '../../model/errors.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import { abortedError } from '../common/abort.ts'
import { AcceptedWrites } from '../common/accepted-writes.ts'
import { requireOwnRequest } from '../common/environment.ts'
import { closedError } from '../common/options.ts'
import { AppendApi, type AppendReceipt } from './append-api.ts'
import type { AppendItem } from './append-item.ts'
import { type FoundRecord, GetApi, type Lookup } from './get-api.ts'
import type { CallLimits } from './key-call.ts'
import { KeyDispatcher } from './key-dispatcher.ts'

/**
 * What the appends, gets and updates of all topics of one client share. `append`, `get` and `wait` fail with CLOSED once the client is
 * closed. In Cloudflare Workers, they also fail if the client belongs to another request.
 */
export class KeyClient {
  /** For each topic and key that is being updated: resolves when its last update has ended. */
  readonly lastUpdates = new Map<string, Promise<unknown>>()
  /**
   * The writes that typed topics have accepted but not yet submitted, as while an asynchronous codec encodes them. It includes plain sends,
   * because `close` also ends their waits.
   */
  readonly accepted = new AcceptedWrites()
  /** null until the first append. Its `pending` calls tell a topic's other writes what they must wait for. */
  appends: KeyDispatcher<AppendItem, AppendReceipt> | null = null
  /** Whether `close` has begun. Only the writes that are already accepted go on then. */
  isClosing = false
  readonly #context: ClientContext
  readonly #waits = new Set<(error: VltavaError) => void>()
  #gets: KeyDispatcher<Lookup, FoundRecord | null> | null = null
  /** Separate, so that the read of an update or of a follower never waits for a leader's confirmation. */
  #linearizableGets: KeyDispatcher<Lookup, FoundRecord | null> | null = null
  #isClosed = false

  constructor(context: ClientContext) {
    this.#context = context
  }

  append(item: AppendItem): Promise<AppendReceipt> {
    if (this.#isClosed) throw closedError('client')
    requireOwnRequest(this.#context)
    this.appends ??= new KeyDispatcher(this.#context, new AppendApi(this.#context))
    return this.appends.submit(item)
  }

  get(lookup: Lookup): Promise<FoundRecord | null> {
    if (this.#isClosed) throw closedError('client')
    requireOwnRequest(this.#context)
    if (lookup.linearizable) {
      this.#linearizableGets ??= new KeyDispatcher(
        this.#context,
        new GetApi(this.#context, lookup.linearizable),
      )
      return this.#linearizableGets.submit(lookup)
    }
    this.#gets ??= new KeyDispatcher(this.#context, new GetApi(this.#context, lookup.linearizable))
    return this.#gets.submit(lookup)
  }

  /** Waits for a step that writes nothing, such as a codec. The deadline, the signal and `close` end the wait with a definite error. */
  async wait<T>(step: PromiseLike<T>, { method, deadlineMs, signal }: CallLimits, what: string): Promise<T> {
    requireOwnRequest(this.#context)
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
    const expire = (): void =>
      reject(
        new VltavaError('REQUEST_TIMED_OUT', `${method}: timed out while waiting for ${what}.`, {
          definite: true,
        }),
      )
    const timer = Number.isFinite(deadlineMs)
      ? clock.setTimer(deadlineMs - clock.monotonicMs(), expire)
      : null
    this.#waits.add(reject)
    try {
      return await promise
    } finally {
      this.#waits.delete(reject)
      timer?.cancel()
      stopListening?.()
    }
  }

  /** Waits up to `timeoutMs` for the accepted writes and the appends in progress. Gets go on while an accepted update may need them. */
  async close(timeoutMs: number): Promise<void> {
    const { clock } = this.#context.environment
    const deadlineMs = clock.monotonicMs() + timeoutMs
    this.isClosing = true
    if (!this.accepted.isEmpty) await settledWithin(clock, [this.accepted.drained()], timeoutMs)
    this.#isClosed = true
    for (const reject of this.#waits) reject(closedError('client'))
    await Promise.all([
      this.appends?.close(deadlineMs - clock.monotonicMs()),
      this.#gets?.close(0),
      this.#linearizableGets?.close(0),
    ])
  }
}
