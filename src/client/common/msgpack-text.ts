// Shows MessagePack as JSON in the console and the CLI. msgpackr cannot do it: it rejects the truncated value of a preview, and
// accepts invalid UTF-8, which is the best sign that bytes are something else.
import { viewOf } from '../../base/bytes.ts'

const DEPTH_MAX = 100
/** Up to this size, an array or map without readable text is not taken for MessagePack: many integers, UUIDs and hashes parse as one. */
const AMBIGUOUS_MAX_BYTES = 32
const TIMESTAMP_TYPE = 0xff

interface MsgpackText {
  /** Bytes appear as "0x…", and timestamps in ISO 8601. It ends where truncated input does. */
  readonly json: string
  /** False if other binary data often looks like this, such as a number or a short array of numbers. */
  readonly isLikely: boolean
}

/**
 * Returns null unless the bytes are exactly one MessagePack value, with no extension but timestamps. UTF-8 text never is.
 * @param wholeBytes the size of the value, if `bytes` is only its start
 */
export function msgpackText(bytes: Uint8Array, wholeBytes = bytes.length): MsgpackText | null {
  // The first byte of a MessagePack value, its marker, tells its type.
  const [marker = 0] = bytes
  const isCut = bytes.length < wholeBytes
  // No UTF-8 begins with 0x80 to 0xc1, which spares most values the cost of an exception.
  if (marker < 0x80 || (marker > 0xc1 && strictUtf8(bytes, isCut) !== null)) return null
  const printer = new JsonPrinter(bytes, wholeBytes)
  const isComplete = printer.value(0)
  if (isComplete ? printer.position !== wholeBytes : !printer.isTruncated) return null
  const { json, hasWords } = printer
  return { json, isLikely: hasWords || (!isCut && wholeBytes > AMBIGUOUS_MAX_BYTES && /^[[{]/.test(json)) }
}

/** Like `msgpackText`, where the user cannot choose the format. */
export function likelyMsgpack(bytes: Uint8Array, wholeBytes = bytes.length): string | null {
  const decoded = msgpackText(bytes, wholeBytes)
  return decoded?.isLikely ? decoded.json : null
}

function strictUtf8(bytes: Uint8Array, isCut: boolean): string | null {
  try {
    return new TextDecoder('utf-8', { fatal: true, ignoreBOM: true }).decode(bytes, { stream: isCut })
  } catch {
    return null
  }
}

function toUnsigned(bytes: Uint8Array): bigint {
  return bytes.reduce((sum, byte) => (sum << 8n) | BigInt(byte), 0n)
}

/** Each method returns false to stop: at invalid input or, with `isTruncated`, at the end of a preview. */
class JsonPrinter {
  json = ''
  position = 0
  isTruncated = false
  /** Whether there was a readable field name or a longer readable string, which are rare by chance. */
  hasWords = false
  readonly #bytes: Uint8Array
  readonly #wholeBytes: number

  constructor(bytes: Uint8Array, wholeBytes: number) {
    this.#bytes = bytes
    this.#wholeBytes = wholeBytes
  }

  /**
   * Prints one value. The markers are: 00-7f and e0-ff small integers, 80-8f maps, 90-9f arrays, a0-bf strings, c0 nil, c2-c3 booleans,
   * c4-c6 binary, c7-c9 and d4-d8 extensions, ca-d3 numbers, d9-db strings, dc-dd arrays, and de-df maps. A key must be a string or a
   * number.
   */
  value(depth: number, isKey = false): boolean {
    const marker = this.#take(1)?.[0]
    if (marker === undefined || depth > DEPTH_MAX) return false
    if (marker >= 0xa0 && marker < 0xc0) return this.#string(marker - 0xa0, depth, isKey)
    if (marker >= 0xd9 && marker < 0xdc) return this.#string(this.#length(marker - 0xd9), depth, isKey)
    if (marker < 0x80 || marker >= 0xe0 || (marker >= 0xca && marker < 0xd4))
      return this.#number(marker, isKey)
    if (isKey || marker === 0xc1) return false
    if (marker < 0xa0) return this.#collection(marker & 0x0f, marker < 0x90, depth)
    if (marker < 0xc4) return this.#print(marker === 0xc0 ? 'null' : String(marker === 0xc3))
    if (marker < 0xc7) return this.#binary(this.#length(marker - 0xc4))
    if (marker < 0xca) return this.#timestamp(this.#length(marker - 0xc7))
    if (marker < 0xd9) return this.#timestamp(1 << (marker - 0xd4))
    return this.#collection(this.#length(1 + (marker & 1)), marker >= 0xde, depth)
  }

  #collection(count: number | null, isMap: boolean, depth: number): boolean {
    if (count === null || count > this.#wholeBytes - this.position) return false
    this.#print(isMap ? '{' : '[')
    for (let i = 0; i < count; i++) {
      if (i > 0) this.#print(',')
      if (isMap && !(this.value(depth + 1, true) && this.#print(':'))) return false
      if (!this.value(depth + 1)) return false
    }
    return this.#print(isMap ? '}' : ']')
  }

  #string(length: number | null, depth: number, isKey: boolean): boolean {
    const start = this.position
    if (length === null || (depth === 0 && start + length !== this.#wholeBytes)) return false
    if (this.#take(length) === null && !this.isTruncated) return false
    const text = strictUtf8(this.#bytes.subarray(start, start + length), this.isTruncated)
    if (text === null) {
      this.isTruncated = false
      return false
    }
    this.hasWords ||= text.length >= (isKey ? 1 : 5) && !/[^\P{Cc}\n\r\t]/u.test(text)
    this.#print(JSON.stringify(text).slice(0, this.isTruncated ? -1 : undefined))
    return !this.isTruncated
  }

  #number(marker: number, isKey: boolean): boolean {
    const print = (number: number | bigint): boolean =>
      this.#print(isKey || !Number.isFinite(Number(number)) ? `"${number}"` : String(number))
    if (marker < 0x80 || marker >= 0xe0) return print(marker < 0x80 ? marker : marker - 0x100)
    const bytes = this.#take(1 << (marker & 3))
    if (bytes === null) return false
    if (marker === 0xca) return print(viewOf(bytes).getFloat32(0))
    if (marker === 0xcb) return print(viewOf(bytes).getFloat64(0))
    return print(marker < 0xd0 ? toUnsigned(bytes) : BigInt.asIntN(8 * bytes.length, toUnsigned(bytes)))
  }

  #binary(length: number | null): boolean {
    const bytes = length === null ? null : this.#take(length)
    if (bytes === null) return false
    return this.#print(`"0x${Array.from(bytes, (byte) => byte.toString(16).padStart(2, '0')).join('')}"`)
  }

  #timestamp(length: number | null): boolean {
    const bytes = length === 4 || length === 8 || length === 12 ? this.#take(1 + length) : null
    if (bytes?.[0] !== TIMESTAMP_TYPE) return false
    const bits = toUnsigned(bytes.subarray(1))
    const [seconds, nanoseconds] =
      length === 12 ? [BigInt.asIntN(64, bits), bits >> 64n] : [BigInt.asUintN(34, bits), bits >> 34n]
    const date = new Date(Number(seconds * 1_000n + nanoseconds / 1_000_000n))
    return !Number.isNaN(date.getTime()) && this.#print(JSON.stringify(date))
  }

  /** Reads a length of 2^step bytes. */
  #length(step: number): number | null {
    const bytes = this.#take(1 << step)
    return bytes && Number(toUnsigned(bytes))
  }

  /** Returns null beyond the end of the bytes. It then sets `isTruncated` if the whole value would have had them. */
  #take(length: number): Uint8Array | null {
    this.position += length
    if (this.position <= this.#bytes.length)
      return this.#bytes.subarray(this.position - length, this.position)
    this.isTruncated = this.position <= this.#wholeBytes
    return null
  }

  #print(text: string): true {
    this.json += text
    return true
  }
}
