// The findings of `log verify`.
import type { Offset } from '../../../model/ids.ts'

/**
 * `damage`: possibly acknowledged records are lost or corrupt, or the node cannot start. `warning`: an error that the node
 * repairs by itself. `note`: informational.
 */
export type Severity = 'damage' | 'warning' | 'note'

export interface VerificationIssue {
  readonly severity: Severity
  readonly path: string
  /** The byte position; null if the finding concerns the whole file. */
  readonly position: number | null
  readonly offset: Offset | null
  readonly what: string
  /** What the operator should do; null for severity `note`. */
  readonly advice: string | null
}

export type IssueCountsBySeverity = Readonly<Record<Severity, number>>

/** Further findings are only counted, so that a disk full of garbage cannot exhaust memory. */
const STORED_ISSUES_MAX = 10_000

export class VerificationIssueList {
  readonly #issues: VerificationIssue[] = []
  readonly #counts = { damage: 0, warning: 0, note: 0 }

  add(finding: VerificationIssue): void {
    this.#counts[finding.severity]++
    if (this.#issues.length < STORED_ISSUES_MAX) this.#issues.push(finding)
  }

  get storedIssues(): readonly VerificationIssue[] {
    return this.#issues
  }

  get counts(): IssueCountsBySeverity {
    return { ...this.#counts }
  }
}
