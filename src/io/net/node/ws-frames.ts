// Reads and writes WebSocket frames (RFC 6455 section 5.2) past the `ws` library, for speed. `WsFrameWriter` writes all messages,
// `readWholeFramesDirectly` reads most small ones, and `FrameHeaderParser` follows the frames that still go to `ws`.
import type { Socket } from 'node:net'
import type { Readable } from 'node:stream'
import { queueMicrotask } from '../../../base/async/microtask.ts'
import { viewOf } from '../../../base/bytes.ts'
import type { Random } from '../../../base/random.ts'
import { MESSAGE_MAX_BYTES } from '../../../model/limits.ts'
import { setImmediate } from '../../platform/node/node-clock.ts'
import { createNodeRandom } from '../../platform/node/node-crypto.ts'

/** In the first byte of a frame header. */
const FIN_BIT = 0x80
const FIN_AND_BINARY_OPCODE = 0x82
/** In the second byte. Its other bits are the payload length, or one of the two marks below. */
const MASK_BIT = 0x80
const LENGTH_OF_16_BITS = 126
const LENGTH_OF_64_BITS = 127
export const MASK_BYTES = 4

/** Message parts up to this size are copied together, which is cheaper than one more buffer in a vectored write. */
const COALESCED_MAX_BYTES = 4 * 1024
/** Limits a buffer of copied parts, so that the copy stays small beside the memory that is reserved for the message. */
const COALESCED_RUN_MAX_BYTES = 64 * 1024

/**
 * How long the socket stays corked to batch frames into one system call.
 * `turn`: until the next setImmediate. Suits nodes, which send many responses per event loop iteration on a few sockets.
 * `microtask`: until the running code returns. Suits clients, whose next fetch must leave before a loop over records blocks.
 */
export type CorkMode = 'turn' | 'microtask'

/**
 * How sent WebSocket frames are masked. A server never masks. A client must, but a key of zeros leaves the bytes as they are, which saves a
 * copy.
 */
export type Masking = 'none' | 'zero-key' | 'random-key'

/**
 * Writes WebSocket frames directly to the socket, bypassing ws, so that message parts need not be
 * concatenated. Over loopback that measured 12 to 36 % faster for messages of 64 KiB to 1 MiB.
 */
export class WsFrameWriter {
  readonly #socket: Socket
  readonly #isMasked: boolean
  readonly #maskingKeys: Random | null
  readonly #corkMode: CorkMode
  #isCorked = false
  #afterUncork: (() => void)[] | null = null

  constructor(socket: Socket, masking: Masking, corkMode: CorkMode) {
    this.#corkMode = corkMode
    this.#socket = socket
    this.#isMasked = masking !== 'none'
    this.#maskingKeys = masking === 'random-key' ? createNodeRandom() : null
  }

  /** The socket must be open, with no partly written frame. */
  write(parts: readonly Uint8Array[]): void {
    let length = 0
    for (let i = 0; i < parts.length; i++) length += parts[i]!.length
    this.#cork()
    // Each run of small parts is copied into one buffer, and the first run follows the frame header in it. A random key changes
    // the bytes, so it needs a copy of all parts.
    let end = this.#maskingKeys !== null ? parts.length : endOfSmallParts(parts, 0)
    this.#socket.write(this.#buildFrameStart(length, parts, end))
    for (let start = end; start < parts.length; start = end) {
      end = Math.max(start + 1, endOfSmallParts(parts, start))
      this.#socket.write(end === start + 1 ? parts[start]! : Buffer.concat(parts.slice(start, end)))
    }
  }

  /** Corks the socket so that writes share one system call, which at least doubles the rate of small pipelined messages. */
  #cork(): void {
    if (this.#isCorked) return
    this.#isCorked = true
    this.#socket.cork()
    if (this.#corkMode === 'turn') setImmediate(this.#uncork)
    else queueMicrotask(this.#uncork)
  }

  /** Calls back once the frames written so far have been offered to the kernel. */
  afterUncork(callback: () => void): void {
    if (!this.#isCorked) callback()
    else if (this.#afterUncork === null) this.#afterUncork = [callback]
    else this.#afterUncork.push(callback)
  }

  readonly #uncork = (): void => {
    const callbacks = this.#afterUncork
    this.#afterUncork = null
    this.#isCorked = false
    this.#socket.uncork()
    if (callbacks !== null) for (const callback of callbacks) callback()
  }

  /** The header of a frame with `length` bytes of payload, followed by a copy of the first `copiedCount` parts. */
  #buildFrameStart(length: number, parts: readonly Uint8Array[], copiedCount: number): Buffer {
    const lengthBytes = length < LENGTH_OF_16_BITS ? 0 : length < 65_536 ? 2 : 8
    const headerBytes = 2 + lengthBytes + (this.#isMasked ? MASK_BYTES : 0)
    let size = headerBytes
    for (let i = 0; i < copiedCount; i++) size += parts[i]!.length
    const frame = Buffer.allocUnsafe(size)
    const masked = this.#isMasked ? MASK_BIT : 0
    frame[0] = FIN_AND_BINARY_OPCODE
    if (lengthBytes === 0) {
      frame[1] = masked | length
    } else if (lengthBytes === 2) {
      frame[1] = masked | LENGTH_OF_16_BITS
      frame.writeUInt16BE(length, 2)
    } else {
      frame[1] = masked | LENGTH_OF_64_BITS
      frame.writeUInt32BE(0, 2)
      frame.writeUInt32BE(length, 6)
    }
    if (this.#isMasked) frame.writeUInt32LE(this.#maskingKeys?.u32() ?? 0, headerBytes - MASK_BYTES)
    let position = headerBytes
    for (let i = 0; i < copiedCount; i++) {
      const part = parts[i]!
      frame.set(part, position)
      position += part.length
    }
    if (this.#maskingKeys !== null) toggleMask(frame, headerBytes, size)
    return frame
  }
}

/** The index after the consecutive parts from `start` that are copied together. */
function endOfSmallParts(parts: readonly Uint8Array[], start: number): number {
  let end = start
  for (let bytes = 0; end < parts.length && parts[end]!.length <= COALESCED_MAX_BYTES; end++) {
    bytes += parts[end]!.length
    if (bytes > COALESCED_RUN_MAX_BYTES) break
  }
  return end
}

interface WholeFrameHandlers {
  /** True for a server, which accepts only masked frames; a client accepts only unmasked ones. */
  readonly isMasked: boolean
  /** Whether ws is open, and holds no part of a frame or message. */
  readonly isBetweenMessages: () => boolean
  readonly onMessage: (message: Buffer) => void
  /** Called after the messages of a read, for which the socket emits no 'data' event. */
  readonly onRead: () => void
}

/**
 * A fast path around `ws`, the WebSocket library. It delivers the messages of a socket read directly if the read consists of whole binary
 * frames, as nearly all small ones do. That skips two streams and three event emitters. Any other read goes to ws, which still handles
 * fragments, control frames and protocol errors (ADR 78).
 *
 * Wraps `push`, through which a socket passes on what it has read. If a runtime does not call it, ws gets all frames.
 */
export function readWholeFramesDirectly(socket: Readable, handlers: WholeFrameHandlers): void {
  const { isMasked, isBetweenMessages, onMessage, onRead } = handlers
  const push = socket.push.bind(socket)
  // Unmask the reads that go to ws here, because ws skips its slower unmasking for a key of zeros. That is not possible if bytes have
  // arrived with the handshake, because they may end within a frame.
  const unmasker =
    isMasked && socket.readableLength === 0 ? new FrameHeaderParser({ removesMasks: true }) : null
  socket.push = (chunk: Buffer | null): boolean => {
    if (chunk === null) return push(null)
    // A read must not overtake buffered ones, or pass a paused socket.
    const isNext = socket.readableFlowing === true && socket.readableLength === 0 && isBetweenMessages()
    if (!isNext || !hasOnlyWholeFrames(chunk, isMasked)) {
      unmasker?.read(chunk)
      return push(chunk)
    }
    for (let position = 0; position < chunk.length; ) {
      const start = position + frameHeaderBytes(chunk, position)
      position = start + framePayloadBytes(chunk, position)
      if (isMasked) toggleMask(chunk, start, position)
      onMessage(chunk.subarray(start, position))
    }
    onRead()
    return true
  }
}

function hasOnlyWholeFrames(chunk: Buffer, isMasked: boolean): boolean {
  let position = 0
  // Four bytes include a length of 16 bits.
  while (position + 4 <= chunk.length) {
    const second = chunk[position + 1]!
    if (chunk[position] !== FIN_AND_BINARY_OPCODE || (second & MASK_BIT) !== (isMasked ? MASK_BIT : 0))
      return false
    if ((second & ~MASK_BIT) > LENGTH_OF_16_BITS) return false
    position += frameHeaderBytes(chunk, position) + framePayloadBytes(chunk, position)
  }
  return position === chunk.length
}

export const HEADER_MAX_BYTES = 14
/** The opcode bit of control frames (ping, pong, close), which may appear between the frames of a message. */
const CONTROL_OPCODE_BIT = 0x08

/** Parses WebSocket frame headers (RFC 6455 section 5.2) to learn the size of a message before all of it has arrived. */
export class FrameHeaderParser {
  readonly #header = new Uint8Array(HEADER_MAX_BYTES)
  #headerBytesRead = 0
  #payloadBytes = 0
  #remainingPayloadBytes = 0
  #messageBytes = 0
  #completedMessageCount = 0
  #awaitsFragment = false
  readonly #removesMasks: boolean

  /**
   * A client XORs the payload of each frame with a masking key from its header. With `removesMasks`, `read` undoes that in place, and sets
   * the key to zeros, so that its chunks are still valid frames.
   */
  constructor({ removesMasks = false }: { readonly removesMasks?: boolean } = {}) {
    this.#removesMasks = removesMasks
  }

  get isBetweenMessages(): boolean {
    return this.#headerBytesRead === 0 && this.#remainingPayloadBytes === 0 && !this.#awaitsFragment
  }

  /** The size of the incomplete message according to its frame headers so far; 0 between messages. */
  get unfinishedBytes(): number {
    // The `ws` library rejects a larger message as soon as it reads the frame header.
    return Math.min(this.#messageBytes, MESSAGE_MAX_BYTES)
  }

  get payloadBytes(): number {
    return this.#payloadBytes
  }

  get remainingPayloadBytes(): number {
    return this.#remainingPayloadBytes
  }

  get completedMessageCount(): number {
    return this.#completedMessageCount
  }

  /** Continues with the next bytes of the stream. Each round of the loop takes either a run of payload or one byte of a header. */
  read(chunk: Uint8Array, end: number = chunk.length): void {
    let position = 0
    while (position < end) {
      if (this.#remainingPayloadBytes > 0) {
        const bytes = Math.min(this.#remainingPayloadBytes, end - position)
        if (this.#hasMaskToRemove) this.#unmask(chunk, position, position + bytes)
        this.#remainingPayloadBytes -= bytes
        position += bytes
      } else {
        this.#header[this.#headerBytesRead++] = chunk[position++]!
        if (this.#headerBytesRead < 2) continue
        const missingBytes = frameHeaderBytes(this.#header, 0) - this.#headerBytesRead
        if (this.#hasMaskToRemove && missingBytes < MASK_BYTES) chunk[position - 1] = 0
        if (missingBytes > 0) continue
        this.#headerBytesRead = 0
        this.#payloadBytes = framePayloadBytes(this.#header, 0)
        this.#remainingPayloadBytes = this.#payloadBytes
        if (!this.#isControlFrame) this.#messageBytes += this.#remainingPayloadBytes
      }
      if (this.#remainingPayloadBytes === 0) this.#frameEnded()
    }
  }

  get #hasMaskToRemove(): boolean {
    return this.#removesMasks && (this.#header[1]! & MASK_BIT) !== 0
  }

  #unmask(chunk: Uint8Array, start: number, end: number): void {
    const payloadOffset = this.#payloadBytes - this.#remainingPayloadBytes
    toggleMask(chunk, start, end, maskingKey(this.#header, frameHeaderBytes(this.#header, 0), payloadOffset))
  }

  get #isControlFrame(): boolean {
    return (this.#header[0]! & CONTROL_OPCODE_BIT) !== 0
  }

  #frameEnded(): void {
    if (this.#isControlFrame) return
    this.#awaitsFragment = (this.#header[0]! & FIN_BIT) === 0
    if (this.#awaitsFragment) return
    this.#messageBytes = 0
    this.#completedMessageCount++
  }
}

/** Needs the first two bytes of the header at `start`. */
function frameHeaderBytes(bytes: Uint8Array, start: number): number {
  const second = bytes[start + 1]!
  const length = second & ~MASK_BIT
  const lengthBytes = length === LENGTH_OF_64_BITS ? 8 : length === LENGTH_OF_16_BITS ? 2 : 0
  return 2 + lengthBytes + (second >= MASK_BIT ? MASK_BYTES : 0)
}

/** Needs the header at `start` up to its masking key. */
function framePayloadBytes(bytes: Uint8Array, start: number): number {
  const length = bytes[start + 1]! & ~MASK_BIT
  if (length < LENGTH_OF_16_BITS) return length
  const end = start + (length === LENGTH_OF_16_BITS ? 4 : 10)
  let payloadBytes = 0
  for (let i = start + 2; i < end; i++) payloadBytes = payloadBytes * 256 + bytes[i]!
  return payloadBytes
}

/** The key that ends a frame header, as it applies from byte `payloadOffset` of the payload. */
function maskingKey(header: Uint8Array, headerEnd: number, payloadOffset = 0): number {
  let key = 0
  for (let i = 0; i < MASK_BYTES; i++)
    key |= header[headerEnd - MASK_BYTES + ((payloadOffset + i) & 3)]! << (8 * i)
  return key
}

/**
 * Masks or unmasks in place (RFC 6455 section 5.3), four bytes at a time; without its native addon, ws goes byte by byte. By default, the
 * range is a payload that follows its frame header.
 */
function toggleMask(
  bytes: Uint8Array,
  start: number,
  end: number,
  key: number = maskingKey(bytes, start),
): void {
  if (key === 0) return
  const view = viewOf(bytes)
  let position = start
  for (; position + MASK_BYTES <= end; position += MASK_BYTES)
    view.setInt32(position, view.getInt32(position, true) ^ key, true)
  for (let i = 0; position + i < end; i++) bytes[position + i]! ^= key >> (8 * i)
}
