// The network interface of the Kafka listener: streams of frames, each prefixed with its size as a big-endian int32.
import type { SendQueue } from './pending-response.ts'
import type { ListenerTls, TlsInfo } from './tls.ts'
import type { Listener, RequestMemoryTracker } from './transport.ts'

export interface FrameHandlers {
  /** Receives each frame without its size prefix. The handler owns the bytes, which can be a view of a larger buffer. */
  onFrame(frame: Uint8Array): void
  /** The size prefix is negative or above the limit; no more frames follow. `bytes` starts with that prefix. */
  onBadSize(bytes: Uint8Array, maxBytes?: number): void
  onDrain(): void
  /** Called once, after all other handlers, with the size of a partly received frame, or 0. */
  onClose(unfinishedBytes: number): void
}

export interface FrameStream {
  readonly remoteHost: string
  /** The local address that the client connected to. */
  readonly localHost: string
  /** Absent or null without TLS. */
  readonly tls?: TlsInfo | null
  /** Whether the client reads more slowly than the broker sends. */
  readonly isCongested: boolean
  readonly requestBytes: RequestMemoryTracker
  /** Absent if the stream does not buffer outgoing bytes. */
  readonly sendQueue?: SendQueue
  readonly unfinishedBytes?: number
  /** Starts delivering frames, including any that arrived earlier. */
  start(handlers: FrameHandlers): void
  /** The parts include the size prefix and must not be modified afterwards. */
  send(parts: readonly Uint8Array[]): void
  /** Acquires a client connection slot, or returns false if none is free. Absent if the stream already has one. */
  readonly admit?: (() => boolean) | undefined
  /** Overrides `frameMaxBytes` for subsequent frames. Absent if the implementation does not limit memory. */
  limitFrames?(maxBytes: number): void
  /** Stops or resumes reading. Frames that were already read are still delivered. */
  setPaused(isPaused: boolean): void
  /** While a quota pauses the stream, its partly received frame does not count against the request memory limit. */
  setThrottled?(isThrottled: boolean): void
  /** Closes once pending bytes are sent, or after CLOSE_TIMEOUT_MS. */
  close(): void
  /** Closes at once and drops unsent bytes; absent if the stream does not buffer them. */
  abort?(): void
}

export interface FrameListenOptions {
  readonly host: string
  /** 0 chooses a free port. */
  readonly port: number
  readonly frameMaxBytes: number
  /**
   * Whether clients must authenticate. Those without a certificate count against the connection limit only once authenticated, so
   * anonymous ones cannot exhaust it (SEC-39).
   */
  readonly needsLogin?: boolean
  readonly tls?: ListenerTls
  readonly onStream: (stream: FrameStream) => void
}

export interface FrameListenerFactory {
  /** @throws VltavaError INVALID_ARGUMENT when listening fails */
  listen(options: FrameListenOptions): Promise<Listener>
}
