// Records keep their bytes, so the CR of a Windows line end becomes part of the value, where people cannot see it.

const LF = 0x0a
const CR = 0x0d

const CRLF_WARNING =
  'The input has Windows line ends (CRLF), and each carriage return is stored as part of a record. Use --strip-cr to remove them, or --input bytes to keep them without this warning.'
const CR_WARNING =
  "The lines of the input end with a carriage return (CR) alone, which does not separate records. Use --delimiter '\\r'."

/** Whether records end at line ends that the delimiter expects to be LF. */
export function expectsLf(delimiter: Uint8Array): boolean {
  return delimiter.includes(LF) && !delimiter.includes(CR)
}

/** Passes the input on unchanged. Warns once, before the chunk with the first line end that is not a plain LF. */
export async function* withLineEndWarning(
  input: AsyncIterable<Uint8Array>,
  warn: (text: string) => void,
): AsyncGenerator<Uint8Array> {
  let hasWarned = false
  let lastByte: number | undefined
  for await (const chunk of input) {
    if (!hasWarned && chunk.length > 0) {
      const warning = warningFor(Buffer.from(chunk.buffer, chunk.byteOffset, chunk.length), lastByte)
      if (warning !== null) warn(warning)
      hasWarned = warning !== null
      lastByte = chunk.at(-1)
    }
    yield chunk
  }
}

/** @param lastByte of the chunk before; undefined for the first chunk. */
function warningFor(chunk: Buffer, lastByte: number | undefined): string | null {
  if (chunk.includes('\r\n') || (lastByte === CR && chunk[0] === LF)) return CRLF_WARNING
  const hasOnlyCr = lastByte === undefined && !chunk.includes(LF) && chunk.subarray(0, -1).includes(CR)
  return hasOnlyCr ? CR_WARNING : null
}
