import type { Offset } from '../../model/ids.ts'

/**
 * `damage`: possibly acknowledged records are lost or corrupt, or the node cannot start. `warning`: an error that the node
 * repairs by itself. `note`: informational.
 */
export type Severity = 'damage' | 'warning' | 'note'

export interface Finding {
  readonly severity: Severity
  readonly path: string
  /** The byte position; null if the finding concerns the whole file. */
  readonly position: number | null
  readonly offset: Offset | null
  readonly what: string
  /** What the operator should do; null for severity `note`. */
  readonly advice: string | null
}

export type FindingCounts = Readonly<Record<Severity, number>>

/** Further findings are only counted, so that a disk full of garbage cannot exhaust memory. */
const FINDINGS_MAX = 10_000

export class FindingList {
  readonly #findings: Finding[] = []
  readonly #counts = { damage: 0, warning: 0, note: 0 }
  readonly #onFinding: (finding: Finding) => void

  constructor(onFinding: (finding: Finding) => void = () => {}) {
    this.#onFinding = onFinding
  }

  add(finding: Finding): void {
    this.#counts[finding.severity]++
    if (this.#findings.length >= FINDINGS_MAX) return
    this.#findings.push(finding)
    this.#onFinding(finding)
  }

  get kept(): readonly Finding[] {
    return this.#findings
  }

  get counts(): FindingCounts {
    return { ...this.#counts }
  }
}
