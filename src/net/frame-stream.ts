// The port of the Kafka listener: connections that carry frames, each behind its size as a big-endian int32.
import type { SendQueue } from './pending-response.ts'
import type { ListenerTls, TlsInfo } from './tls.ts'
import type { Listener, RequestBytes } from './transport.ts'

export interface FrameHandlers {
  /** Gets each frame without its size. The receiver owns the bytes, which can be a view of a larger buffer. */
  onFrame(frame: Uint8Array): void
  /** A size is negative or above the limit. No frame follows. @param bytes the size and what arrived with it */
  onBadSize(bytes: Uint8Array, maxBytes?: number): void
  /** `isCongested` is false again. */
  onDrain(): void
  /** Called once, and last. @param unfinishedBytes the size of a frame that has arrived only in part; else 0 */
  onClose(unfinishedBytes: number): void
}

export interface FrameStream {
  readonly remoteHost: string
  /** The address of this machine that the other end has reached. */
  readonly localHost: string
  /** Absent or null without TLS. */
  readonly tls?: TlsInfo | null
  /** Whether the other end reads more slowly than this one sends. */
  readonly isCongested: boolean
  readonly requestBytes: RequestBytes
  /** Absent where sent bytes do not wait in this process. */
  readonly sendQueue?: SendQueue
  /** The size of the frame that has arrived in part. */
  readonly unfinishedBytes?: number
  /** Starts to deliver; earlier bytes wait. */
  start(handlers: FrameHandlers): void
  /** Sends the parts, which include the size and must not change any more. */
  send(parts: readonly Uint8Array[]): void
  /** Present if the stream has no place of a client yet. @returns false when none is free */
  readonly admit?: (() => boolean) | undefined
  /** Replaces `frameMaxBytes` for the frames to come. Absent where no memory is at stake. */
  limitFrames?(maxBytes: number): void
  /** Stops or resumes reading. Frames that are read already still arrive. */
  setPaused(isPaused: boolean): void
  /** For a long pause: the unfinished frame leaves the memory that all clients share. Absent where none is at stake. */
  setAside?(isAside: boolean): void
  /** Closes after the bytes sent before, or after CLOSE_TIMEOUT_MS. */
  close(): void
  /** Closes at once and drops the unsent bytes. Absent where there is no `sendQueue`. */
  abort?(): void
}

export interface FrameListenOptions {
  readonly host: string
  /** 0 chooses a free port. */
  readonly port: number
  readonly frameMaxBytes: number
  /** A stream without a certificate then takes no place of a client until `admit`, so strangers cannot fill them (SEC-39). */
  readonly needsLogin?: boolean
  /** Default: no TLS. */
  readonly tls?: ListenerTls
  readonly onStream: (stream: FrameStream) => void
}

export interface FrameListenerFactory {
  /** @throws VltavaError INVALID_ARGUMENT when listening fails */
  listen(options: FrameListenOptions): Promise<Listener>
}
