// The further responses to a request that has granted a window (ADR 105).
import type { PendingResponse } from './pending-response.ts'

/**
 * Sends one push. Resolves to whether another may follow.
 * @param build resolves to null if there is nothing to send
 */
export type SendPush<Message> = (
  build: (response: PendingResponse) => Message | null | Promise<Message | null>,
) => Promise<boolean>

/** The receiving end. A push can arrive before the promise of the first response has been handled, so it waits for `listen`. */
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
