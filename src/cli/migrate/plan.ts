// `vltava migrate plan` shows what carries over from the source cluster to the target. With --apply, it creates the topics there and writes
// the properties for MirrorMaker 2, which copies the records. plan-migration.ts makes the decisions; this file does the I/O.
import { shellQuote } from '../../base/printable.ts'
import { createAcls, describeAcls, listQuotas, listScramUsers } from '../kafka-client/access-admin.ts'
import { listGroups } from '../kafka-client/group-admin.ts'
import type { KafkaCluster } from '../kafka-client/kafka-cluster.ts'
import {
  createTopics,
  DEFAULT_REPLICATION_FACTOR,
  defaultReplicationFactor,
} from '../kafka-client/topic-admin.ts'
import { plural, table } from '../terminal/output.ts'
import { EXIT, printJson, type Terminal } from '../terminal/terminal.ts'
import { formatFindings } from './findings.ts'
import { MigrationFiles } from './migration-files.ts'
import { type Inventory, type MigrationPlan, type PlannedTopic, planMigration } from './plan-migration.ts'
import { matcherOf, parseSelection, type Selection, type SelectionOptions } from './selection.ts'
import { type SideOptions, type Sides, withSides } from './sides.ts'
import { describeTopics } from './snapshot.ts'
import { isEssential } from './topic-configs.ts'

export interface PlanOptions extends SideOptions, SelectionOptions {
  readonly apply?: boolean
  readonly acls?: boolean
  readonly dir: string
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
