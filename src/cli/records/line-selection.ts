// Keeps track of which lines a run of `vltava produce` is to send, and which of them it has not stored, so that the next run can go on
// without doubles. The elements of a JSON array count as one line each, because they may share a line, or gain one when they are corrected.
// A line is "in doubt" if its record was sent and the outcome is unknown. The next run looks for such records in the topic
// (unknown-records.ts).
//
// `Ranges` are lists of `[first, last]` pairs, both inclusive. `last` is Infinity for a range that goes on to the end of the input.

import { mkdtemp, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { crc32 } from 'node:zlib'
import type { TopicDescription } from '../../client/admin/describe-topic.ts'
import { Client } from '../../client/client.ts'
import { knownRecoveryCount } from '../../client/cluster/client-context.ts'
import { toVltavaError } from '../../model/errors.ts'
import { UsageError } from '../terminal/terminal.ts'
import {
  formatRanges,
  includes,
  merged,
  parseRanges,
  type Ranges,
  rangesAfter,
  without,
} from './line-ranges.ts'
import type { InputRecord } from './record-reader.ts'
import type { Doubt, UnknownRecords } from './unknown-records.ts'

/** A longer list is hard to copy from a terminal. */
const PRINTED_LIST_MAX_LENGTH = 1_000
const FILE_MAX_BYTES = 64 * 1024 * 1024
const DESCRIBE_TIMEOUT_MS = 2_000

export const HISTORY_ADVICE =
  'Load the input into a new topic, or compare the topic with it and give --lines the numbers of the missing lines'

export interface WantedLines {
  /** Absent unless an earlier run has printed the list. */
  readonly check?: RunCheck | undefined
  /** Includes the lines in doubt. */
  readonly lines: Ranges
  /** The lines in doubt, and for each partition the offsets at which their records can be; null if there are none. */
  readonly doubt: Doubt | null
  /** The file that the lines come from. */
  readonly path?: string
}

/** The checksum of all records before a line. It shows whether the next run reads the same input in the same way. */
export interface InputCheck {
  readonly line: number
  readonly checksum: number
}

/** What the next run must find unchanged. */
interface RunCheck extends InputCheck {
  /** See `historyOf`. */
  readonly history: string
}

export interface RemainingLines {
  /** The value of --lines that continues the run; empty if no line is left to send. */
  readonly lines: string
  /** The lines that may be stored, and that `lines` leaves out because the next run cannot look them up; empty if there are none. */
  readonly unknownLines: string
}

export class LineSelection {
  readonly #wanted: WantedLines
  readonly #history: string
  #rangeIndex = 0
  #lastLine = 0
  #checksum: number
  #firstFailed: InputCheck | null = null
  /** The indexes of the ranges in which a record has begun. */
  readonly #matched = new Set<number>()
  /** The failed lines that are certainly not stored. `#unknown` has those in doubt. */
  readonly #unsent: [number, number][] = []
  readonly #unknown: [number, number][] = []

  /**
   * @param recordOptions the options that shape a record beyond its key and value, as text
   * @param history the history of the topic when the run begins
   * @throws UsageError if the lines that the earlier run has stored may be gone
   */
  constructor(wanted: WantedLines, recordOptions: string, history: string) {
    this.#wanted = wanted
    this.#checksum = crc32(recordOptions)
    this.#history = history
    if (wanted.check !== undefined && wanted.check.history !== history)
      throw new UsageError(
        `--lines: the earlier run was on another topic, or its records may be gone because the topic was created again or the cluster was recovered. ${HISTORY_ADVICE}`,
      )
  }

  /**
   * Call it for each record of the input, in order. Returns the line that stands for the record; null if it is not to be sent.
   * @throws UsageError if the records before the wanted lines are not those that the earlier run has read
   */
  take({ line, element, record }: InputRecord): InputCheck | null {
    const { lines } = this.#wanted
    // `element` is set for an element of a JSON array, which gets the next number instead of that of its line.
    const taken = {
      line: Math.max(element === undefined ? line : 0, this.#lastLine + 1),
      checksum: this.#checksum,
    }
    this.#verify(taken.line)
    this.#lastLine = taken.line
    if (record?.key?.length) this.#checksum = crc32(record.key, this.#checksum)
    if (record?.value?.length) this.#checksum = crc32(record.value, this.#checksum)
    if (record?.timestampMs !== undefined) this.#checksum = (this.#checksum + record.timestampMs) >>> 0
    // Skip the wanted ranges that end before this line. The line is wanted if the next range has begun.
    while ((lines[this.#rangeIndex]?.[1] ?? taken.line) < taken.line) this.#rangeIndex++
    if ((lines[this.#rangeIndex]?.[0] ?? Infinity) > taken.line) return null
    this.#matched.add(this.#rangeIndex)
    return taken
  }

  /** Compares the checksum with the earlier run's, once: when the input reaches the line of that check. */
  #verify(nextLine: number): void {
    const { check } = this.#wanted
    if (check === undefined) return
    const isPastCheck = this.#lastLine >= check.line
    const isBeforeCheck = nextLine < check.line
    if (isPastCheck || isBeforeCheck || this.#checksum === check.checksum) return
    throw new UsageError(
      `--lines: the options, or the records before line ${check.line}, differ from those of the earlier run. Give the same input, in the same order and with the same options`,
    )
  }

  /** Whether lines at the start of the input are left out. */
  get isContinuation(): boolean {
    return this.#wanted.lines[0]![0] > 1 || this.#wanted.check !== undefined
  }

  /** Whether no later record is to be sent. */
  get isDone(): boolean {
    return this.#lastLine >= this.#wanted.lines.at(-1)![1]
  }

  /** @param isDefinite whether the record is certainly not stored */
  fail(taken: InputCheck, isDefinite: boolean): void {
    // A line that is wrong only in this input, as at the end of a cut one, may be stored by the earlier run.
    const isUnsent = isDefinite && !includes(this.#wanted.doubt?.lines ?? [], taken.line)
    ;(isUnsent ? this.#unsent : this.#unknown).push([taken.line, taken.line])
    if (taken.line < (this.#firstFailed?.line ?? Infinity)) this.#firstFailed = taken
  }

  /** Call it at the end of the input. The rest of an input may be empty, but a line that a run has printed has a record. */
  requireAllFound(): void {
    this.#verify(Infinity)
    const { lines } = this.#wanted
    const unmatched = lines.filter(
      ([first, last], i) => !this.#matched.has(i) && (Number.isFinite(last) || first > this.#lastLine + 1),
    )
    // A range that a run has printed also ends at a record.
    const printed = this.#wanted.check === undefined ? [] : [...lines, ...(this.#wanted.doubt?.lines ?? [])]
    const cutOff = rangesAfter(merged(printed.filter(([, last]) => Number.isFinite(last))), this.#lastLine)
    const missing = merged([...unmatched, ...cutOff])
    if (missing.length > 0)
      throw new UsageError(
        `--lines: no record begins at ${formatRanges(missing.slice(0, 10))}. If the input was cut short, give all of it. If lines of the input were added or removed, the numbers no longer fit; check what this run has stored`,
      )
  }

  /**
   * Call it once the run may have stored a record. It keeps a second run from sending the lines of a file again. A file that cannot be
   * written is only less safe.
   */
  async markAsUsed(): Promise<void> {
    const { path } = this.#wanted
    if (path !== undefined) await writeFile(path, '{"isUsed":true}\n').catch(() => {})
  }

  /**
   * What the next run must do: send the failed and the unread lines, and look up those in doubt. If it cannot look them up, they are
   * returned as `unknownLines`, for the user to check.
   * @param unknownRecords null if the next run cannot look up records
   */
  async remaining(isAllRead: boolean, unknownRecords: UnknownRecords | null): Promise<RemainingLines> {
    // If the last record has failed, the input may have been cut within it.
    const hasRest =
      !isAllRead || [...this.#unsent, ...this.#unknown].some(([line]) => line === this.#lastLine)
    const unread = (ranges: Ranges = []): Ranges => (hasRest ? rangesAfter(ranges, this.#lastLine) : [])
    const unknown = merged([...this.#unknown, ...unread(this.#wanted.doubt?.lines)])
    const unsent = without(merged([...this.#unsent, ...unread(this.#wanted.lines)]), unknown)
    const check = {
      ...(this.#firstFailed ?? { line: this.#lastLine + 1, checksum: this.#checksum }),
      history: this.#history,
    }
    const doubt = unknown.length > 0 ? unknownRecords?.doubtAbout(unknown) : null
    const withDoubt = doubt ? await formatLinesOption(unsent, doubt, check) : null
    if (withDoubt !== null) return { lines: withDoubt, unknownLines: '' }
    return { lines: (await formatLinesOption(unsent, null, check))!, unknownLines: formatRanges(unknown) }
  }
}

export function adviceOn({ lines, unknownLines }: RemainingLines): readonly string[] {
  return [
    unknownLines &&
      `These lines may or may not be stored, so look for them, and send the missing ones first with --lines: ${unknownLines}`,
    lines && 'Do not add or remove lines when you correct the input, or the numbers select other records.',
    lines && `To send what is left without doubles, repeat the command with --lines ${lines}`,
  ].filter((advice) => advice !== '')
}

interface LinesFile {
  /** Replaces everything else once a run has sent lines of the file. */
  readonly isUsed?: true
  readonly unsentLines: string
  readonly check?: RunCheck
  readonly unknownLines?: string
  readonly offsets?: readonly string[]
}

/**
 * Reads the value of --lines, which a failed run prints for the next: `7,19-21,5001-:7:1f3a90c2:9be04d17` is a list and its `RunCheck`. A
 * long list, or one with lines in doubt, goes into a JSON file, and the value is then `@path`.
 */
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

/** Returns null if a file is needed for the lines in doubt, and cannot be written. */
async function formatLinesOption(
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

/**
 * Stored records are gone if their topic is deleted and created again, and may be gone after a forced recovery of the cluster. A topic's
 * "history" is a short text that changes with either.
 */
export function historyOf(client: Client, { id }: TopicDescription): string {
  return crc32(`${id} ${knownRecoveryCount(Client.contextOf(client))}`).toString(16)
}

/** Asks the cluster, because a run that has waited for its input has not heard from it. If it does not answer, what is known counts. */
export async function hasNewHistory(
  client: Client,
  topic: TopicDescription,
  history: string,
): Promise<boolean> {
  try {
    const now = await client.admin.describeTopic(topic.name, { timeoutMs: DESCRIBE_TIMEOUT_MS })
    return historyOf(client, now) !== history
  } catch (thrown) {
    return toVltavaError(thrown).code === 'UNKNOWN_TOPIC_OR_PARTITION' || historyOf(client, topic) !== history
  }
}
