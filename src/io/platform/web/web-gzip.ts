// gzip for browsers and Bun. DecompressionStream is not used: it is asynchronous and rejects multi-member gzip.
import { Gunzip, gzipSync } from 'fflate/browser'
import { concatBytes } from '../../../base/bytes.ts'
import { type Codec, CodecError, isCodecError } from '../../../base/cpu.ts'

/** fflate has no output limit, so it gets small chunks: at gzip's maximum ratio (1,032:1), one chunk expands to 4 MiB. */
const GZIP_CHUNK_BYTES = 4096

export function createGzipCodec(): Codec {
  // Without mtime, fflate writes the current time into the header.
  return { compress: (bytes) => gzipSync(bytes, { mtime: 0 }), expand: decompressGzip }
}

function decompressGzip(bytes: Uint8Array, maxBytes: number): Uint8Array {
  const parts: Uint8Array[] = []
  let outputBytes = 0
  const stream = new Gunzip((part) => {
    outputBytes += part.length
    if (outputBytes > maxBytes) throw new CodecError('too-large')
    if (part.length > 0) parts.push(part)
  })
  try {
    for (let start = 0; start < bytes.length; start += GZIP_CHUNK_BYTES) {
      const end = start + GZIP_CHUNK_BYTES
      stream.push(bytes.subarray(start, end), end >= bytes.length)
    }
  } catch (thrown) {
    throw isCodecError(thrown) ? thrown : new CodecError('broken', (thrown as Error).message)
  }
  return concatBytes(parts)
}
