// Turns a node's findings for `vltava cluster health` into a response of bounded size. It gives a few examples for each kind of problem,
// and counts the rest. A finding that names a topic or group which the user may not describe is only counted. No I/O.
import { groupBy } from '../../base/collections.ts'
import {
  PROBLEM_TEXT_MAX_CHARACTERS,
  PROBLEMS_PER_RESPONSE_MAX,
  type ReportedProblem,
} from '../../formats/protocol/surveys.ts'
import type { NodeId } from '../../model/ids.ts'
import {
  compareSeverities,
  type NodeFinding,
  PROBLEMS,
  type ProblemCode,
  severityOf,
} from '../../model/problems.ts'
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
  const examples = visible.slice(0, EXAMPLES_PER_CODE_MAX).map(toReportedProblem)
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

function toReportedProblem(finding: NodeFinding): ReportedProblem {
  const { code, message, advice, command, topics = [] } = finding
  const subject = new Set(topics).size === 1 ? { topic: topics[0], ...finding.subject } : finding.subject
  return {
    code,
    severity: severityOf(finding),
    message: shorten(message),
    advice: shorten(advice),
    // A command that was cut short could do something else.
    command: command !== undefined && command.length <= PROBLEM_TEXT_MAX_CHARACTERS ? command : null,
    ...(subject && { subject }),
  }
}

/** The problems that are about the reporting node itself. Any broker may report one of the other codes, and those reports are merged. */
const NODE_CODES: ReadonlySet<ProblemCode> = new Set([
  'certificate-expiring',
  'disk-fills-soon',
  'disk-low',
  'disk-slow',
  'disk-stalled',
  'leader-cannot-load',
  'log-tails-saved',
  'logs-conflict',
  'logs-damaged',
  'logs-unreadable',
  'memory-low',
  'replicas-cut-off',
  'task-failing',
  'tls-files-unusable',
  'unused-logs-kept',
  'uploads-overdue',
])

/** Adds the node to the subject of a finding that is about the node itself. */
export function withOwnNode(finding: NodeFinding, nodeId: NodeId): NodeFinding {
  return NODE_CODES.has(finding.code) ? { ...finding, subject: { ...finding.subject, nodeId } } : finding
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
