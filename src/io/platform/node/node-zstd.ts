// Decompresses zstd with Node's zlib (22.15 and newer). Only clients use it: libzstd accepts some corrupt Huffman streams that the
// portable decoder rejects, so a leader that validated with it could store batches that consumers on other platforms cannot read.
import { nodeZlib } from './builtins.ts'

type NativeDecompress = (bytes: Uint8Array, options: object) => Uint8Array

/** ZSTD_d_windowLogMax: libzstd allocates the window that a frame declares, so allow 8 MiB at most. */
const ZSTD_DECOMPRESS_PARAMS = { 100: 23 } as const

/** @returns null if Node has no zstd or rejects the input; our own decoders then read it or report the error. */
export function tryNativeZstd(bytes: Uint8Array, maxBytes: number): Uint8Array | null {
  const { zstdDecompressSync } = nodeZlib() as { readonly zstdDecompressSync?: NativeDecompress }
  if (zstdDecompressSync === undefined || !isOneFrame(bytes)) return null
  try {
    return zstdDecompressSync(bytes, { maxOutputLength: maxBytes, params: ZSTD_DECOMPRESS_PARAMS })
  } catch {
    return null
  }
}

/** Bounds libzstd's work on input of tiny blocks: 8 MiB in blocks of 16 KiB, the smallest that Kafka's clients write. */
const BLOCKS_MAX = 512

/** Whether the input is exactly one whole frame (RFC 8878 section 3.1.1). Node may ignore a truncation or a second frame. */
function isOneFrame(bytes: Uint8Array): boolean {
  if (bytes[0] !== 0x28) return false
  const flags = bytes[4] ?? 0
  const isSingleSegment = (flags & 0x20) !== 0
  const contentSizeBytes = flags >> 6 === 0 ? Number(isSingleSegment) : 1 << (flags >> 6)
  const dictionaryIdBytes = (1 << (flags & 3)) >> 1
  const checksumBytes = flags & 4
  let at = 5 + Number(!isSingleSegment) + dictionaryIdBytes + contentSizeBytes
  for (let blocks = 0; blocks < BLOCKS_MAX && at + 3 <= bytes.length; blocks++) {
    const header = bytes[at]! | (bytes[at + 1]! << 8) | (bytes[at + 2]! << 16)
    const isRunLength = (header & 6) === 2
    at += 3 + (isRunLength ? 1 : header >> 3)
    if (header & 1) return at + checksumBytes === bytes.length
  }
  return false
}
