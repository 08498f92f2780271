import type { Permissions } from '../../client/admin/permissions.ts'
import { DEAD_LETTER_TOPIC_CONFIG } from '../../core/metadata/settings/group-configs.ts'
import { QUEUE_PAUSED_CONFIG, QUEUE_PINNED_CONFIG } from '../../model/queues/queue-config.ts'
import type { Configs } from './actual-state.ts'
import { diffValues, type Plan, type ValueChange } from './changes.ts'
import { type DesiredGroup, plainConfigs } from './desired-state.ts'

/**
 * Adds the changes of group and queue configs to the plan of `vltava apply`. The groups themselves, with their offsets, are neither created
 * nor deleted.
 */
export function planGroups(
  plan: Plan,
  desired: readonly DesiredGroup[],
  {
    groups,
    permissions,
  }: { readonly groups: ReadonlyMap<string, Configs>; readonly permissions: Permissions },
  prunes: boolean,
): void {
  const listed = new Map(desired.map((group) => [group.name, group]))
  for (const group of new Set([...listed.keys(), ...groups.keys()])) {
    const wanted = listed.get(group)
    const configs = plainConfigs(wanted?.configs ?? new Map())
    const managed = new Map(groups.get(group))
    // An operator pauses a queue during an incident, which a file that was written earlier must not end.
    if (!configs.has(QUEUE_PAUSED_CONFIG)) managed.delete(QUEUE_PAUSED_CONFIG)
    const { changed, kept } = diffValues(configs, managed, prunes)
    for (const config of kept) plan.extras.push({ kind: 'group-configs', group, ...config })
    if (changed.length === 0) continue
    if (permissions.isEnforced && !permissions.groups.get(group)?.includes('alter-configs'))
      plan.problems.push({
        line: wanted?.line ?? null,
        message: `${permissions.principal} lacks the permission "alter-configs" on group ${group}. Ask an administrator for it, or skip the section with --only.`,
      })
    const warnings = changed.flatMap((change) => warningOf(change) ?? [])
    plan.changes.push({ action: 'alter-group-configs', group, configs: changed, warnings })
  }
}

/**
 * The warning for a risky change of a queue's config, or null. An operator may have paused the queue or pinned its policy since the file
 * was written, or before it was exported.
 */
function warningOf({ name, from, to }: ValueChange<string>): string | null {
  if (name === DEAD_LETTER_TOPIC_CONFIG && !to)
    return 'Records that fail for good may be discarded instead of becoming dead letters.'
  if (name === QUEUE_PAUSED_CONFIG && to === 'true')
    return 'This pauses the queue: its workers get no more jobs.'
  if (name === QUEUE_PAUSED_CONFIG && from === 'true') return 'The queue is paused, and this resumes it.'
  if (name === QUEUE_PINNED_CONFIG && from === 'true')
    return 'This unpins the policy: the options of the workers apply again.'
  return null
}
