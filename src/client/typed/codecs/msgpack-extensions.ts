// Refuses MessagePack data with extension types, before the library msgpackr decodes it. msgpackr turns its own extension types into
// generated code, regular expressions and shared references, and cannot be told not to. Records come from other programs, so the standard
// timestamp is the only extension that may reach it (SEC-13).

const TIMESTAMP_TYPE = 0xff

/** The size of what follows each marker from 0xca (float 32) to 0xd3 (int 64). */
const NUMBER_BYTES = [4, 8, 1, 2, 4, 8, 1, 2, 4, 8] as const

/** Walks the markers in order, which needs no stack. A value that is cut off is left for the decoder to report. */
export function rejectExtensions(bytes: Uint8Array): void {
  let position = 0
  const readLength = (sizeBytes: number): number => {
    let length = 0
    for (let i = 0; i < sizeBytes; i++) length = length * 256 + (bytes[position++] ?? 0)
    return length
  }
  const extensionBytes = (length: number): number => {
    const type = bytes[position]
    if (type === TIMESTAMP_TYPE) return 1 + length
    throw new TypeError(`the MessagePack extension type ${type} is not supported; write a codec for it`)
  }
  const payloadBytes = (marker: number): number => {
    if (marker < 0xa0 || marker >= 0xe0) return 0
    if (marker < 0xc0) return marker - 0xa0
    if (marker === 0xc1) throw new TypeError('the byte 0xc1 is not valid MessagePack')
    if (marker < 0xc4) return 0
    if (marker < 0xc7) return readLength(1 << (marker - 0xc4))
    if (marker < 0xca) return extensionBytes(readLength(1 << (marker - 0xc7)))
    if (marker < 0xd4) return NUMBER_BYTES[marker - 0xca]!
    if (marker < 0xd9) return extensionBytes(1 << (marker - 0xd4))
    if (marker < 0xdc) return readLength(1 << (marker - 0xd9))
    // The count of an array or a map, in 16 or 32 bits.
    return marker % 2 === 0 ? 2 : 4
  }
  while (position < bytes.length) {
    const skippedBytes = payloadBytes(bytes[position++]!)
    position += skippedBytes
  }
}
