// Divides a backup into the steps of a restore, without I/O. A step is one batch of metadata, such as some ACLs or some topics; a large
// topic is split into parts. The result depends only on the backup and on the restore's options, so any broker can go on with the next
// step.
import { nonObserverReplicas, type TopicImage } from '../../../core/metadata/cluster-image.ts'
import { toConfigList, toConfigMap } from '../../../core/metadata/settings/topic-configs.ts'
import { partitionDirectory } from '../../../core/object-storage/object-names.ts'
import type { BackupContents } from '../../../io/object-storage/backups/backup-format.ts'
import { VltavaError } from '../../../model/errors.ts'
import { OFFSETS_TOPIC } from '../../../model/group-names.ts'
import { type PartitionKey, partitionKey } from '../../../model/ids.ts'
import type { RemoteRange } from '../../../model/object-storage/remote-log.ts'
import {
  RESTORE_STEP_ENTRIES_MAX,
  type RestoredTopicPart,
  type RestoreState,
  type RestoreStep,
} from '../../../model/object-storage/restore-state.ts'
import { toQuotaValueList } from '../../../model/quotas.ts'
import { isCoordinatorTopic, TIMERS_TOPIC } from '../../../model/topic-name.ts'

/** A metadata batch has at most 1 MiB, and also holds the restore's state. */
const STEP_MAX_BYTES = 800 * 1024
/** Upper bounds of the size in the metadata log: the overhead of one entry of a step, the two records of a partition, and a replica. */
const ENTRY_OVERHEAD_BYTES = 150
const PARTITION_BYTES = 370
const REPLICA_BYTES = 10
/**
 * What a restore of a whole cluster adds to the leader epochs. The restored cluster keeps its topic ids, and the original may have had
 * elections after the backup. Kafka's clients ignore a leader epoch below one that they have seen, and would take an equal one for the same
 * records.
 */
const CLUSTER_EPOCH_GAP = 1_000

/**
 * `topic` is null for the restore of a whole cluster. Otherwise it names the one topic to restore, with its new name and id. `configs`
 * override the configs of the same names in the restored topics, except in the coordinators' topics. `hasStore` says whether this cluster
 * has an object store, without which no topic is tiered.
 */
export type PlanOptions = Pick<RestoreState, 'clusterId' | 'backupId' | 'topic' | 'configs' | 'hasStore'>

/**
 * ACLs come before what they protect, and DENY before ALLOW. The coordinators' topics come last, because a coordinator drops the
 * committed offsets and the timers of topics that do not exist. There is at least one step.
 * @throws VltavaError RESTORE_REFUSED if the backup lacks the topic
 */
export function planRestore(contents: BackupContents, options: PlanOptions): RestoreStep[] {
  const { image } = contents
  const ranges = new Map(
    contents.partitions.map(({ topicId, partition, range }) => [partitionKey(topicId, partition), range]),
  )
  const topicSteps = (topics: readonly TopicImage[]): RestoreStep[] => {
    const parts = topics.flatMap((topic) => splitTopic(restoredTopic(topic, ranges, options)))
    return chunks(parts, partBytes).map((some) => ({ type: 'topics', topics: some }))
  }
  const topics = selectedTopics(contents, options)
  if (options.topic !== null) return topicSteps(topics)
  const acls = sortedValues(image.acls).sort(
    (a, b) => Number(b.permission === 'deny') - Number(a.permission === 'deny'),
  )
  const quotas = sortedValues(image.quotas).map(({ entity, values }) => ({
    entity,
    values: toQuotaValueList(values),
  }))
  const groups = [...image.groupConfigs.keys()]
    .sort()
    .map((groupId) => ({ groupId, configs: toConfigList(image.groupConfigs.get(groupId)!) }))
  return [
    { type: 'broker-configs', configs: toConfigList(image.brokerConfigs.get(null) ?? new Map()) },
    ...chunks(acls).map((some): RestoreStep => ({ type: 'acls', acls: some })),
    ...chunks(quotas).map((some): RestoreStep => ({ type: 'quotas', quotas: some })),
    ...chunks(sortedValues(image.users)).map((users): RestoreStep => ({ type: 'users', users })),
    ...chunks(groups).map((some): RestoreStep => ({ type: 'groups', groups: some })),
    ...topicSteps(topics.filter(({ name }) => !isCoordinatorTopic(name))),
    ...topicSteps(topics.filter(({ name }) => name === OFFSETS_TOPIC || name === TIMERS_TOPIC)),
  ]
}

/** The backup's topics that the restore is about. */
export function selectedTopics({ image }: BackupContents, { topic, backupId }: PlanOptions): TopicImage[] {
  if (topic === null) return sortedValues(image.topics)
  const found = image.topics.get(image.topicIds.get(topic.originalName) ?? '')
  if (found !== undefined) return [found]
  throw new VltavaError(
    'RESTORE_REFUSED',
    `Backup ${backupId} has no topic ${JSON.stringify(topic.originalName)}. If the topic was deleted before it, choose an ` +
      'earlier backup with --backup; `vltava backup list` shows their times.',
  )
}

/**
 * Describes the topic that the restore creates. `overrides` has the topic's own configs, and `inherited` has the defaults that applied to
 * it in the original cluster. Its replica counts are the highest of any partition, and a running reassignment counts as finished.
 */
function restoredTopic(
  topic: TopicImage,
  ranges: ReadonlyMap<PartitionKey, RemoteRange>,
  options: PlanOptions,
): RestoredTopicPart {
  const overrides = new Map([
    ...topic.overrides,
    ...toConfigMap(isCoordinatorTopic(topic.name) ? [] : options.configs),
  ])
  if (!options.hasStore) overrides.delete('remote.storage.enable')
  const sizes = topic.partitions.map(({ reassignment, replicas: current, observers }) => {
    const replicas = reassignment?.target ?? current
    return { all: replicas.length, synchronous: nonObserverReplicas({ replicas, observers }).length }
  })
  const replicationFactor = Math.max(1, ...sizes.map(({ synchronous }) => synchronous))
  const { topicId, name } = options.topic ?? topic
  return {
    topicId,
    name,
    overrides: toConfigList(overrides),
    inherited: toConfigList(topic.configs).filter((config) => !topic.overrides.has(config.name)),
    replicationFactor,
    observerCount: Math.max(...sizes.map(({ all }) => all)) - replicationFactor,
    requestedReplicationFactor: topic.replication?.requested ?? undefined,
    firstPartition: 0,
    partitions: topic.partitions.map(({ partition, leaderEpoch }) => {
      const range = ranges.get(partitionKey(topic.topicId, partition))
      if (range === undefined)
        throw new VltavaError(
          'REMOTE_OBJECT_DAMAGED',
          `Backup ${options.backupId} lacks partition ${partition} of ${topic.name}.`,
        )
      return {
        leaderEpoch: leaderEpoch + (options.topic === null ? CLUSTER_EPOCH_GAP : 1),
        directory: partitionDirectory(options.clusterId, topic.topicId, partition),
        range,
      }
    }),
  }
}

function splitTopic(topic: RestoredTopicPart): RestoredTopicPart[] {
  const freeBytes = STEP_MAX_BYTES - entryBytes({ ...topic, partitions: [] })
  const size = Math.min(RESTORE_STEP_ENTRIES_MAX, Math.floor(freeBytes / partitionBytes(topic)))
  return Array.from({ length: Math.ceil(topic.partitions.length / size) }, (_, i) => ({
    ...topic,
    firstPartition: i * size,
    partitions: topic.partitions.slice(i * size, (i + 1) * size),
  }))
}

/** Any part but a topic's first counts as a full step, because the controller must have applied the part before it. */
function partBytes(part: RestoredTopicPart): number {
  if (part.firstPartition > 0) return STEP_MAX_BYTES
  return entryBytes({ ...part, partitions: [] }) + part.partitions.length * partitionBytes(part)
}

function partitionBytes({ replicationFactor, observerCount }: RestoredTopicPart): number {
  return PARTITION_BYTES + (replicationFactor + observerCount) * REPLICA_BYTES
}

/** JSON is longer than msgpack, and a character has at most three bytes. */
function entryBytes(entry: unknown): number {
  return ENTRY_OVERHEAD_BYTES + 3 * JSON.stringify(entry).length
}

function chunks<T>(entries: readonly T[], bytesOf: (entry: T) => number = entryBytes): T[][] {
  const all: T[][] = []
  let freeBytes = 0
  for (const entry of entries) {
    const bytes = bytesOf(entry)
    if (bytes > freeBytes || all.at(-1)?.length === RESTORE_STEP_ENTRIES_MAX) {
      all.push([])
      freeBytes = STEP_MAX_BYTES
    }
    all.at(-1)!.push(entry)
    freeBytes -= bytes
  }
  return all
}

/** Sorts by key, because the order of an image's maps is arbitrary, and every broker must arrive at the same steps. */
function sortedValues<Key extends string, Value>(map: ReadonlyMap<Key, Value>): Value[] {
  return [...map.keys()].sort().map((key) => map.get(key)!)
}
