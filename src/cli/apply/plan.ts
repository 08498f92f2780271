// The planner of `vltava apply`. It compares a file with a cluster, and decides what to change in which order. It does no I/O.
//
// Quotas follow topics, so that a new quota does not slow down the run itself. ACLs come last, because the permissions that the other
// changes need are checked against the ACLs as they are now.
//
// To *prune* is to delete what the cluster has and the file lacks. Without `--prune`, such things stay, and the plan lists them as
// `extras`. A plan with any `problems` is not applied. A section is `Unreadable` if the cluster would not list it.

import type { AclOperation } from '../../model/acls.ts'
import { THROTTLE_SETTINGS } from '../../model/reassignment-throttle.ts'
import { formatCount } from '../terminal/output.ts'
import { type ActualState, type Configs, isUnreadable, type Unreadable } from './actual-state.ts'
import { type Change, diffValues, type Plan, type PlanOptions, type PruneKind } from './changes.ts'
import { type DesiredConfigs, type DesiredState, plainConfigs, type Section } from './desired-state.ts'
import { planAcls } from './plan-acls.ts'
import { checkNewDefaults } from './plan-defaults.ts'
import { planGroups } from './plan-groups.ts'
import { planQuotas } from './plan-quotas.ts'
import { isWorkerTopic, planTopics } from './plan-topics.ts'

export const SECTION_BY_PRUNE_KIND: Readonly<Record<PruneKind, Section>> = {
  topics: 'topics',
  configs: 'topics',
  'group-configs': 'groups',
  acls: 'acls',
  quotas: 'quotas',
  'broker-settings': 'brokerSettings',
}

const CLUSTER_PERMISSIONS: readonly (readonly [Section, AclOperation, readonly Change['action'][]])[] = [
  ['brokerSettings', 'alter-configs', ['alter-broker-settings']],
  ['topics', 'alter', ['alter-replication-factor']],
  ['quotas', 'alter-configs', ['alter-quotas']],
  ['acls', 'alter', ['add-acl', 'remove-acl']],
]

export function planChanges(desired: DesiredState, actual: ActualState, options: PlanOptions): Plan {
  const plan: Plan = { changes: [], extras: [], warnings: [], problems: [] }
  const refuse = (message: string): void => void plan.problems.push({ line: null, message })
  const prune = options.prune.filter((kind) => desired[SECTION_BY_PRUNE_KIND[kind]] !== null)
  for (const kind of options.prune.filter((one) => !prune.includes(one)))
    refuse(
      `--prune ${kind} needs the section ${SECTION_BY_PRUNE_KIND[kind]}, which is missing or blank. Check that the file is complete.`,
    )
  const isReadable = <Content extends object>(
    section: Section,
    content: Content | Unreadable,
  ): content is Content => {
    if (!isUnreadable(content)) return true
    if (desired[section] !== null)
      refuse(`The section ${section} cannot be compared with the cluster: ${content.reason}`)
    return false
  }
  const { brokerSettings, groups, acls, quotas, permissions } = actual
  if (isReadable('brokerSettings', brokerSettings))
    planBrokerSettings(
      plan,
      desired.brokerSettings ?? new Map(),
      brokerSettings,
      prune.includes('broker-settings'),
    )
  planTopics(plan, desired.topics ?? [], actual, { ...options, prune })
  checkNewDefaults(plan, actual)
  if (isReadable('groups', groups))
    planGroups(plan, desired.groups ?? [], { groups, permissions }, prune.includes('group-configs'))
  if (isReadable('quotas', quotas))
    planQuotas(plan, desired.quotas ?? [], { quotas, users: actual.users }, prune.includes('quotas'))
  if (isReadable('acls', acls))
    planAcls(plan, desired.acls ?? [], { acls, permissions }, prune.includes('acls'))
  for (const [section, operation, actions] of CLUSTER_PERMISSIONS) {
    if (
      !permissions.cluster.includes(operation) &&
      plan.changes.some(({ action }) => actions.includes(action))
    )
      refuse(
        `${permissions.principal} lacks the permission "${operation}" on the cluster, which the changes of ${section} need. Ask an administrator for it, or skip the section with --only.`,
      )
  }
  if (!options.allowMassDelete)
    for (const message of massDeletions(plan, desired, actual, options)) refuse(message)
  return plan
}

/**
 * Plans the changes of the dynamic broker settings. One of Kafka's tools may have set the replication throttle for a move, so it is left alone
 * unless the file sets it.
 */
function planBrokerSettings(plan: Plan, desired: DesiredConfigs, actual: Configs, prunes: boolean): void {
  const managed = new Map(
    [...actual].filter(([name]) => desired.has(name) || !THROTTLE_SETTINGS.includes(name)),
  )
  const { changed, kept } = diffValues(plainConfigs(desired), managed, prunes)
  if (changed.length > 0)
    plan.changes.push({ action: 'alter-broker-settings', configs: changed, warnings: [] })
  for (const setting of kept) plan.extras.push({ kind: 'broker-settings', ...setting })
}

/**
 * Returns a refusal for each kind of which pruning would delete too much: more than half and more than one, or any if the file lists none.
 * A file that was cut off, or that belongs to another cluster, is valid but lacks most of what exists.
 */
function massDeletions(
  { changes }: Plan,
  desired: DesiredState,
  actual: ActualState,
  { pruneTopics }: PlanOptions,
): readonly string[] {
  const count = (isDeletion: (change: Change) => boolean): number => changes.filter(isDeletion).length
  const listOf = <Item>(section: readonly Item[] | Unreadable): readonly Item[] =>
    isUnreadable(section) ? [] : section
  const kinds = [
    {
      noun: 'topics',
      listed: desired.topics?.length,
      existing: actual.topics.filter(({ name }) => !isWorkerTopic(name)).length,
      deleted: count((change) => change.action === 'delete-topic' && !pruneTopics.includes(change.topic)),
    },
    {
      noun: 'group configs',
      listed: desired.groups?.length,
      existing: isUnreadable(actual.groups)
        ? 0
        : [...actual.groups.values()].reduce((sum, { size }) => sum + size, 0),
      deleted: changes
        .flatMap((change) => (change.action === 'alter-group-configs' ? change.configs : []))
        .filter(({ to }) => to === null).length,
    },
    {
      noun: 'ACLs',
      listed: desired.acls?.length,
      existing: listOf(actual.acls).length,
      deleted: count(({ action }) => action === 'remove-acl'),
    },
    {
      noun: 'quotas',
      listed: desired.quotas?.length,
      existing: listOf(actual.quotas).flatMap(({ values }) => Object.keys(values)).length,
      deleted: changes
        .flatMap((change) => (change.action === 'alter-quotas' ? change.quotas : []))
        .filter(({ to }) => to === null).length,
    },
  ]
  return kinds
    .filter(({ listed, existing, deleted }) => deleted > (listed === 0 ? 0 : Math.max(1, existing / 2)))
    .map(
      ({ noun, existing, deleted }) =>
        `Pruning would delete ${formatCount(deleted)} of the ${formatCount(existing)} ${noun}. Check that the file is complete and meant for this cluster, then add --allow-mass-delete; with --dry-run it shows them.`,
    )
}
