// Lets a handler account for the memory of its response until that has left the process.

/** The outgoing bytes that the process buffers for one socket. */
export interface SendQueue {
  /** Whether TLS keeps an additional, encrypted copy of the bytes. */
  readonly isEncrypted: boolean
  /** An opaque value that changes whenever the kernel accepts part of a long write. */
  readonly progress: number
  /** Calls back once, when the kernel has accepted all bytes written so far or the socket has closed. */
  whenSent(callback: () => void): void
}

export interface ResponseOutput {
  readonly remoteAddress: string
  /** null if the implementation does not buffer outgoing bytes. */
  readonly sendQueue: SendQueue | null
  disconnect(reason: string): void
}

export class PendingResponse {
  readonly output: ResponseOutput
  #whenSentCallbacks: (() => void)[] | null = null
  #isFinished = false

  constructor(output: ResponseOutput) {
    this.output = output
  }

  /** Calls back once, when the response (or error response) has left the process or can no longer be sent. */
  whenSent(callback: () => void): void {
    if (!this.#isFinished) {
      this.#whenSentCallbacks ??= []
      this.#whenSentCallbacks.push(callback)
    } else if (this.output.sendQueue === null) callback()
    else this.output.sendQueue.whenSent(callback)
  }

  /** Called when the request has completed and its response, if any, has been written to the socket. */
  finish(): void {
    this.#isFinished = true
    const callbacks = this.#whenSentCallbacks
    this.#whenSentCallbacks = null
    if (callbacks !== null) for (const callback of callbacks) this.whenSent(callback)
  }
}
