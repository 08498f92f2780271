// Turns the findings of a node into a bounded response that shows a user only the names that ACLs allow. No I/O.
import { groupBy } from '../../base/group-by.ts'
import {
  PROBLEM_TEXT_MAX_CHARACTERS,
  PROBLEMS_PER_RESPONSE_MAX,
  type ReportedProblem,
} from '../../formats/protocol/surveys/problems.ts'
import { compareSeverities, type NodeFinding, PROBLEMS, severityOf } from '../../model/problems.ts'
import type { Permissions } from '../../security/acl/permissions.ts'

type Viewer = Pick<Permissions, 'may' | 'mayDescribe'>

const EXAMPLES_PER_CODE_MAX = 5

/** Hidden findings are counted, never dropped: ACLs must not make a cluster look healthy. */
export function reportProblems(findings: readonly NodeFinding[], viewer: Viewer): readonly ReportedProblem[] {
  const kinds = groupBy(findings, (finding) => `${finding.code} ${severityOf(finding)}`)
  return [...kinds.values()]
    .flatMap((ofKind) => reportKind(ofKind, viewer))
    .sort(compareSeverities)
    .slice(0, PROBLEMS_PER_RESPONSE_MAX)
}

function reportKind(findings: readonly NodeFinding[], viewer: Viewer): readonly ReportedProblem[] {
  const { code } = findings[0]!
  const severity = severityOf(findings[0]!)
  const distinct = [...new Map(findings.map((finding) => [finding.message, finding])).values()]
  const visible = distinct.filter((finding) => isVisible(finding, viewer))
  const examples = visible.slice(0, EXAMPLES_PER_CODE_MAX).map(({ message, advice, command }) => ({
    code,
    severity,
    message: shorten(message),
    advice: shorten(advice),
    // A command that was cut short could do something else.
    command: command !== undefined && command.length <= PROBLEM_TEXT_MAX_CHARACTERS ? command : null,
  }))
  const rest = (count: number, words: string, advice: string): readonly ReportedProblem[] =>
    count === 0
      ? []
      : [{ code, severity, message: `${PROBLEMS[code].summary} (${count} ${words})`, advice, command: null }]
  return [
    ...examples,
    ...rest(visible.length - examples.length, 'more', 'Fix those that are listed, and check again.'),
    ...rest(
      distinct.length - visible.length,
      'hidden by ACLs',
      'For the details, check as a user who may describe all topics and groups, and the configs of the cluster.',
    ),
  ]
}

function isVisible({ topics = [], groups = [], mayNameAnything }: NodeFinding, viewer: Viewer): boolean {
  return (
    topics.every((topic) => viewer.mayDescribe(topic)) &&
    groups.every((group) => viewer.may('describe', 'group', group)) &&
    (mayNameAnything !== true || viewer.may('describe-configs', 'cluster'))
  )
}

function shorten(text: string): string {
  return text.length <= PROBLEM_TEXT_MAX_CHARACTERS
    ? text
    : `${text.slice(0, PROBLEM_TEXT_MAX_CHARACTERS - 3)}...`
}
