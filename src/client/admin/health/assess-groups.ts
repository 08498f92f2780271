// Turns what a health check has observed into findings about consumer groups. It does no I/O.
//
// A *blocked* group is stalled because an open transaction holds its records back. It is reported with that transaction, and not again as
// stalled. A *gap* is the reason why the check could not see all groups.

import { plural } from '../../../base/number-text.ts'
import type { Finding } from '../../../model/problems.ts'
import { describeBlockingTransaction } from '../../common/records.ts'
import { groupRemedy, transactionRemedy } from './conditions.ts'
import type { BlockedGroup, ObservedCluster } from './observation.ts'

const TRANSACTIONS_NAMED_MAX = 10

const GAP_TEXTS = {
  hidden: ['ACLs hide some groups', 'Allow this user to describe all groups.'],
  truncated: ['There are too many committed offsets to check all groups', 'Check single groups by name.'],
  'no response': ['A broker did not report its groups', 'Check again when all brokers are up.'],
} as const

function transactionProblems(blocked: readonly BlockedGroup[]): readonly Finding[] {
  const producerIds = [...new Set(blocked.map(({ producerId }) => producerId))]
  return producerIds.slice(0, TRANSACTIONS_NAMED_MAX).map((producerId) => {
    const entries = blocked.filter((one) => one.producerId === producerId)
    const first = entries[0]!
    const { size } = new Set(entries.map(({ group }) => group))
    const waiting =
      size === 1 ? `Group ${JSON.stringify(first.group)} waits` : `${plural(size, 'group')} wait`
    const message = `${waiting} for ${describeBlockingTransaction(first)} of ${first.topic}/${first.partition}`
    const { group, topic, partition, transactionalId } = first
    const subject = {
      topic,
      partition,
      ...(size === 1 && { group }),
      ...(transactionalId !== null && { transactionalId }),
    }
    return { code: 'groups-blocked', message, subject, ...transactionRemedy(transactionalId) }
  })
}

/** Groups give warnings only: an application's fault is no reason to hold up a restart of the brokers. */
export function* groupProblems({ groups }: ObservedCluster): Iterable<Finding> {
  if (groups === null) return
  yield* transactionProblems(groups.blocked)
  const blocked = new Set(groups.blocked.map(({ group }) => group))
  const kinds = [
    ['groups-stalled', 'stalled', groups.stalled.filter((group) => !blocked.has(group))],
    ['groups-falling-behind', 'falling behind', groups.fallingBehind],
  ] as const
  for (const [code, verdict, names] of kinds) {
    if (names[0] === undefined) continue
    const message = `${plural(names.length, 'group')} ${verdict}`
    yield {
      code,
      message,
      ...groupRemedy(verdict, names[0]),
      ...(names.length === 1 && { subject: { group: names[0] } }),
    }
  }
  if (groups.gap === null) return
  const [message, advice] = GAP_TEXTS[groups.gap]
  yield { code: 'groups-unchecked', message, advice }
}
