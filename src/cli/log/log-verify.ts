// `vltava log verify` checks a node's files for damage without changing them. The storage layer does the checks; this file prints its
// report.
import { resolve } from 'node:path'
import { silentLog } from '../../base/log.ts'
import { printable } from '../../base/printable.ts'
import {
  type VerifyProgress,
  type VerifyReport,
  verifyDirectory,
} from '../../io/storage/inspect/directory-verifier.ts'
import type { Severity, VerificationIssue } from '../../io/storage/inspect/verification-issues.ts'
import { createNodeEnvironment } from '../../server/node-environment.ts'
import { formatByteSize, type Paint, painter, plural } from '../terminal/output.ts'
import { ProgressLine } from '../terminal/progress.ts'
import { EXIT, jsonForOutput, type Terminal, write } from '../terminal/terminal.ts'
import { withFileErrors } from './log-access.ts'

export interface LogVerifyOptions {
  readonly json?: boolean
}

const LOG_ISSUES_SHOWN_MAX = 100
const SEVERITY_LABELS: Readonly<Record<Severity, string>> = {
  damage: 'DAMAGE',
  warning: 'warning',
  note: 'note',
}

export async function verifyLogs(
  path: string,
  options: LogVerifyOptions,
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
      : asText(report, painter(terminal)),
  )
  return report.counts.damage === 0 ? EXIT.done : EXIT.failed
}

function asText({ path, inUseBy, checked, counts, findings }: VerifyReport, paint: Paint): string {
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
