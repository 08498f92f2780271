// The planner of `vltava apply`. It compares a file with a cluster, and decides what to change in which order. It does no I/O.
//
// Quotas follow topics, so that a new quota does not slow down the run itself. ACLs come last, because the permissions that the other
// changes need are checked against the ACLs as they are now.
//
// To *prune* is to delete what the cluster has and the file lacks. Without `--prune`, such things stay, and the plan lists them as
// `extras`. A plan with any `problems` is not applied. A section is `Unreadable` if the cluster would not list it.

import { formatCount } from '../../base/display.ts'
import { DEAD_LETTER_TOPIC_CONFIG } from '../../core/metadata/settings/group-configs.ts'
import {
  ACL_WILDCARD,
  type Acl,
  type AclOperation,
  ANY_PRINCIPAL,
  aclKey,
  affectsClusterAlter,
} from '../../model/acls.ts'
import { ACLS_MAX, QUOTAS_MAX } from '../../model/limits.ts'
import { PrincipalIndex } from '../../model/principal-matching.ts'
import { QUEUE_PAUSED_CONFIG, QUEUE_PINNED_CONFIG } from '../../model/queues/queue-policy.ts'
import { type Quota, type QuotaEntity, type QuotaValues, quotaKey } from '../../model/quotas.ts'
import { THROTTLE_SETTINGS } from '../../model/reassignment-throttle.ts'
import { hasWorkerTopicPrefix } from '../../model/topic-name.ts'
import { type ActualState, type Configs, isUnreadable, type Unreadable } from './actual-state.ts'
import {
  type DesiredConfigs,
  type DesiredGroup,
  type DesiredState,
  type Located,
  plainConfigs,
  type Section,
} from './apply-file.ts'
import {
  type Change,
  diffValues,
  type Plan,
  type PlanOptions,
  type PruneKind,
  type ValueChange,
} from './changes.ts'
import { checkNewDefaults, planTopics } from './plan-topics.ts'

export const SECTION_BY_PRUNE_KIND: Readonly<Record<PruneKind, Section>> = {
  topics: 'topics',
  configs: 'topics',
  'group-configs': 'groups',
  acls: 'acls',
  quotas: 'quotas',
  'broker-settings': 'brokerSettings',
}

/** For a section of the file: a permission on the cluster, and the changes that need it. */
const CLUSTER_PERMISSIONS: readonly (readonly [Section, AclOperation, readonly Change['action'][]])[] = [
  ['brokerSettings', 'alter-configs', ['alter-broker-settings']],
  ['topics', 'alter', ['alter-replication-factor']],
  ['quotas', 'alter-configs', ['alter-quotas']],
  ['acls', 'alter', ['add-acl', 'remove-acl']],
]

export function planChanges(desired: DesiredState, actual: ActualState, options: PlanOptions): Plan {
  const plan: Plan = { changes: [], extras: [], warnings: [], problems: [] }
  const refuse = (message: string): void => void plan.problems.push({ line: null, message })
  // A section is null if the file lacks it or `--only` skips it. It is then planned as empty, and must not be pruned.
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
    planGroups(plan, desired.groups ?? [], groups, actual, prune.includes('group-configs'))
  if (isReadable('quotas', quotas))
    planQuotas(plan, desired.quotas ?? [], quotas, actual, prune.includes('quotas'))
  if (isReadable('acls', acls)) planAcls(plan, desired.acls ?? [], acls, actual, prune.includes('acls'))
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
 * Plans the changes of the dynamic broker settings. One of Kafka's tools may have set the replication throttle for a move, so it is left
 * alone unless the file sets it.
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

/** Plans the changes of group and queue configs. The groups themselves, with their offsets, are neither created nor deleted. */
function planGroups(
  plan: Plan,
  desired: readonly DesiredGroup[],
  groups: ReadonlyMap<string, Configs>,
  { permissions }: ActualState,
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

function planQuotas(
  plan: Plan,
  desired: readonly Located<Quota>[],
  quotas: readonly Quota[],
  { users }: ActualState,
  prunes: boolean,
): void {
  const existing = new Map(quotas.map((quota) => [quotaKey(quota.entity), quota]))
  const listed = new Map<string, Located<Quota>>()
  const subjects = new PrincipalIndex(
    [...quotas, ...desired.map(({ value }) => value)].flatMap(({ entity: { user } }) =>
      user === null || users.has(user) ? [] : [user],
    ),
  )
  // One certificate subject can be spelled in several ways. Like the controller, use the spelling that already has quotas.
  const storedEntity = (entity: QuotaEntity): QuotaEntity =>
    (entity.user === null || users.has(entity.user) ? [] : subjects.spellingsOf(entity.user))
      .map((user) => ({ ...entity, user }))
      .find((spelling) => existing.has(quotaKey(spelling)) || listed.has(quotaKey(spelling))) ?? entity
  for (const { value, line } of desired) {
    const entity = storedEntity(value.entity)
    const first = listed.get(quotaKey(entity))
    if (first === undefined) listed.set(quotaKey(entity), { value: { entity, values: value.values }, line })
    else
      plan.problems.push({
        line,
        message: `Line ${first.line} has quotas for the same certificate subject in another spelling. Merge the two entries.`,
      })
  }
  const keys = new Set([...listed.keys(), ...existing.keys()])
  if (keys.size > QUOTAS_MAX)
    plan.problems.push({
      line: null,
      message: `More than ${formatCount(QUOTAS_MAX)} entities would have quotas, which is the limit. Remove quotas first, or use <default>.`,
    })
  for (const key of keys) {
    const [wanted, found] = [listed.get(key)?.value, existing.get(key)]
    const { entity } = (wanted ?? found)!
    const { changed, kept } = diffValues(toMap(wanted?.values), toMap(found?.values), prunes)
    if (changed.length > 0)
      plan.changes.push({ action: 'alter-quotas', entity, quotas: changed, warnings: [] })
    for (const quota of kept) plan.extras.push({ kind: 'quotas', entity, ...quota })
  }
}

function toMap(values: QuotaValues = {}): ReadonlyMap<string, number> {
  return new Map(Object.entries(values))
}

/**
 * Plans the ACL changes in an order in which nobody ever has a permission that neither the old nor the new ACLs give:
 * 1. Add deny ACLs, then allow ACLs.
 * 2. Remove allow ACLs, then deny ACLs.
 * A caller that prunes its own permission to change ACLs can send no further request. So that ACL is the last of the allow ACLs, and goes
 * in one request with the deny ACLs.
 */
function planAcls(
  plan: Plan,
  desired: readonly Located<Acl>[],
  acls: readonly Acl[],
  { permissions }: ActualState,
  prunes: boolean,
): void {
  const wanted = desired.map(({ value }) => value)
  const existingKeys = new Set(acls.map(aclKey))
  const wantedKeys = new Set(wanted.map(aclKey))
  const principals = new PrincipalIndex([...acls, ...wanted].map(({ principal }) => principal))
  const callerNames = permissions.isEnforced
    ? [ANY_PRINCIPAL, ...principals.namesOfClient(permissions.principal)]
    : []
  const isCallers = (acl: Acl): boolean => callerNames.includes(acl.principal)
  const added = desired.filter(({ value }) => !existingKeys.has(aclKey(value)))
  for (const { value: acl, line } of added.toSorted(
    (a, b) => Number(isAllow(a.value)) - Number(isAllow(b.value)),
  )) {
    const deniesCaller = !isAllow(acl) && isCallers(acl)
    if (deniesCaller && affectsClusterAlter(acl) && acl.host === ACL_WILDCARD)
      plan.problems.push({
        line,
        message: `This ACL would stop ${permissions.principal} from changing ACLs before the run is complete. Remove it, or apply the file as a super user or another administrator.`,
      })
    plan.changes.push({
      action: 'add-acl',
      acl,
      warnings: deniesCaller ? [`This also denies you, ${permissions.principal}.`] : [],
    })
  }
  if (acls.length + added.length > ACLS_MAX)
    plan.problems.push({
      line: null,
      message: `The cluster would have more than ${formatCount(ACLS_MAX)} ACLs, which is its limit. Remove ACLs first, or use prefixes.`,
    })
  if (added.length > 0 && !permissions.isAuthorizerOn)
    plan.warnings.push('The ACLs have no effect yet, because the brokers run without authorizer=on.')

  // Removing an ACL removes it in every spelling of its certificate subject, including one that the file wants.
  const isWantedInAnySpelling = (acl: Acl): boolean =>
    principals.spellingsOf(acl.principal).some((principal) => wantedKeys.has(aclKey({ ...acl, principal })))
  const unlisted = acls.filter((acl) => !isWantedInAnySpelling(acl))
  if (!prunes) {
    for (const acl of unlisted) plan.extras.push({ kind: 'acls', acl })
    return
  }
  const mayLockOut = (acl: Acl): boolean => isAllow(acl) && isCallers(acl) && affectsClusterAlter(acl)
  // 0: ordinary allow ACLs. 1: those that may lock the caller out. 2: deny ACLs.
  const removalStep = (acl: Acl): number => (isAllow(acl) ? Number(mayLockOut(acl)) : 2)
  for (const acl of unlisted.toSorted((a, b) => removalStep(a) - removalStep(b))) {
    const warnings = isAllow(acl)
      ? isCallers(acl)
        ? [`This takes a permission from you, ${permissions.principal}.`]
        : []
      : ['Without it, allow ACLs may grant this.']
    plan.changes.push({
      action: 'remove-acl',
      acl,
      warnings,
      ...(mayLockOut(acl) && { mayLockOut: true }),
    })
  }
}

function isAllow({ permission }: Acl): boolean {
  return permission === 'allow'
}

/**
 * Returns a refusal for each kind of which pruning would delete too much: more than half and more than one, or any if the file lists none.
 * A file that was cut off, or that belongs to another cluster, is valid but lacks most of what exists. Topic configs and broker settings
 * have no such limit.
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
      existing: actual.topics.filter(({ name }) => !hasWorkerTopicPrefix(name)).length,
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
