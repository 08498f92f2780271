import type { CheckedHistory } from '../../history/check-history.ts'
import { count, plural, seconds } from '../terminal/output.ts'
import { EXIT } from '../terminal/terminal.ts'
import { CHAOS_FAULT_NAMES, type ChaosFaultName } from './chaos-schedule.ts'
import type { ChaosStatistics } from './chaos-statistics.ts'

const FINDINGS_SHOWN_MAX = 20

export interface ChaosReport {
  readonly seed: number
  /** Whether the chaos test was aborted, in which case the consistency checks did not run. */
  readonly isInterrupted: boolean
  readonly durationMs: number
  readonly statistics: Pick<
    ChaosStatistics,
    'operations' | 'acknowledged' | 'indefinite' | 'failed' | 'read' | 'worstGapMs'
  >
  readonly faults: Readonly<Partial<Record<ChaosFaultName, number>>>
  /** The result of checking the recorded client operations for consistency; null if that did not run. */
  readonly check: CheckedHistory | null
  /** Problems other than consistency violations: crashed nodes, diverged replicas, stuck partitions. */
  readonly problems: readonly string[]
  readonly historyFile: string
  readonly dataDir: string
}

export function isClean({ isInterrupted, check, problems }: ChaosReport): boolean {
  return !isInterrupted && check !== null && check.valid && problems.length === 0
}

export function chaosExitCode(report: ChaosReport): number {
  if (report.isInterrupted) return EXIT.interrupted
  return isClean(report) ? EXIT.done : EXIT.failed
}

export function reportAsJson(report: ChaosReport): unknown {
  const { seed, isInterrupted, durationMs, statistics, faults, check, problems, historyFile, dataDir } =
    report
  const { operations, acknowledged, indefinite, failed, read, worstGapMs } = statistics
  return {
    clean: isClean(report),
    interrupted: isInterrupted,
    seed,
    durationMs,
    operations,
    acknowledged,
    indefinite,
    failed,
    read,
    duplicates: duplicateCount(report),
    worstGapMs: Math.round(worstGapMs),
    faults,
    findings: check?.findings ?? [],
    problems,
    historyFile,
    dataDir,
  }
}

export function reportAsText(report: ChaosReport): string {
  const { statistics, faults, check, problems, historyFile } = report
  const injected = CHAOS_FAULT_NAMES.flatMap((name) =>
    faults[name] === undefined ? [] : [`${name} ${faults[name]}`],
  )
  const findings = check?.findings ?? []
  const lines = [
    '',
    `operations         ${count(statistics.operations)}`,
    `acknowledged       ${count(statistics.acknowledged)} records`,
    `indefinite         ${count(statistics.indefinite)} (no answer: they may have been appended)`,
    `failed             ${count(statistics.failed)} (surely not appended)`,
    `read               ${count(statistics.read)} records, those that were read more than once included`,
    `duplicates         ${count(duplicateCount(report))}`,
    `worst gap          ${seconds(statistics.worstGapMs)} without an acknowledgement`,
    `faults             ${injected.length === 0 ? 'none' : injected.join(', ')}`,
    `findings           ${check === null ? 'not checked' : findings.length === 0 ? 'none' : ''}`,
    ...findings
      .slice(0, FINDINGS_SHOWN_MAX)
      .map(
        ({ check: id, name, message, events }) => `  ${id} ${name}: ${message} (events ${events.join(', ')})`,
      ),
    ...(findings.length > FINDINGS_SHOWN_MAX ? [`  and ${findings.length - FINDINGS_SHOWN_MAX} more`] : []),
    ...(problems.length === 0 ? [] : [`other problems     ${plural(problems.length, 'problem')}`]),
    ...problems.map((problem) => `  ${problem.replaceAll('\n', '\n    ')}`),
    `history            ${historyFile}`,
    `verdict            ${verdictText(report)}`,
    '',
  ]
  return lines.map((line) => `${line.trimEnd()}\n`).join('')
}

function verdictText(report: ChaosReport): string {
  if (report.isInterrupted) return 'none: interrupted'
  return isClean(report) ? 'clean' : 'NOT CLEAN'
}

function duplicateCount({ check }: ChaosReport): number {
  return check?.counts.get('duplicate')?.errors ?? 0
}
