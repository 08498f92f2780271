// The anomalies ("findings") that the history checker reports. A history is the list of what test clients did and observed, and a process
// is one such client.
//
// Most names are those of Jepsen's Kafka workload. The prefix `int-` means within one operation. G1a is a read of a value whose send
// failed, and G0 and G1c are cycles of dependencies between operations.
import type { HistoryValue, SeenRecord, TopicPartitionKey } from './history.ts'
import type { ObservedValue } from './history-index.ts'

export const CHECK_ID_BY_NAME = {
  'inconsistent-offsets': 'CHK-2',
  G1a: 'CHK-3',
  'lost-write': 'CHK-4',
  duplicate: 'CHK-5',
  'int-poll-skip': 'CHK-6',
  'int-nonmonotonic-poll': 'CHK-7',
  'poll-skip': 'CHK-8',
  'nonmonotonic-poll': 'CHK-9',
  'nonmonotonic-send': 'CHK-10',
  'int-nonmonotonic-send': 'CHK-11',
  'int-send-skip': 'CHK-11',
  'precommitted-read': 'CHK-12',
  unseen: 'CHK-13',
  phantom: 'CHK-14',
  G0: 'CHK-15',
  'G0-process': 'CHK-15',
  'G0-realtime': 'CHK-15',
  G1c: 'CHK-15',
  'G1c-process': 'CHK-15',
  'G1c-realtime': 'CHK-15',
  'realtime-lag': 'CHK-16',
  'consume-count': 'CHK-17',
  'ack-truth': 'CHK-19',
} as const satisfies Record<string, `CHK-${number}`>

export type CheckName = keyof typeof CHECK_ID_BY_NAME
export type CycleAnomalyName = Extract<CheckName, `G0${string}` | 'G1c' | `G1c-${string}`>

export const CHECK_NAMES = Object.keys(CHECK_ID_BY_NAME) as readonly CheckName[]

/** Two records that one process read or sent consecutively. */
export interface ConsecutiveRecords {
  readonly from: SeenRecord
  readonly to: SeenRecord
  /** How many records `to` lies after `from` in the log; 1 means adjacent, as expected. */
  readonly delta: number
}

export interface SkippedRecordsGap extends ConsecutiveRecords {
  readonly skipped: readonly SeenRecord[]
  readonly skippedCount: number
}

/** A dependency that proves that operation `from` must precede operation `to`. */
export interface CycleEdge {
  /**
   * `ww`: `from` wrote the preceding value in the log. `wr`: `from` wrote a value that `to` read. `process`: the same process ran
   * `from` first. `realtime`: `from` completed before `to` began.
   */
  readonly type: 'ww' | 'wr' | 'process' | 'realtime'
  /** `from` and `to` are history indexes: of the operation's completion event, or of its invocation if it never completed. */
  readonly from: number
  readonly to: number
  /** `key` and `value` are set only for `ww` (the later value) and `wr`. */
  readonly key?: TopicPartitionKey
  readonly value?: HistoryValue
}

/** The evidence that each kind of anomaly carries. `event` and `sendEvent` fields are indexes into the history. */
export interface EvidenceByCheck {
  'inconsistent-offsets': {
    readonly offset: number
    readonly values: readonly ObservedValue[]
    readonly count: number
  }
  G1a: { readonly offset: number; readonly value: HistoryValue; readonly sendEvent: number }
  'lost-write': {
    readonly value: HistoryValue
    readonly offset: number
    readonly sendEvent: number
    /** The record with the highest offset that was read. */
    readonly readUpTo: SeenRecord
  }
  duplicate: { readonly value: HistoryValue; readonly offsets: readonly number[]; readonly count: number }
  'int-poll-skip': SkippedRecordsGap
  'int-nonmonotonic-poll': ConsecutiveRecords
  'poll-skip': SkippedRecordsGap
  'nonmonotonic-poll': ConsecutiveRecords
  'nonmonotonic-send': ConsecutiveRecords
  'int-nonmonotonic-send': ConsecutiveRecords
  'int-send-skip': SkippedRecordsGap
  'precommitted-read': { readonly offset: number; readonly value: HistoryValue }
  unseen: { readonly values: readonly ObservedValue[]; readonly count: number }
  phantom: { readonly offset: number; readonly value: HistoryValue }
  'realtime-lag': {
    readonly lagMs: number
    readonly maxMs: number
    /** The last offset that had been read; -1 for none. */
    readonly position: number
  }
  'consume-count': { readonly value: HistoryValue; readonly offset: number; readonly count: number }
  'ack-truth': {
    readonly offset: number
    /** The value that was acknowledged or read at this offset. */
    readonly value: HistoryValue
    readonly promisedBy: 'acknowledged' | 'consumed'
    /** The value now at this offset, or null. */
    readonly found: HistoryValue | null
  }
}

type EvidenceFor<Name extends CheckName> = Name extends keyof EvidenceByCheck
  ? EvidenceByCheck[Name]
  : { readonly edges: readonly CycleEdge[] }

/** The most items that a list in an anomaly's evidence holds; further items are only counted. */
export const EVIDENCE_ITEMS_MAX = 20

/** An anomaly as a check reports it. `AnomalyCollector` decides whether it is an error. */
export type AnomalyReport = {
  readonly [Name in CheckName]: {
    readonly name: Name
    /** The partition; null if several are involved. */
    readonly key: TopicPartitionKey | null
    readonly process: number | null
    /** The indexes of the history events that prove the anomaly, ascending. */
    readonly events: readonly number[]
    readonly evidence: EvidenceFor<Name>
    readonly message: string
  }
}[CheckName]

export type ClassifiedAnomaly<Name extends CheckName = CheckName> = Extract<
  AnomalyReport,
  { readonly name: Name }
> & {
  readonly check: (typeof CHECK_ID_BY_NAME)[Name]
  /** True if the check options tolerate this anomaly, so that it is not an error. */
  readonly isAllowed: boolean
}

/**
 * Why an anomaly may be legitimate. `rebalance`: the consumer is in a group, and a rebalance can move its position.
 * `write-order`: the cycle depends on the offset order of writes, which is not a serialization order of transactions.
 */
export type AnomalyExemption = 'rebalance' | 'write-order'

export type EmitAnomaly = (report: AnomalyReport, exemption?: AnomalyExemption) => void

export function classifyAnomaly(report: AnomalyReport, isAllowed: boolean): ClassifiedAnomaly {
  return { ...report, check: CHECK_ID_BY_NAME[report.name], isAllowed }
}

/** Anomalies that are tolerated by default, because interleaved transactions cause them legitimately (CHK-15). */
const ALLOWED_BY_DEFAULT: readonly CheckName[] = ['int-send-skip', 'G0', 'G0-process', 'G0-realtime']

/** The anomalies that are tolerated if the check that found them names an exemption. */
const EXEMPTED_CHECKS: Readonly<Record<AnomalyExemption, readonly CheckName[]>> = {
  rebalance: ['poll-skip', 'nonmonotonic-poll'],
  'write-order': ['G1c', 'G1c-process', 'G1c-realtime'],
}

export interface AnomalyToleranceRules {
  /** Further anomaly kinds to report without counting them as errors. */
  readonly allowed?: readonly CheckName[]
  /** Anomaly kinds that always count as errors. */
  readonly forbidden?: readonly CheckName[]
  /** How many anomalies to keep of each kind; the rest are only counted. Default 100. */
  readonly findingsMax?: number
}

export interface AnomalyCounts {
  readonly errors: number
  readonly allowed: number
}

/** Collects the anomalies that the checks find, and decides which are errors and which are tolerated. */
export class AnomalyCollector {
  readonly #toleratedChecks: ReadonlySet<CheckName>
  readonly #alwaysErrorChecks: ReadonlySet<CheckName>
  readonly #keptPerCheckMax: number
  readonly #anomalies: ClassifiedAnomaly[] = []
  readonly #counts = new Map<CheckName, { errors: number; allowed: number }>()

  constructor(rules: AnomalyToleranceRules) {
    this.#alwaysErrorChecks = new Set(rules.forbidden)
    this.#toleratedChecks = new Set([...ALLOWED_BY_DEFAULT, ...(rules.allowed ?? [])])
    this.#keptPerCheckMax = rules.findingsMax ?? 100
  }

  get anomalies(): readonly ClassifiedAnomaly[] {
    return this.#anomalies.toSorted((a, b) => Number(a.isAllowed) - Number(b.isAllowed))
  }

  get counts(): ReadonlyMap<CheckName, AnomalyCounts> {
    return this.#counts
  }

  get hasErrors(): boolean {
    return [...this.#counts.values()].some(({ errors }) => errors > 0)
  }

  add(report: AnomalyReport, exemption?: AnomalyExemption): void {
    const isAllowed = this.#isAllowed(report.name, exemption)
    const count = this.#counts.get(report.name) ?? { errors: 0, allowed: 0 }
    this.#counts.set(report.name, count)
    const kept = isAllowed ? ++count.allowed : ++count.errors
    if (kept <= this.#keptPerCheckMax) this.#anomalies.push(classifyAnomaly(report, isAllowed))
  }

  #isAllowed(name: CheckName, exemption: AnomalyExemption | undefined): boolean {
    if (this.#alwaysErrorChecks.has(name)) return false
    return (
      this.#toleratedChecks.has(name) ||
      (exemption !== undefined && EXEMPTED_CHECKS[exemption].includes(name))
    )
  }
}

/** Joins the first items of a list of `count` items, as in "a, b and 3 more". */
export function formatTruncatedList(shown: readonly (string | number)[], count: number): string {
  const more = count > shown.length ? ` and ${count - shown.length} more` : ''
  return `${shown.join(', ')}${more}`
}
