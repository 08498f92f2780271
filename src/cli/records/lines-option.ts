// The value of `produce --lines`, as a run reads it and as a failed run prints it for the next: `7,19-21,5001-:7:1f3a90c2:9be04d17`
// is a list and its `RunCheck`. A long list, or one with lines in doubt, goes into a JSON file, and the value is then `@path`.
import { mkdtemp, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { UsageError } from '../terminal/terminal.ts'
import { formatRanges, merged, parseRanges, type Ranges } from './line-ranges.ts'
import type { Doubt } from './unknown-records.ts'

/** A longer list is hard to copy from a terminal. */
const PRINTED_LIST_MAX_LENGTH = 1_000
const FILE_MAX_BYTES = 64 * 1024 * 1024

/** The checksum of all records before a line. It shows whether the next run reads the same input in the same way. */
export interface InputCheck {
  readonly line: number
  readonly checksum: number
}

/** What the next run must find unchanged. */
export interface RunCheck extends InputCheck {
  /** See topic-history.ts. */
  readonly history: string
}

export interface WantedLines {
  readonly check?: RunCheck | undefined
  /** Includes the lines in doubt. */
  readonly lines: Ranges
  readonly doubt: Doubt | null
  /** The file that the lines come from. */
  readonly path?: string
}

interface LinesFile {
  /** Replaces everything else once a run has sent lines of the file. */
  readonly isUsed?: true
  readonly unsentLines: string
  readonly check?: RunCheck
  readonly unknownLines?: string
  readonly offsets?: readonly string[]
}

export async function parseLinesOption(given = '1-'): Promise<WantedLines> {
  if (!given.startsWith('@')) return fromText(given)
  const { readBoundedFile } = await import('../../server/security/input-files.ts')
  const path = given.slice(1)
  try {
    const text = String(await readBoundedFile(path, FILE_MAX_BYTES))
    return text.startsWith('{') ? { ...fromFile(JSON.parse(text)), path } : fromText(text)
  } catch (error) {
    throw error instanceof UsageError
      ? error
      : new UsageError(`--lines: ${path} cannot be used: ${(error as Error).message}`)
  }
}

function fromText(text: string): WantedLines {
  const [suffix = '', line, checksum, history = ''] =
    /:(\d{1,15}):([\da-f]{1,8}):([\da-f]{1,8})$/.exec(text) ?? []
  const lines = parseRanges(text.slice(0, text.length - suffix.length))
  const check =
    checksum === undefined
      ? undefined
      : { line: Number(line), checksum: Number.parseInt(checksum, 16), history }
  if (lines !== null && lines[0]![0] > 0) return { lines, doubt: null, check }
  throw new UsageError(
    `--lines: must be lines and ranges such as 7,19-21,5001-, got ${JSON.stringify(text.slice(0, 80))}`,
  )
}

function fromFile({ isUsed, check, unsentLines, unknownLines, offsets = [] }: LinesFile): WantedLines {
  if (isUsed)
    throw new Error(
      'a later run has already sent its lines. If that one failed too, use the value that it printed',
    )
  const parse = (text: string): Ranges => {
    const ranges = typeof text === 'string' ? parseRanges(text) : null
    if (ranges === null) throw new Error('it has no valid list of lines')
    return ranges
  }
  if (unknownLines === undefined) return { lines: parse(unsentLines), doubt: null, check }
  const doubt = { lines: parse(unknownLines), offsets: offsets.map(parse) }
  return { lines: merged([...(unsentLines === '' ? [] : parse(unsentLines)), ...doubt.lines]), doubt, check }
}

/** Keeps a second run from sending the lines of a file again. A file that cannot be written is only less safe. */
export async function markAsUsed({ path }: WantedLines): Promise<void> {
  if (path !== undefined) await writeFile(path, '{"isUsed":true}\n').catch(() => {})
}

/** Returns null if a file is needed for the lines in doubt, and cannot be written. */
export async function formatLinesOption(
  unsent: Ranges,
  doubt: Doubt | null,
  check: RunCheck,
): Promise<string | null> {
  const unsentLines = formatRanges(unsent)
  const text =
    unsent.length === 0 ? '' : `${unsentLines}:${check.line}:${check.checksum.toString(16)}:${check.history}`
  if (doubt === null && text.length <= PRINTED_LIST_MAX_LENGTH) return text
  const file: LinesFile = {
    unsentLines,
    check,
    ...(doubt && {
      unknownLines: formatRanges(doubt.lines),
      offsets: doubt.offsets.map(formatRanges),
    }),
  }
  try {
    const path = join(await mkdtemp(join(tmpdir(), 'vltava-')), 'lines.json')
    await writeFile(path, `${JSON.stringify(file)}\n`)
    return `@${path}`
  } catch {
    return doubt === null ? text : null
  }
}
