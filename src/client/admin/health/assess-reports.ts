// Turns the problems that the brokers report themselves into findings of the health check. No I/O.

import { fromReportedProblem } from '../../../formats/protocol/surveys/problems.ts'
import type { Finding } from '../../../model/problems.ts'
import type { ObservedCluster } from './observation.ts'

export function* reportedProblems({ brokers }: Pick<ObservedCluster, 'brokers'>): Iterable<Finding> {
  for (const { brokerId, contact } of brokers) {
    // Other parts of the health check report a broker that does not serve, or whose state ACLs hide.
    if (contact.kind !== 'serving' || contact.stats === 'denied') continue
    const { problems = [] } = contact
    if (problems === 'no response') {
      yield {
        code: 'problems-unchecked',
        severity: 'unknown',
        message: `Broker ${brokerId} did not report its problems`,
        advice: 'Check again, with a longer timeout if it is busy. If this stays, read its log.',
        brokerId,
      }
    } else yield* problems.map(fromReportedProblem).map(failingIfUnreadable)
  }
}

/** A broker of release 0.6.0 reports unreadable records as a mere warning. */
function failingIfUnreadable(finding: Finding): Finding {
  const isUnreadable = finding.code === 'logs-damaged' || finding.code === 'history-lost'
  return isUnreadable && finding.severity === 'warning' ? { ...finding, severity: 'degraded' } : finding
}
