/** A test fixture: in-memory files, and the findings that one rule must report for them. */
export interface Planted {
  /** A key of RULES. */
  readonly rule: string
  /** `subject: condition -> outcome`. */
  readonly name: string
  readonly files: Readonly<Record<string, string>>
  /** The expected findings as `formatFinding` prints them; empty if the files are valid. */
  readonly findings: readonly string[]
}
