// Lets a handler learn when its response has left the process, so that it can account for the memory of the response until then.

/** The bytes that wait in the process to be sent on one socket. */
export interface SendQueue {
  /** Whether it keeps an encrypted copy of the bytes. */
  readonly isEncrypted: boolean
  /** Changes whenever the operating system takes a part of a long write. Its value has no other meaning. */
  readonly progress: number
  /** Calls back once, when the operating system has taken all bytes written so far, or the socket is gone. */
  whenSent(callback: () => void): void
}

/** The sending side of a connection, in any protocol. */
export interface ResponseOutput {
  readonly remoteAddress: string
  /** null where sent bytes do not wait in this process. */
  readonly sendQueue: SendQueue | null
  /** Closes the connection at once and drops its unsent bytes. */
  disconnect(reason: string): void
}

/** The response to one request. */
export class PendingResponse {
  readonly output: ResponseOutput
  #callbacks: (() => void)[] | null = null
  #isFinished = false

  constructor(output: ResponseOutput) {
    this.output = output
  }

  /** Calls back once, when the response or an error in its place has left the process, or never will. */
  whenSent(callback: () => void): void {
    if (!this.#isFinished) {
      this.#callbacks ??= []
      this.#callbacks.push(callback)
    } else if (this.output.sendQueue === null) callback()
    else this.output.sendQueue.whenSent(callback)
  }

  /** For the connection: the request is over, and its response, if any, is written to the socket. */
  finish(): void {
    this.#isFinished = true
    const callbacks = this.#callbacks
    this.#callbacks = null
    if (callbacks !== null) for (const callback of callbacks) this.whenSent(callback)
  }
}
