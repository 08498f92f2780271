// `vltava migrate verify` compares the source cluster with MirrorMaker's copy on the target, and reports whether clients can safely switch.
// `vltava migrate switch` starts with the same verification.
//
// The source is Kafka and the target is Vltava, unless --back swaps them. A *snapshot* has the topics, log offsets and groups of both. The
// *verdict* lists the problems that prevent a switch, such as a copy that is behind or differs, or a partition that changed between two
// snapshots.

import { setTimeout as delay } from 'node:timers/promises'
import { forEachConcurrently } from '../../base/async/concurrency.ts'
import { groupBy } from '../../base/collections.ts'
import { formatByteSize, formatCount, plural } from '../../base/display.ts'
import type { TopicPartition } from '../../client/common/records.ts'
import { createNodeClientCpu } from '../../io/platform/node/node-cpu.ts'
import { VltavaError } from '../../model/errors.ts'
import { partitionName } from '../../model/ids.ts'
import { MIGRATE_PARTITIONS_AT_ONCE_MAX } from '../../model/limits.ts'
import type { KafkaCluster } from '../kafka-client/kafka-cluster.ts'
import { type LogOffsets, readLog } from '../kafka-client/partition-logs.ts'
import { type Paint, painter, table } from '../terminal/output.ts'
import { ProgressLine } from '../terminal/progress.ts'
import { EXIT, printJson, type Terminal, wallMs } from '../terminal/terminal.ts'
import { parseDuration, splitCommas } from '../terminal/text-options.ts'
import { compareByKey } from './compare-by-key.ts'
import { compareInOrder, type OrderedComparison } from './compare-in-order.ts'
import { type Comparison, EMPTY_TALLY, formatHash, type LogReader } from './comparison.ts'
import { type Finding, formatFindings } from './findings.ts'
import { MigrationFiles } from './migration-files.ts'
import { type DigestOptions, digestBatch } from './record-digests.ts'
import {
  matcherOf,
  parseSelection,
  type Selection,
  type SelectionOptions,
  type SideOptions,
  type Sides,
  withSides,
} from './sides.ts'
import { partitionsOf, type Snapshot, takeSnapshot } from './snapshot.ts'
import { cleanupPolicies, retentionOf } from './topic-configs.ts'
import { isPermanent, judge, type OffsetVerdict, topicKey, type Verdict } from './verdict.ts'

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

interface VerifierOptions {
  readonly selection: Selection
  /** Whether the user accepts the records of a topic that only the target has, however they look. */
  readonly allowsUnverified: (topic: string) => boolean
  /** The least time between the two snapshots of a round, in which nothing may change. */
  readonly quietMs: number
  /** With --back, the end offsets that Vltava, now the source, had when clients switched to it. Otherwise null. */
  readonly switchOffsets: ReadonlyMap<string, number> | null
  readonly signal: AbortSignal
}

interface Remembered {
  /** Identifies the topic, its configs and both start offsets. If it changes, the remembered comparison is void. */
  readonly logsKey: string
  /** Identifies both end offsets and the committed offsets. If it changes, there is more to compare. */
  readonly endsKey: string
  /** An OrderedComparison unless the topic is compacted, which `logsKey` covers. */
  readonly comparison: Comparison
}

/**
 * Verifies in rounds. A round compares the records of every partition on both clusters between two snapshots of their state, and passes the
 * results to `judge`. A later round reads only what has changed.
 */
class Verifier {
  readonly #sides: Sides
  readonly #options: VerifierOptions
  readonly #cpu = createNodeClientCpu()
  readonly #remembered = new Map<string, Remembered>()
  /** The snapshot that ended the previous round, and with which the next one begins. */
  #latest: Snapshot | null = null
  /** The source's log offsets at the start of the previous round, which show whether a partition is still being written. */
  #earlierLogs: ReadonlyMap<string, LogOffsets> = new Map()
  #progress = { done: 0, partitions: 0, bytes: 0 }

  constructor(sides: Sides, options: VerifierOptions) {
    this.#sides = sides
    this.#options = options
  }

  get progressText(): string {
    const { done, partitions, bytes } = this.#progress
    return `Compared ${formatCount(done)} of ${formatCount(partitions)} partitions, read ${formatByteSize(bytes)}`
  }

  async round(): Promise<{ readonly verdict: Verdict; readonly snapshot: Snapshot }> {
    const { selection, quietMs, signal } = this.#options
    const before = this.#latest ?? (await takeSnapshot(this.#sides, selection))
    const quietUntilMs = performance.now() + quietMs
    const partitions = partitionsOf(before.source.topics.values()).filter((one) =>
      before.target.logs.has(partitionName(one)),
    )
    const committed = groupBy(
      [...before.source.groups.values()].flatMap(({ offsets }) => offsets),
      partitionName,
    )
    const comparisons = new Map<string, Comparison>()
    this.#progress = { ...this.#progress, done: 0, partitions: partitions.length }
    await forEachConcurrently(partitions, MIGRATE_PARTITIONS_AT_ONCE_MAX, async (partition) => {
      const name = partitionName(partition)
      const offsets = [...new Set(committed.get(name)?.map(({ offset }) => offset))].sort((a, b) => a - b)
      comparisons.set(name, await this.#compare(partition, before, offsets).catch(toUnknown))
      this.#progress.done++
    })
    await delay(Math.max(0, quietUntilMs - performance.now()), undefined, { signal })
    const after = await takeSnapshot(this.#sides, selection)
    this.#latest = after
    this.#earlierLogs = before.source.logs
    return { verdict: judge(before, comparisons, after, this.#options.allowsUnverified), snapshot: after }
  }

  /**
   * Compares one partition, or reuses the last result if nothing has changed. A compacted topic is compared by key. Any other is compared
   * record by record, from a checkpoint of the previous comparison if possible.
   */
  async #compare(
    partition: TopicPartition,
    snapshot: Snapshot,
    committedOffsets: readonly number[],
  ): Promise<Comparison> {
    const name = partitionName(partition)
    const [source, target] = [snapshot.source.logs.get(name)!, snapshot.target.logs.get(name)!]
    const logsKey = `${topicKey(snapshot, partition.topic)} ${source.startOffset} ${target.startOffset}`
    const endsKey = `${source.endOffset} ${target.endOffset} ${committedOffsets.join()}`
    const remembered = this.#remembered.get(name)
    const previous = remembered?.logsKey === logsKey ? remembered.comparison : undefined
    if (previous !== undefined && remembered?.endsKey === endsKey) return previous

    const { switchOffsets } = this.#options
    const { configs } = snapshot.source.topics.get(partition.topic)!
    const isCompacted = cleanupPolicies(configs).includes('compact')
    // A comparison by key cannot resume, so it is not repeated while it would be out of date at once.
    if (isCompacted && (this.#earlierLogs.get(name) ?? source).endOffset !== source.endOffset)
      return unknown('it was still being written')
    const timestampType = snapshot.target.topics
      .get(partition.topic)!
      .configs.get('message.timestamp.type')?.value
    // On the way back, a Kafka topic with LogAppendTime gives the copies new timestamps.
    const digestOptions = {
      isCompacted,
      includesTimestamp: switchOffsets === null || timestampType !== 'LogAppendTime',
    }
    const pair = {
      source: this.#reader(this.#sides.source.cluster, partition, source, digestOptions),
      target: this.#reader(this.#sides.target.cluster, partition, target, digestOptions),
      retention: retentionOf(configs, wallMs()),
      committedOffsets,
    }
    const comparison = isCompacted
      ? await compareByKey(pair)
      : await compareInOrder(pair, {
          previous: previous as OrderedComparison | undefined,
          sourceDuplicatesBefore: switchOffsets?.get(name),
        })
    this.#remembered.set(name, { logsKey, endsKey, comparison })
    return comparison
  }

  #reader(
    cluster: KafkaCluster,
    partition: TopicPartition,
    log: LogOffsets,
    options: DigestOptions,
  ): LogReader {
    const [cpu, progress] = [this.#cpu, this.#progress]
    return {
      ...log,
      async *read(from) {
        for await (const batch of readLog(cluster, { ...partition, from, to: log.endOffset }, cpu)) {
          progress.bytes += batch.sizeBytes
          yield digestBatch(batch, options)
        }
      },
    }
  }
}

function unknown(detail: string): Comparison {
  // `translations` would map each committed offset of the source to the same place in the target's log.
  return { ...EMPTY_TALLY, status: 'unknown', detail, translations: new Map() }
}

/** A problem with one partition's records leaves the others to be compared. An unreachable cluster ends the round. */
function toUnknown(error: unknown): Comparison {
  if (!(error instanceof VltavaError) || error.code === 'BOOTSTRAP_UNREACHABLE') throw error
  return unknown(
    error.code === 'OFFSET_OUT_OF_RANGE' ? 'retention deleted records during the comparison' : error.message,
  )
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
      // `duplicates` counts the records that MirrorMaker copied again, and `trimmed` those that retention has deleted on one side only.
      // `unverified` counts the records that only the target has, and that the source may have deleted.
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
    // The group has committed `targetOffset` on the target. At `exactOffset`, it would neither skip nor repeat a record.
    const distance = ofStatus.reduce((sum, one) => sum + Math.abs(one.exactOffset! - one.targetOffset!), 0)
    if (status === 'rereads' || status === 'skips') return `${status} up to ${plural(distance, 'record')}`
    return byStatus.size === 1 ? status : `${ofStatus.length} ${status}`
  })
  return parts.join(', ')
}
