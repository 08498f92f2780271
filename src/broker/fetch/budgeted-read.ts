// A broker limits the memory that the batches of its unsent responses take (`ResponseMemoryBudget`). This file applies that limit to a
// single read that is no fetch: it reserves memory first, and releases it once the response is sent.
import type { PendingResponse } from '../../io/net/pending-response.ts'
import { VltavaError } from '../../model/errors.ts'
import {
  type FetchConnection,
  MEMORY_WAIT_MIN_MS,
  type ReadPriority,
  type ResponseMemoryBudget,
} from './response-memory-budget.ts'
import { type ResponseMemoryReservation, retainedBytes } from './response-memory-reservation.ts'

export interface BudgetedReadOptions {
  readonly budget: ResponseMemoryBudget
  readonly connection: FetchConnection
  readonly response: PendingResponse
  readonly priority: ReadPriority
  /** The first batch may exceed this limit. */
  readonly maxBytes: number
}

/**
 * Reads one partition within the memory budget for responses. Unlike a fetch, it waits rather than return fewer bytes, because
 * its client may not request the rest.
 * @throws VltavaError SERVER_BUSY if no memory is freed in time, and the errors of the read
 */
export async function readWithinBudget<Result extends { readonly payload: readonly Uint8Array[] }>(
  options: BudgetedReadOptions,
  read: () => Promise<Result>,
): Promise<Result> {
  const { budget, connection, priority, response } = options
  const reservation =
    tryReserveMemory(options) ??
    (await new Promise<ResponseMemoryReservation | null>((resolve) => {
      budget.wait(connection, { priority, timeoutMs: MEMORY_WAIT_MIN_MS }, () =>
        resolve(tryReserveMemory(options)),
      )
    }))
  if (reservation === null)
    throw new VltavaError(
      'SERVER_BUSY',
      'The memory for responses is in use. Try again, or raise queued.max.response.bytes of the broker.',
    )
  try {
    const result = await read()
    // Assume a file read, which retains its whole buffer: it is not known here whether the batches came from a file or the cache.
    reservation.resize(retainedBytes(result.payload, 'file'))
    reservation.releaseWhenSent(response)
    return result
  } catch (error) {
    reservation.release()
    throw error
  }
}

function tryReserveMemory(options: BudgetedReadOptions): ResponseMemoryReservation | null {
  const { budget, connection, priority, maxBytes } = options
  const reservation = budget.reserve(connection, priority, maxBytes)
  if (reservation.maxBytes === 0 || !connection.isOpen) return null
  reservation.resizeForFileRead(maxBytes)
  return reservation
}
