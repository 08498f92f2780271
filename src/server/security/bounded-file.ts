// Reads a file that a user names, up to a limit. The size on disk says nothing about a pipe, as in `--config <(...)`, or about a
// device such as /dev/zero, so the bytes are counted as they come.
import { closeSync, createReadStream, openSync, readSync } from 'node:fs'

const CHUNK_BYTES = 64 * 1024

/** @throws Error whose message can follow "cannot be read: ". */
export async function readBoundedFile(path: string | URL, maxBytes: number): Promise<Buffer> {
  const chunks: Buffer[] = []
  // `end` is inclusive, so one byte too many is read.
  for await (const chunk of createReadStream(path, { end: maxBytes })) chunks.push(chunk as Buffer)
  return withinLimit(Buffer.concat(chunks), maxBytes)
}

/** @throws Error as `readBoundedFile` does. */
export function readBoundedFileSync(path: string | URL, maxBytes: number): Buffer {
  const descriptor = openSync(path, 'r')
  try {
    const chunks: Buffer[] = []
    const buffer = Buffer.alloc(CHUNK_BYTES)
    for (let total = 0; total <= maxBytes; ) {
      const length = readSync(descriptor, buffer)
      if (length === 0) break
      chunks.push(Buffer.from(buffer.subarray(0, length)))
      total += length
    }
    return withinLimit(Buffer.concat(chunks), maxBytes)
  } finally {
    closeSync(descriptor)
  }
}

function withinLimit(bytes: Buffer, maxBytes: number): Buffer {
  if (bytes.length <= maxBytes) return bytes
  throw new Error(`it is larger than the limit of ${maxBytes} bytes; check that this is the right file`)
}
