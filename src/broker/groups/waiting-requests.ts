import { type Deferred, deferred } from '../../base/async/deferred.ts'
import type { JoinOrSyncReply, JoinResult, RequestId, SyncResult } from '../../core/groups/context.ts'
import { VltavaError } from '../../model/errors.ts'

/** Pending JoinGroup and SyncGroup requests, at most one per member. */
export class WaitingRequests {
  readonly #waiting = new Map<RequestId, Deferred<JoinResult | SyncResult>>()
  #nextRequestId = 0

  /** `submit` must pass the request to its group synchronously. */
  async wait<T extends JoinResult | SyncResult>(submit: (requestId: RequestId) => void): Promise<T> {
    const requestId = this.#nextRequestId++
    const outcome = deferred<JoinResult | SyncResult>()
    this.#waiting.set(requestId, outcome)
    try {
      submit(requestId)
      return (await outcome.promise) as T
    } finally {
      this.#waiting.delete(requestId)
    }
  }

  complete(replies: readonly JoinOrSyncReply[]): void {
    for (const { requestId, outcome } of replies) {
      if (outcome instanceof VltavaError) this.#waiting.get(requestId)?.reject(outcome)
      else this.#waiting.get(requestId)?.resolve(outcome)
    }
  }

  rejectAll(): void {
    for (const outcome of this.#waiting.values()) outcome.reject(new VltavaError('NOT_COORDINATOR'))
  }
}
