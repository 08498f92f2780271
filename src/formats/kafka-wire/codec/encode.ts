// Encodes a message of Kafka's protocol by walking its schema, a tree of `Field`s. Flexible versions (KIP-482) have varint lengths and
// tagged fields. The encoder returns a list of buffers, so that record batches reach the socket without a copy.
import { concatBytes, fromBase64Url, totalBytes, viewOf } from '../../../base/bytes.ts'
import { type Encodable, type Field, isInVersion, STRING_MAX_BYTES } from './schema.ts'

const UTF8 = new TextEncoder()
/** Fits a Produce or Fetch response for a dozen partitions, which then needs only one allocation. */
const INITIAL_BUFFER_BYTES = 512
/** V8 allocates typed arrays up to this size on its own heap, which is much faster. */
export const ON_HEAP_BUFFER_MAX_BYTES = 64

type StructValue = Readonly<Record<string, unknown>>

export class Encoder {
  #bytes: Uint8Array
  #position = 0
  /** Record batches, each with the position in `#bytes` at which it is spliced in. */
  readonly #zeroCopyBatches: { readonly position: number; readonly batches: Uint8Array }[] = []
  #version = 0
  #isFlexibleVersion = false

  constructor(initialBytes = INITIAL_BUFFER_BYTES) {
    this.#bytes = new Uint8Array(initialBytes)
  }

  /** Takes the version per call, because a header and its body are versioned separately. */
  write<F extends Field>(field: F, value: Encodable<F>, version: number, isFlexibleVersion: boolean): this {
    this.#version = version
    this.#isFlexibleVersion = isFlexibleVersion
    this.#writeValue(field, value)
    return this
  }

  /** The encoded message, as non-empty buffers. */
  finish(): Uint8Array[] {
    const parts: Uint8Array[] = []
    let start = 0
    for (const { position, batches } of this.#zeroCopyBatches) {
      if (position > start) parts.push(this.#bytes.subarray(start, position))
      parts.push(batches)
      start = position
    }
    if (this.#position > start) parts.push(this.#bytes.subarray(start, this.#position))
    return parts
  }

  toBytes(): Uint8Array {
    return this.#zeroCopyBatches.length === 0
      ? this.#bytes.slice(0, this.#position)
      : concatBytes(this.finish())
  }

  #writeValue(field: Field, value: unknown): void {
    if (value === null) {
      this.#writeNull(field)
      return
    }
    switch (field.kind) {
      case 'bool':
      case 'int8':
        this.#writeInteger(Number(value), 1)
        break
      case 'int16':
      case 'uint16':
        this.#writeInteger(value as number, 2)
        break
      case 'int32':
        this.#writeInteger(value as number, 4)
        break
      case 'int64':
        this.#writeInt64(value as number)
        break
      case 'float64':
        this.#writeFloat64(value as number)
        break
      case 'uuid':
        this.#writeRawBytes(fromBase64Url(value as string))
        break
      case 'string':
        this.#writeString(field, value as string)
        break
      case 'bytes':
        this.#writeLength(field, (value as Uint8Array).length)
        this.#writeRawBytes(value as Uint8Array)
        break
      case 'records':
        this.#writeRecords(field, Array.isArray(value) ? value : [value as Uint8Array])
        break
      case 'array':
        this.#writeLength(field, (value as unknown[]).length)
        for (const item of value as unknown[]) this.#writeValue(field.item!, item)
        break
      case 'struct':
        this.#writeStruct(field, value as StructValue)
    }
  }

  /** Except for a struct, writes an empty value if this version does not allow null, so that handlers need not check the version. */
  #writeNull(field: Field): void {
    if (field.kind === 'struct') this.#writeInteger(-1, 1)
    else this.#writeLength(field, this.#version >= field.nullableSince ? -1 : 0)
  }

  #writeStruct(struct: Field, value: StructValue): void {
    // A nullable struct begins with the byte 1, or -1 for null.
    if (this.#version >= struct.nullableSince) this.#writeInteger(1, 1)
    for (const field of struct.plain) {
      if (!isInVersion(field, this.#version)) continue
      const given = value[field.name]
      this.#writeValue(field, given === undefined ? field.default : given)
    }
    if (!this.#isFlexibleVersion) return
    // Structs have fewer than 128 tagged fields, so the varint count is one byte.
    const countAt = this.#position
    this.#writeInteger(0, 1)
    for (const field of struct.tagged) {
      if (!isInVersion(field, this.#version) || isDefault(field, value[field.name])) continue
      const bytes = new Encoder(ON_HEAP_BUFFER_MAX_BYTES)
        .write(field, value[field.name], this.#version, true)
        .toBytes()
      this.#bytes[countAt]!++
      this.#writeVarint(field.tag!)
      this.#writeVarint(bytes.length)
      this.#writeRawBytes(bytes)
    }
  }

  #writeString(field: Field, text: string): void {
    if (text.length <= STRING_MAX_BYTES && isAscii(text)) {
      this.#writeLength(field, text.length)
      const at = this.#reserve(text.length)
      for (let i = 0; i < text.length; i++) this.#bytes[at + i] = text.charCodeAt(i)
      return
    }
    // An error message that quotes the request can exceed Kafka's string limit. Truncate it at a character boundary.
    const bytes = new Uint8Array(Math.min(3 * text.length, STRING_MAX_BYTES))
    const { written } = UTF8.encodeInto(text, bytes)
    this.#writeLength(field, written)
    this.#writeRawBytes(bytes.subarray(0, written))
  }

  #writeRecords(field: Field, parts: readonly Uint8Array[]): void {
    this.#writeLength(field, totalBytes(parts))
    for (const batches of parts) {
      if (batches.length > 0) this.#zeroCopyBatches.push({ position: this.#position, batches })
    }
  }

  #writeLength(field: Field, length: number): void {
    if (this.#isFlexibleVersion) this.#writeVarint(length + 1)
    else this.#writeInteger(length, field.kind === 'string' ? 2 : 4)
  }

  #writeFloat64(value: number): void {
    const at = this.#reserve(8)
    viewOf(this.#bytes).setFloat64(at, value)
  }

  #writeInt64(value: number): void {
    // A JavaScript number rounds the largest int64 up to 2^63, which would be written as a negative number.
    const isLargest = value >= 2 ** 63
    this.#writeInteger(isLargest ? 0x7fffffff : Math.floor(value / 2 ** 32), 4)
    this.#writeInteger(isLargest ? -1 : value, 4)
  }

  #writeInteger(value: number, widthBytes: number): void {
    let at = this.#reserve(widthBytes)
    for (let shift = 8 * (widthBytes - 1); shift >= 0; shift -= 8) this.#bytes[at++] = value >> shift
  }

  #writeVarint(value: number): void {
    let rest = value
    for (; rest >= 0x80; rest >>>= 7) this.#writeInteger(rest | 0x80, 1)
    this.#writeInteger(rest, 1)
  }

  #writeRawBytes(bytes: Uint8Array): void {
    const at = this.#reserve(bytes.length)
    this.#bytes.set(bytes, at)
  }

  /** Returns the start of the reserved range. May reallocate `#bytes`. */
  #reserve(length: number): number {
    const start = this.#position
    this.#position += length
    if (this.#position > this.#bytes.length) {
      const larger = new Uint8Array(Math.max(this.#position, 4 * this.#bytes.length))
      larger.set(this.#bytes)
      this.#bytes = larger
    }
    return start
  }
}

function isAscii(text: string): boolean {
  for (let i = 0; i < text.length; i++) if (text.charCodeAt(i) >= 0x80) return false
  return true
}

function isDefault(field: Field, value: unknown): boolean {
  if (value === undefined || value === field.default) return true
  if (value === null || field.default === null) return false
  if (field.kind === 'array') return (value as unknown[]).length === 0
  if (field.kind !== 'struct') return false
  return [...field.plain, ...field.tagged].every((member) =>
    isDefault(member, (value as StructValue)[member.name]),
  )
}
