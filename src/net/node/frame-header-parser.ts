import { MESSAGE_MAX_BYTES } from '../../model/limits.ts'

const HEADER_MAX_BYTES = 14
const MASK_BYTES = 4
const IS_FINAL = 0x80
const IS_MASKED = 0x80
/** The opcode bit of control frames (ping, pong, close), which may appear between the frames of a message. */
const IS_CONTROL = 0x08

/** Parses WebSocket frame headers (RFC 6455 section 5.2) to learn the size of a message before all of it has arrived. */
export class FrameHeaderParser {
  readonly #header = new Uint8Array(HEADER_MAX_BYTES)
  #headerBytes = 0
  #payloadBytes = 0
  #remainingBytes = 0
  #messageBytes = 0
  #messageCount = 0

  /** The size of the incomplete message according to its frame headers so far; 0 between messages. */
  get unfinishedBytes(): number {
    // The `ws` library rejects a larger message as soon as it reads the frame header.
    return Math.min(this.#messageBytes, MESSAGE_MAX_BYTES)
  }

  get payloadBytes(): number {
    return this.#payloadBytes
  }

  get remainingBytes(): number {
    return this.#remainingBytes
  }

  get messages(): number {
    return this.#messageCount
  }

  read(chunk: Uint8Array, end: number = chunk.length): void {
    let position = 0
    while (position < end) {
      if (this.#remainingBytes > 0) {
        const bytes = Math.min(this.#remainingBytes, end - position)
        this.#remainingBytes -= bytes
        position += bytes
      } else {
        this.#header[this.#headerBytes++] = chunk[position++]!
        if (this.#headerBytes < 2 || this.#headerBytes < headerSize(this.#header)) continue
        this.#headerBytes = 0
        this.#payloadBytes = payloadSize(this.#header)
        this.#remainingBytes = this.#payloadBytes
        if (!this.#isControl) this.#messageBytes += this.#remainingBytes
      }
      if (this.#remainingBytes === 0) this.#frameEnded()
    }
  }

  get #isControl(): boolean {
    return (this.#header[0]! & IS_CONTROL) !== 0
  }

  #frameEnded(): void {
    if (this.#isControl || (this.#header[0]! & IS_FINAL) === 0) return
    this.#messageBytes = 0
    this.#messageCount++
  }
}

function headerSize(header: Uint8Array): number {
  const length = header[1]! & 0x7f
  const lengthBytes = length === 127 ? 8 : length === 126 ? 2 : 0
  return 2 + lengthBytes + ((header[1]! & IS_MASKED) === 0 ? 0 : MASK_BYTES)
}

function payloadSize(header: Uint8Array): number {
  const length = header[1]! & 0x7f
  if (length < 126) return length
  let bytes = 0
  for (let i = 2; i < (length === 126 ? 4 : 10); i++) bytes = bytes * 256 + header[i]!
  return bytes
}
