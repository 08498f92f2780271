// `vltava migrate verify` compares the source cluster with MirrorMaker's copy on the target, and reports whether clients can safely switch.
// `vltava migrate switch` starts with the same verification.
import { setTimeout as delay } from 'node:timers/promises'
import { groupBy } from '../../base/group-by.ts'
import { splitCommas } from '../security/acl-options.ts'
import { type Paint, painter } from '../terminal/colors.ts'
import { formatCount, plural, table } from '../terminal/output.ts'
import { ProgressLine } from '../terminal/progress-line.ts'
import { EXIT, printJson, type Terminal } from '../terminal/terminal.ts'
import { parseDuration } from '../terminal/text-options.ts'
import { formatHash } from './comparison.ts'
import { type Finding, formatFindings } from './findings.ts'
import { MigrationFiles } from './migration-files.ts'
import { matcherOf, parseSelection, type Selection, type SelectionOptions } from './selection.ts'
import { type SideOptions, type Sides, withSides } from './sides.ts'
import type { Snapshot } from './snapshot.ts'
import { isPermanent, type OffsetVerdict, type Verdict } from './verdict.ts'
import { Verifier } from './verifier.ts'

export interface VerifyOptions extends SideOptions, SelectionOptions {
  readonly dir: string
  readonly wait?: string
  readonly quietPeriod: string
  readonly allowUnverified?: readonly string[]
}

export interface Verification {
  readonly sides: Sides
  readonly selection: Selection
  readonly files: MigrationFiles
  readonly verdict: Verdict
  readonly snapshot: Snapshot
}

const WEEK_MS = 7 * 86_400_000
const ROUND_PAUSE_MS = 250

export function runVerify(options: VerifyOptions, terminal: Terminal): Promise<number> {
  return withVerification(options, terminal, {
    problemsOf: ({ problems }) => problems,
    finish: ({ verdict }) => Promise.resolve(reportVerdict(verdict, options, terminal)),
  })
}

/**
 * Verifies once, or with --wait until no problem is left, one is permanent (waiting cannot fix it), or the time is up. The command's
 * `problemsOf` says what counts as a problem, and its `finish` acts on the last round and returns the exit code.
 */
export function withVerification(
  options: VerifyOptions,
  terminal: Terminal,
  steps: {
    readonly problemsOf: (verdict: Verdict, snapshot: Snapshot) => readonly Finding[]
    readonly finish: (verification: Verification) => Promise<number>
  },
): Promise<number> {
  const selection = parseSelection(options)
  const files = new MigrationFiles(options.dir)
  const quietMs = parseDuration(options.quietPeriod, { option: '--quiet-period', minMs: 0, maxMs: WEEK_MS })
  const deadlineMs =
    performance.now() + parseDuration(options.wait ?? '0s', { option: '--wait', minMs: 0, maxMs: WEEK_MS })
  return withSides(options, terminal, async (sides) => {
    const signal = terminal.interrupted
    const switchOffsets =
      options.back === true ? files.readSwitchOffsets(sides.source.cluster.metadata.clusterId) : null
    const allowsUnverified = matcherOf(splitCommas(options.allowUnverified))
    const verifier = new Verifier(sides, { selection, allowsUnverified, quietMs, switchOffsets, signal })
    const progress = new ProgressLine(terminal, () => verifier.progressText)
    try {
      for (let announced: string[] = []; ; await delay(ROUND_PAUSE_MS, undefined, { signal })) {
        const { verdict, snapshot } = await verifier.round()
        const problems = steps.problemsOf(verdict, snapshot)
        if (problems.length === 0 || problems.some(isPermanent) || performance.now() >= deadlineMs) {
          progress.end()
          return await steps.finish({ sides, selection, files, verdict: { ...verdict, problems }, snapshot })
        }
        for (const { message, subjects } of problems.filter(({ code }) => !announced.includes(code))) {
          const more = subjects.length > 1 ? `, and ${formatCount(subjects.length - 1)} more` : ''
          progress.printLine(`Waiting: ${message}${subjects.length === 0 ? '' : ` (${subjects[0]}${more})`}`)
        }
        announced = problems.map(({ code }) => code)
      }
    } finally {
      progress.end()
    }
  })
}

/** Prints the verdict and returns the exit code. */
export function reportVerdict(verdict: Verdict, options: VerifyOptions, terminal: Terminal): number {
  const { problems, partitions, offsets, notes } = verdict
  if (options.json === true) printJson(terminal, verdictJson(verdict))
  else {
    const groups = new Set(offsets.map(({ group }) => group)).size
    const paint = painter(terminal)
    const conclusion =
      problems.length === 0
        ? `${paint('Safe to switch', 'passed')}: the records of ${plural(partitions.length, 'partition')} and the offsets of ${plural(groups, 'group')} are on the target.${notes.length > 0 ? ' It also has what is listed above, which could not be verified.' : ''}`
        : problems.some(isPermanent)
          ? `${paint('NOT safe to switch', 'failed')}.`
          : `${paint('NOT safe to switch yet', 'pending')}.`
    terminal.stdout.write(
      `${verdictText(verdict, paint)}${formatFindings('Problems', problems)}\n${conclusion}\n`,
    )
  }
  if (problems.length === 0) return EXIT.done
  return problems.some(isPermanent) ? EXIT.failed : EXIT.degraded
}

export function verdictJson({
  problems,
  notes,
  partitions,
  offsets,
}: Verdict): Readonly<Record<string, unknown>> {
  return {
    isSafe: problems.length === 0,
    problems,
    notes,
    partitions: partitions.map((one) => ({
      topic: one.topic,
      partition: one.partition,
      status: one.status,
      detail: one.detail,
      source: { records: one.sourceRecords, hash: formatHash(one.sourceHash) },
      target: { records: one.targetRecords, hash: formatHash(one.targetHash) },
      duplicates: one.duplicates,
      trimmed: one.trimmed,
      unverified: one.unverified,
    })),
    offsets: offsets.map(({ group, topic, partition, status, offset, targetOffset, exactOffset }) => ({
      ...{ group, topic, partition, status },
      ...{ sourceOffset: offset, targetOffset, exactOffset },
    })),
  }
}

export function verdictText(verdict: Verdict, paint: Paint): string {
  return `${verdictTables(verdict, paint)}${formatFindings('Only on the target', verdict.notes)}`
}

function verdictTables({ partitions, offsets }: Verdict, paint: Paint): string {
  const partitionRows = partitions.map((one) => [
    one.topic,
    one.partition,
    ...(one.status === 'unknown'
      ? [null, null, null, null]
      : [one.sourceRecords, one.targetRecords, formatHash(one.sourceHash), formatHash(one.targetHash)]),
    [
      one.status,
      ...(one.duplicates > 0 ? [plural(one.duplicates, 'duplicate')] : []),
      ...(one.trimmed > 0 ? [`${plural(one.trimmed, 'old record')} on one side only`] : []),
    ].join(', '),
  ])
  const groupRows = [...groupBy(offsets, ({ group }) => group)].map(([group, ofGroup]) => [
    group,
    ofGroup.length,
    groupSummary(ofGroup),
  ])
  return [
    table('TOPIC PARTITION SOURCE TARGET SOURCE-HASH TARGET-HASH RESULT', partitionRows, paint),
    table('GROUP PARTITIONS OFFSETS', groupRows),
  ]
    .filter((text) => text !== '')
    .join('\n')
}

function groupSummary(offsets: readonly OffsetVerdict[]): string {
  const byStatus = groupBy(offsets, ({ status }) => status)
  const parts = [...byStatus].map(([status, ofStatus]) => {
    const distance = ofStatus.reduce((sum, one) => sum + Math.abs(one.exactOffset! - one.targetOffset!), 0)
    if (status === 'rereads' || status === 'skips') return `${status} up to ${plural(distance, 'record')}`
    return byStatus.size === 1 ? status : `${ofStatus.length} ${status}`
  })
  return parts.join(', ')
}
