// Warns about CR and CRLF line endings, since input bytes are preserved and a CR would invisibly become part of each value.

const LF = 0x0a
const CR = 0x0d

const CRLF_WARNING =
  'The input has Windows line ends (CRLF), and each carriage return is stored as part of a record. Use --strip-cr to remove them, or --input bytes to keep them without this warning.'
const CR_WARNING =
  "The lines of the input end with a carriage return (CR) alone, which does not separate records. Use --delimiter '\\r'."

export function isLfDelimiter(delimiter: Uint8Array): boolean {
  return delimiter.includes(LF) && !delimiter.includes(CR)
}

/** Warns only once, and passes the input through unchanged. */
export async function* withLineEndWarning(
  input: AsyncIterable<Uint8Array>,
  warn: (text: string) => void,
): AsyncGenerator<Uint8Array> {
  let hasWarned = false
  let lastByte: number | undefined
  for await (const chunk of input) {
    if (!hasWarned && chunk.length > 0) {
      const warning = lineEndWarningFor(Buffer.from(chunk.buffer, chunk.byteOffset, chunk.length), lastByte)
      if (warning !== null) warn(warning)
      hasWarned = warning !== null
      lastByte = chunk.at(-1)
    }
    yield chunk
  }
}

/** `lastByte` is the last byte of the previous chunk; undefined for the first chunk. */
function lineEndWarningFor(chunk: Buffer, lastByte: number | undefined): string | null {
  if (chunk.includes('\r\n') || (lastByte === CR && chunk[0] === LF)) return CRLF_WARNING
  const hasOnlyCr = lastByte === undefined && !chunk.includes(LF) && chunk.subarray(0, -1).includes(CR)
  return hasOnlyCr ? CR_WARNING : null
}
