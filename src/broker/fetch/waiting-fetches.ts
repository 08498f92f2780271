// The memory budget of consumers' fetches that wait for records without a session, as all of Kafka's do. Each holds a few objects
// for every partition that it names, so their memory grows with consumers times partitions.

import { LimitedLog } from '../../base/limited-log.ts'
import { budgetBytes, ITEM_BYTES, type MemoryUse } from '../../model/memory-budgets.ts'
import type { BrokerEnvironment } from '../common/broker-environment.ts'

/** A fetch of so few partitions always waits: it takes less than its connection, and would otherwise be repeated very fast. */
const SMALL_FETCH_PARTITIONS = 16
const EXHAUSTED =
  'Fetches return without waiting for records, which costs processor time. Add brokers, or give them more memory.'

interface WaitingFetch {
  readonly minBytes: number
  readonly partitions: readonly unknown[]
  readonly session: { readonly epoch: number } | null
}

export class WaitingFetches {
  readonly #limitBytes: number
  readonly #warnings: LimitedLog
  #usedBytes = 0

  constructor(environment: BrokerEnvironment) {
    this.#limitBytes = budgetBytes('waiting_fetches', environment.process.memoryMaxBytes)
    this.#warnings = new LimitedLog(environment)
  }

  get memory(): MemoryUse {
    return { usedBytes: this.#usedBytes, limitBytes: this.#limitBytes }
  }

  /** Counts a fetch while it waits. Beyond the budget it returns the records that there are now, so its consumer polls. */
  serve<Request extends WaitingFetch, Response>(
    request: Request,
    respond: (request: Request) => Response | Promise<Response>,
  ): Response | Promise<Response> {
    // A request for a new session counts, because it is served without one when the sessions have used up their own budget.
    if ((request.session?.epoch ?? 0) > 0) return respond(request)
    const partitions = request.partitions.length
    const mayWait = partitions <= SMALL_FETCH_PARTITIONS || this.#usedBytes < this.#limitBytes
    if (!mayWait)
      this.#warnings.warn('memory-budget-exhausted', { budget: 'waiting_fetches', reason: EXHAUSTED })
    const response = respond(mayWait ? request : { ...request, minBytes: 0 })
    if (!(response instanceof Promise)) return response
    const bytes = partitions * ITEM_BYTES.waitingPartition
    const release = (): void => {
      this.#usedBytes -= bytes
    }
    this.#usedBytes += bytes
    response.then(release, release)
    return response
  }
}
