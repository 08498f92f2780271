// The interfaces of the network, for the native protocol. A `Transport` opens channels, a `Listener` accepts them, and a `Channel` carries
// whole messages. A peer is another node of the cluster. The implementations use WebSocket in Node and in browsers, or stay in memory.
// test/contracts/transport-contract.ts checks each of them.
import type { GeneratedCodecs } from '../../formats/protocol/wire/generated-codecs.ts'
import type { SendQueue } from './pending-response.ts'
import type { ListenerTls, TlsCredentials, TlsInfo } from './tls.ts'

/** The WebSocket subprotocol. An incompatible protocol change requires a new name. */
export const SUBPROTOCOL = 'vltava.v1'

export interface CloseReason {
  /** A code of close-codes.ts or of the WebSocket layer. */
  readonly code: number
  readonly reason: string
  /** The underlying platform error, if any; for logs. */
  readonly error?: unknown
}

export interface ChannelHandlers {
  /** Receives complete messages in order. The handler owns the bytes, but a retained view can pin a larger buffer. */
  onMessage(bytes: Uint8Array): void
  /** Called exactly once, asynchronously, after all other handlers. */
  onClose(reason: CloseReason): void
  /** Called when `bufferedBytes` falls to 0 from above DRAIN_THRESHOLD_BYTES, and possibly also from smaller amounts. */
  onDrain?(): void
  /**
   * Called on the accepting side after each socket read, once its complete messages are delivered. `partialBytes` is how much of
   * the next, incomplete message has arrived, or 0.
   */
  onRead?(partialBytes: number): void
  /** Called several times a second while reading is paused. */
  onStillPaused?(): void
}

/** A sender may wait for `onDrain` only if more than this many bytes are buffered; otherwise it may never be called. */
export const DRAIN_THRESHOLD_BYTES = 64 * 1024

/** Transport-level counters and pings that show whether the remote end is alive. */
export interface LivenessSignals {
  /** Total bytes received, including pongs and incomplete messages. */
  readonly receivedBytes: number
  readonly sentBytes: number
  readonly pongs: number
  /** Sends a ping. The ping and its pong both queue behind earlier messages. */
  ping(): void
}

/** Accounts for the payload memory of requests that are being handled. */
export interface RequestMemoryTracker {
  hold(bytes: number): void
  free(bytes: number): void
}

/** An ordered, reliable stream of binary messages in both directions. */
export interface Channel {
  readonly remoteAddress: string
  /** The URL that the remote end says it connected to; only its syntax is validated. Absent or null if unknown. */
  readonly dialedUrl?: string | null
  /** On the dialing side, the subprotocol that the remote end has selected. Default: SUBPROTOCOL. */
  readonly subprotocol?: string | undefined
  /** On the accepting side, the hello that came with the upgrade request. */
  readonly earlyHello?: Uint8Array | undefined
  /** True for a network channel that cannot observe partly received messages, as in a browser. */
  readonly hidesPartialMessages?: boolean
  /** Set on the accepting side of a channel with TLS. */
  readonly tls?: TlsInfo | null
  /**
   * Bytes passed to `send` that the platform has not accepted yet. This is the only backpressure: `send` never blocks or rejects.
   * Bulk senders should pause while it is high and resume at `onDrain`.
   */
  readonly bufferedBytes: number
  /** Faster codecs for the most frequent messages. Absent in browsers, where download size matters more. */
  readonly codecs?: GeneratedCodecs
  /** Absent if the platform has no pings: in browsers and for in-process channels. */
  readonly liveness?: LivenessSignals
  /** Absent if the channel cannot tell when sent bytes have left the process. */
  readonly sendQueue?: SendQueue
  /** Tracks the memory of this channel's requests; absent if request memory is not limited. */
  readonly requestBytes?: RequestMemoryTracker | undefined
  /**
   * Tells the listener whether an accepted channel is a client or a peer. Only clients are paused while request memory is full,
   * and part of the connection limit is reserved for peers. Absent if both are treated alike.
   * @returns false at the limit of client connections
   */
  admit?(caller: 'client' | 'peer'): boolean
  /** Stops or resumes reading without triggering keepalive timeouts. Messages that were already read are still delivered. */
  setPaused?(isPaused: boolean): void
  /** Lets the channel overwrite a received message with a later one. The caller must be the last user of all its views. */
  recycle?(message: Uint8Array): void
  /** Starts delivering messages, including any that arrived earlier. Call once, right after obtaining the channel. */
  start(handlers: ChannelHandlers): void
  /** Sends the parts as one message; the caller must not modify them afterwards. Does nothing once closing or closed. */
  send(parts: readonly Uint8Array[]): void
  /**
   * Limits the size of received messages (initially MESSAGE_MAX_BYTES). A larger message closes the channel with
   * MESSAGE_TOO_LARGE, as soon as the platform knows its size.
   */
  limitMessages(maxBytes: number): void
  /**
   * Closes gracefully after pending messages. The remote end gets the code (1000 or 4000 to 4999) and the reason (truncated to
   * 123 ASCII characters). Only `onClose` is called from now on, when the close is acknowledged or after CLOSE_TIMEOUT_MS.
   */
  close(code: number, reason: string): void
  /**
   * Closes immediately; pending messages may be lost. The remote end sees code 1006 (1005 from a browser). `onClose` is called
   * asynchronously with the given reason (default 1006).
   */
  abort(reason?: CloseReason): void
}

export interface ConnectOptions {
  readonly timeoutMs: number
  /** Whether both ends are nodes of one cluster, which may skip the masking of WebSocket frames. */
  readonly isPeer: boolean
  /** The subprotocols to offer. Default: SUBPROTOCOL. */
  readonly subprotocols?: string[] | undefined
  /** For wss:// addresses in Node. Default: the platform's CAs and no client certificate. */
  readonly credentials?: TlsCredentials
  /** Cancels the attempt; the promise rejects immediately. */
  readonly signal?: AbortSignal
}

export interface Transport {
  /**
   * Opens a channel to ws://host:port or wss://host:port.
   * @throws VltavaError CONNECTION_FAILED, with the cause, no later than `timeoutMs`; INVALID_ARGUMENT for any other URL
   */
  connect(url: string, options: ConnectOptions): Promise<Channel>
}

/** A plain HTTP request to a listener, such as GET /healthz. Request bodies are not read. */
export interface HttpRequest {
  readonly method: 'GET' | 'HEAD'
  /** The accepted content encodings among `br` and `gzip`. */
  readonly encodings?: readonly string[]
  /** Without the query string. */
  readonly path: string
  /** The IP address of the client, not the Host header. */
  readonly host?: string | undefined
  readonly authorization?: string | undefined
  /** Absent or null without TLS. */
  readonly tls?: TlsInfo | null
}

export interface HttpResponse<Body = string> {
  readonly status: number
  readonly body: Body
  readonly contentType: string
  /** Additional headers, which override the listener's defaults. */
  readonly headers?: Readonly<Record<string, string>>
}

export type AnyHttpResponse = HttpResponse<string | Uint8Array>

/** Returns null for an unknown path. */
export type HttpHandler = (request: HttpRequest) => AnyHttpResponse | null | Promise<AnyHttpResponse | null>

export interface ListenOptions {
  readonly host: string
  /** 0 chooses a free port. */
  readonly port: number
  /** Called for every accepted channel; must call `start` immediately. */
  readonly onChannel: (channel: Channel) => void
  /** Handles plain HTTP requests, if the transport supports them. Default: 404 for every path except the WebSocket's. */
  readonly httpHandler?: HttpHandler
  /** Web origins whose pages may connect, such as `https://console.example.com`. Default: none. */
  readonly allowedOrigins?: readonly string[]
  /** Additional allowed origins, which may change at runtime. */
  readonly consoleOrigins?: () => readonly string[]
  /** Paths such as `/broker-1` below which everything is served too, for proxies that keep their prefix. Default: none. */
  readonly pathPrefixes?: readonly string[]
  /** Ignored by in-memory listeners. Default: no TLS. */
  readonly tls?: ListenerTls
}

export interface Listener {
  readonly port: number
  /** For a listener on a wildcard address: a local address that other hosts can probably reach. */
  readonly reachableHost?: string
  /** Stops accepting, closes the open channels with SHUTTING_DOWN, and resolves when all are closed. */
  close(): Promise<void>
}

export interface ListenerFactory {
  /** @throws VltavaError INVALID_ARGUMENT when listening fails: the address is in use, not local or not permitted */
  listen(options: ListenOptions): Promise<Listener>
}

export function toSecureUrl(url: string): string {
  return url.replace(/^ws:/i, 'wss:')
}

/** Forces TLS for every address. Metadata and voter lists may still contain ws:// URLs, which must not cause a downgrade. */
export function withForcedTls(transport: Transport): Transport {
  return { connect: (url, options) => transport.connect(toSecureUrl(url), options) }
}

export function withCredentials(transport: Transport, credentials: () => TlsCredentials): Transport {
  return { connect: (url, options) => transport.connect(url, { ...options, credentials: credentials() }) }
}
