// Parses JSON that users give. `JSON.parse` needs up to a hundred bytes of heap for each value, and what walks its result by recursion, such
// as `JSON.stringify`, overflows the stack at a few thousand levels. So the text is measured first.
import { JSON_VALUES_MAX, VALUE_DEPTH_MAX } from './limits.ts'

export const TOO_DEEP: string = `is nested more than ${VALUE_DEPTH_MAX} levels deep, which is the limit; flatten it, or encode the deep part as text`

const QUOTE = 0x22
const COMMA = 0x2c
const OPEN_BRACKET = 0x5b
const BACKSLASH = 0x5c
const CLOSE_BRACKET = 0x5d
const OPEN_BRACE = 0x7b
const CLOSE_BRACE = 0x7d

const STRICT_UTF8 = /* @__PURE__ */ new TextDecoder('utf-8', { fatal: true, ignoreBOM: true })

/** @param refuse makes the error to throw from the predicate of a sentence, such as "is not JSON: ..." */
export function parseBoundedJson(given: string | Uint8Array, refuse: (problem: string) => Error): unknown {
  let problem: string | null
  try {
    const text = typeof given === 'string' ? given : STRICT_UTF8.decode(given)
    problem = exceededLimit(text)
    if (problem === null) return JSON.parse(text)
  } catch (cause) {
    problem = `is not JSON${typeof given === 'string' ? '' : ' in UTF-8'}: ${(cause as Error).message}`
  }
  throw refuse(problem)
}

/** The text need not be valid JSON. */
function exceededLimit(text: string): string | null {
  if (text.length <= VALUE_DEPTH_MAX) return null
  // Most long texts have few brackets, and a native search finds that out many times faster than the loop below.
  if (text.length <= JSON_VALUES_MAX && occurrences(text, '[') + occurrences(text, '{') <= VALUE_DEPTH_MAX)
    return null
  let depth = 0
  let commas = 0
  let containers = 0
  for (let at = 0; at < text.length; at++) {
    const code = text.charCodeAt(at)
    if (code === QUOTE) at = endOfString(text, at)
    else if (code === CLOSE_BRACKET || code === CLOSE_BRACE) depth--
    else if (code === COMMA) commas++
    else if (code === OPEN_BRACKET || code === OPEN_BRACE) {
      containers++
      if (++depth > VALUE_DEPTH_MAX) return TOO_DEEP
    }
    if (commas + containers > JSON_VALUES_MAX)
      return `has more than ${JSON_VALUES_MAX} values, which is the limit; split it`
  }
  return null
}

/** Counts only until the limit of the depth is exceeded. */
function occurrences(text: string, character: string): number {
  let count = 0
  for (
    let at = text.indexOf(character);
    at >= 0 && count <= VALUE_DEPTH_MAX;
    at = text.indexOf(character, at + 1)
  )
    count++
  return count
}

function endOfString(text: string, start: number): number {
  let at = start + 1
  while (at < text.length && text.charCodeAt(at) !== QUOTE) at += text.charCodeAt(at) === BACKSLASH ? 2 : 1
  return at
}
