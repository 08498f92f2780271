// The timeout of calls to a real object store. A large transfer may take any time, so a call fails only if it has made no progress for
// `remote.storage.timeout.ms`.
import type { Clock } from '../../../base/clock.ts'
import { checkedPieces, closedError, type StreamedBody } from '../store/object-store.ts'

/** Hashing this much blocks the event loop for about half a millisecond. */
const SLICE_BYTES = 256 * 1024

export interface WatchedCall {
  /** Aborted when the call has been rejected, so that its work can release sockets and files. */
  readonly signal: AbortSignal
  /** Restarts the timeout. */
  progress(): void
  /**
   * The body in small slices. The timeout pauses while the body is being produced, which a throttle can prolong. A streamed body can be
   * read several times, and `purpose` tells it what this pass is for. The call is rejected if the body does not have its declared size.
   */
  slices(body: Uint8Array | StreamedBody, purpose: 'checksum' | 'send'): AsyncIterable<Uint8Array>
}

/** `failure` is an error or a timeout of the store, for the adapter to explain or retry. */
type CallResult<Value> = { readonly value: Value } | { readonly failure: unknown }

/** Ends the calls of a real store when they stall or the store closes, even if the I/O below them never returns. */
export class WatchedCalls {
  readonly #url: string
  readonly #clock: Clock
  readonly #timeoutMs: number
  readonly #rejecters = new Set<(error: unknown) => void>()
  #isClosed = false

  constructor(url: string, clock: Clock, timeoutMs: number) {
    this.#url = url
    this.#clock = clock
    this.#timeoutMs = timeoutMs
  }

  /** Rejects only if the store is closed, or with the error of a body. */
  run<Value>(work: (call: WatchedCall) => Promise<Value>): Promise<CallResult<Value>> {
    if (this.#isClosed) return Promise.reject(closedError(this.#url))
    const clock = this.#clock
    return new Promise((resolve, reject) => {
      const controller = new AbortController()
      const { signal } = controller
      /** When the call last made progress; null while the timeout is paused. */
      let waitingSinceMs: number | null = clock.monotonicMs()
      const finish = (result: CallResult<Value> | null): void => {
        timer.cancel()
        this.#rejecters.delete(rejectCall)
        if (result !== null) resolve(result)
        if (result === null || 'failure' in result) controller.abort()
      }
      const rejectCall = (error: unknown): void => {
        reject(error)
        finish(null)
      }
      const checkProgress = (): void => {
        const leftMs = this.#timeoutMs - (waitingSinceMs === null ? 0 : clock.monotonicMs() - waitingSinceMs)
        if (leftMs > 0) timer = clock.setTimer(leftMs, checkProgress)
        else
          finish({ failure: new Error(`no progress for ${this.#timeoutMs} ms (remote.storage.timeout.ms)`) })
      }
      let timer = clock.setTimer(this.#timeoutMs, checkProgress)
      const progress = (): void => {
        waitingSinceMs = clock.monotonicMs()
      }
      async function* slices(
        body: Uint8Array | StreamedBody,
        purpose: 'checksum' | 'send',
      ): AsyncGenerator<Uint8Array> {
        try {
          waitingSinceMs = null
          for await (const piece of checkedPieces(body, purpose)) {
            for (let position = 0; position < piece.length; position += SLICE_BYTES) {
              signal.throwIfAborted()
              progress()
              yield piece.subarray(position, position + SLICE_BYTES)
            }
            waitingSinceMs = null
          }
          progress()
        } catch (error) {
          rejectCall(error)
          throw error
        }
      }
      this.#rejecters.add(rejectCall)
      work({ signal, progress, slices }).then(
        (value) => finish({ value }),
        (failure: unknown) => finish({ failure }),
      )
    })
  }

  close(): void {
    this.#isClosed = true
    for (const reject of this.#rejecters) reject(closedError(this.#url))
  }
}
