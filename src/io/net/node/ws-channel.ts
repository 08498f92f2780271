// A `Channel` over an open WebSocket in Node, for clients and nodes. The `ws` library handles control frames, fragments and closing. For
// speed, messages are written past it, and most small ones are read past it (ws-frames.ts). The channel adds keepalives, a limit on the
// message size, and pauses while a quota applies or the node's memory for requests is used up.
import type { Socket } from 'node:net'
import type { WebSocket } from 'ws'
import { assert } from '../../../base/assert.ts'
import type { Clock, Timer } from '../../../base/clock.ts'
import type { GeneratedCodecs } from '../../../formats/protocol/wire/generated-codecs.ts'
import {
  BUFFERED_CHUNKS_MAX,
  CLOSE_TIMEOUT_MS,
  MESSAGE_MAX_BYTES,
  WEBSOCKET_FRAGMENTS_MAX,
} from '../../../model/limits.ts'
import { requireNodeEntry, withGlobalRequire } from '../../platform/node/node-modules.ts'
import { CLOSE_CODES, sanitizeCloseReason } from '../close-codes.ts'
import type { TlsInfo } from '../tls.ts'
import type {
  Channel,
  ChannelHandlers,
  CloseReason,
  LivenessSignals,
  RequestMemoryTracker,
} from '../transport.ts'
import { Keepalive } from './keepalive.ts'
import type { OutputBuffers } from './listening.ts'
import type { ReceiveBufferPool } from './receive-buffer-pool.ts'
import {
  ConnectionMemoryAccount,
  PAUSED_KEEPALIVE_INTERVAL_MS,
  type RequestMemoryPool,
} from './request-memory-pool.ts'
import { SocketSendQueue } from './socket-send-queue.ts'
import {
  type CorkMode,
  FrameHeaderParser,
  MASK_BYTES,
  type Masking,
  readWholeFramesDirectly,
  WsFrameWriter,
} from './ws-frames.ts'
import { requireWs } from './ws-package.ts'
import { assemblePayloads, type FrameReadBuffers } from './ws-payloads.ts'

interface WsChannelOptions {
  /** An open WebSocket, paused until the channel is started. */
  readonly ws: WebSocket
  readonly socket: Socket
  /** The TCP socket under TLS; the same as `socket` without TLS. */
  readonly tcp: Socket
  readonly tls?: TlsInfo | null
  /** How the sent frames are masked. Only a server has 'none'. */
  readonly masking: Masking
  /** How long frames are held back to share a system call: until the running code returns, or until the next `setImmediate`. */
  readonly corkMode: CorkMode
  readonly remoteAddress: string
  readonly dialedUrl?: string | null
  /** The client's first message, if it came with the HTTP upgrade request. */
  readonly earlyHello?: Uint8Array | undefined
  readonly clock: Clock
  readonly codecs: GeneratedCodecs
  /** The limit on request memory, shared by all connections. Set only on the server side. */
  readonly memoryPool?: RequestMemoryPool
  readonly outputBuffers?: OutputBuffers
  /** Set if the socket reads into these buffers. */
  readonly readBuffers?: FrameReadBuffers | null
  /** Set on nodes. Large messages are collected in its buffers, unless the socket has `readBuffers`. */
  readonly receiveBuffers?: ReceiveBufferPool | undefined
  /** Reserves a connection slot; returns false if none is free. */
  readonly admit?: (caller: 'client' | 'peer') => boolean
  readonly onClosed?: (channel: WsChannel) => void
}

const CLOSE_CODE_UNSUPPORTED_DATA = 1003
/** A ping or pong frame has 2 bytes besides its data, and 4 bytes of masking key if a client sends it. */
const CONTROL_HEADER_BYTES = 2
/** The most that Node reads from a socket at once. */
const READ_MAX_BYTES = 64 * 1024

export class WsChannel implements Channel, LivenessSignals {
  readonly remoteAddress: string
  readonly dialedUrl: string | null
  readonly earlyHello: Uint8Array | undefined
  readonly tls: TlsInfo | null
  readonly sendQueue: SocketSendQueue
  readonly codecs: GeneratedCodecs
  readonly #options: WsChannelOptions
  readonly #ws: WebSocket
  readonly #socket: Socket
  readonly #writer: WsFrameWriter
  readonly #keepalive: Keepalive
  readonly #memoryPool: RequestMemoryPool | undefined
  readonly #outputBuffers: OutputBuffers | undefined
  readonly #readBuffers: FrameReadBuffers | null
  readonly #frameHeaderParser = new FrameHeaderParser()
  /** This connection's use of the request memory pool. `admit` sets it, and only for a client. */
  #memoryAccount: ConnectionMemoryAccount | null = null
  #handlers: ChannelHandlers | null = null
  #isDeliveringEvents = true
  #messageMaxBytes = MESSAGE_MAX_BYTES
  #bytesSinceLastMessage = 0
  #pongCount = 0
  /** Reading is paused while either is true. `owner` is the channel's user, through `setPaused`. */
  readonly #pausedBy = { owner: false, memoryPool: false }
  #pausedKeepaliveTimer: Timer | null = null
  #closeTimer: Timer | null = null
  #localCloseReason: CloseReason | null = null
  #error: unknown

  constructor(options: WsChannelOptions) {
    const { ws, socket, masking, clock } = options
    this.#options = options
    this.#ws = ws
    this.#socket = socket
    this.tls = options.tls ?? null
    this.codecs = options.codecs
    this.remoteAddress = options.remoteAddress
    this.dialedUrl = options.dialedUrl ?? null
    this.earlyHello = options.earlyHello
    this.#memoryPool = options.memoryPool
    this.#outputBuffers = options.outputBuffers
    this.#readBuffers = options.readBuffers ?? null
    this.#writer = new WsFrameWriter(socket, masking, options.corkMode)
    this.sendQueue = new SocketSendQueue(socket, this.#writer)
    this.#keepalive = new Keepalive({
      clock,
      bytesRead: () => this.receivedBytes,
      bytesWritten: () => this.sentBytes,
      ping: () => this.ping(),
      onDead: (reason) => this.abort({ code: CLOSE_CODES.KEEPALIVE_TIMEOUT.code, reason }),
    })
    // Frames that a server receives are masked.
    const controlHeaderBytes = CONTROL_HEADER_BYTES + (masking === 'none' ? MASK_BYTES : 0)
    ws.on('message', (data, isBinary) => this.#onMessage(data as Buffer, isBinary))
    ws.on('ping', (data) => this.#keepalive.pingOrPongReceived(controlHeaderBytes + data.length))
    ws.on('pong', (data) => {
      this.#pongCount++
      this.#keepalive.pingOrPongReceived(controlHeaderBytes + data.length)
    })
    ws.on('error', (error) => {
      this.#error ??= error
    })
    ws.on('close', (code, reason) => this.#onSocketClosed(code, reason))
    // A read takes one of two paths. If it has only whole frames, `readWholeFramesDirectly` delivers its messages. Any other read goes to
    // ws, which emits them, and then to `#onRead`.
    const pool = options.receiveBuffers
    if (pool === undefined || this.#readBuffers !== null) socket.on('data', this.#onRead)
    else
      assemblePayloads(socket, { pool, messageMaxBytes: () => this.#messageMaxBytes, onRead: this.#onRead })
    readWholeFramesDirectly(socket, {
      isMasked: masking === 'none',
      isBetweenMessages: () => ws.readyState === ws.OPEN && this.#frameHeaderParser.isBetweenMessages,
      onMessage: (message) => this.#onMessage(message, true),
      onRead: () => this.#accountForRead(true),
    })
    socket.on('drain', () => {
      if (this.#isDeliveringEvents) this.#handlers?.onDrain?.()
    })
  }

  /** Tells the dialing side whether the server has taken its early hello. undefined on a server that has received one. */
  get subprotocol(): string | undefined {
    return this.earlyHello === undefined ? this.#ws.protocol : undefined
  }

  get bufferedBytes(): number {
    // Without compression the `ws` library has no send queue of its own, so only the socket buffers data.
    return this.#socket.writableLength
  }

  get liveness(): LivenessSignals {
    return this
  }

  get receivedBytes(): number {
    return this.#socket.bytesRead
  }

  get sentBytes(): number {
    return this.#socket.bytesWritten
  }

  get pongs(): number {
    return this.#pongCount
  }

  ping(): void {
    this.#ws.ping()
  }

  get requestBytes(): RequestMemoryTracker | undefined {
    return this.#memoryAccount ?? undefined
  }

  /**
   * Reserves a connection slot for a client or another node (`peer`), and starts to count a client's request memory. False if none is free.
   */
  admit(caller: 'client' | 'peer'): boolean {
    if (this.#options.admit?.(caller) === false) return false
    if (caller === 'client' && this.#memoryPool !== undefined) {
      this.#memoryAccount = new ConnectionMemoryAccount(this.#memoryPool, {
        pause: () => this.#setPausedBy('memoryPool', true),
        resume: () => this.#setPausedBy('memoryPool', false),
        sendKeepalive: () => this.#sendKeepalive(),
        abort: () =>
          this.abort({ code: CLOSE_CODES.KEEPALIVE_TIMEOUT.code, reason: 'a message came in too slowly' }),
      })
    }
    return true
  }

  recycle(message: Uint8Array): void {
    this.#readBuffers?.recycle(message)
  }

  start(handlers: ChannelHandlers): void {
    assert(this.#handlers === null, 'a channel is started once')
    this.#handlers = handlers
    this.#ws.resume()
  }

  setPaused(isPaused: boolean): void {
    if (isPaused === this.#pausedBy.owner || !this.#isDeliveringEvents) return
    this.#setPausedBy('owner', isPaused)
    this.#memoryAccount?.setThrottled(isPaused)
    if (isPaused) this.#keepAliveWhilePaused()
    else this.#pausedKeepaliveTimer?.cancel()
  }

  #setPausedBy(cause: 'owner' | 'memoryPool', isPaused: boolean): void {
    this.#pausedBy[cause] = isPaused
    if (this.#pausedBy.owner || this.#pausedBy.memoryPool) this.#ws.pause()
    else this.#ws.resume()
  }

  #keepAliveWhilePaused(): void {
    this.#sendKeepalive()
    this.#pausedKeepaliveTimer = this.#options.clock.setTimer(PAUSED_KEEPALIVE_INTERVAL_MS, () =>
      this.#keepAliveWhilePaused(),
    )
  }

  limitMessages(maxBytes: number): void {
    this.#messageMaxBytes = maxBytes
    this.#bytesSinceLastMessage = 0
  }

  send(parts: readonly Uint8Array[]): void {
    if (this.#ws.readyState !== this.#ws.OPEN) return
    this.#writer.write(parts)
    // Only client connections count against the limit on unsent responses: a peer's is never closed to save memory.
    if (this.#memoryAccount !== null) this.#outputBuffers?.add(this.#socket, parts)
  }

  close(code: number, reason: string): void {
    this.setPaused(false)
    this.#isDeliveringEvents = false
    this.#ws.close(code, sanitizeCloseReason(reason))
    // The `ws` library has its own close timeout, but it uses the global timers, which a test runner may have faked.
    if (this.#ws.readyState === this.#ws.CLOSING)
      this.#closeTimer ??= this.#options.clock.setTimer(CLOSE_TIMEOUT_MS, () => this.#socket.destroy())
  }

  abort(reason?: CloseReason): void {
    this.#isDeliveringEvents = false
    this.#localCloseReason ??= reason ?? null
    // libuv rejects a reset while a shutdown is in progress, and Node then never closes the socket.
    const { writableEnded, writableLength, writableFinished } = this.#socket
    const isEnding = writableEnded && writableLength === 0 && !writableFinished
    // Without a reset, TCP would keep delivering messages that the caller may resend on another connection.
    if (!isEnding) this.#options.tcp.resetAndDestroy()
    this.#ws.terminate()
  }

  #onMessage(data: Buffer, isBinary: boolean): void {
    this.#keepalive.messageReceived()
    this.#bytesSinceLastMessage = 0
    if (!this.#isDeliveringEvents) return
    if (!isBinary) this.close(CLOSE_CODE_UNSUPPORTED_DATA, 'text messages are not part of the protocol')
    else if (data.length > this.#messageMaxBytes) this.#rejectOversizedMessage(data.length)
    else this.#handlers?.onMessage(data)
  }

  /** Runs after the 'data' listener of `ws`, which has emitted every message that the chunk completes. */
  readonly #onRead = (chunk: Buffer): void => {
    const { completedMessageCount } = this.#frameHeaderParser
    this.#frameHeaderParser.read(chunk)
    this.#accountForRead(this.#frameHeaderParser.completedMessageCount !== completedMessageCount)
    // The `ws` library cannot change maxPayload once the socket is open, so a lower limit is enforced here.
    if (this.#messageMaxBytes < MESSAGE_MAX_BYTES) this.#enforceSizeLimit(chunk)
  }

  #accountForRead(hasMessageEnded: boolean): void {
    if (this.#memoryPool === undefined) return
    // `unfinishedBytes` is the size of the incomplete message by its frame headers so far. The account is charged for all of it, and
    // `onRead` reports the part that has arrived.
    const { unfinishedBytes, remainingPayloadBytes } = this.#frameHeaderParser
    this.#memoryAccount?.read(unfinishedBytes, hasMessageEnded)
    if (this.#isDeliveringEvents)
      this.#handlers?.onRead?.(Math.max(0, unfinishedBytes - remainingPayloadBytes))
  }

  #sendKeepalive(): void {
    // Reading is paused, so silence does not mean that the other end is dead.
    this.#keepalive.messageReceived()
    this.#ws.pong()
    if (this.#isDeliveringEvents) this.#handlers?.onStillPaused?.()
  }

  // Enforces the size limit on partial messages. A chunk may include the previous message's tail, so allow one extra read.
  #enforceSizeLimit(chunk: Buffer): void {
    this.#bytesSinceLastMessage += chunk.length
    if (this.#isDeliveringEvents && this.#bytesSinceLastMessage > this.#messageMaxBytes + READ_MAX_BYTES) {
      this.#rejectOversizedMessage(this.#bytesSinceLastMessage)
      // Stop reading; the close timeout destroys the socket.
      this.#ws.pause()
    }
  }

  #rejectOversizedMessage(bytes: number): void {
    const { code } = CLOSE_CODES.MESSAGE_TOO_LARGE
    this.close(code, `${bytes} bytes of a message; at most ${this.#messageMaxBytes} are allowed here`)
  }

  #onSocketClosed(code: number, reason: Buffer): void {
    this.#isDeliveringEvents = false
    this.#keepalive.stop()
    this.#pausedKeepaliveTimer?.cancel()
    this.#closeTimer?.cancel()
    this.#memoryAccount?.stop()
    const closeReason = this.#localCloseReason ?? {
      code,
      reason: sanitizeCloseReason(reason.toString('latin1')),
    }
    this.#handlers?.onClose(this.#error === undefined ? closeReason : { ...closeReason, error: this.#error })
    this.#options.onClosed?.(this)
  }
}

type WsLibrary = Pick<ReturnType<typeof requireWs>, 'WebSocket' | 'WebSocketServer'>

/** Loads ws so that it also works in users' bundles and test runners. */
export function loadWs(): WsLibrary {
  const ws = withGlobalRequire(requireWs)
  // Jest's jsdom environment resolves ws to its browser stub, which only throws.
  return 'WebSocketServer' in ws ? ws : (requireNodeEntry('ws') as WsLibrary)
}

/** ws options for both client and server (SEC-01). */
export const WS_OPTIONS = {
  // Clients compress record batches themselves. Compression here would cost CPU and allow compression bombs.
  perMessageDeflate: false,
  maxPayload: MESSAGE_MAX_BYTES,
  maxFragments: WEBSOCKET_FRAGMENTS_MAX,
  maxBufferedChunks: BUFFERED_CHUNKS_MAX,
  // UTF-8 validation is not needed: text messages are rejected, and close reasons are reduced to ASCII.
  skipUTF8Validation: true,
  closeTimeout: CLOSE_TIMEOUT_MS,
} as const
