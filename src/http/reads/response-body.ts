// Hands pages to the server only as fast as it sends them, and cuts off a reader that has stopped (HTTP-12).
import type { Clock, Timer } from '../../base/clock.ts'
import { type Reservation, SMALL_PAGE_BYTES } from '../common/budgets.ts'
import type { Reply } from '../common/reply.ts'

const CHUNK_BYTES = 64 * 1024

/** How long a reader may take for one chunk. */
export const STALL_TIMEOUT_MS = 15_000

export interface BodySource {
  /** null ends the body. It never rejects. */
  readonly next: () => Promise<Uint8Array | null>
  /** Called once, however the body ends. */
  readonly onEnd?: () => void
}

/** The body of a response that is complete. The reservation lasts until it is sent. */
export function bodyOf(bytes: Uint8Array, memory: Reservation, clock: Clock): Reply['body'] {
  if (bytes.length <= SMALL_PAGE_BYTES) {
    memory.resize(0)
    // The bytes may be a view into a large response of a broker.
    return new Uint8Array(bytes)
  }
  return streamBody(bytes, { next: () => Promise.resolve(null) }, memory, clock)
}

export function streamBody(
  first: Uint8Array,
  { next, onEnd }: BodySource,
  memory: Reservation,
  clock: Clock,
): ReadableStream<Uint8Array> {
  let unsent: Uint8Array | null = first
  let stallTimer: Timer | null = null
  let hasEnded = false
  const end = (): void => {
    if (hasEnded) return
    hasEnded = true
    stallTimer?.cancel()
    if (unsent !== null) memory.resize(0)
    unsent = null
    onEnd?.()
  }
  const watch = (controller: ReadableStreamDefaultController<Uint8Array>): void => {
    stallTimer = clock.setTimer(STALL_TIMEOUT_MS, () => {
      end()
      controller.error(new Error(`The reader took no data for ${STALL_TIMEOUT_MS / 1000} seconds.`))
    })
  }
  const pull = async (controller: ReadableStreamDefaultController<Uint8Array>): Promise<void> => {
    stallTimer?.cancel()
    stallTimer = null
    if (unsent?.length === 0) {
      // While `unsent` is null, the reservation belongs to `next`.
      unsent = null
      memory.resize(0)
      const bytes = await next()
      memory.resize(hasEnded ? 0 : (bytes?.length ?? 0))
      if (hasEnded) return
      unsent = bytes
    }
    if (unsent === null) {
      end()
      return controller.close()
    }
    controller.enqueue(unsent.subarray(0, CHUNK_BYTES))
    unsent = unsent.subarray(CHUNK_BYTES)
    watch(controller)
  }
  memory.resize(first.length)
  return new ReadableStream({ start: watch, pull, cancel: end }, { highWaterMark: 0 })
}
