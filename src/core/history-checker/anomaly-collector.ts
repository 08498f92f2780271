// Collects the anomalies that the history checker finds, and decides which are errors and which are tolerated. The names are those of
// Jepsen's Kafka workload; G0 and G1c are cycles of dependencies between operations.
import {
  type AnomalyExemption,
  type AnomalyReport,
  type CheckName,
  type ClassifiedAnomaly,
  classifyAnomaly,
} from './anomaly.ts'

/** Anomalies that are tolerated by default, because interleaved transactions cause them legitimately (CHK-15). */
const ALLOWED_BY_DEFAULT: readonly CheckName[] = ['int-send-skip', 'G0', 'G0-process', 'G0-realtime']

/**
 * The anomalies that are tolerated if the check that found them names an exemption. `rebalance`: the consumer is in a group, so a rebalance
 * may have moved its position. `write-order`: the cycle rests on the order of offsets, which is not an order of transactions.
 */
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
