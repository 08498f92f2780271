// The decisions of `vltava migrate plan`. From an inventory of the source and the target cluster, it decides what to create on the target,
// what stays behind (warnings), and what prevents the migration (blockers). It does no I/O.
//
// MirrorMaker 2 then copies the records. The *switch* is the later step at which the clients move to the target. Until then, the target's
// topics have some configs (`CONFIGS_DURING_COPY`) that let them take the copied records unchanged.
import {
  ACL_OPERATIONS,
  ACL_PATTERNS,
  ACL_RESOURCES,
  type Acl,
  aclValidationError,
} from '../../model/acls.ts'
import { KEY_INDEX } from '../../model/keys.ts'
import { BATCH_ABSOLUTE_MAX_BYTES } from '../../model/limits.ts'
import type { KafkaAcl, Listed } from '../kafka-client/access-admin.ts'
import type { GroupListing } from '../kafka-client/group-admin.ts'
import type { TopicMetadata } from '../kafka-client/kafka-cluster.ts'
import type { ConfigValues, DescribedConfigs, NewTopic } from '../kafka-client/topic-admin.ts'
import { Findings } from './findings.ts'
import { isSkippedByMirrorMaker } from './selection.ts'
import {
  CONFIGS_DURING_COPY,
  formatConfigs,
  isSameValue,
  planConfigs,
  retentionOf,
  weakerRetention,
} from './topic-configs.ts'

export interface DescribedTopic extends TopicMetadata {
  readonly configs: DescribedConfigs
}

export interface Inventory {
  readonly topics: readonly DescribedTopic[]
  readonly groups: readonly GroupListing[]
  readonly acls: Listed<KafkaAcl>
  readonly users: Listed<string>
  readonly quotas: Listed<string>
  readonly hasTransactions: boolean
  readonly targetTopics: ReadonlyMap<string, DescribedTopic>
  readonly targetBrokers: number
}

export interface PlannedTopic extends NewTopic {
  readonly exists: boolean
  /** The configs to set on the target once the copy has ended. */
  readonly configsAfterSwitch: ConfigValues
}

export interface MigrationPlan {
  readonly topics: readonly PlannedTopic[]
  readonly groups: readonly string[]
  /** DENY before ALLOW, so that an interrupted run never grants more than the source does. */
  readonly acls: readonly Acl[]
  readonly warnings: Findings
  /** With any of these, nothing is applied. */
  readonly blockers: Findings
}

type Report = Pick<MigrationPlan, 'warnings' | 'blockers'>

export function planMigration(
  inventory: Inventory,
  { copiesAcls }: { readonly copiesAcls: boolean },
): MigrationPlan {
  const report = { warnings: new Findings(), blockers: new Findings() }
  const topics = inventory.topics.map((topic) => planTopic(topic, inventory, report))
  const groups = planGroups(inventory.groups, report)
  const acls = planAcls(inventory.acls, copiesAcls, report)
  const { warnings } = report
  if (inventory.hasTransactions)
    warnings.add(
      'transactions',
      'Transactions have been used on the source. Committed records are copied, but transactional ids are not. Let each producer finish its transaction before the switch, and do not resume one from a Flink checkpoint.',
    )
  warnOfEach(
    warnings,
    'users',
    inventory.users,
    'Passwords cannot be read from Kafka. Create these users with "vltava user create".',
  )
  warnOfEach(warnings, 'quotas', inventory.quotas, 'Quotas are not copied. Set them with "vltava quota set".')
  return { topics, groups, acls, ...report }
}

function warnOfEach(warnings: Findings, code: string, listed: Listed<string>, message: string): void {
  if ('unreadable' in listed)
    warnings.add(code, `The ${code} are not copied, and could not be listed: ${listed.unreadable}`)
  else for (const subject of listed) warnings.add(code, message, subject)
}

function planTopic(topic: DescribedTopic, inventory: Inventory, report: Report): PlannedTopic {
  const { name } = topic
  const { warnings } = report
  const { configs, afterSwitch, dropped } = planConfigs(topic.configs)
  const existing = inventory.targetTopics.get(name)
  const replicationFactor =
    existing?.replicationFactor ?? Math.min(topic.replicationFactor, inventory.targetBrokers)
  const warnIf = (applies: boolean, code: string, message: string): void => {
    if (applies) warnings.add(code, message, name)
  }
  warnIf(
    isSkippedByMirrorMaker(name),
    'name-not-mirrored',
    'MirrorMaker does not copy the records of a topic whose name begins with "__" or ".". Refill these topics, or leave them out with --exclude-topics.',
  )
  warnIf(
    replicationFactor < topic.replicationFactor,
    'fewer-replicas',
    `The replication factor on the target is ${replicationFactor}, and on the source ${topic.replicationFactor}.`,
  )
  warnIf(
    Number(afterSwitch['max.message.bytes']) > BATCH_ABSOLUTE_MAX_BYTES,
    'large-records',
    'These topics allow records above 8 MiB, which Vltava refuses. MirrorMaker stops at such a record.',
  )
  warnIf(
    topic.configs.get('remote.storage.enable')?.value === 'true',
    'tiered-storage',
    "These topics use tiered storage. All their records will be on the target's disks, unless you set remote.storage.enable and local.retention.ms there.",
  )
  warnIf(
    (retentionOf(topic.configs, 0)?.bytes ?? Infinity) < Infinity,
    'retention-bytes',
    'The copy is compressed anew, so retention.bytes may keep fewer records of these topics. "vltava migrate verify" detects that.',
  )
  for (const config of dropped)
    warnings.add(
      'config-dropped',
      `These configs are left out, because ${config.reason}.`,
      `${name}: ${config.name}`,
    )
  if (existing !== undefined) checkExisting(topic, existing, configs, report)
  const partitions = topic.leaders.length
  return {
    name,
    partitions,
    replicationFactor,
    configs,
    exists: existing !== undefined,
    configsAfterSwitch: afterSwitch,
  }
}

/**
 * Reports how a topic that already exists on the target differs from the plan. It is never altered, because it may belong to someone else.
 */
function checkExisting(
  topic: DescribedTopic,
  existing: DescribedTopic,
  planned: ConfigValues,
  report: Report,
): void {
  const { name } = topic
  if (existing.leaders.length !== topic.leaders.length)
    report.blockers.add(
      'partition-count',
      'These topics exist on the target with another number of partitions, so keys would move. Add partitions, or delete the topic there.',
      `${name}: ${topic.leaders.length} on the source, ${existing.leaders.length} on the target`,
    )
  const isIndexed = ({ configs }: DescribedTopic): boolean => configs.get(KEY_INDEX)?.value === 'true'
  if (isIndexed(topic) && !isIndexed(existing))
    report.blockers.add(
      'key-index-missing',
      'These topics exist on the target without the key index of the source. Set key.index=true on them, or delete them there.',
      name,
    )
  if (isIndexed(existing) && !isIndexed(topic) && existing.leaders.length > 1)
    report.warnings.add(
      'key-index-partitioner',
      "These topics have a key index on the target. MirrorMaker stops at a record that is not in the partition where Kafka's Java client would put its key, as with the default partitioner of librdkafka.",
      name,
    )
  const differing = Object.entries(planned).filter(
    ([key, value]) => !isSameValue(value, existing.configs.get(key)?.value),
  )
  const needed = {
    ...weakerRetention(topic.configs, existing.configs),
    ...Object.fromEntries(differing.filter(([key]) => key in CONFIGS_DURING_COPY)),
  }
  if (Object.keys(needed).length > 0)
    report.blockers.add(
      'config-conflict',
      'These topics exist on the target with configs that could lose or alter records. Set these values with "vltava config alter", or delete the topic there.',
      `${name}: ${formatConfigs(needed)}`,
    )
  const others = differing.filter(([key]) => !(key in needed))
  if (others.length > 0)
    report.warnings.add(
      'config-differs',
      'These topics exist on the target without these configs of the source, and are left as they are.',
      `${name}: ${formatConfigs(Object.fromEntries(others))}`,
    )
}

function planGroups(groups: readonly GroupListing[], { warnings }: Report): readonly string[] {
  for (const { name, type } of groups) {
    if (type === 'share')
      warnings.add(
        'share-groups',
        'The progress of share groups is not copied. Let them finish on Kafka, then set their start offsets with "vltava queue reset".',
        name,
      )
    if (type === 'streams')
      warnings.add(
        'streams-groups',
        'Vltava has no streams groups. Run these applications with group.protocol=classic.',
        name,
      )
  }
  return groups.filter(({ type }) => type !== 'share').map(({ name }) => name)
}

function planAcls(
  listed: Listed<KafkaAcl>,
  copiesAcls: boolean,
  { warnings, blockers }: Report,
): readonly Acl[] {
  if ('unreadable' in listed) {
    const findings = copiesAcls ? blockers : warnings
    findings.add(
      'acls-unreadable',
      `The ACLs could not be read: ${listed.unreadable} Topics and groups may be hidden from this user too.`,
    )
    return []
  }
  const acls: Acl[] = []
  for (const acl of listed) {
    const { permission, principal, operation, pattern, resource, name, host } = acl
    const isKnown =
      isOneOf(ACL_RESOURCES, resource) && isOneOf(ACL_OPERATIONS, operation) && isOneOf(ACL_PATTERNS, pattern)
    const problem = isKnown ? aclValidationError(acl as Acl) : 'Vltava has no such resource or operation.'
    const subject = `${permission} ${principal} ${operation} on ${pattern} ${resource} ${name} from ${host}: ${problem}`
    if (problem === null) acls.push(acl as Acl)
    else if (copiesAcls && isKnown && permission === 'deny')
      blockers.add(
        'deny-acl-invalid',
        'These DENY ACLs cannot be copied, so the others could grant too much. Leave out --acls, and add the ACLs by hand.',
        subject,
      )
    else warnings.add('acl-invalid', 'These ACLs cannot be copied.', subject)
  }
  if (!copiesAcls && acls.length > 0) warnings.add('acls-not-copied', 'The ACLs are copied only with --acls.')
  return acls.toSorted((a, b) => Number(b.permission === 'deny') - Number(a.permission === 'deny'))
}

function isOneOf(names: readonly string[], name: string): boolean {
  return names.includes(name)
}
