// Decodes Kafka protocol messages. Every length is checked against the remaining bytes before anything is allocated.
import { toBase64Url, viewOf } from '../../base/bytes.ts'
import { VltavaError } from '../../model/errors.ts'
import { KAFKA_ELEMENTS_MAX } from '../../model/limits.ts'
import { type Decoded, type Field, isInVersion, STRING_MAX_BYTES, UUID_BYTES } from './types.ts'

/** As in Java, malformed UTF-8 becomes U+FFFD and a byte order mark is kept. */
const UTF8 = new TextDecoder('utf-8', { ignoreBOM: true })

/** Decodes one message. Its methods throw VltavaError INVALID_REQUEST. */
export class Decoder {
  readonly #bytes: Uint8Array
  readonly #messageNameForErrors: string
  readonly #version: number
  readonly #flexible: boolean
  #position: number
  /** The end of the message, or of the tagged field that is being read. */
  #end: number
  #elementsAllowedLeft: number
  #fieldName = ''

  constructor(
    bytes: Uint8Array,
    start: number,
    messageNameForErrors: string,
    version: number,
    flexible: boolean,
    maxElements = KAFKA_ELEMENTS_MAX,
  ) {
    this.#bytes = bytes
    this.#position = start
    this.#end = bytes.length
    this.#messageNameForErrors = messageNameForErrors
    this.#version = version
    this.#flexible = flexible
    this.#elementsAllowedLeft = maxElements
  }

  get position(): number {
    return this.#position
  }

  read<F extends Field>(field: F): Decoded<F> {
    switch (field.kind) {
      case 'bool':
        return this.#uint8() !== 0
      case 'int8':
        return (this.#uint8() << 24) >> 24
      case 'int16':
        return this.#int16()
      case 'uint16':
        return this.#int16() & 0xffff
      case 'int32':
        return this.#int32()
      case 'int64':
        return this.#int32() * 2 ** 32 + (this.#int32() >>> 0)
      case 'float64':
        return viewOf(this.#view(8)).getFloat64(0)
      case 'uuid':
        return toBase64Url(this.#view(UUID_BYTES))
      case 'struct':
        return this.#version >= field.nullableSince && this.#uint8() >= 0x80 ? null : this.#struct(field)
      default:
        return this.#lengthPrefixed(field)
    }
  }

  /** Reads a struct up to, but not including, its tagged fields. */
  readUntagged<F extends Field>(struct: F): Decoded<F> {
    const value = { ...(struct.default as Record<string, unknown> | null) }
    for (const field of struct.plain) {
      this.#fieldName = field.name
      value[field.name] = isInVersion(field, this.#version) ? this.read(field) : field.default
    }
    return value
  }

  #lengthPrefixed(field: Field): unknown {
    const isString = field.kind === 'string'
    const length = this.#flexible ? this.#varint() - 1 : isString ? this.#int16() : this.#int32()
    if (length < 0) return this.#version >= field.nullableSince ? null : this.#fail('may not be null')
    if (field.item !== null) return this.#array(field.item, length)
    if (!isString) return this.#view(length)
    if (length > STRING_MAX_BYTES) this.#fail(`has ${length} bytes; the limit is ${STRING_MAX_BYTES}`)
    return length === 0 ? '' : UTF8.decode(this.#view(length))
  }

  #array(item: Field, count: number): unknown[] {
    this.#checkCount(count)
    const items: unknown[] = []
    for (let i = 0; i < count; i++) items.push(this.read(item))
    return items
  }

  #struct(struct: Field): unknown {
    const value = this.readUntagged(struct) as Record<string, unknown>
    if (this.#flexible) this.#tags(struct, value)
    return value
  }

  #tags(struct: Field, value: Record<string, unknown>): void {
    this.#fieldName = 'the list of tagged fields'
    const count = this.#varint()
    this.#checkCount(count)
    for (let i = 0; i < count; i++) {
      const tag = this.#varint()
      const start = this.#advance(this.#varint())
      const field = struct.tagged.find((known) => known.tag === tag)
      if (field === undefined || !isInVersion(field, this.#version)) continue
      const outerEnd = this.#end
      this.#end = this.#position
      this.#position = start
      this.#fieldName = field.name
      value[field.name] = this.read(field)
      this.#position = this.#end
      this.#end = outerEnd
    }
  }

  /** An element can take one byte on the wire but a hundred on the heap, so the element count is limited as well. */
  #checkCount(count: number): void {
    const remaining = this.#end - this.#position
    if (count > remaining) this.#fail(`has ${count} elements, but only ${remaining} bytes are left`)
    this.#elementsAllowedLeft -= count
    if (this.#elementsAllowedLeft < 0) {
      this.#fail(`takes the message beyond ${KAFKA_ELEMENTS_MAX} elements; send smaller requests`)
    }
  }

  #uint8(): number {
    return this.#bytes[this.#advance(1)]!
  }

  #int16(): number {
    const at = this.#advance(2)
    return ((this.#bytes[at]! << 24) >> 16) | this.#bytes[at + 1]!
  }

  #int32(): number {
    const at = this.#advance(4)
    const bytes = this.#bytes
    return (bytes[at]! << 24) | (bytes[at + 1]! << 16) | (bytes[at + 2]! << 8) | bytes[at + 3]!
  }

  #varint(): number {
    let value = 0
    for (let i = 0, weight = 1; i < 5; i++, weight *= 0x80) {
      const byte = this.#uint8()
      value += (byte & 0x7f) * weight
      if (byte < 0x80) return value
    }
    return this.#fail('has a varint of more than 5 bytes')
  }

  #view(length: number): Uint8Array {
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
      `${this.#messageNameForErrors} v${this.#version} cannot be read at byte ${this.#position}: ${this.#fieldName} ${problem}.`,
    )
  }
}
