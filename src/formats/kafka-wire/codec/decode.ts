// Decodes Kafka protocol messages. Every length is checked against the remaining bytes before anything is allocated.
import { toBase64Url, viewOf } from '../../../base/bytes.ts'
import { VltavaError } from '../../../model/errors.ts'
import { KAFKA_ELEMENTS_MAX } from '../../../model/limits.ts'
import { type Decoded, type Field, isInVersion, STRING_MAX_BYTES, UUID_BYTES } from './schema.ts'

/** As in Java, malformed UTF-8 becomes U+FFFD and a byte order mark is kept. */
const UTF8 = new TextDecoder('utf-8', { ignoreBOM: true })

/** Decodes one message. Its methods throw VltavaError INVALID_REQUEST. */
export class Decoder {
  readonly #bytes: Uint8Array
  readonly #messageNameForErrors: string
  readonly #version: number
  readonly #isFlexibleVersion: boolean
  #position: number
  /** The end of the message, or of the tagged field that is being read. */
  #end: number
  readonly #maxElements: number
  #remainingElementBudget: number
  #fieldNameForErrors = ''

  constructor(
    bytes: Uint8Array,
    start: number,
    messageNameForErrors: string,
    version: number,
    isFlexibleVersion: boolean,
    maxElements = KAFKA_ELEMENTS_MAX,
  ) {
    this.#bytes = bytes
    this.#position = start
    this.#end = bytes.length
    this.#messageNameForErrors = messageNameForErrors
    this.#version = version
    this.#isFlexibleVersion = isFlexibleVersion
    this.#maxElements = maxElements
    this.#remainingElementBudget = maxElements
  }

  get position(): number {
    return this.#position
  }

  read<F extends Field>(field: F): Decoded<F> {
    switch (field.kind) {
      case 'bool':
        return this.#readUint8() !== 0
      case 'int8':
        return (this.#readUint8() << 24) >> 24
      case 'int16':
        return this.#readInt16()
      case 'uint16':
        return this.#readInt16() & 0xffff
      case 'int32':
        return this.#readInt32()
      case 'int64':
        return this.#readInt32() * 2 ** 32 + (this.#readInt32() >>> 0)
      case 'float64':
        return viewOf(this.#readBytesWithoutCopy(8)).getFloat64(0)
      case 'uuid':
        return toBase64Url(this.#readBytesWithoutCopy(UUID_BYTES))
      case 'struct':
        // A nullable struct begins with a signed byte, which is negative for null.
        return this.#version >= field.nullableSince && this.#readUint8() >= 0x80
          ? null
          : this.#readStruct(field)
      default:
        return this.#readLengthPrefixed(field)
    }
  }

  /** Reads a struct up to, but not including, its tagged fields. */
  readUntagged<F extends Field>(struct: F): Decoded<F> {
    const value = { ...(struct.default as Record<string, unknown> | null) }
    for (const field of struct.plain) {
      this.#fieldNameForErrors = field.name
      value[field.name] = isInVersion(field, this.#version) ? this.read(field) : field.default
    }
    return value
  }

  #readLengthPrefixed(field: Field): unknown {
    const isString = field.kind === 'string'
    const length = this.#isFlexibleVersion
      ? this.#readVarint() - 1
      : isString
        ? this.#readInt16()
        : this.#readInt32()
    if (length < 0) return this.#version >= field.nullableSince ? null : this.#fail('may not be null')
    if (field.item !== null) return this.#readArray(field.item, length)
    if (!isString) return this.#readBytesWithoutCopy(length)
    if (length > STRING_MAX_BYTES) this.#fail(`has ${length} bytes; the limit is ${STRING_MAX_BYTES}`)
    return length === 0 ? '' : UTF8.decode(this.#readBytesWithoutCopy(length))
  }

  #readArray(item: Field, count: number): unknown[] {
    this.#checkElementCount(count)
    const items: unknown[] = []
    for (let i = 0; i < count; i++) items.push(this.read(item))
    return items
  }

  #readStruct(struct: Field): unknown {
    const value = this.readUntagged(struct) as Record<string, unknown>
    if (this.#isFlexibleVersion) this.#readTaggedFields(struct, value)
    return value
  }

  #readTaggedFields(struct: Field, value: Record<string, unknown>): void {
    this.#fieldNameForErrors = 'the list of tagged fields'
    const count = this.#readVarint()
    this.#checkElementCount(count)
    for (let i = 0; i < count; i++) {
      const tag = this.#readVarint()
      // Skip the field first. A known one is then read with `#end` moved to its end, so that it cannot reach into the next.
      const start = this.#advance(this.#readVarint())
      const field = struct.tagged.find((known) => known.tag === tag)
      if (field === undefined || !isInVersion(field, this.#version)) continue
      const outerEnd = this.#end
      this.#end = this.#position
      this.#position = start
      this.#fieldNameForErrors = field.name
      value[field.name] = this.read(field)
      this.#position = this.#end
      this.#end = outerEnd
    }
  }

  /** An element can take one byte on the wire but a hundred on the heap, so the element count is limited as well. */
  #checkElementCount(count: number): void {
    const remaining = this.#end - this.#position
    if (count > remaining) this.#fail(`has ${count} elements, but only ${remaining} bytes are left`)
    this.#remainingElementBudget -= count
    if (this.#remainingElementBudget < 0) {
      this.#fail(`takes the message beyond ${this.#maxElements} elements; send smaller requests`)
    }
  }

  #readUint8(): number {
    return this.#bytes[this.#advance(1)]!
  }

  #readInt16(): number {
    const at = this.#advance(2)
    return ((this.#bytes[at]! << 24) >> 16) | this.#bytes[at + 1]!
  }

  #readInt32(): number {
    const at = this.#advance(4)
    const bytes = this.#bytes
    return (bytes[at]! << 24) | (bytes[at + 1]! << 16) | (bytes[at + 2]! << 8) | bytes[at + 3]!
  }

  #readVarint(): number {
    let value = 0
    for (let i = 0, weight = 1; i < 5; i++, weight *= 0x80) {
      const byte = this.#readUint8()
      value += (byte & 0x7f) * weight
      if (byte < 0x80) return value
    }
    return this.#fail('has a varint of more than 5 bytes')
  }

  #readBytesWithoutCopy(length: number): Uint8Array {
    return this.#bytes.subarray(this.#advance(length), this.#position)
  }

  /** Skips `length` bytes and returns the position before them. */
  #advance(length: number): number {
    const start = this.#position
    if (length > this.#end - start)
      this.#fail(`needs ${length} bytes, but only ${this.#end - start} are left`)
    this.#position += length
    return start
  }

  #fail(problem: string): never {
    throw new VltavaError(
      'INVALID_REQUEST',
      `${this.#messageNameForErrors} v${this.#version} cannot be read at byte ${this.#position}: ${this.#fieldNameForErrors} ${problem}.`,
    )
  }
}
