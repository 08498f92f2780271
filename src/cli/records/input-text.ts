// Makes text input plain UTF-8 with LF line ends. Windows tools and spreadsheets save text with a byte order mark (BOM), often in UTF-16,
// and with CRLF. A carriage return would otherwise invisibly become part of each value, and the empty value of a tombstone would not be
// empty.
import { detectBom, type TextEncoding } from '../../base/unicode.ts'
import { VltavaError } from '../../model/errors.ts'

const UTF8_BOM_BYTES = 3
const LF = 0x0a
const CR = 0x0d

interface BomTextOptions {
  /** Converts CRLF to LF in text that has a BOM. Only valid if the record delimiter is a single LF. */
  readonly convertCrlf?: boolean
  /** Called with the detected encoding before the first chunk is yielded. */
  readonly onBom?: (bom: TextEncoding) => void
  /** Called if the input ends in the middle of a character, which is dropped. */
  readonly onTruncated?: (problem: VltavaError) => void
}

/**
 * Strips the BOM and converts UTF-16 to UTF-8. Binary input and input without a BOM pass through unchanged. Throws INVALID_RECORD
 * at invalid UTF-16, after yielding the chunks before it.
 */
export async function* stripBom(
  input: AsyncIterable<Uint8Array>,
  options: BomTextOptions = {},
): AsyncGenerator<Uint8Array> {
  const chunks = mergeLeadingChunks(input)
  const { value: first, done } = await chunks.next()
  if (done === true) return
  const bom = detectBom(first)
  if (bom === null || !isText(first, bom)) {
    yield first
    yield* chunks
    return
  }
  options.onBom?.(bom)
  const bytes =
    bom === 'UTF-8'
      ? prepend(first.subarray(UTF8_BOM_BYTES), chunks)
      : utf16ToUtf8(prepend(first, chunks), bom, options.onTruncated)
  yield* options.convertCrlf ? crlfToLf(bytes) : bytes
}

/** Merges leading chunks until the first has the three bytes needed to detect a BOM. */
async function* mergeLeadingChunks(input: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  let start: Uint8Array | null = new Uint8Array(0)
  for await (const chunk of input) {
    if (start === null) {
      yield chunk
      continue
    }
    start = start.length === 0 ? chunk : Buffer.concat([start, chunk])
    if (start.length < 3) continue
    yield start
    start = null
  }
  if (start !== null && start.length > 0) yield start
}

/** Distinguishes text from binary data that happens to start with BOM bytes: text contains no NUL. */
function isText(start: Uint8Array, bom: TextEncoding): boolean {
  if (bom === 'UTF-8') return !start.includes(0)
  for (let i = 0; i + 1 < start.length; i += 2) if (start[i] === 0 && start[i + 1] === 0) return false
  return true
}

async function* prepend(first: Uint8Array, rest: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  yield first
  yield* rest
}

async function* utf16ToUtf8(
  input: AsyncIterable<Uint8Array>,
  bom: TextEncoding,
  onTruncated: BomTextOptions['onTruncated'],
): AsyncGenerator<Uint8Array> {
  const decoder = new TextDecoder(bom, { fatal: true })
  const problem = (what: string): VltavaError => new VltavaError('INVALID_RECORD', `The ${bom} text ${what}`)
  for await (const chunk of input) {
    let text: string
    try {
      text = decoder.decode(chunk, { stream: true })
    } catch {
      throw problem('has half a character. Save it again as UTF-8.')
    }
    yield Buffer.from(text)
  }
  try {
    decoder.decode()
  } catch {
    onTruncated?.(problem('ends within a character, which was left out.'))
  }
}

async function* crlfToLf(input: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  /** Whether a CR at the end of the last chunk is held back until the next chunk shows whether LF follows. */
  let hasPendingCr = false
  for await (const chunk of input) {
    if (chunk.length === 0) continue
    const bytes: Uint8Array = hasPendingCr ? Buffer.concat([Uint8Array.of(CR), chunk]) : chunk
    hasPendingCr = bytes.at(-1) === CR
    yield replaceCrlfWithLf(hasPendingCr ? bytes.subarray(0, -1) : bytes)
  }
  if (hasPendingCr) yield Uint8Array.of(CR)
}

function replaceCrlfWithLf(bytes: Uint8Array): Uint8Array {
  if (!bytes.includes(CR)) return bytes
  const result = new Uint8Array(bytes.length)
  let length = 0
  let from = 0
  for (let at = bytes.indexOf(CR); at >= 0; at = bytes.indexOf(CR, at + 1)) {
    if (bytes[at + 1] !== LF) continue
    result.set(bytes.subarray(from, at), length)
    length += at - from
    from = at + 1
  }
  result.set(bytes.subarray(from), length)
  return result.subarray(0, length + bytes.length - from)
}

/**
 * Replaces CRLF by LF if the delimiter is written with LF line ends. Any other delimiter leaves the input unchanged.
 * @throws VltavaError INVALID_RECORD before the first byte, if the lines end with CR alone
 */
export function withLfLineEnds(
  input: AsyncIterable<Uint8Array>,
  delimiter: Uint8Array,
): AsyncIterable<Uint8Array> {
  return delimiter.includes(LF) && !delimiter.includes(CR) ? crlfToLf(refusingCrLineEnds(input)) : input
}

async function* refusingCrLineEnds(input: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  let isFirst = true
  for await (const chunk of input) {
    if (isFirst && !chunk.includes(LF) && chunk.subarray(0, -1).includes(CR))
      throw new VltavaError(
        'INVALID_RECORD',
        "The lines of the input end with a carriage return (CR) alone, which does not separate records. Use --delimiter '\\r', or --input bytes to send them as one record.",
      )
    isFirst &&= chunk.length === 0
    yield chunk
  }
}

/** For CSV and JSON, where a carriage return is no data. It also replaces CR alone, if most lines of the first chunk end with that. */
export async function* withAnyLineEndsAsLf(input: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  const countOf = (chunk: Uint8Array, wanted: number): number =>
    chunk.filter((byte) => byte === wanted).length
  let hasCrLineEnds: boolean | undefined
  // On Windows, Python's csv module ends a line with CR CR LF unless it is told not to.
  for await (const chunk of crlfToLf(crlfToLf(withLfAfterLastCr(input)))) {
    if (chunk.length === 0) continue
    hasCrLineEnds ??= chunk.includes(CR) && countOf(chunk, CR) > countOf(chunk, LF)
    yield hasCrLineEnds ? chunk.map((byte) => (byte === CR ? LF : byte)) : chunk
  }
}

async function* withLfAfterLastCr(input: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  let lastByte: number | undefined
  for await (const chunk of input) {
    lastByte = chunk.at(-1) ?? lastByte
    yield chunk
  }
  if (lastByte === CR) yield Uint8Array.of(LF)
}
