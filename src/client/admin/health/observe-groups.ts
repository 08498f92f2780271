// The consumer groups' part of a health check.

import { surveyLags } from '../../../formats/protocol/surveys/surveys.ts'
import { VltavaError } from '../../../model/errors.ts'
import { isProgressGroup } from '../../../model/group-names.ts'
import { PERMISSION_QUERY_RESOURCES_MAX } from '../../../model/limits.ts'
import type { Call } from '../../cluster/call.ts'
import type { BrokerView } from '../../cluster/cluster-view.ts'
import { findTransactionalIds } from '../../reads/transactional-ids.ts'
import { queryBroker, unlessCallEnded } from '../admin-call.ts'
import { TIMEOUT_MIN_MS } from '../admin-options.ts'
import { fetchGroups } from '../group-admin.ts'
import { queryPermissions } from '../permissions.ts'
import type { ObservedGroups } from './observation.ts'

interface GroupCheck {
  readonly brokers: readonly BrokerView[]
  /** Whether `brokers` has every broker that may coordinate groups. */
  readonly isComplete: boolean
  /** Whether ACLs or token scopes apply to this client, so that the brokers may hide groups from it. */
  readonly isRestricted: boolean
}

/** Returns null if no broker serves. */
export async function observeGroups(call: Call, check: GroupCheck): Promise<ObservedGroups | null> {
  const { brokers, isComplete, isRestricted } = check
  if (brokers.length === 0) return null
  const results = await Promise.all(brokers.map((broker) => queryBroker(call, broker, surveyLags, {})))
  const surveys = results.flatMap((one) => (one instanceof VltavaError ? [] : [one]))
  // Two brokers may report the same group while its coordinator changes.
  const byName = new Map(
    surveys.flatMap(({ groups }) => groups.map((group) => [group.groupId, group] as const)),
  )
  // A progress group only stores how far the replay of dead letters has come, so its lag is not that of a consumer.
  const groups = [...byName.values()].filter(({ groupId }) => !isProgressGroup(groupId))
  const names = (some: typeof groups): readonly string[] => some.map(({ groupId }) => groupId).sort()
  // The gap is the reason why the result may lack some groups. It stays null if all groups were seen.
  let gap: ObservedGroups['gap'] = null
  if (!isComplete || surveys.length < results.length) gap = 'no response'
  else if (surveys.some(({ isTruncated }) => isTruncated)) gap = 'truncated'
  else if (isRestricted) gap = await findHiddenGroups(call, new Set(byName.keys()))
  const blocked = groups
    .flatMap(({ groupId: group, topics }) =>
      topics.flatMap(({ topic, stalledBy }) => (stalledBy === null ? [] : [{ ...stalledBy, group, topic }])),
    )
    .sort((a, b) => b.ageMs - a.ageMs)
  const ids = await findTransactionalIds(call, blocked)
  return {
    blocked: blocked.map((one, i) => ({ ...one, transactionalId: ids[i] ?? null })),
    total: groups.length,
    stalled: names(groups.filter(({ verdict }) => verdict === 'stalled')),
    fallingBehind: names(groups.filter(({ isFallingBehind }) => isFallingBehind)),
    gap,
  }
}

/**
 * Finds out whether ACLs hide groups from the lag survey. The survey omits them silently, but `describe` on the cluster lists their names.
 */
async function findHiddenGroups(call: Call, surveyed: ReadonlySet<string>): Promise<ObservedGroups['gap']> {
  const nextRequest = (): Call => call.renewed(Math.max(TIMEOUT_MIN_MS, call.remainingMs))
  try {
    const listed = await fetchGroups(nextRequest())
    const missing = listed.map(({ group }) => group).filter((group) => !surveyed.has(group))
    const groups = missing.slice(0, PERMISSION_QUERY_RESOURCES_MAX)
    const allowed = await queryPermissions(nextRequest(), { topics: [], groups })
    const isAllowed = [allowed.cluster, ...allowed.groups.values()].every((ops) => ops.includes('describe'))
    return isAllowed ? null : 'hidden'
  } catch (thrown) {
    return unlessCallEnded(thrown).code.endsWith('AUTHORIZATION_FAILED') ? 'hidden' : 'no response'
  }
}
