// Writes WebSocket frames directly to the socket, bypassing ws, so that message parts need not be
// concatenated. Over loopback that measured 12 to 36 % faster for messages of 64 KiB to 1 MiB.
import type { Socket } from 'node:net'
import { queueMicrotask } from '../../../base/async/microtask.ts'
import type { Random } from '../../../base/random.ts'
import { setImmediate } from '../../platform/node/node-clock.ts'
import { createNodeRandom } from '../../platform/node/node-crypto.ts'
import { FIN_AND_BINARY_OPCODE, LENGTH_OF_16_BITS, LENGTH_OF_64_BITS, MASK_BIT } from './ws-frame-header.ts'
import { MASK_BYTES, toggleMask } from './ws-mask.ts'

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
