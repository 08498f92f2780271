// `vltava migrate plan` takes an inventory of the source and the target cluster, and shows what carries over. With --apply, it creates the
// topics on the target and writes the properties for MirrorMaker 2, which copies the records.
//
// The *switch* is the later step at which the clients move to the target. Until then, the target's topics have some configs
// (`CONFIGS_DURING_COPY`) that let them take the copied records unchanged.
import { plural, shellQuote } from '../../base/display.ts'
import {
  ACL_OPERATIONS,
  ACL_PATTERNS,
  ACL_RESOURCES,
  type Acl,
  aclValidationError,
} from '../../model/acls.ts'
import { KEY_INDEX } from '../../model/keys.ts'
import { BATCH_ABSOLUTE_MAX_BYTES } from '../../model/limits.ts'
import {
  type ConfigValues,
  createAcls,
  createTopics,
  DEFAULT_REPLICATION_FACTOR,
  defaultReplicationFactor,
  describeAcls,
  type GroupListing,
  type KafkaAcl,
  type Listed,
  listGroups,
  listQuotas,
  listScramUsers,
  type NewTopic,
} from '../kafka-client/admin-calls.ts'
import type { KafkaCluster } from '../kafka-client/kafka-cluster.ts'
import { table } from '../terminal/output.ts'
import { EXIT, printJson, type Terminal } from '../terminal/terminal.ts'
import { Findings, formatFindings } from './findings.ts'
import { MigrationFiles } from './migration-files.ts'
import {
  isSkippedByMirrorMaker,
  matcherOf,
  parseSelection,
  type Selection,
  type SelectionOptions,
  type SideOptions,
  type Sides,
  withSides,
} from './sides.ts'
import { type DescribedTopic, describeTopics } from './snapshot.ts'
import {
  CONFIGS_DURING_COPY,
  formatConfigs,
  isEssential,
  isSameValue,
  planConfigs,
  retentionOf,
  weakerRetention,
} from './topic-configs.ts'

export interface PlanOptions extends SideOptions, SelectionOptions {
  readonly apply?: boolean
  readonly acls?: boolean
  readonly dir: string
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

interface PlannedTopic extends NewTopic {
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

export function runPlan(options: PlanOptions, terminal: Terminal): Promise<number> {
  const selection = parseSelection(options)
  const files = new MigrationFiles(options.dir)
  const copiesAcls = options.acls === true
  return withSides(options, terminal, async (sides) => {
    const target = sides.target.cluster
    const inventory = await takeInventory(sides, selection)
    const plan = await validated(planMigration(inventory, { copiesAcls }), target)
    const isBlocked = plan.blockers.list.length > 0
    let propertiesFile: string | null = null
    if (options.apply === true && !isBlocked) {
      const [refusal] = (await createTopics(target, await topicsToCreate(plan, inventory, target))).values()
      if (refusal !== undefined) throw refusal
      if (copiesAcls) await createAcls(target, plan.acls)
      // The properties are written last. If MirrorMaker started earlier, it would create the missing topics with the wrong configs.
      propertiesFile = files.writeMirror(
        sides,
        plan.topics.map(({ name }) => name),
        selection,
      )
    }
    const { topics, groups, acls, warnings, blockers } = plan
    const outcome = { isApplied: propertiesFile !== null, propertiesFile }
    if (options.json === true)
      printJson(terminal, {
        ...outcome,
        topics,
        groups,
        acls,
        warnings: warnings.list,
        blockers: blockers.list,
      })
    else terminal.stdout.write(planText(plan, propertiesFile, copiesAcls))
    return isBlocked ? EXIT.failed : EXIT.done
  })
}

async function takeInventory(sides: Sides, selection: Selection): Promise<Inventory> {
  const source = sides.source.cluster
  const { sourceTopics, targetTopics } = await describeTopics(sides, selection)
  const isExcluded = matcherOf(selection.excludedGroups)
  return {
    topics: sourceTopics,
    groups: (await listGroups(source)).filter(({ name }) => !isExcluded(name)),
    acls: await describeAcls(source),
    users: await listScramUsers(source),
    quotas: await listQuotas(source),
    hasTransactions: source.metadata.topics.has('__transaction_state'),
    targetTopics,
    targetBrokers: sides.target.brokerCount,
  }
}

type Report = Pick<MigrationPlan, 'warnings' | 'blockers'>

/** Decides what to create on the target, what stays behind (warnings), and what prevents the migration (blockers). It does no I/O. */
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
      ACL_RESOURCES.some((one) => one === resource) &&
      ACL_OPERATIONS.some((one) => one === operation) &&
      ACL_PATTERNS.some((one) => one === pattern)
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

/**
 * Has the target validate the new topics without creating them. A refused config is left out with a warning, unless records could be lost
 * or altered without it. Any other refusal blocks the migration.
 */
export async function validated(plan: MigrationPlan, target: KafkaCluster): Promise<MigrationPlan> {
  const validate = (topics: readonly PlannedTopic[]): ReturnType<typeof createTopics> =>
    createTopics(
      target,
      topics.filter(({ exists }) => !exists),
      { validateOnly: true },
    )
  const refusals = await validate(plan.topics)
  // An error names only the first bad config, so each distinct one is tried alone.
  const isAccepted = new Map<string, boolean>()
  const topics: PlannedTopic[] = []
  for (const topic of plan.topics) {
    const configs = { ...topic.configs }
    const suspects = refusals.get(topic.name)?.code === 'INVALID_CONFIG' ? Object.entries(configs) : []
    for (const [name, value] of suspects) {
      const key = `${name}=${value}`
      if (!isAccepted.has(key))
        isAccepted.set(key, (await validate([{ ...topic, configs: { [name]: value } }])).size === 0)
      if (isAccepted.get(key) || isEssential(name)) continue
      plan.warnings.add(
        'config-refused',
        'The target refuses these configs, so they are left out.',
        `${topic.name}: ${key}`,
      )
      delete configs[name]
    }
    topics.push({ ...topic, configs })
  }
  // Validate twice more: the refused topics without the dropped configs, and all topics with the configs that the switch will set.
  const blocking = [
    await validate(topics.filter(({ name }) => refusals.has(name))),
    await validate(
      topics.map((topic) => ({ ...topic, configs: { ...topic.configs, ...topic.configsAfterSwitch } })),
    ),
  ]
  for (const { message } of new Map(blocking.flatMap((errors) => [...errors])).values())
    plan.blockers.add(
      'topic-refused',
      'The target refuses these topics. Remove the cause, or leave them out with --exclude-topics.',
      message,
    )
  return { ...plan, topics }
}

/**
 * The planned topics that the target lacks. A topic may get a lower replication factor than on the source, because the target has few
 * brokers. If the target's default gives the same factor, the request leaves it to that default. An explicit number would be recorded as
 * the owner's choice, and the health check would not ask for more replicas once the target has grown.
 */
async function topicsToCreate(
  plan: MigrationPlan,
  inventory: Inventory,
  target: KafkaCluster,
): Promise<readonly PlannedTopic[]> {
  const onSource = new Map(inventory.topics.map(({ name, replicationFactor }) => [name, replicationFactor]))
  const isCapped = ({ name, replicationFactor }: PlannedTopic): boolean =>
    replicationFactor < onSource.get(name)!
  const topics = plan.topics.filter(({ exists }) => !exists)
  const example = topics.find(isCapped)
  const byDefault = example === undefined ? null : await defaultReplicationFactor(target, example.name)
  return topics.map((topic) =>
    isCapped(topic) && topic.replicationFactor === byDefault
      ? { ...topic, replicationFactor: DEFAULT_REPLICATION_FACTOR }
      : topic,
  )
}

function planText(plan: MigrationPlan, propertiesFile: string | null, copiesAcls: boolean): string {
  const isApplied = propertiesFile !== null
  const rows = plan.topics.map(({ name, partitions, replicationFactor, configs, exists }) => [
    name,
    partitions,
    replicationFactor,
    configs['cleanup.policy'] ?? null,
    exists ? 'exists' : isApplied ? 'created' : 'create',
  ])
  const counts = [
    plural(plan.topics.length, 'topic'),
    `the committed offsets of ${plural(plan.groups.length, 'group')}`,
  ]
  if (copiesAcls) counts.push(plural(plan.acls.length, 'ACL'))
  const next = isApplied
    ? `The target is ready. Start the copy with MirrorMaker 2 of Kafka 4.0 or newer:\n  connect-mirror-maker.sh ${shellQuote(propertiesFile)}`
    : plan.blockers.list.length > 0
      ? 'Nothing was changed. Solve the problems above, and run the command again.'
      : "Nothing was changed. Add --apply to create the topics and write MirrorMaker's properties."
  return [
    table('TOPIC PARTITIONS REPLICAS CLEANUP TARGET', rows),
    `\nCarries over: ${counts.join(', ')}.\n`,
    formatFindings('Does not carry over, or needs attention', plan.warnings.list),
    formatFindings('Prevents the migration', plan.blockers.list),
    `\n${next}\n`,
  ].join('')
}
