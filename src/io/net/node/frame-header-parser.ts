import { MESSAGE_MAX_BYTES } from '../../../model/limits.ts'
import { FIN_BIT, frameHeaderBytes, framePayloadBytes, MASK_BIT } from './ws-frame-header.ts'
import { MASK_BYTES, maskingKey, toggleMask } from './ws-mask.ts'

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
