// The problems that the brokers report themselves. No I/O.
import type { Finding, ProblemCode } from '../../../model/problems.ts'
import type { ObservedCluster } from './observation.ts'

export function* reportedProblems({ brokers }: ObservedCluster): Iterable<Finding> {
  for (const { brokerId, contact } of brokers) {
    // A broker that does not serve, hides its state or lacks all surveys is a finding of another area.
    if (contact.kind !== 'serving' || typeof contact.stats === 'string') continue
    const { problems = [] } = contact
    if (problems === 'unsupported') {
      yield {
        code: 'problems-unchecked',
        message: `Broker ${brokerId} runs a release that does not report its problems`,
        advice: 'Read its log, and upgrade it.',
      }
      continue
    }
    // A later release may report a code that this one does not know. It is shown like the others.
    for (const { code, command, ...rest } of problems)
      yield { ...rest, code: code as ProblemCode, command: command ?? undefined }
  }
}
