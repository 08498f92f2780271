// The current state of a cluster, as far as the caller's ACLs let it be seen. `vltava apply` compares it with a file, and `vltava export`
// writes it to one. An observer is an asynchronous replica, which never joins the ISR. The replication factor does not count observers.

import { plural } from '../../base/display.ts'
import type { Admin } from '../../client/admin/admin.ts'
import type { Permissions } from '../../client/admin/permissions.ts'
import type { OngoingReassignment } from '../../client/admin/reassign-calls.ts'
import { describedDefaults, oldDefaultRetention } from '../../client/admin/retention/config-changes.ts'
import { type MetadataResponse, overridesOf, type PartitionView } from '../../client/cluster/cluster-view.ts'
import { type TopicSettingName, toConfigMap } from '../../core/metadata/settings/topic-configs.ts'
import { defaultNamesOf } from '../../core/metadata/settings/topic-defaults.ts'
import type { Acl, AclOperation } from '../../model/acls.ts'
import { VltavaError } from '../../model/errors.ts'
import { partitionName } from '../../model/ids.ts'
import { hasKeyIndex } from '../../model/keys.ts'
import { PERMISSION_QUERY_RESOURCES_MAX } from '../../model/limits.ts'
import type { Quota } from '../../model/quotas.ts'
import { isInternalTopicName } from '../../model/topic-name.ts'

export const MIN_ISR: TopicSettingName = 'min.insync.replicas'

export type Configs = ReadonlyMap<string, string>

export interface ReplicaCounts {
  readonly replicationFactor: number
  readonly observers: number
}

export interface ActualTopic {
  readonly name: string
  readonly partitions: number
  /**
   * The distinct replica counts among the topic's partitions, the highest replication factor first. Reassignments can make the partitions
   * differ. A change of the replication factor that is still in progress counts as done.
   */
  readonly replicaCounts: readonly [ReplicaCounts, ...ReplicaCounts[]]
  /** The overrides, without defaults. Incomplete without the permission `describe-configs`. */
  readonly configs: Configs
  /** The retention.ms of a topic that still has the default of the release that created it. */
  readonly oldDefaultRetention?: string | undefined
  /** Whether the topic's owner is known to have chosen the replication factor, instead of getting the default. */
  readonly isReplicationChosen?: boolean
}

/** A section that the caller may not read. */
export interface Unreadable {
  readonly reason: string
}

export interface ActualState {
  /** The number of brokers that can take new replicas, which are those that are not cordoned. */
  readonly brokersCount: number
  /** Absent if it is not known. */
  readonly hasObjectStore?: boolean | undefined
  /** Without internal topics. */
  readonly topics: readonly ActualTopic[]
  /** Whether ACLs hide topics from the caller, or the broker does not say. */
  readonly mayHideTopics: boolean
  readonly brokerSettings: Configs | Unreadable
  /** The topic defaults that apply where `brokerSettings` has none or is unreadable, by their broker names. */
  readonly fallbackTopicDefaults: Configs
  /** The groups and queues that have configs, by name. */
  readonly groups: ReadonlyMap<string, Configs> | Unreadable
  readonly acls: readonly Acl[] | Unreadable
  readonly quotas: readonly Quota[] | Unreadable
  /** The names of the SCRAM users, whose quotas are never taken for those of a certificate subject. */
  readonly users: ReadonlySet<string>
  /** The caller's permissions. If ACLs are enforced, they cover each topic and group that the cluster has or the file lists. */
  readonly permissions: Permissions
}

export function isUnreadable(section: object): section is Unreadable {
  return 'reason' in section
}

export function mayOnTopic(
  { isEnforced, topics }: Permissions,
  operation: Acl['operation'],
  topic: string,
): boolean {
  return !isEnforced || topics.get(topic)?.includes(operation) === true
}

export function describeReplicaCounts({ replicationFactor, observers }: ReplicaCounts): string {
  return `replication factor ${replicationFactor}${observers === 0 ? '' : ` and ${plural(observers, 'observer')}`}`
}

/**
 * Reads a cluster's state. The number of requests hardly depends on the cluster's size. A section that the caller may not read is marked as
 * `Unreadable`, instead of failing the command. `listedTopics` and `listedGroups` are the names in the file. The caller's permissions on
 * them are fetched even if they do not exist yet.
 */
export async function fetchState(
  admin: Admin,
  listedTopics: readonly string[],
  listedGroups?: readonly string[],
): Promise<ActualState> {
  const metadata = await admin.surveys.metadata()
  if (metadata.controllerId === null)
    throw new VltavaError(
      'NOT_CONTROLLER',
      'The metadata is stale, so the state of the cluster is not known. Try again when it has an active controller.',
    )
  const visible = metadata.topics.filter(({ error, name }) => error === null && !isInternalTopicName(name))
  const permissions = await fetchPermissions(admin, [
    ...new Set([...visible.map(({ name }) => name), ...listedTopics]),
  ])
  const [settings, groups, acls, quotas, users, reassignments] = await Promise.all([
    readIfAllowed(permissions, 'describe-configs', () => admin.brokers.describeConfigs(null)),
    readIfAllowed(permissions, 'describe', () =>
      readIfAllowed(permissions, 'describe-configs', () => admin.groups.listConfigs()),
    ),
    readIfAllowed(permissions, 'describe', () => admin.acls.list()),
    readIfAllowed(permissions, 'describe-configs', () => admin.quotas.describe()),
    readIfAllowed(permissions, 'describe', () => admin.users.list()),
    readIfAllowed(permissions, 'describe', () => admin.listReassignments()),
  ])
  const groupPermissions =
    listedGroups === undefined || isUnreadable(groups) || !permissions.isEnforced
      ? []
      : await permissionsInParts(admin, 'groups', [...new Set([...groups.keys(), ...listedGroups])])
  const settle = isUnreadable(reassignments)
    ? (_topic: string, partition: PartitionView): Placement => partition
    : settledPlacements(reassignments, await admin.surveys.metadata())
  return {
    brokersCount: metadata.brokers.filter(({ cordoned }) => !cordoned).length,
    topics: visible.map((topic) => ({
      name: topic.name,
      partitions: topic.partitions.length,
      replicaCounts: distinctReplicaCounts(
        topic.partitions.map((one) => settle(topic.name, one)),
        topic.replication?.target ?? null,
      ),
      configs: overridesOf(topic),
      oldDefaultRetention: oldDefaultRetention(topic),
      isReplicationChosen: (topic.replication?.requested ?? null) !== null,
    })),
    mayHideTopics: metadata.hidesTopics || !permissions.cluster.includes('describe'),
    brokerSettings: isUnreadable(settings)
      ? settings
      : toConfigMap(settings.filter(({ isDefault }) => !isDefault)),
    fallbackTopicDefaults: isUnreadable(settings)
      ? await defaultsOfTopic(
          admin,
          visible.filter(({ name }) => mayOnTopic(permissions, 'describe-configs', name)),
        )
      : describedDefaults(settings).node,
    groups,
    acls,
    quotas,
    users: new Set(isUnreadable(users) ? [] : users.map(({ name }) => name)),
    permissions: { ...permissions, groups: new Map(groupPermissions.flatMap((part) => [...part.groups])) },
  }
}

/** Whether the brokers have an object store. Undefined if that cannot be found out, as when the caller may not read their settings. */
export async function fetchHasObjectStore(admin: Admin): Promise<boolean | undefined> {
  const broker = (await admin.surveys.metadata()).brokers.find(
    ({ fenced, isStandby }) => !fenced && !isStandby,
  )
  const settings = broker && (await admin.brokers.describeConfigs(broker.brokerId).catch(() => undefined))
  return settings?.some(({ name, source }) => name === 'remote.storage.url' && source !== 'default')
}

async function readIfAllowed<Content>(
  permissions: Permissions,
  operation: AclOperation,
  read: () => Promise<Content>,
): Promise<Content | Unreadable> {
  if (!permissions.cluster.includes(operation))
    return {
      reason: `${permissions.principal} lacks the permission "${operation}" on the cluster. Ask an administrator for it, or skip the section with --only.`,
    }
  return await read()
}

/** A caller who may not read the broker settings still sees the defaults in the description of any topic. */
async function defaultsOfTopic(admin: Admin, topics: MetadataResponse['topics']): Promise<Configs> {
  // An indexed topic has some defaults of its own.
  const topic = topics.find((one) => !hasKeyIndex(overridesOf(one))) ?? topics[0]
  const configs = topic === undefined ? [] : await admin.describeConfigs(topic.name)
  return new Map(
    configs.flatMap(({ name, defaultValue }) =>
      defaultNamesOf(name)
        .slice(0, 1)
        .map((known) => [known, defaultValue] as const),
    ),
  )
}

type Placement = Pick<PartitionView, 'replicas' | 'observers' | 'targetReplicationFactor'>

/**
 * Returns a function that gives a partition's replicas without the extra ones of a reassignment in progress. Observers need that, and so
 * do brokers of 0.6.0, which report no `targetReplicationFactor`.
 *
 * While a partition moves, it has both its old and its new replicas. Moves can start and end between any two requests, so the metadata is
 * read before and after the list of moves. A move that the list lacks shows in only one of the two readings, as the longer list of
 * replicas, so the shorter list is taken.
 */
function settledPlacements(
  moves: readonly OngoingReassignment[],
  later: MetadataResponse,
): (topic: string, earlier: PartitionView) => Placement {
  const targets = new Map(moves.map((move) => [partitionName(move), move.target]))
  const laterViews = new Map(
    later.topics.flatMap(({ name: topic, partitions }) =>
      partitions.map((view) => [partitionName({ topic, partition: view.partition }), view] as const),
    ),
  )
  return (topic, earlier) => {
    const name = partitionName({ topic, partition: earlier.partition })
    const view = laterViews.get(name) ?? earlier
    const placement = view.replicas.length < earlier.replicas.length ? view : earlier
    return { ...placement, replicas: targets.get(name) ?? placement.replicas }
  }
}

async function fetchPermissions(admin: Admin, names: readonly string[]): Promise<Permissions> {
  const general = await admin.permissions()
  const parts = general.isEnforced ? await permissionsInParts(admin, 'topics', names) : []
  return {
    ...general,
    topics: new Map(parts.flatMap(({ topics }) => [...topics])),
    deletableThroughCluster: parts.flatMap((part) => part.deletableThroughCluster ?? []),
  }
}

async function permissionsInParts(
  admin: Admin,
  kind: 'topics' | 'groups',
  names: readonly string[],
): Promise<readonly Permissions[]> {
  const parts: Permissions[] = []
  for (let i = 0; i < names.length; i += PERMISSION_QUERY_RESOURCES_MAX)
    parts.push(await admin.permissions({ [kind]: names.slice(i, i + PERMISSION_QUERY_RESOURCES_MAX) }))
  return parts
}

function distinctReplicaCounts(
  partitions: readonly Placement[],
  target: number | null,
): ActualTopic['replicaCounts'] {
  const distinct = new Map<string, ReplicaCounts>()
  for (const partition of partitions) {
    const observers = partition.replicas.filter((id) => partition.observers.includes(id)).length
    const replicationFactor =
      target ?? partition.targetReplicationFactor ?? partition.replicas.length - observers
    distinct.set(`${replicationFactor}/${observers}`, { replicationFactor, observers })
  }
  const [first, ...rest] = [...distinct.values()].sort(
    (a, b) => b.replicationFactor - a.replicationFactor || b.observers - a.observers,
  )
  return [first!, ...rest]
}
