// The transport port: message channels between two processes. test/contracts/transport-contract.ts checks every implementation.
import type { SendQueue } from './pending-response.ts'
import type { ListenerTls, TlsCredentials, TlsInfo } from './tls.ts'

/** The WebSocket subprotocol that both sides name. A change that old nodes cannot read gets a new one. */
export const SUBPROTOCOL = 'vltava.v1'

/** How a channel ended. */
export interface CloseReason {
  /** A code of net/close-codes.ts or of the WebSocket layer. */
  readonly code: number
  readonly reason: string
  /** The error of the platform, if any; for logs. */
  readonly error?: unknown
}

export interface ChannelHandlers {
  /**
   * Gets each whole message in the order of sending. The receiver owns the bytes. They can be a view that keeps a larger buffer
   * alive, so copy what is kept for long.
   */
  onMessage(bytes: Uint8Array): void
  /** Called exactly once, last, and in a turn of its own. */
  onClose(reason: CloseReason): void
  /** `bufferedBytes` is 0 again after it was above DRAIN_THRESHOLD_BYTES. May also come after smaller amounts. */
  onDrain?(): void
  /**
   * On the accepting side, after each read of the socket and the messages that it completed.
   * @param partialBytes the received part of an unfinished message; 0 between two messages
   */
  onRead?(partialBytes: number): void
  /** Called several times a second while the channel does not read. */
  onStillPaused?(): void
}

/** Wait for `onDrain` only while `bufferedBytes` is above this; below it may never be called. */
export const DRAIN_THRESHOLD_BYTES = 64 * 1024

/** Signs of life of the other end, apart from messages. */
export interface Pulse {
  /** All bytes received so far, those of pongs and of unfinished messages included. */
  readonly receivedBytes: number
  /** All bytes given to the platform to send. */
  readonly sentBytes: number
  /** Answers to pings so far. */
  readonly pongs: number
  /** True while `receivedBytes` misses unfinished messages, so that silence proves nothing. */
  readonly isBlind?: boolean
  /** Asks for a pong. Ping and pong wait behind the messages sent before them. */
  ping(): void
}

/** Counts the payloads of requests that are in memory because the requests are being served. */
export interface RequestBytes {
  hold(bytes: number): void
  free(bytes: number): void
}

/** An ordered, reliable stream of binary messages in both directions. */
export interface Channel {
  /** The address of the other end, for logs and error messages. */
  readonly remoteAddress: string
  /** The URL at which the other end says it dialled this one, checked for its form only; absent or null if unknown. */
  readonly dialedUrl?: string | null
  /** True for a channel over a network that shows a message only when all of it has arrived, as in a browser. */
  readonly hidesPartialMessages?: boolean
  /** Set on the accepting side of a channel with TLS. */
  readonly tls?: TlsInfo | null
  /**
   * Bytes given to `send` that the platform has not taken yet. This is the only back pressure: `send` never waits and never refuses.
   * Senders of much data pause while this number is high, and go on at `onDrain`.
   */
  readonly bufferedBytes: number
  /** Absent if the platform has no pings: in a browser, and within one process. */
  readonly pulse?: Pulse
  /** Absent if the channel cannot tell when sent bytes have left the process. */
  readonly sendQueue?: SendQueue
  /** Absent if the bytes of requests are not limited. */
  readonly requestBytes?: RequestBytes | undefined
  /**
   * Tells an accepted channel what kind of caller it has. The listener reserves places for peers and always reads from them. It
   * pauses clients with large requests while too many bytes of requests are in memory. Absent if both kinds are treated alike.
   * @returns false when no place is free for another client
   */
  admit?(caller: 'client' | 'peer'): boolean
  /** Stops or resumes reading; neither end takes the other for dead meanwhile. Messages that are read already still arrive. */
  setPaused?(isPaused: boolean): void
  /** Starts to deliver. Call it once, right after getting the channel; earlier messages wait. */
  start(handlers: ChannelHandlers): void
  /**
   * Sends the joined parts as one message. The parts must not change any more, since the channel may hold them until the network
   * takes them. Does nothing after `close`, `abort` or `onClose`.
   */
  send(parts: readonly Uint8Array[]): void
  /**
   * Limits the size of received messages; at first MESSAGE_MAX_BYTES. A larger message is not delivered and ends the channel with
   * code MESSAGE_TOO_LARGE, before all of it has arrived if the platform can tell.
   */
  limitMessages(maxBytes: number): void
  /**
   * Closes the channel after the messages sent before. The other side gets the code (1000 or 4000 to 4999) and the reason (cut to
   * 123 ASCII characters). This side gets only `onClose` from now on, when the other side has agreed or after CLOSE_TIMEOUT_MS.
   */
  close(code: number, reason: string): void
  /**
   * Closes the channel at once; sent messages may be lost. The other side sees code 1006 (1005 from a browser). `onClose` follows
   * here in a turn of its own, with the given code and reason (default 1006).
   */
  abort(reason?: CloseReason): void
}

export interface ConnectOptions {
  /** Milliseconds until the channel must be open. */
  readonly timeoutMs: number
  /** Whether both ends are nodes of one cluster; their links may skip the masking of WebSocket frames. */
  readonly isPeer: boolean
  /** For a wss:// address, in Node. Default: the authorities of the platform, and no certificate. */
  readonly credentials?: TlsCredentials
  /** Gives up early; the promise rejects at once. */
  readonly signal?: AbortSignal
}

export interface Transport {
  /**
   * Opens a channel to ws://host:port or wss://host:port.
   * @throws VltavaError CONNECTION_FAILED within the time, with the cause; INVALID_ARGUMENT for any other URL
   */
  connect(url: string, options: ConnectOptions): Promise<Channel>
}

/** A request on the HTTP side of a listener, such as GET /healthz. Bodies are not read. */
export interface HttpRequest {
  readonly method: 'GET' | 'HEAD'
  /** The compressions that the caller accepts, of `br` and `gzip`. */
  readonly encodings?: readonly string[]
  /** Without the query. */
  readonly path: string
  /** The IP address of the client. */
  readonly host?: string | undefined
  /** The header Authorization. */
  readonly authorization?: string | undefined
  /** Absent or null without TLS. */
  readonly tls?: TlsInfo | null
}

export interface HttpResponse<Body = string> {
  readonly status: number
  readonly body: Body
  readonly contentType: string
  /** Further headers, which win over the listener's own. */
  readonly headers?: Readonly<Record<string, string>>
}

export type HttpAnswer = HttpResponse<string | Uint8Array>

/** Answers a request; null for an unknown path. */
export type HttpHandler = (request: HttpRequest) => HttpAnswer | null | Promise<HttpAnswer | null>

export interface ListenOptions {
  readonly host: string
  /** 0 chooses a free port. */
  readonly port: number
  /** Gets every accepted channel, and calls `start` at once. */
  readonly onChannel: (channel: Channel) => void
  /** Serves plain HTTP requests, if the transport has an HTTP side. Default: every path except that of the WebSocket is 404. */
  readonly httpHandler?: HttpHandler
  /** Web origins whose pages may connect, such as `https://console.example.com`. Default: none. */
  readonly allowedOrigins?: readonly string[]
  /** Further origins, which change while the listener runs. */
  readonly consoleOrigins?: () => readonly string[]
  /** For real sockets. Default: no TLS. */
  readonly tls?: ListenerTls
}

export interface Listener {
  readonly port: number
  /** An address of this machine that others may reach, for a listener on all addresses. */
  readonly reachableHost?: string
  /** Accepts no more channels, closes the open ones with SHUTTING_DOWN, and resolves when all are closed. */
  close(): Promise<void>
}

export interface ListenerFactory {
  /** @throws VltavaError INVALID_ARGUMENT when listening fails: the address is in use, not local or not permitted */
  listen(options: ListenOptions): Promise<Listener>
}
