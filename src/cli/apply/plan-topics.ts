// `vltava apply` makes a cluster match a file. This file compares the topics in that file (`desired`) with the cluster's (`actual`), and
// adds the changes to the plan: creations, added partitions, configs, replication factors and deletions. It also finds what new topic
// defaults would do to the existing topics. Permissions and limits are checked here, so that a file that cannot be applied is refused
// before anything changes.
//
// To prune is to delete what the file does not list, which happens only on request. Otherwise the plan lists it as an extra. An observer is
// an asynchronous replica, which never joins the ISR.
//
// A topic's *overrides* are the configs that are set on the topic itself, and resolving lays them over the cluster's defaults. A topic may
// still have the default retention.ms of the release that created it, which `withOldDefault` puts into the resolved configs. An existing
// topic's `replicaCounts` are the distinct counts among its partitions, the highest replication factor first.
import { formatCount, operand, plural } from '../../base/display.ts'
import { recordLossWarnings, withOldDefault } from '../../client/admin/retention/config-changes.ts'
import {
  builtInReplicationFactor,
  configResolver,
  defaultReplicationFactor,
  inheritedConfigs,
  type ResolveConfigs,
  type TopicDefaults,
} from '../../core/metadata/settings/topic-defaults.ts'
import {
  addedPartitionsRefusal,
  type TopicConfigs,
  topicRefusals,
} from '../../core/metadata/settings/topic-rules.ts'
import type { AclOperation } from '../../model/acls.ts'
import { hasKeyIndex } from '../../model/keys.ts'
import { REPLICAS_PER_BROKER_MAX } from '../../model/limits.ts'
import { hasWorkerTopicPrefix } from '../../model/topic-name.ts'
import {
  type ActualState,
  type ActualTopic,
  type Configs,
  describeReplicaCounts,
  isUnreadable,
  MIN_ISR,
  mayOnTopic,
  type ReplicaCounts,
} from './actual-state.ts'
import { type DesiredTopic, plainConfigs } from './apply-file.ts'
import { type Change, diffValues, type Plan, type PlanOptions, type ValueChange } from './changes.ts'

// A key index (`key.index=true`) lets clients read a topic by key. It needs each key to be in the partition that its hash selects.
const KEY_CHECK_WARNING =
  'The key index is permanent. The brokers first read the whole topic, and refuse it if a key is in the wrong partition.'

export function planTopics(
  plan: Plan,
  desired: readonly DesiredTopic[],
  actual: ActualState,
  options: PlanOptions,
): void {
  const planner = new TopicPlanner(plan, actual, options)
  const existing = new Map(actual.topics.map((topic) => [topic.name, topic]))
  const listed = new Set(desired.map(({ name }) => name))
  const unlisted = actual.topics
    .map(({ name }) => name)
    .filter((name) => !listed.has(name))
    .sort()
  const lookAlikes = new Map(unlisted.map((name) => [lookAlikeKey(name), name]))
  for (const topic of desired) {
    const found = existing.get(topic.name)
    if (options.pruneTopics.includes(topic.name))
      planner.refuse(
        topic.line,
        `The file lists ${topic.name}, but --prune-topic deletes it. Remove one of the two.`,
      )
    // Without `describe`, a topic that exists looks like one that does not.
    else if (!planner.requirePermission('describe', topic)) continue
    else if (found === undefined) planner.create(topic, lookAlikes.get(lookAlikeKey(topic.name)))
    else planner.alter(topic, found)
  }
  planner.checkReplicasLimit()
  for (const name of unlisted) planner.deleteOrKeep(name)
  const { principal } = actual.permissions
  if (actual.mayHideTopics && (options.prune.includes('topics') || options.pruneTopics.length > 0))
    plan.warnings.push(`ACLs may hide topics from ${principal}. Those are not pruned.`)
}

/** Kafka's tools and metrics take `a.b` and `a_b` for one topic, and so do people. */
function lookAlikeKey(name: string): string {
  return name.toLowerCase().replaceAll('_', '.')
}

class TopicPlanner {
  readonly #plan: Plan
  readonly #actual: ActualState
  readonly #options: PlanOptions
  /** The cluster-wide topic defaults after the plan's change of broker settings, which is made before any topic changes. */
  readonly #defaults: TopicDefaults
  readonly #resolve: ResolveConfigs
  #newReplicasCount = 0

  constructor(plan: Plan, actual: ActualState, options: PlanOptions) {
    this.#plan = plan
    this.#actual = actual
    this.#options = options
    this.#defaults = defaultsAfter(actual, plan.changes)
    this.#resolve = configResolver(this.#defaults)
  }

  refuse(line: number | null, message: string): void {
    this.#plan.problems.push({ line, message })
  }

  requirePermission(
    operation: AclOperation,
    { name, line }: { readonly name: string; readonly line: number | null },
  ): boolean {
    const { permissions } = this.#actual
    if (mayOnTopic(permissions, operation, name)) return true
    this.refuse(
      line,
      `${permissions.principal} lacks the permission "${operation}" on topic ${name}. Ask an administrator for an ACL (vltava acl add).`,
    )
    return false
  }

  create(topic: DesiredTopic, lookAlike: string | undefined): void {
    const { name, line } = topic
    if (lookAlike !== undefined && !this.#options.pruneTopics.includes(lookAlike))
      this.refuse(
        line,
        `The cluster has no topic ${name}, but it has ${lookAlike}. Correct the name, or list both to have two topics.`,
      )
    this.requirePermission('create', topic)
    // The next run needs this permission to compare the configs.
    if (topic.configs.size > 0) this.requirePermission('describe-configs', topic)
    const partitions = topic.partitions?.value ?? 1
    const observers = topic.observers?.value ?? 0
    const replicationFactor =
      topic.replicationFactor?.value ??
      defaultReplicationFactor(this.#defaults) ??
      builtInReplicationFactor(this.#actual.brokersCount - observers)
    const counts = { replicationFactor, observers }
    this.#placeReplicas(
      { name, line: (topic.replicationFactor ?? topic.observers ?? topic).line },
      partitions,
      counts,
    )
    this.#checkMinIsr(topic, replicationFactor)
    this.#checkRules(topic, null, plainConfigs(topic.configs))
    const { changed: configs } = diffValues(plainConfigs(topic.configs), new Map<string, string>(), false)
    const isDefault = topic.replicationFactor === null && { isDefaultFactor: true as const }
    this.#plan.changes.push({
      action: 'create-topic',
      topic: name,
      partitions,
      ...counts,
      ...isDefault,
      configs,
      warnings: [],
    })
  }

  alter(topic: DesiredTopic, found: ActualTopic): void {
    const { name, partitions } = topic
    const newFactor = this.#newReplicationFactor(topic, found)
    const replicationFactor = newFactor ?? found.replicaCounts[0].replicationFactor
    if (this.#checkObservers(topic, found)) this.#checkMinIsr(topic, replicationFactor)
    if (partitions !== null && partitions.value < found.partitions)
      this.refuse(
        partitions.line,
        `Topic ${name} has ${plural(found.partitions, 'partition')} and cannot have fewer, because their records would be lost. Write "partitions: ${found.partitions}".`,
      )
    else if (partitions !== null && partitions.value > found.partitions) {
      this.requirePermission('alter', { name, line: partitions.line })
      const refusal = addedPartitionsRefusal(name, found.configs)
      if (refusal !== null) this.refuse(partitions.line, refusal)
      this.#placeReplicas(
        { name, line: partitions.line },
        partitions.value - found.partitions,
        found.replicaCounts[0],
      )
      const warnings = [
        'Keys move to other partitions, so new records of a key can be read before its old ones.',
      ]
      this.#plan.changes.push({
        action: 'add-partitions',
        topic: name,
        from: found.partitions,
        to: partitions.value,
        warnings,
      })
    }
    if (mayOnTopic(this.#actual.permissions, 'describe-configs', name))
      this.#alterConfigs(topic, found, newFactor)
    else if (topic.configs.size > 0 || this.#options.prune.includes('configs'))
      this.requirePermission('describe-configs', topic)
    if (newFactor !== null) this.#alterReplicationFactor(topic, found, newFactor)
  }

  deleteOrKeep(name: string): void {
    const { prune, pruneTopics } = this.#options
    // Workers create their dead-letter and retry topics themselves, so files rarely list them, and they hold unprocessed records.
    const isProtected = hasWorkerTopicPrefix(name)
    if (pruneTopics.includes(name) || (prune.includes('topics') && !isProtected)) {
      // An ACL on the cluster can allow the deletion too, without one on the topic.
      if (!this.#actual.permissions.deletableThroughCluster?.includes(name))
        this.requirePermission('delete', { name, line: null })
      this.#plan.changes.push({
        action: 'delete-topic',
        topic: name,
        warnings: ['All its records are deleted.'],
      })
    } else this.#plan.extras.push({ kind: 'topics', topic: name, isProtected })
  }

  checkReplicasLimit(): void {
    const { topics, brokersCount } = this.#actual
    const total = topics.reduce(
      (sum, { partitions, replicaCounts: [counts] }) => sum + partitions * replicasPerPartition(counts),
      this.#newReplicasCount,
    )
    if (this.#newReplicasCount > 0 && total > brokersCount * REPLICAS_PER_BROKER_MAX)
      this.refuse(
        null,
        `The topics would have ${formatCount(total)} replicas on ${plural(brokersCount, 'broker')}, and a broker holds at most ${formatCount(REPLICAS_PER_BROKER_MAX)}. Use fewer partitions, or add brokers.`,
      )
  }

  /** `newFactor` is null if the replication factor stays. */
  #alterConfigs(topic: DesiredTopic, found: ActualTopic, newFactor: number | null): void {
    const { name, configs: before, replicaCounts } = found
    const desired = plainConfigs(topic.configs)
    const { replicationFactor } = replicaCounts[0]
    // Brokers cap min.insync.replicas at the replication factor, so a higher stored value already has this effect.
    if (
      newFactor === null &&
      Number(desired.get(MIN_ISR)) === replicationFactor &&
      Number(before.get(MIN_ISR)) > replicationFactor
    )
      desired.set(MIN_ISR, before.get(MIN_ISR)!)
    const prunes = this.#options.prune.includes('configs')
    const { changed, kept } = diffValues(desired, before, prunes)
    for (const config of kept) this.#plan.extras.push({ kind: 'configs', topic: name, ...config })
    if (changed.length === 0) return
    this.requirePermission('alter-configs', topic)
    const after: Configs = prunes ? desired : new Map([...before, ...desired])
    this.#checkRules(topic, found, after)
    const effective = (overrides: Configs): Configs => this.#resolve({ name, overrides })
    const warnings = recordLossWarnings(withOldDefault(found, effective(before)), effective(after))
    // The defaults of the changed configs, which the diff shows where one of them is not set.
    const defaults = [...withOldDefault(found, inheritedConfigs(effective(new Map()), after))].filter(
      ([config]) => changed.some((one) => one.name === config),
    )
    this.#plan.changes.push({
      action: 'alter-configs',
      topic: name,
      configs: changed,
      deletesRecords: warnings.length > 0,
      warnings: hasKeyIndex(after) && !hasKeyIndex(before) ? [...warnings, KEY_CHECK_WARNING] : warnings,
      ...(defaults.length > 0 && { defaults: Object.fromEntries(defaults) }),
    })
  }

  /** Null if the factor stays. Partitions that an operator has given another factor than the rest are left alone. */
  #newReplicationFactor({ replicationFactor }: DesiredTopic, { replicaCounts }: ActualTopic): number | null {
    const wanted = replicationFactor?.value ?? null
    return replicaCounts.some((counts) => counts.replicationFactor === wanted) ? null : wanted
  }

  #alterReplicationFactor(topic: DesiredTopic, found: ActualTopic, to: number): void {
    const { name } = topic
    const { line } = topic.replicationFactor!
    const { replicationFactor: from, observers } = found.replicaCounts[0]
    const partitions = Math.max(found.partitions, topic.partitions?.value ?? 0)
    if (to > from) {
      // With 0 partitions, this only checks that there are enough brokers. The next line counts the added replicas.
      this.#placeReplicas({ name, line }, 0, { replicationFactor: to, observers })
      this.#newReplicasCount += partitions * (to - from)
    } else if (this.#options.allowFewerReplicas !== true)
      this.refuse(
        line,
        `Topic ${name} has replication factor ${from}, and the file would lower it to ${to}. Write "replicationFactor: ${from}", or add --allow-fewer-replicas.`,
      )
    const kept: Configs = this.#options.prune.includes('configs') ? new Map() : found.configs
    const minIsr = Number(this.#resolve({ name, overrides: kept }).get(MIN_ISR))
    if (to < from && !topic.configs.has(MIN_ISR) && minIsr > to)
      this.refuse(
        line,
        `Topic ${name} has ${MIN_ISR} ${minIsr}. With replication factor ${to}, write at most ${to} for that config.`,
      )
    const warning =
      to > from
        ? 'Every partition is copied to its new replicas.'
        : 'Replicas are deleted, so the topic survives fewer failures.'
    this.#plan.changes.push({
      action: 'alter-replication-factor',
      topic: name,
      from,
      to,
      warnings: [warning],
    })
  }

  /**
   * Refuses the file and returns false if it asks for another number of observers, which apply does not change. The partitions of a topic
   * can differ in their replica counts, and it is enough that some have the counts of the file.
   */
  #checkObservers(topic: DesiredTopic, found: ActualTopic): boolean {
    const { name, replicationFactor, observers } = topic
    const { replicaCounts } = found
    const keepsFactor = this.#newReplicationFactor(topic, found) === null
    const candidates =
      keepsFactor && replicationFactor !== null
        ? replicaCounts.filter((counts) => counts.replicationFactor === replicationFactor.value)
        : replicaCounts
    if (candidates.some((counts) => observers === null || counts.observers === observers.value)) {
      const givesCounts = replicationFactor !== null || observers !== null
      if (keepsFactor && replicaCounts.length > 1 && givesCounts)
        this.#plan.warnings.push(
          `Only some partitions of ${name} have the replicas that the file says; see vltava topic describe ${operand(name)}.`,
        )
      return true
    }
    this.refuse(
      observers!.line,
      `Topic ${name} has ${describeReplicaCounts(replicaCounts[0])}, and apply does not change observers. Write what it has, or change it first with vltava partition reassign, promote or demote.${this.#reassignmentCaveat()}`,
    )
    return false
  }

  /** An addition to a refusal, for a caller who may not list reassignments and may therefore see too many observers. */
  #reassignmentCaveat(): string {
    return this.#actual.permissions.cluster.includes('describe')
      ? ''
      : ' If it is being reassigned, try again later: without "describe" on the cluster, its old and new replicas both count.'
  }

  #checkMinIsr({ name, configs }: DesiredTopic, replicationFactor: number): void {
    const minIsr = configs.get(MIN_ISR)
    if (minIsr !== undefined && Number(minIsr.value) > replicationFactor)
      this.refuse(
        minIsr.line,
        `${MIN_ISR} is ${minIsr.value}, but topic ${name} has replication factor ${replicationFactor}. Write at most ${replicationFactor}.`,
      )
  }

  /** Counts the replicas of new partitions for `checkReplicasLimit`, or refuses the file if there are too few brokers for them. */
  #placeReplicas(
    { name, line }: { readonly name: string; readonly line: number },
    partitions: number,
    counts: ReplicaCounts,
  ): void {
    const { brokersCount } = this.#actual
    const needed = replicasPerPartition(counts)
    if (needed <= brokersCount) this.#newReplicasCount += partitions * needed
    else
      this.refuse(
        line,
        `With ${describeReplicaCounts(counts)}, topic ${name} needs ${plural(needed, 'broker')}, but the cluster has ${brokersCount} that can take replicas. Use fewer replicas, or add or uncordon brokers.`,
      )
  }

  /** Refuses the file if the topic's configs after the change would break a rule for topic configs. */
  #checkRules({ name, line, partitions }: DesiredTopic, found: ActualTopic | null, after: Configs): void {
    const resolved = (overrides: Configs): TopicConfigs => ({
      overrides,
      configs: this.#resolve({ name, overrides }),
    })
    const refusals = topicRefusals({
      name,
      before: found && resolved(found.configs),
      // The rules look at the number of partitions and at their objects in the object store. Only the number is given here.
      partitions: Array.from({ length: partitions?.value ?? found?.partitions ?? 1 }, () => ({})),
      after: resolved(after),
      hasObjectStore: this.#actual.hasObjectStore,
    })
    for (const refusal of refusals) this.refuse(line, refusal)
  }
}

function replicasPerPartition({ replicationFactor, observers }: ReplicaCounts): number {
  return replicationFactor + observers
}

/** The cluster's defaults once the changes of broker settings among `changes` are made. */
export function defaultsAfter(actual: ActualState, changes: readonly Change[]): TopicDefaults {
  const now = isUnreadable(actual.brokerSettings) ? new Map<string, string>() : actual.brokerSettings
  const settings = changes.flatMap((change) =>
    change.action === 'alter-broker-settings' ? change.configs : [],
  )
  return { 'all-brokers': withChanges(now, settings), node: actual.fallbackTopicDefaults }
}

/**
 * Checks each existing topic against the new cluster-wide defaults of topic configs, which are broker settings and affect every topic that
 * does not override them. Invalid configs become problems of the plan, and losses of records become warnings on its change of broker
 * settings. The changes of topics must be planned already.
 */
export function checkNewDefaults(plan: Plan, actual: ActualState): void {
  const change = plan.changes[0]
  if (change?.action !== 'alter-broker-settings') return
  const resolveOld = configResolver(defaultsAfter(actual, []))
  const resolveNew = configResolver(defaultsAfter(actual, [change]))
  const topicChanges = new Map(
    plan.changes.flatMap((one) =>
      one.action === 'alter-configs' ? [[one.topic, one.configs] as const] : [],
    ),
  )
  const topicsByWarning = new Map<string, string[]>()
  // `losing` are the topics that can lose records to the new defaults. `endangered` are those of them whose configs in the file would have
  // kept the records, but are applied too late.
  const losing: string[] = []
  const endangered: string[] = []
  for (const topic of actual.topics) {
    const { name, configs: overrides } = topic
    // Broker settings change first, so each topic briefly has the new defaults with its old overrides.
    const between = resolveNew({ name, overrides })
    const before = { overrides, configs: withOldDefault(topic, resolveOld({ name, overrides })) }
    for (const refusal of topicRefusals({ name, before, after: { overrides, configs: between } }))
      plan.problems.push({
        line: null,
        message: `The new defaults apply before any topic changes. ${refusal}`,
      })
    const warnings = recordLossWarnings(before.configs, between)
    if (warnings.length === 0) continue
    const final = resolveNew({ name, overrides: withChanges(overrides, topicChanges.get(name) ?? []) })
    const losesWhatFileKeeps = recordLossWarnings(final, between).some((one) => warnings.includes(one))
    if (losesWhatFileKeeps) endangered.push(name)
    losing.push(name)
    for (const warning of warnings) {
      const topics = topicsByWarning.get(warning) ?? []
      topics.push(name)
      topicsByWarning.set(warning, topics)
    }
  }
  if (endangered.length > 0)
    plan.problems.push({
      line: null,
      message: `The new defaults could delete records of ${topicsText(endangered)} before the configs in the file protect them. Run the command with --only topics first.`,
    })
  const warnings = [...topicsByWarning].map(([warning, topics]) => `In ${topicsText(topics)}: ${warning}`)
  plan.changes[0] = { ...change, warnings, ...(losing.length > 0 && { deletesRecordsOf: losing }) }
}

function topicsText(topics: readonly string[]): string {
  return topics.length === 1
    ? `topic ${topics[0]}`
    : `${plural(topics.length, 'topic')}, such as ${topics[0]}`
}

function withChanges(configs: Configs, changes: readonly ValueChange[]): Configs {
  const changed = new Map(configs)
  for (const { name, to } of changes) {
    if (to === null) changed.delete(name)
    else changed.set(name, to)
  }
  return changed
}
