// Decoding and syntax errors, for every YAML file that people write. It imports only types, so that the parser can load lazily.
import type { Document, ErrorCode, LineCounter } from 'yaml'
import { decodeText } from '../base/unicode.ts'

const NO_BREAK_SPACE = '\u00a0'
const DOCUMENT_MARKER = /^(---|\.\.\.)([ \t]+#|[ \t]*$)/

/** What decoding puts in place of invalid UTF-8. */
export const REPLACEMENT_CHARACTER = '\ufffd'
const MALFORMED_KEY_MESSAGE =
  'a name needs a colon and a blank after it, and a quote or bracket its other one'
/** Messages by the parser's error code. The parser's own messages may quote the value, which may be the secret. */
const YAML_ERROR_MESSAGES: Readonly<Partial<Record<ErrorCode, string>>> = {
  TAB_AS_INDENT: 'the line begins with a tab; use blanks',
  DUPLICATE_KEY: 'the name is there already; names must be unique',
  BAD_INDENT: 'the line begins in the wrong column, or a bracket before it is not closed',
  BLOCK_AS_IMPLICIT_KEY: 'the value needs quotes, or the next line begins in the wrong column',
  MULTILINE_IMPLICIT_KEY: MALFORMED_KEY_MESSAGE,
  MISSING_CHAR: MALFORMED_KEY_MESSAGE,
  BLOCK_IN_FLOW: 'a comma or a bracket is missing',
  BAD_DQ_ESCAPE: 'a backslash in double quotes begins an escape; use single quotes',
  RESOURCE_EXHAUSTION: 'lists or maps are nested too deeply; check that this is the right file',
  MULTIPLE_DOCS: 'a second document begins here; keep one',
}

export function decodeYaml(bytes: Uint8Array): string {
  // The YAML parser does not treat a lone carriage return as a line break.
  return withoutEmptyDocuments(decodeText(bytes).replaceAll(/\r\n?/g, '\n'))
}

/** Templates leave empty documents before and after the real one. Their markers become blank lines, which keeps line numbers. */
function withoutEmptyDocuments(text: string): string {
  const lines = text.split('\n')
  const hasContent = (line: string): boolean => !/^[ \t]*(#|$)/.test(line) && !DOCUMENT_MARKER.test(line)
  const [first, last] = [lines.findIndex(hasContent), lines.findLastIndex(hasContent)]
  return lines
    .map((line, i) => ((i < first || i > last) && DOCUMENT_MARKER.test(line) ? '' : line))
    .join('\n')
}

/** Estimates the number of YAML keys and list items without parsing. */
export function countEntries(text: string): number {
  return text.replaceAll(/^ *#.*/gm, '').match(/[-:?]\s|":|[[{,]/g)?.length ?? 0
}

/** The position and the remedy of the first syntax error, or null. Later errors are mostly consequences of the first. */
export function firstSyntaxError(parsed: {
  readonly text: string
  readonly document: Document.Parsed
  readonly lineCounter: LineCounter
}): { readonly line: number; readonly col: number; readonly problem: string } | null {
  const { text, document, lineCounter } = parsed
  // The parser only warns about an unknown tag, and then drops that part of the value.
  const error = document.errors[0] ?? document.warnings.find(({ code }) => code === 'TAG_RESOLVE_FAILED')
  if (error === undefined) return null
  const { line, col } = lineCounter.linePos(error.pos[0])
  return { line, col, problem: describeError(error.code, text.split('\n')[line - 1] ?? '', col) }
}

function describeError(code: ErrorCode, lineText: string, col: number): string {
  if (lineText.includes(NO_BREAK_SPACE)) return 'the line has a no-break space, which is no blank to YAML'
  const isAtStart = lineText.slice(0, col - 1).trim() === ''
  return (
    YAML_ERROR_MESSAGES[code] ??
    (isAtStart ? 'the line begins in the wrong column' : 'the value needs quotes')
  )
}
