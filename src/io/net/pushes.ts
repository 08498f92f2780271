// A push is a further response to a request that has already had its first one (ADR 105). A fetch can allow pushes up to a limit, its
// window: bytes for a consumer or a follower, and free slots for a queue's worker. The broker may then send new records as they arrive,
// without waiting for the next fetch. This file has the type of the function that sends a push, and the queue that receives the pushes of
// one request.
import type { PendingResponse } from './pending-response.ts'

/**
 * Sends one push. Resolves to whether another may follow.
 * @param build resolves to null if there is nothing to send
 */
export type SendPush<Message> = (
  build: (response: PendingResponse) => Message | null | Promise<Message | null>,
) => Promise<boolean>

/** The receiving end. A push can arrive before the caller has handled the first response, so pushes are kept until `listen`. */
export class Pushes<Message> {
  readonly #early: Message[] = []
  #onPush: ((message: Message) => void) | null = null
  #onEnd: (() => void) | undefined
  #hasEnded = false

  /** `onEnd` follows the last push, or the close of the connection. */
  listen(onPush: (message: Message) => void, onEnd?: () => void): void {
    for (const message of this.#early.splice(0)) onPush(message)
    this.#onPush = onPush
    this.#onEnd = onEnd
    if (this.#hasEnded) onEnd?.()
  }

  add(message: Message): void {
    if (this.#onPush === null) this.#early.push(message)
    else this.#onPush(message)
  }

  end(): void {
    this.#hasEnded = true
    this.#onEnd?.()
  }
}
