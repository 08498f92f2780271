// Lengthens the default timeout of transactions on a slow cluster. A transaction needs several replicated writes in a row. On a slow
// cluster they would outlast a fixed timeout, and so would every retry.
import { AdaptiveTimeout } from '../../base/async/adaptive-timeout.ts'
import { VltavaError } from '../../model/errors.ts'
import { Call } from '../cluster/call.ts'
import type { ClientContext } from '../cluster/client-context.ts'

/** A transaction waits for four writes: the markers of the previous transaction, its records, its offsets, and the decision to commit. */
const REQUESTS_PER_TRANSACTION = 4
/** A request may first wait for the previous transaction, or for another coordinator. */
const REQUESTS_PER_STEP = 2

/** The call for one request of a transaction, or of a replay's lock, to a coordinator. */
export function transactionStep(context: ClientContext): Call {
  const { settings, commitTimes } = context
  return new Call(context, Math.max(settings.requestTimeoutMs, commitTimes.timeForMs(REQUESTS_PER_STEP)))
}

export class TimeoutStretcher {
  readonly #context: ClientContext
  readonly #timedOut: AdaptiveTimeout | null
  /** A timeout that the brokers have refused, because it exceeds their `transaction.max.timeout.ms`. */
  #refusedMs = Number.POSITIVE_INFINITY

  /**
   * @param onlyWrites whether the transactions run no application code. A transaction that times out is then a sign of a slow cluster, and
   * `#timedOut` lengthens the timeout of the next ones.
   */
  constructor(context: ClientContext, onlyWrites: boolean) {
    this.#context = context
    this.#timedOut = onlyWrites ? new AdaptiveTimeout(context.environment.clock) : null
  }

  /**
   * Runs one transaction. Its timeout is `minMs`, doubled until it covers what the client's recent commits (`commitTimes`) and
   * `#timedOut` suggest. The doubling stops below a timeout that the brokers have refused.
   */
  async run<T>(minMs: number, transact: (timeoutMs: number) => Promise<T>): Promise<T> {
    const { environment, commitTimes } = this.#context
    const neededMs = Math.max(
      commitTimes.timeForMs(REQUESTS_PER_TRANSACTION),
      this.#timedOut?.atLeast(0) ?? 0,
    )
    let timeoutMs = minMs
    // In coarse steps, because each new timeout costs a write at the coordinator.
    while (timeoutMs < neededMs && 2 * timeoutMs < this.#refusedMs) timeoutMs *= 2
    const startedAtMs = environment.clock.monotonicMs()
    try {
      return await transact(timeoutMs)
    } catch (cause) {
      if (environment.clock.monotonicMs() - startedAtMs >= timeoutMs) this.#timedOut?.recordSince(startedAtMs)
      if (timeoutMs === minMs || !isTimeoutRefused(cause)) throw cause
      this.#refusedMs = timeoutMs
      const detail = `The cluster is slow, but refuses a transaction timeout of ${timeoutMs} ms. Try again, or raise transaction.max.timeout.ms.`
      throw new VltavaError('TRANSACTION_ABORTED', detail, { retriable: true, cause })
    }
  }
}

function isTimeoutRefused(error: unknown): boolean {
  return (
    error instanceof VltavaError &&
    (error.code === 'INVALID_TRANSACTION_TIMEOUT' || isTimeoutRefused(error.cause))
  )
}
