// `vltava verify` checks a history for lost, duplicated or reordered records. A history is a file of recorded client operations, such as
// `vltava chaos run` writes.

import { createReadStream } from 'node:fs'
import type { Command } from 'commander'
import { formatCount, plural, printable, printableLine } from '../base/display.ts'
import { splitList } from '../base/parsing.ts'
import {
  CHECK_ID_BY_NAME,
  CHECK_NAMES,
  type CheckName,
  type ClassifiedAnomaly,
} from '../core/history-checker/anomaly.ts'
import {
  type CheckedHistory,
  checkHistory,
  type HistoryStatistics,
} from '../core/history-checker/check-history.ts'
import { type HistoryFile, HistoryParser } from '../core/history-checker/history-file.ts'
import { VltavaError } from '../model/errors.ts'
import { stripBom } from './records/input-text.ts'
import type { RunAction } from './terminal/command-entry.ts'
import { examples } from './terminal/help.ts'
import { formatColumns, formatSeconds, type Paint, painter } from './terminal/output.ts'
import { EXIT, jsonForOutput, printToStderr, type Terminal, UsageError, write } from './terminal/terminal.ts'
import { parseQuantity } from './terminal/text-options.ts'

const VIOLATIONS_SHOWN_MAX = 20

interface VerifyOptions {
  readonly allow?: string
  readonly forbid?: string
  readonly allowTornTail?: boolean
  readonly wwEdges?: boolean
  readonly finalLagMs?: string
  readonly json?: boolean
}

export function addVerifyCommand(command: Command, run: RunAction): void {
  command
    .argument('<history>', 'a file of JSON lines, or - for standard input')
    .option('--allow <names>', 'findings to tolerate, comma-separated, such as duplicate,poll-skip')
    .option('--forbid <names>', 'findings to treat as errors although they are tolerated by default')
    .option('--allow-torn-tail', 'ignore a last line that was only partly written')
    .option('--ww-edges', 'include write-write dependencies in the search for cycles')
    .option(
      '--final-lag-ms <ms>',
      'how late a poll of the final phase may be, such as 5s; a plain number is in milliseconds',
    )
    .option('--json', 'print one JSON object')
    .addHelpText(
      'after',
      `\nThe exit code is 0 without errors, 1 with errors, and 2 if the history is unreadable.\n\nThe findings are ${CHECK_NAMES.join(', ')}.`,
    )
    .addHelpText('after', examples('vltava verify chaos-7.jsonl --allow duplicate'))
    .action(run(verify))
}

async function verify(path: string, options: VerifyOptions, terminal: Terminal): Promise<number> {
  const rules = {
    allowed: parseCheckNames(options.allow, '--allow'),
    forbidden: parseCheckNames(options.forbid, '--forbid'),
    wwEdges: options.wwEdges === true,
    ...(options.finalLagMs === undefined ? {} : { finalLagMaxMs: parseFinalLagMs(options.finalLagMs) }),
  }
  const file = await readHistory(path, options, terminal)
  const checked = checkHistory(file.events, rules)
  const text =
    options.json === true
      ? jsonForOutput(terminal, asJson(file, checked))
      : asText(checked, painter(terminal))
  if (file.tornLine !== null) printToStderr(terminal, `Line ${file.tornLine} was cut off and is left out.`)
  await write(terminal.stdout, text)
  return checked.valid ? EXIT.done : EXIT.failed
}

function parseCheckNames(list: string | undefined, option: string): readonly CheckName[] {
  if (list === undefined) return []
  return splitList(list).map((part) => {
    const name = CHECK_NAMES.find((other) => other === part)
    if (name !== undefined) return name
    throw new UsageError(
      `${option}: must be names of findings, separated by commas, got ${JSON.stringify(part)}; there are ${CHECK_NAMES.join(', ')}`,
    )
  })
}

function parseFinalLagMs(text: string): number {
  return parseQuantity(text, { option: '--final-lag-ms', unit: 'ms', min: 0, max: 86_400_000 })
}

async function readHistory(
  path: string,
  { allowTornTail = false }: VerifyOptions,
  terminal: Terminal,
): Promise<HistoryFile> {
  const source = path === '-' ? terminal.stdin : createReadStream(path)
  const parser = new HistoryParser({ allowTornTail })
  const decoder = new TextDecoder()
  terminal.interrupted.addEventListener('abort', () => source.destroy(), { once: true })
  try {
    // Ignore input that ends mid-character: the history parser handles a truncated last line.
    for await (const chunk of stripBom(source)) parser.push(decoder.decode(chunk, { stream: true }))
  } catch (thrown) {
    // Report unreadable input as a usage error, because exit code 1 means that the history has violations.
    if (thrown instanceof VltavaError && thrown.code === 'INVALID_RECORD')
      throw new UsageError(`${path}: ${thrown.message}`)
    if (!(thrown instanceof Error && 'syscall' in thrown)) throw thrown
    throw new UsageError(`${path}: cannot be read: ${thrown.message}`)
  }
  // Throw on interrupt, so that a partially read history is not checked as if it were complete.
  terminal.interrupted.throwIfAborted()
  parser.push(decoder.decode())
  return parser.finish()
}

function asJson(file: HistoryFile, checked: CheckedHistory): string {
  const { valid, findings, counts, statistics } = checked
  const { tornLine } = file
  return `${JSON.stringify({ valid, statistics, counts: Object.fromEntries(counts), findings, tornLine })}\n`
}

function asText({ valid, findings, counts, statistics }: CheckedHistory, paint: Paint): string {
  const parts = [formatSummary(statistics)]
  const errors = findings.filter(({ isAllowed }) => !isAllowed)
  if (errors.length > 0) parts.push(errors.slice(0, VIOLATIONS_SHOWN_MAX).map(formatViolation).join('\n'))
  const rows = [...counts].map(([name, { errors: wrong, allowed }]) => [
    CHECK_ID_BY_NAME[name],
    name,
    [
      ...(wrong > 0 ? [plural(wrong, 'error')] : []),
      ...(allowed > 0 ? [`${formatCount(allowed)} allowed`] : []),
    ].join(', '),
  ])
  if (rows.length > 0) parts.push(formatColumns(rows))
  const hidden = errors.length - VIOLATIONS_SHOWN_MAX
  if (hidden > 0) parts.push(`The first ${VIOLATIONS_SHOWN_MAX} errors are shown; --json has more of them.`)
  const verdict = valid
    ? paint('Nothing is wrong with this history.', 'passed')
    : paint('This history is not what a correct log would show.', 'failed')
  return `${printable(parts.join('\n\n'))}\n\n${verdict}\n`
}

function formatSummary(statistics: HistoryStatistics): string {
  const { operations, processes, keys, durationMs } = statistics
  const { sent, acknowledged, failed, indefinite, read, unread, open, worstLagMs } = statistics
  const lines = [
    `${plural(operations, 'operation')} of ${formatCount(processes)} ${processes === 1 ? 'process' : 'processes'} on ${plural(keys, 'key')} in ${formatSeconds(durationMs)}`,
    `sent ${formatCount(sent)}: ${formatCount(acknowledged)} acknowledged, ${formatCount(failed)} failed for sure, ${formatCount(indefinite)} unknown`,
    `read ${formatCount(read)}; ${formatCount(unread)} acknowledged and not read; readers were behind by ${formatSeconds(worstLagMs)} at most`,
  ]
  if (open > 0) lines.push(`${plural(open, 'operation')} never ended`)
  return lines.join('\n')
}

function formatViolation({ check, name, message }: ClassifiedAnomaly): string {
  return `${check} ${name}: ${printableLine(message)}`
}
