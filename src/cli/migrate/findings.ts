// The warnings and problems that `vltava migrate` reports.
import { formatCount, printableLine } from '../../base/display.ts'
import { MIGRATE_NAMES_SHOWN_MAX } from '../../model/limits.ts'

/** Something that the user must know. Scripts branch on `code`. */
export interface Finding {
  readonly code: string
  readonly message: string
  /** The topics, partitions, groups, users or ACLs concerned, each with its details. */
  readonly subjects: readonly string[]
}

/** Collects the subjects of each code and message, so that a thousand topics with one problem make one finding. */
export class Findings {
  readonly #byMessage = new Map<string, Finding & { readonly subjects: string[] }>()

  add(code: string, message: string, subject?: string): void {
    const finding = this.#byMessage.get(message) ?? { code, message, subjects: [] }
    if (subject !== undefined) finding.subjects.push(subject)
    this.#byMessage.set(message, finding)
  }

  get list(): readonly Finding[] {
    return [...this.#byMessage.values()]
  }
}

export function formatFindings(title: string, findings: readonly Finding[]): string {
  const lines = findings.flatMap(({ message, subjects }) => {
    const hidden = subjects.length - MIGRATE_NAMES_SHOWN_MAX
    const more = hidden > 0 ? [`and ${formatCount(hidden)} more, which --json lists`] : []
    return [
      `- ${message}`,
      ...[...subjects.slice(0, MIGRATE_NAMES_SHOWN_MAX), ...more].map((line) => `    ${line}`),
    ]
  })
  return lines.length === 0 ? '' : `\n${title}:\n${lines.map(printableLine).join('\n')}\n`
}
