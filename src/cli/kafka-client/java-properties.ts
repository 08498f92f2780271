// Reads and writes the format of java.util.Properties.
import { isUtf8 } from 'node:buffer'
import { decodeText, detectEncoding } from '../../base/text-encoding.ts'

const ESCAPED_CONTROLS: Readonly<Record<string, string>> = { t: '\t', n: '\n', r: '\r', f: '\f' }

/** Java reads these files as ISO 8859-1, but editors save UTF-8. Text in the former is hardly ever valid in the latter. */
export function decodeProperties(bytes: Buffer): string {
  return detectEncoding(bytes) === 'UTF-8' && !isUtf8(bytes) ? bytes.toString('latin1') : decodeText(bytes)
}

/** As in Java, the last of several entries with one key wins. */
export function parseProperties(text: string): Map<string, string> {
  const properties = new Map<string, string>()
  for (const line of logicalLines(text)) {
    const [, key, value] = /^((?:\\.|[^\\=: \t\f])*)[ \t\f]*[=:]?[ \t\f]*(.*)$/s.exec(line)!
    properties.set(unescapeText(key!), unescapeText(value!))
  }
  return properties
}

/** Drops comments and blank lines, and joins a line that ends in an unescaped backslash with the next. */
function logicalLines(text: string): string[] {
  const lines: string[] = []
  let isContinued = false
  for (const physical of text.split(/\r\n|[\r\n]/)) {
    const line = physical.replace(/^[ \t\f]+/, '')
    if (!isContinued && /^([#!]|$)/.test(line)) continue
    const start = isContinued ? lines.pop()! : ''
    isContinued = line.replaceAll('\\\\', '').endsWith('\\')
    lines.push(start + (isContinued ? line.slice(0, -1) : line))
  }
  return lines
}

function unescapeText(text: string): string {
  return text.replace(/\\(?:u([\da-fA-F]{4})|(.))/gs, (_, hex: string | undefined, character: string) =>
    hex === undefined
      ? (ESCAPED_CONTROLS[character] ?? character)
      : String.fromCharCode(Number.parseInt(hex, 16)),
  )
}

/** The result is ASCII, because Kafka reads some files as ISO 8859-1 and others as UTF-8. */
export function propertyLine(key: string, value: string | number | boolean): string {
  const escapedKey = escapeText(key).replace(/[ =:#!]/g, '\\$&')
  return `${escapedKey}=${escapeText(String(value)).replace(/^ /, '\\ ')}`
}

function escapeText(text: string): string {
  return text.replace(/[^ -[\]-~]/g, (character) => {
    if (character === '\\') return '\\\\'
    return character === '\n' ? '\\n' : `\\u${character.charCodeAt(0).toString(16).padStart(4, '0')}`
  })
}
