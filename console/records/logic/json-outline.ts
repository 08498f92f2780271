// Lays out JSON text as foldable lines, and splits it into tokens for colouring. The text is never parsed into values, so big
// numbers, repeated keys and the order of keys stay as they are. Nothing recurses, so any depth works.

export interface JsonLine {
  /** Where the line begins in the JSON text; identifies the line. */
  readonly at: number
  readonly depth: number
  /** Without indentation. A folded line holds the whole object or array, as `"items": […],`. */
  readonly text: string
  /** null unless the line opens an object or array that is not empty. */
  readonly fold: 'open' | { readonly hiddenEntries: number } | null
}

export interface OutlineOptions {
  readonly isFolded: (at: number, depth: number) => boolean
  readonly maxLines: number
  /** A longer key, string or number is cut, and ends with "…". */
  readonly tokenMaxChars: number
  /** No further line begins once the lines hold this many characters. */
  readonly maxChars: number
}

export interface Outline {
  readonly lines: readonly JsonLine[]
  readonly hasMoreLines: boolean
  readonly hasCutToken: boolean
}

/** The first visible lines of valid JSON. The time is linear in the text that they cover. */
export function outlineJson(json: string, options: OutlineOptions): Outline {
  const lines: JsonLine[] = []
  let [at, depth, chars, hasCutToken] = [skipSpace(json, 0), 0, 0, false]
  const take = (): string => {
    const end = tokenEnd(json, at)
    const isCut = end - at > options.tokenMaxChars
    const token = isCut ? cutToken(json.slice(at, at + options.tokenMaxChars)) : json.slice(at, end)
    hasCutToken ||= isCut
    at = skipSpace(json, end)
    return token
  }
  while (at < json.length && lines.length < options.maxLines && chars < options.maxChars) {
    const lineAt = at
    if (isClosing(json[at])) depth--
    const lineDepth = depth
    let text = take()
    if (json[at] === ':') text += `${take()} ${take()}`
    let fold: JsonLine['fold'] = null
    if (isOpening(text.at(-1))) {
      if (isClosing(json[at])) text += take()
      else if (options.isFolded(lineAt, depth)) {
        const { closingAt, entries } = skipEntries(json, at)
        at = closingAt
        text += `…${take()}`
        fold = { hiddenEntries: entries }
      } else {
        fold = 'open'
        depth++
      }
    }
    if (json[at] === ',') text += take()
    lines.push({ at: lineAt, depth: lineDepth, text, fold })
    chars += text.length
  }
  return { lines, hasMoreLines: at < json.length, hasCutToken }
}

const isOpening = (char: string | undefined): boolean => char === '{' || char === '['
const isClosing = (char: string | undefined): boolean => char === '}' || char === ']'

/** Leaves no half of an escape or of a surrogate pair, and closes a string again. */
function cutToken(start: string): string {
  if (start[0] !== '"') return `${start}…`
  let end = start.length - Number(/[\ud800-\udbff]/.test(start.at(-1)!))
  while (start[end - 1] === '\\') end--
  return `${start.slice(0, end)}…"`
}

function skipSpace(json: string, from: number): number {
  let at = from
  while (json.charCodeAt(at) <= 32) at++
  return at
}

function tokenEnd(json: string, start: number): number {
  let at = start + 1
  if (json[start] === '"') {
    while (at < json.length && json[at] !== '"') at += json[at] === '\\' ? 2 : 1
    return at + 1
  }
  if (!'{}[]:,'.includes(json[start]!)) while (at < json.length && !'}], \t\r\n'.includes(json[at]!)) at++
  return at
}

/** Skips from the first entry of an object or array to its closing bracket. */
function skipEntries(json: string, from: number): { readonly closingAt: number; readonly entries: number } {
  let [at, depth, entries] = [from, 0, 1]
  for (; at < json.length; at = json[at] === '"' ? tokenEnd(json, at) : at + 1) {
    if (isOpening(json[at])) depth++
    else if (isClosing(json[at]) && --depth < 0) break
    else if (json[at] === ',' && depth === 0) entries++
  }
  return { closingAt: at, entries }
}

export interface JsonToken {
  readonly kind: 'key' | 'string' | 'number' | 'literal' | 'punctuation'
  readonly text: string
}

/** The groups are in the order of TOKEN_KINDS. The last token may be incomplete, and followed by "…". */
const TOKEN =
  /("[^"\\]*(?:\\.[^"\\]*)*"(?=\s*:))|("[^"\\]*(?:\\.[^"\\]*)*(?:"|$))|(-?\d+(?:\.\d+)?(?:[eE][+-]?\d+)?(?![\d-])|-(?=…$))|(true|false|null|[a-z.+-]{1,4}(?=…$))|([\s{}[\]:,…]+)/gy
const TOKEN_KINDS = ['key', 'string', 'number', 'literal', 'punctuation'] as const

/** Splits a line or the beginning of JSON into tokens; null if it holds anything else, as a log line in brackets does. */
export function tokenizeJson(text: string): readonly JsonToken[] | null {
  const tokens = Array.from(text.matchAll(TOKEN), (match) => ({
    kind: TOKEN_KINDS.find((_, i) => match[i + 1] !== undefined)!,
    text: match[0],
  }))
  return tokens.reduce((sum, token) => sum + token.text.length, 0) === text.length ? tokens : null
}
