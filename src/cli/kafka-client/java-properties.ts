// Reads and writes the format of java.util.Properties.
import { isUtf8 } from 'node:buffer'
import { getProperties } from 'properties-file'
import { escapeKey, escapeValue } from 'properties-file/escape'
import { decodeText, detectEncoding } from '../../base/unicode.ts'
import { UsageError } from '../terminal/terminal.ts'

/** Java reads these files as ISO 8859-1, but editors save UTF-8. Text in the former is hardly ever valid in the latter. */
export function decodeProperties(bytes: Buffer): string {
  return detectEncoding(bytes) === 'UTF-8' && !isUtf8(bytes) ? bytes.toString('latin1') : decodeText(bytes)
}

/** As in Java, the last of several entries with one key wins, and a `\u` without four hexadecimal digits is an error. */
export function parseProperties(text: string, option = 'the properties'): Map<string, string> {
  try {
    return new Map(Object.entries(getProperties(text)))
  } catch {
    // The library's message quotes the text, which may be a password.
    throw new UsageError(`${option}: has a \\u without four hexadecimal digits; write a backslash as \\\\`)
  }
}

/** The result is ASCII, because Kafka reads some files as ISO 8859-1 and others as UTF-8. */
export function propertyLine(key: string, value: string | number | boolean): string {
  // These characters are special only in a key, and `host\:9092` is hard to read.
  return `${escapeKey(key, true)}=${escapeValue(String(value), true).replace(/\\([=:#!])/g, '$1')}`
}
