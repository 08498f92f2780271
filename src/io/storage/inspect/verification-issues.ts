// The findings of `log verify`, and what the checks that report them share.
import type { Offset } from '../../../model/ids.ts'
import type { FileDependencies } from '../files/atomic-file.ts'
import type { CrcCheckedBatch } from './batch-walk.ts'

export interface VerifyContext extends FileDependencies {
  readonly findings: VerificationIssueList
  readonly isDirectoryInUse: boolean
  readonly signal: AbortSignal
  readonly onBatch: (batch: CrcCheckedBatch) => void
}

export const RESTORE_REPLICA_ADVICE =
  'Stop the broker, keep a copy of the directory of this partition, remove it and start the broker again while another ' +
  'replica leads: it copies the log from there.'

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

interface Place {
  readonly position?: number
  readonly offset?: Offset
}

export type IssueCountsBySeverity = Readonly<Record<Severity, number>>

/** Further findings are only counted, so that a disk full of garbage cannot exhaust memory. */
const STORED_ISSUES_MAX = 10_000

export class VerificationIssueList {
  readonly #issues: VerificationIssue[] = []
  readonly #counts = { damage: 0, warning: 0, note: 0 }

  damage(path: string, what: string, advice: string, place: Place = {}): void {
    this.add('damage', path, what, advice, place)
  }

  warning(path: string, what: string, advice: string, place: Place = {}): void {
    this.add('warning', path, what, advice, place)
  }

  note(path: string, what: string, place: Place = {}): void {
    this.add('note', path, what, null, place)
  }

  add(severity: Severity, path: string, what: string, advice: string | null, place: Place): void {
    const { position = null, offset = null } = place
    this.#counts[severity]++
    if (this.#issues.length < STORED_ISSUES_MAX)
      this.#issues.push({ severity, path, position, offset, what, advice })
  }

  get storedIssues(): readonly VerificationIssue[] {
    return this.#issues
  }

  get counts(): IssueCountsBySeverity {
    return { ...this.#counts }
  }
}
