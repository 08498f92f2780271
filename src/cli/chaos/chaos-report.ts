// The result of a chaos run, as text, as JSON and as an exit code. The history is the record of all client operations.

import { formatCount, plural } from '../../base/display.ts'
import type { CheckedHistory } from '../../core/history-checker/check-history.ts'
import type { HistoryEvent, TopicPartitionKey } from '../../core/history-checker/history.ts'
import { formatSeconds, NO_PAINT, type Paint } from '../terminal/output.ts'
import { EXIT } from '../terminal/terminal.ts'
import { CHAOS_FAULT_NAMES, type ChaosFaultName } from './chaos-faults.ts'

const VIOLATIONS_SHOWN_MAX = 20

export interface ChaosReport {
  readonly seed: number
  readonly isInterrupted: boolean
  readonly durationMs: number
  readonly statistics: Pick<
    ChaosStatistics,
    'operations' | 'acknowledged' | 'indefinite' | 'failed' | 'read' | 'worstGapMs'
  >
  readonly faults: Readonly<Partial<Record<ChaosFaultName, number>>>
  /** The consistency check of the recorded client operations; null if the chaos test was interrupted. */
  readonly check: CheckedHistory | null
  /** Problems other than consistency violations: crashed nodes, diverged replicas, stuck partitions. */
  readonly problems: readonly string[]
  readonly historyFile: string
  readonly dataDir: string
}

export function hasChaosRunPassed({ isInterrupted, check, problems }: ChaosReport): boolean {
  return !isInterrupted && check !== null && check.valid && problems.length === 0
}

export function chaosExitCode(report: ChaosReport): number {
  if (report.isInterrupted) return EXIT.interrupted
  return hasChaosRunPassed(report) ? EXIT.done : EXIT.failed
}

export function reportAsJson(report: ChaosReport): unknown {
  const { seed, isInterrupted, durationMs, statistics, faults, check, problems, historyFile, dataDir } =
    report
  const { operations, acknowledged, indefinite, failed, read, worstGapMs } = statistics
  return {
    clean: hasChaosRunPassed(report),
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

export function reportAsText(report: ChaosReport, paint: Paint = NO_PAINT): string {
  const { statistics, faults, check, problems, historyFile } = report
  const injected = CHAOS_FAULT_NAMES.flatMap((name) =>
    faults[name] === undefined ? [] : [`${name} ${faults[name]}`],
  )
  const findings = check?.findings ?? []
  const lines = [
    '',
    `operations         ${formatCount(statistics.operations)}`,
    `acknowledged       ${formatCount(statistics.acknowledged)} records`,
    `indefinite         ${formatCount(statistics.indefinite)} (no answer: they may have been appended)`,
    `failed             ${formatCount(statistics.failed)} (surely not appended)`,
    `read               ${formatCount(statistics.read)} records, those that were read more than once included`,
    `duplicates         ${formatCount(duplicateCount(report))}`,
    `worst gap          ${formatSeconds(statistics.worstGapMs)} without an acknowledgement`,
    `faults             ${injected.length === 0 ? 'none' : injected.join(', ')}`,
    `findings           ${check === null ? 'not checked' : findings.length === 0 ? 'none' : ''}`,
    ...findings
      .slice(0, VIOLATIONS_SHOWN_MAX)
      .map(
        ({ check: id, name, message, events }) => `  ${id} ${name}: ${message} (events ${events.join(', ')})`,
      ),
    ...(findings.length > VIOLATIONS_SHOWN_MAX
      ? [`  and ${findings.length - VIOLATIONS_SHOWN_MAX} more`]
      : []),
    ...(problems.length === 0 ? [] : [`other problems     ${plural(problems.length, 'problem')}`]),
    ...problems.map((problem) => `  ${problem.replaceAll('\n', '\n    ')}`),
    `history            ${historyFile}`,
    `verdict            ${passOrFailText(report, paint)}`,
    '',
  ]
  return lines.map((line) => `${line.trimEnd()}\n`).join('')
}

function passOrFailText(report: ChaosReport, paint: Paint): string {
  if (report.isInterrupted) return 'none: interrupted'
  return hasChaosRunPassed(report) ? paint('clean', 'passed') : paint('NOT CLEAN', 'failed')
}

function duplicateCount({ check }: ChaosReport): number {
  return check?.counts.get('duplicate')?.errors ?? 0
}

/** Counts the client operations of a chaos run, for the progress line and the report. */
export class ChaosStatistics {
  operations = 0
  /** Counts of sent values by outcome: acknowledged, `indefinite` (possibly appended) and `failed` (not appended). */
  acknowledged = 0
  indefinite = 0
  failed = 0
  /** The number of records read, including repeated reads. */
  read = 0
  /** The longest time during which no send was acknowledged. */
  worstGapMs = 0
  readonly #lastAckAtMsByPartition = new Map<TopicPartitionKey, number>()
  #ackGapStartMs: number | null = null

  add({ type, operation, timeMs }: HistoryEvent): void {
    if (type === 'invoke') return
    this.operations++
    if (!('steps' in operation)) return
    // In Jepsen's notation, a step is a send with its partition, or a poll with the records that it returned. The type `info` means that
    // the outcome is unknown.
    for (const [action, key] of operation.steps) {
      if (action === 'poll') {
        for (const seen of Object.values(key ?? {})) this.read += seen.length
      } else if (type === 'ok') {
        this.acknowledged++
        this.#lastAckAtMsByPartition.set(key, timeMs)
        this.#recordAckGap(timeMs)
      } else if (type === 'info') {
        this.indefinite++
      } else {
        this.failed++
      }
    }
  }

  lastAcknowledgedAtMs(key: TopicPartitionKey): number | null {
    return this.#lastAckAtMsByPartition.get(key) ?? null
  }

  startAckGapTimer(nowMs: number): void {
    this.#ackGapStartMs = nowMs
  }

  stopAckGapTimer(nowMs: number): void {
    this.#recordAckGap(nowMs)
    this.#ackGapStartMs = null
  }

  #recordAckGap(nowMs: number): void {
    if (this.#ackGapStartMs === null) return
    this.worstGapMs = Math.max(this.worstGapMs, nowMs - this.#ackGapStartMs)
    this.#ackGapStartMs = nowMs
  }
}
