// When a single topic is restored from a backup, this file brings back the progress of its groups and queues: their committed offsets and
// the states of their share partitions. It replays the backup's `__consumer_offsets`, and sends each group's part to its coordinator. The
// topic is created only afterwards, so a broker that takes over the restore simply does it all again.
import { forEachConcurrently } from '../../../base/async/concurrency.ts'
import type { GroupRecord } from '../../../core/groups/group-records.ts'
import { decodeRecord, encodeRecord } from '../../../core/groups/record-format.ts'
import { progressRecords } from '../../../core/groups/restored-progress.ts'
import { nameList } from '../../../core/metadata/object-storage/decide-restore.ts'
import { queueConfigOf } from '../../../core/metadata/settings/group-configs.ts'
import { partitionDirectory } from '../../../core/object-storage/object-names.ts'
import type { RequestOf } from '../../../formats/protocol/api.ts'
import {
  PROGRESS_RECORDS_PER_REQUEST_MAX,
  restoreGroupProgress,
} from '../../../formats/protocol/peer/restores.ts'
import { forEachBatch } from '../../../formats/record/batch-reader.ts'
import { PartitionObjects } from '../../../io/object-storage/log/partition-objects.ts'
import { type ErrorName, VltavaError } from '../../../model/errors.ts'
import { OFFSETS_TOPIC } from '../../../model/group-names.ts'
import type { BackupPartition } from '../../../model/object-storage/backup-partition.ts'
import {
  RESTORE_GROUP_NAMES_MAX,
  RESTORE_MESSAGE_MAX_CHARACTERS,
  type RestoredGroups,
} from '../../../model/object-storage/restore-state.ts'
import { deadLetterTopicOf } from '../../../model/queues/queue-policy.ts'
import { throwIfDenied } from '../../../security/acl/native-policy.ts'
import { type Permissions, UNRESTRICTED } from '../../../security/acl/permissions.ts'
import { GROUP_COORDINATOR_TOPIC } from '../../cluster/coordinator-topic.ts'
import { GroupReplay } from '../../groups/group-replay.ts'
import type { StoreContext } from '../common/store-context.ts'
import { restoredBatches } from '../reads/remote-history.ts'
import type { TopicRestore } from './restore-access.ts'

const REQUEST_TIMEOUT_MS = 10_000
/** A request can exceed it by one record, which has at most one snapshot of a share partition. */
const REQUEST_MAX_BYTES = 1024 * 1024
const CONCURRENT_GROUPS = 8
/**
 * Refusals that a retry would not overcome: the name now belongs to a group of the other kind (queue or consumer group), a limit is
 * reached, or the queue would read its own dead letters.
 */
const GROUP_REFUSALS: readonly ErrorName[] = [
  'INCONSISTENT_GROUP_PROTOCOL',
  'GROUP_MAX_SIZE_REACHED',
  'INVALID_CONFIG',
]
const UNREADABLE: readonly ErrorName[] = ['REMOTE_OBJECT_DAMAGED', 'INVALID_RECORD']

type ProgressRequest = RequestOf<typeof restoreGroupProgress>

interface GroupProgress {
  readonly groupId: string
  readonly records: readonly GroupRecord[]
}

/** Throws unless the caller could set this progress itself: by committing offsets, or by joining the queue with its options. */
export async function authorizeProgress(
  context: StoreContext,
  restore: TopicRestore,
  permissions: Permissions,
): Promise<void> {
  if (permissions === UNRESTRICTED) return
  for (const partition of offsetsPartitions(restore))
    for (const { groupId, records } of await readProgress(context, restore, partition)) {
      throwIfDenied(
        permissions.check('read', 'group', groupId) ?? permissions.check('read', 'topic', restore.topic.name),
      )
      // The records of a queue begin with `share-topic`, which has its options for the topic. Those can name a dead-letter topic.
      const [first] = records
      if (first?.type !== 'share-topic' || first.value === null) continue
      const config = queueConfigOf(context.settings.groups, context.image().groupConfigs.get(groupId))
      const deadLetterTopic = deadLetterTopicOf(first.value.options, config)
      if (deadLetterTopic !== null) throwIfDenied(permissions.check('write', 'topic', deadLetterTopic))
    }
}

/** Reports what can never be restored as a warning, and throws what a retry may overcome. */
export async function restoreTopicProgress(
  context: StoreContext,
  restore: TopicRestore,
): Promise<{ readonly groups: RestoredGroups; readonly warnings: readonly string[] }> {
  const restored: string[] = []
  const refused = new Map<string, string>()
  let damage: string | null = null
  for (const partition of offsetsPartitions(restore)) {
    // `omitted` is the range of offsets at the start of the log that damage has kept out of the backup.
    if (partition.omitted !== undefined) damage = `It lacks records of partition ${partition.partition}.`
    const groups = await readProgress(context, restore, partition).catch((error: unknown) => {
      damage = messageIfOneOf(UNREADABLE, error)
      return []
    })
    await forEachConcurrently(groups, CONCURRENT_GROUPS, async (progress) => {
      try {
        await sendProgress(context, restore, progress)
        restored.push(progress.groupId)
      } catch (error) {
        refused.set(progress.groupId, messageIfOneOf(GROUP_REFUSALS, error))
      }
    })
  }
  const warnings: string[] = []
  if (damage !== null)
    warnings.push(
      `Some groups may lack their progress, because the backup of ${OFFSETS_TOPIC} is damaged: ${damage}`,
    )
  if (refused.size > 0)
    warnings.push(
      `The progress of these groups was not restored: ${nameList([...refused.keys()])}. ${[...refused.values()][0]}`,
    )
  return {
    groups: { count: restored.length, names: restored.sort().slice(0, RESTORE_GROUP_NAMES_MAX) },
    warnings: warnings.map((text) => text.slice(0, RESTORE_MESSAGE_MAX_CHARACTERS)),
  }
}

/** Runs at a group's coordinator, and stores the progress that `sendProgress` has sent. */
export async function storeProgress(
  { groups, whenApplied }: StoreContext,
  { groupId, topicId, metadataOffset, records }: ProgressRequest,
): Promise<void> {
  await whenApplied(metadataOffset, REQUEST_TIMEOUT_MS / 2)
  const decoded = records.flatMap((bytes) => decodeRecord(bytes) ?? [])
  await groups.shareGroups.restoreProgress(groupId, topicId, decoded)
}

function messageIfOneOf(codes: readonly ErrorName[], error: unknown): string {
  if (error instanceof VltavaError && codes.includes(error.code)) return error.message
  throw error
}

function offsetsPartitions({ contents }: TopicRestore): BackupPartition[] {
  const offsetsTopicId = contents.image.topicIds.get(OFFSETS_TOPIC)
  return contents.partitions.filter(({ topicId }) => topicId === offsetsTopicId)
}

/** Replays one partition of the backup's `__consumer_offsets` in memory, and returns each group's records about the restored topic. */
async function readProgress(
  { stores, reader, environment, tasks }: StoreContext,
  { url, clusterId, topic, contents }: TopicRestore,
  { topicId, partition, range }: BackupPartition,
): Promise<GroupProgress[]> {
  const directory = partitionDirectory(clusterId, topicId, partition)
  const objects = new PartitionObjects({ store: stores.open(url), directory })
  const replay = new GroupReplay()
  for await (const bytes of restoredBatches({ reader, objects, range, cpu: environment.cpu })) {
    if (tasks.isStopped) throw new VltavaError('SHUTTING_DOWN')
    forEachBatch(bytes, (position, sizeBytes) =>
      replay.addBatch(bytes.subarray(position, position + sizeBytes)),
    )
    replay.flush()
  }
  const originalId = contents.image.topicIds.get(topic.originalName)!
  const ranges = contents.partitions
    .filter((each) => each.topicId === originalId)
    .sort((a, b) => a.partition - b.partition)
    .map((each) => each.range)
  const topics = { source: { name: topic.originalName, topicId: originalId, ranges }, target: topic }
  return Array.from(replay.groups, ([groupId, stored]) => ({
    groupId,
    records: progressRecords(groupId, stored, topics),
  })).filter(({ records }) => records.length > 0)
}

async function sendProgress(
  { groups, peers, image }: StoreContext,
  { topic: { topicId } }: TopicRestore,
  { groupId, records }: GroupProgress,
): Promise<void> {
  // A cluster without groups has yet to create their topic.
  await groups.offsetsPartitionOf(groupId)
  for (const chunk of requestChunks(records))
    await peers.toCoordinator(
      { topic: GROUP_COORDINATOR_TOPIC, key: groupId },
      restoreGroupProgress,
      { groupId, topicId, metadataOffset: image().metadataOffset, records: chunk },
      { timeoutMs: REQUEST_TIMEOUT_MS },
    )
}

/** Each request of a queue starts with its options, which tell the coordinator the kind of the group. */
function* requestChunks(records: readonly GroupRecord[]): Iterable<ProgressRequest['records']> {
  const encoded = records.map(encodeRecord).map(({ key, value }) => ({ key, value: value! }))
  const header = encoded.splice(0, records[0]?.type === 'share-topic' ? 1 : 0)
  let chunk = [...header]
  let sizeBytes = 0
  for (const record of encoded) {
    if (chunk.length === PROGRESS_RECORDS_PER_REQUEST_MAX || sizeBytes >= REQUEST_MAX_BYTES) {
      yield chunk
      chunk = [...header]
      sizeBytes = 0
    }
    chunk.push(record)
    sizeBytes += record.key.length + record.value.length
  }
  yield chunk
}
