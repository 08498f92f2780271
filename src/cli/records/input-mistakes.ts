// Recognizes arguments and input of `vltava produce` that would store something other than their author expects, such as a file name given
// as a record. Each of them may also be intended, so they only get a warning.
import { stat } from 'node:fs/promises'
import { UsageError } from '../terminal/terminal.ts'
import { parsePair } from '../terminal/text-options.ts'

/** Parses `name=value`, or rpk's `name:value`. A text with both is split at the `=`. */
export function parseHeader(text: string): { readonly name: string; readonly value: string } {
  if (text.includes('=')) return parsePair(text, '--header')
  if (text.indexOf(':') > 0) return parsePair(text.replace(':', '='), '--header')
  throw new UsageError(
    `--header: must be name=value, got ${JSON.stringify(text)}; a header with a null value needs --input json`,
  )
}

/** Only the first arguments are tested for being file names. A shell pattern can give thousands of files, and one warning is enough. */
const CHECKED_ARGUMENTS_MAX = 10

export async function argumentWarnings(
  records: readonly string[],
  headers: readonly string[],
): Promise<readonly string[]> {
  const warnings = headers
    .map((text) => parseHeader(text).name)
    .filter((name) => name.includes(':'))
    .map(
      (name) => `Warning: --header splits at the first "=", so the header's name is ${JSON.stringify(name)}.`,
    )
  if (records.includes('-'))
    warnings.push('Warning: "-" is sent as a record. To read standard input, give no records as arguments.')
  for (const record of records.slice(0, CHECKED_ARGUMENTS_MAX))
    if ((await stat(record).catch(() => null))?.isFile() === true)
      return [
        ...warnings,
        `Warning: the text ${JSON.stringify(record)} is sent as a record. To send the lines of that file, use --file.`,
      ]
  return warnings
}

/** The warning for input that begins as the output of `consume --json` does, or null. */
export function jsonRecordsWarning(firstChunk: Uint8Array): string | null {
  const start = Buffer.from(firstChunk.subarray(0, 512)).toString()
  return /^\{"topic":"[^"]+","partition":\d+,"offset":\d+,/.test(start)
    ? 'Warning: the input looks like the output of "consume --json", and each whole line is stored as a value. To copy the records, use --input json.'
    : null
}
