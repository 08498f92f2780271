// Zig-zag varints as in Kafka's records: seven bits per byte, lowest first, the sign in bit 0. A varint holds an int32 in at most
// 5 bytes, a varlong an int64 in at most 10. Only safe integers are written here, which take at most 8.

/** The last value read and the position after it. Reads reuse the object to avoid allocation. */
export interface VarintCursor {
  position: number
  value: number
}

export const VARINT_MAX_BYTES = 5
export const VARLONG_MAX_BYTES = 10

// The hot-path functions are kept small, with rare cases split out: beyond a bytecode budget V8 stops inlining them into
// `BatchBuilder.tryAppend`, which costs 10 ns per record (Node 20).

export function varintBytes(value: number): number {
  const zigZag = (value << 1) ^ (value >> 31)
  // Seven bits a byte: (352 - 9 * leading zeros) / 64 is ceil(bits / 7) for 1 to 32 bits.
  return (352 - 9 * Math.clz32(zigZag | 1)) >> 6
}

export function varlongBytes(value: number): number {
  return value === (value | 0) ? varintBytes(value) : over32BitVarlongSize(value)
}

function over32BitVarlongSize(value: number): number {
  // The first byte holds the sign and six bits; each further byte holds seven.
  let rest = Math.floor((value < 0 ? -value - 1 : value) / 64)
  let bytes = 1
  while (rest > 0) {
    rest = Math.floor(rest / 128)
    bytes++
  }
  return bytes
}

/** Writes an int32 and returns the position after it. */
export function writeVarint(target: Uint8Array, position: number, value: number): number {
  const zigZag = (value << 1) ^ (value >> 31)
  if (zigZag >>> 7 !== 0) return writeMultiByteVarint(target, position, zigZag)
  target[position] = zigZag
  return position + 1
}

function writeMultiByteVarint(target: Uint8Array, start: number, zigZag: number): number {
  let position = start
  let rest = zigZag
  while (rest >>> 7 !== 0) {
    target[position++] = rest | 0x80
    rest >>>= 7
  }
  target[position++] = rest
  return position
}

/** Writes a safe integer and returns the position after it. */
export function writeVarlong(target: Uint8Array, position: number, value: number): number {
  return value === (value | 0)
    ? writeVarint(target, position, value)
    : writeOver32BitVarlong(target, position, value)
}

function writeOver32BitVarlong(target: Uint8Array, start: number, value: number): number {
  let position = start
  const magnitude = value < 0 ? -value - 1 : value
  let rest = Math.floor(magnitude / 64)
  let byte = ((magnitude % 64) << 1) | (value < 0 ? 1 : 0)
  while (rest > 0) {
    target[position++] = byte | 0x80
    byte = rest % 128
    rest = Math.floor(rest / 128)
  }
  target[position++] = byte
  return position
}

/** Reads an int32 and advances the cursor. Returns false, with the cursor unchanged, if it overruns `end` or 32 bits. */
export function readVarint(bytes: Uint8Array, cursor: VarintCursor, end: number): boolean {
  let position = cursor.position
  let zigZag = 0
  for (let shift = 0; shift < 35; shift += 7) {
    if (position >= end) return false
    const byte = bytes[position++]!
    // The fifth byte may hold only bits 28 to 31.
    if (shift === 28 && byte > 0x0f) return false
    zigZag |= (byte & 0x7f) << shift
    if (byte < 0x80) {
      cursor.position = position
      cursor.value = (zigZag >>> 1) ^ -(zigZag & 1)
      return true
    }
  }
  return false
}

/** Like `readVarint`, for an int64. Returns false if the value overruns `end` or 10 bytes, or is not a safe integer. */
export function readVarlong(bytes: Uint8Array, cursor: VarintCursor, end: number): boolean {
  let position = cursor.position
  if (position >= end) return false
  let byte = bytes[position++]!
  const negative = (byte & 1) === 1
  let magnitude = (byte & 0x7f) >>> 1
  let weight = 64
  while (byte >= 0x80) {
    if (position >= end || position - cursor.position >= VARLONG_MAX_BYTES) return false
    byte = bytes[position++]!
    // A sum above 2^53 may be rounded, but stays unsafe, so the isSafeInteger check below rejects it.
    magnitude += (byte & 0x7f) * weight
    weight *= 128
  }
  const value = negative ? -magnitude - 1 : magnitude
  if (!Number.isSafeInteger(value)) return false
  cursor.position = position
  cursor.value = value
  return true
}
