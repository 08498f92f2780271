// The WebSocket of browsers and Bun delivers only complete messages, so a slow network looks like a dead one. Such clients
// therefore receive large messages in chunks.
import { VltavaError } from '../../../model/errors.ts'

const CHUNK_MIN_BYTES = 16 * 1024
/**
 * The most chunks of one message. Each costs the receiver an event, and 32 suffice as signs of life, since message sizes adapt to the
 * network.
 */
const CHUNKS_MAX = 32

export const CHUNKING_THRESHOLD_BYTES = 2 * CHUNK_MIN_BYTES

/** Copies nothing: each chunk is a list of views. */
export function splitIntoChunks(
  parts: readonly Uint8Array[],
  messageBytes: number,
): readonly (readonly Uint8Array[])[] {
  const chunkBytes = Math.max(CHUNK_MIN_BYTES, Math.ceil(messageBytes / CHUNKS_MAX))
  const chunks: Uint8Array[][] = []
  let freeBytes = 0
  for (const part of parts) {
    for (let position = 0; position < part.length; ) {
      if (freeBytes === 0) {
        chunks.push([])
        freeBytes = chunkBytes
      }
      const slice = part.subarray(position, position + freeBytes)
      chunks.at(-1)!.push(slice)
      position += slice.length
      freeBytes -= slice.length
    }
  }
  return chunks
}

export class ChunkedMessage {
  readonly #message: Uint8Array
  #filledBytes = 0

  constructor(messageBytes: number) {
    this.#message = new Uint8Array(messageBytes)
  }

  get filledBytes(): number {
    return this.#filledBytes
  }

  /** Returns the message once it is complete, else null. */
  add(chunk: Uint8Array): Uint8Array | null {
    const { length } = this.#message
    if (this.#filledBytes + chunk.length > length) {
      throw new VltavaError('PROTOCOL_VIOLATION', `The chunks of a message exceed its ${length} bytes.`)
    }
    this.#message.set(chunk, this.#filledBytes)
    this.#filledBytes += chunk.length
    return this.#filledBytes === length ? this.#message : null
  }
}
