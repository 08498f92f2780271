// The memory budget for consumer fetches that have no fetch session, and are parked, which means that they wait for records. Each holds a
// few objects per partition, so their memory grows with consumers times partitions.

import { RateLimitedLog } from '../../base/rate-limited-log.ts'
import { budgetBytes, MEMORY_BYTES_PER_ITEM, type MemoryUse } from '../../model/memory-budgets.ts'
import type { BrokerEnvironment } from '../common/broker-environment.ts'
import type { FetchResult } from './fetch-handler.ts'
import type { FetchRequest } from './fetch-strategy.ts'
import type { FetchConnection } from './response-memory-budget.ts'

/** Each connection may always park one fetch with up to this many partitions, which needs less memory than the connection. */
const SMALL_FETCH_PARTITIONS_MAX = 16
/** The longest delay of a Kafka client's next request, after a fetch that could not wait. It is Kafka's default of fetch.max.wait.ms. */
const POLL_DELAY_MAX_MS = 500
const MEMORY_EXHAUSTED_REASON =
  'Fetches return without waiting for records, so readers poll and get them later. Add brokers, or give them more memory.'

export class WaitingFetches {
  readonly #limitBytes: number
  readonly #warningLog: RateLimitedLog
  readonly #waitingCountByConnection = new WeakMap<FetchConnection, number>()
  #usedBytes = 0

  constructor(environment: BrokerEnvironment) {
    this.#limitBytes = budgetBytes('waiting_fetches', environment.process.memoryMaxBytes)
    this.#warningLog = new RateLimitedLog(environment)
  }

  get memory(): MemoryUse {
    return { usedBytes: this.#usedBytes, limitBytes: this.#limitBytes }
  }

  /** Charges a fetch to the budget while it is parked. Over the budget, a fetch returns at once with the available records. */
  serve<Request extends FetchRequest>(
    request: Request,
    connection: FetchConnection,
    respond: (request: Request) => FetchResult | Promise<FetchResult>,
  ): FetchResult | Promise<FetchResult> {
    // Fetches in an existing session are exempt. A request for a new session is charged, because it is served without one if the
    // session cache is full.
    if ((request.session?.epoch ?? 0) > 0) return respond(request)
    const partitions = request.partitions.length
    const keysBytes = request.keys === undefined ? 0 : memoryOfKeys(request.keys, partitions)
    const contentBytes = partitions * MEMORY_BYTES_PER_ITEM.waitingPartition + keysBytes
    const isExempt =
      contentBytes <= SMALL_FETCH_PARTITIONS_MAX * MEMORY_BYTES_PER_ITEM.waitingPartition &&
      !this.#waitingCountByConnection.get(connection)
    const mayWait = isExempt || this.#usedBytes < this.#limitBytes
    if (!mayWait)
      this.#warningLog.warn('memory-budget-exhausted', {
        budget: 'waiting_fetches',
        reason: MEMORY_EXHAUSTED_REASON,
      })
    const response = respond(mayWait ? request : { ...request, minBytes: 0 })
    if (!(response instanceof Promise)) {
      // Kafka's clients would fetch again at once. So delay their next request: delaying this response would use the very memory that is
      // lacking.
      if (
        !mayWait &&
        request.minBytes > 0 &&
        response.payload.length === 0 &&
        response.body.sessionId === null
      )
        connection.delayNextRequest?.(Math.min(request.maxWaitMs, POLL_DELAY_MAX_MS))
      return response
    }
    const count = (change: 1 | -1): void => {
      this.#usedBytes += change * (MEMORY_BYTES_PER_ITEM.waitingFetch + contentBytes)
      this.#waitingCountByConnection.set(
        connection,
        (this.#waitingCountByConnection.get(connection) ?? 0) + change,
      )
    }
    const release = (): void => count(-1)
    count(1)
    response.then(release, release)
    return response
  }
}

/** A filter holds each key as bytes and as a string. */
function memoryOfKeys(keys: readonly Uint8Array[], partitions: number): number {
  return keys.reduce((sum, { length }) => sum + 2 * length + partitions * MEMORY_BYTES_PER_ITEM.waitingKey, 0)
}
