// `vltava log dump | verify` inspect a node's files without changing them, so they are safe while the node is running. The storage layer
// decodes and checks the files, and the commands print what it finds.

import { resolve } from 'node:path'
import type { Command } from 'commander'
import { formatByteSize, plural, printable } from '../base/display.ts'
import { silentLog } from '../base/log.ts'
import { fileErrorCodeOf } from '../io/storage/files/file-system.ts'
import {
  type VerifyProgress,
  type VerifyReport,
  verifyDirectory,
} from '../io/storage/inspect/directory-verifier.ts'
import { type DumpItem, dump } from '../io/storage/inspect/file-dump.ts'
import type { Severity, VerificationIssue } from '../io/storage/inspect/verification-issues.ts'
import { containsCredentials } from '../server/metadata-batch.ts'
import { createNodeEnvironment } from '../server/node-environment.ts'
import { dumpItemAsJson, dumpItemAsText } from './log-dump-text.ts'
import type { RunAction } from './terminal/command-entry.ts'
import { examples } from './terminal/help.ts'
import { type Paint, painter } from './terminal/output.ts'
import { ProgressLine } from './terminal/progress.ts'
import { EXIT, jsonForOutput, printToStderr, type Terminal, UsageError, write } from './terminal/terminal.ts'
import { parseInteger, parseOptionalInteger } from './terminal/text-options.ts'

export function addLogCommands(log: Command, run: RunAction): void {
  log
    .command('dump')
    .argument(
      '<path>',
      'a data directory, the directory of a partition, or a file in them (.log, .index, .timeindex, .txnindex, meta.json, recovery-points, leader-epochs and so on)',
    )
    .description('print the contents of a segment, an index, a state file or a directory')
    .option('--records', 'print each record of the batches as well')
    .option('--from <offset>', 'start at this offset', '0')
    .option('--limit <count>', 'stop after this many lines')
    .option('--json', 'print one JSON object per line')
    .addHelpText(
      'after',
      '\nThe type of a file is recognized by its name. The node may be running, in which case its active segments\n' +
        'may end in a write that is still in progress.\n\n' +
        'The exit code is 0 if everything was readable, 1 if something is damaged, and 2 for a usage error.',
    )
    .addHelpText('after', examples('vltava log dump /srv/vltava'))
    .action(run(dumpLog))
  log
    .command('verify')
    .argument(
      '<path>',
      'the log.dir of a node, or the directory of one partition in it (topics/<topic id>/<partition>)',
    )
    .description('check every batch, index and state file of a data directory or a partition')
    .option('--json', 'print one JSON object')
    .addHelpText(
      'after',
      '\nNothing is changed, and the node may be running. Warnings and notes do not count as damage, because the\n' +
        'node rebuilds what they refer to.\n\n' +
        'The exit code is 0 without damage, 1 with damage, and 2 for a usage error.',
    )
    .addHelpText('after', examples('vltava log verify /srv/vltava'))
    .action(run(verifyLogs))
}

interface LogDumpOptions {
  readonly records?: boolean
  readonly from: string
  readonly limit?: string
  readonly json?: boolean
}

/** Output is buffered up to this size, because one write per record would dominate the run time. */
const CHUNK_CHARACTERS = 64 * 1024

async function dumpLog(path: string, options: LogDumpOptions, terminal: Terminal): Promise<number> {
  const range = { min: 0, max: Number.MAX_SAFE_INTEGER }
  const fromOffset = parseInteger(options.from, { option: '--from', ...range })
  const limit = parseOptionalInteger(options.limit, { option: '--limit', ...range, min: 1 }) ?? Infinity
  const { fileSystem, cpu } = createNodeEnvironment(silentLog)
  const items = dump({ fileSystem, cpu, path: resolve(path), records: options.records === true, fromOffset })
  const render = (item: DumpItem): string =>
    options.json === true ? jsonForOutput(terminal, dumpItemAsJson(item)) : printable(dumpItemAsText(item))
  let foundCorruption = false
  let printed = 0
  let text = ''
  await withFileErrors(path, async () => {
    for await (const item of items) {
      terminal.interrupted.throwIfAborted()
      foundCorruption ||= isCorrupt(item)
      text += `${render(withoutCredentials(item))}\n`
      if (++printed >= limit) break
      if (text.length < CHUNK_CHARACTERS) continue
      await write(terminal.stdout, text)
      text = ''
    }
  })
  await write(terminal.stdout, text)
  if (!foundCorruption) return EXIT.done
  printToStderr(
    terminal,
    'Something here is damaged. vltava log verify tells a torn tail from damage, and what to do.',
  )
  return EXIT.failed
}

/** Redacts credentials, as dumps end up in bug reports (SEC-36). It checks content, since a log can be copied to any path. */
function withoutCredentials(item: DumpItem): DumpItem {
  if (item.type !== 'record' || !containsCredentials(item.record.value)) return item
  return { type: 'unshown', count: 1, reason: 'it holds the credentials of a user' }
}

function isCorrupt(item: DumpItem): boolean {
  if (item.type === 'garbage') return true
  if (item.type === 'batch') return !item.isCrcRight
  if (item.type === 'journal') {
    const { validHeaderCopies, corruptPositions, corruptTailPosition } = item.overview
    return validHeaderCopies < 2 || corruptPositions.length > 0 || corruptTailPosition !== null
  }
  return item.type === 'small-file' && item.content.status === 'damaged'
}

const LOG_ISSUES_SHOWN_MAX = 100
const SEVERITY_LABELS: Readonly<Record<Severity, string>> = {
  damage: 'DAMAGE',
  warning: 'warning',
  note: 'note',
}

async function verifyLogs(
  path: string,
  options: { readonly json?: boolean },
  terminal: Terminal,
): Promise<number> {
  const progress: VerifyProgress = { logs: 0, segments: 0, batches: 0, records: 0, bytes: 0 }
  const line = new ProgressLine(
    terminal,
    () => `${plural(progress.logs, 'log')} and ${formatByteSize(progress.bytes)} checked`,
  )
  const { fileSystem, cpu, process } = createNodeEnvironment(silentLog)
  let report: VerifyReport
  try {
    report = await withFileErrors(path, () =>
      verifyDirectory({
        fileSystem,
        cpu,
        process,
        path: resolve(path),
        signal: terminal.interrupted,
        progress,
      }),
    )
  } finally {
    line.end()
  }
  await write(
    terminal.stdout,
    options.json === true
      ? jsonForOutput(terminal, `${JSON.stringify(report)}\n`)
      : reportAsText(report, painter(terminal)),
  )
  return report.counts.damage === 0 ? EXIT.done : EXIT.failed
}

function reportAsText({ path, inUseBy, checked, counts, findings }: VerifyReport, paint: Paint): string {
  const { logs, segments, batches, records, bytes } = checked
  const parts = [
    `${path}: ${plural(logs, 'log')}, ${plural(segments, 'segment')}, ${batches === 1 ? '1 batch' : `${plural(batches, 'batche')}`}, ${plural(records, 'offset')}, ${formatByteSize(bytes)}`,
  ]
  if (inUseBy !== null) {
    parts.push(`The process ${inUseBy} uses the directory: the ends of its logs may be in flight.`)
  }
  // Sort by severity, because only the first findings are shown.
  const ordered = (['damage', 'warning', 'note'] as const).flatMap((severity) =>
    findings.filter((finding) => finding.severity === severity),
  )
  if (ordered.length > 0) parts.push(ordered.slice(0, LOG_ISSUES_SHOWN_MAX).map(formatLogIssue).join('\n'))
  const total = counts.damage + counts.warning + counts.note
  if (total > LOG_ISSUES_SHOWN_MAX)
    parts.push(`${LOG_ISSUES_SHOWN_MAX} of ${total} findings are shown; --json has more.`)
  const verdict = paint(formatSeveritySummary(counts), counts.damage === 0 ? 'passed' : 'failed')
  return `${printable(parts.join('\n\n'))}\n\n${verdict}\n`
}

function formatLogIssue({ severity, path, position, offset, what, advice }: VerificationIssue): string {
  const details = [
    ...(position === null ? [] : [`position ${position}`]),
    ...(offset === null ? [] : [`offset ${offset}`]),
  ]
  const location = details.length === 0 ? path : `${path}, ${details.join(', ')}`
  return `${SEVERITY_LABELS[severity]}  ${location}: ${what}.${advice === null ? '' : `\n    ${advice}`}`
}

function formatSeveritySummary({ damage, warning, note }: VerifyReport['counts']): string {
  const rest = [
    ...(warning > 0 ? [plural(warning, 'warning')] : []),
    ...(note > 0 ? [plural(note, 'note')] : []),
  ].join(' and ')
  if (damage > 0) {
    const found = damage === 1 ? '1 place is damaged' : `${damage} places are damaged`
    return `${found}${rest === '' ? '' : `; ${rest}`}.`
  }
  return rest === '' ? 'Nothing is damaged.' : `Nothing is damaged; ${rest}.`
}

const FILE_ERROR_MESSAGES: Readonly<Record<string, string>> = {
  ENOENT: 'there is no such file or directory',
  ENOTDIR: 'is a file, not a directory; give the directory it lies in',
  EISDIR: 'is a directory, not a file',
  EACCES: 'may not be read by this user; run the command as the user of the node',
  EPERM: 'may not be read by this user; run the command as the user of the node',
}

/** Runs `read`, and turns a missing or unreadable file into a usage error with a remedy. */
export async function withFileErrors<T>(path: string, read: () => Promise<T>): Promise<T> {
  try {
    return await read()
  } catch (error) {
    const problem = FILE_ERROR_MESSAGES[fileErrorCodeOf(error) ?? '']
    if (problem === undefined || !(error instanceof Error)) throw error
    const named = 'path' in error && typeof error.path === 'string' ? error.path : path
    throw new UsageError(`${named}: ${problem}`)
  }
}
