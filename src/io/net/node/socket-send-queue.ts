import type { Socket } from 'node:net'
import type { SendQueue } from '../pending-response.ts'
import type { WsFrameWriter } from './ws-frames.ts'

const NO_BYTES = Buffer.alloc(0)
const SMALL_WRITE_MAX_BYTES = 16 * 1024

/** The native handle of a socket. That of a TLS socket has the TCP handle as its parent. */
interface StreamHandle {
  readonly writeQueueSize?: number
  readonly _parent?: StreamHandle
}

/**
 * Observes the bytes that Node has buffered for one socket and the kernel has yet to accept. It tells the sender of a response when they
 * have left, and whether a long write still makes progress.
 */
export class SocketSendQueue implements SendQueue {
  readonly isEncrypted: boolean
  readonly #socket: Socket
  readonly #writer: WsFrameWriter | null
  /** Pending `whenSent` callbacks; created lazily, as most sockets have none. */
  #whenSentCallbacks: Set<() => void> | null = null

  constructor(socket: Socket, writer: WsFrameWriter | null = null) {
    this.#writer = writer
    this.#socket = socket
    this.isEncrypted = 'encrypted' in socket
  }

  /**
   * A number that changes while a write is progressing; Node itself reports only a write's completion. Like Node's own socket
   * timeout, this reads the internal `writeQueueSize` to distinguish a slow write from a stalled one. Without that field a long
   * write looks stalled until it completes.
   */
  get progress(): number {
    const handle = (this.#socket as { readonly _handle?: StreamHandle | null })._handle
    return (handle?.writeQueueSize ?? 0) + (handle?._parent?.writeQueueSize ?? 0)
  }

  /** Calls back once, when the kernel has accepted all bytes written so far, or the socket has closed. */
  whenSent(callback: () => void): void {
    // For a small write, first wait until the frame writer has uncorked the socket. The kernel usually takes it at once, which leaves
    // nothing to wait for. TLS always completes a write later.
    if (this.#writer === null || this.isEncrypted || this.#socket.writableLength > SMALL_WRITE_MAX_BYTES)
      this.#whenWritesComplete(callback)
    else this.#writer.afterUncork(() => this.#whenWritesComplete(callback))
  }

  #whenWritesComplete(callback: () => void): void {
    const socket = this.#socket
    if (socket.destroyed || socket.writableLength === 0) {
      callback()
      return
    }
    const callbacks = this.#whenSentCallbacks ?? this.#watchClose()
    const callOnce = (): void => {
      if (callbacks.delete(callOnce)) callback()
    }
    callbacks.add(callOnce)
    // Writes complete in order, so the callback of an empty write signals that all earlier ones are done. If the socket is not
    // writable, the callback runs when it closes.
    if (socket.writable) socket.write(NO_BYTES, callOnce)
  }

  #watchClose(): Set<() => void> {
    const whenSentCallbacks = new Set<() => void>()
    this.#whenSentCallbacks = whenSentCallbacks
    this.#socket.once('close', () => {
      for (const callback of whenSentCallbacks) callback()
    })
    return whenSentCallbacks
  }
}
