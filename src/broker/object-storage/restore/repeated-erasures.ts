// Repeats the erasures that this cluster has carried out since the backup of a topic. Their markers are appended to the backup's records
// in objects of the new topic, before that topic exists. So every replica downloads them like the records, and no log has the records
// without the markers when it starts to lead. A topic with a key index is always downloaded.
import { toByteString } from '../../../base/byte-string.ts'
import { groupBy } from '../../../base/group-by.ts'
import { partitionDirectory } from '../../../core/object-storage/object-names.ts'
import { writeBaseOffsetAndEpoch } from '../../../formats/record/batch-format.ts'
import { erasureMarker } from '../../../formats/record/erasure-marker.ts'
import { partitionForKey } from '../../../formats/record/key-partition.ts'
import type { JournaledErasure, TopicOrigin } from '../../../io/object-storage/backups/backup-format.ts'
import { ErasureJournal, TopicOrigins } from '../../../io/object-storage/backups/erasure-journal.ts'
import { updateRange, type WrittenObject, writeObject } from '../../../io/object-storage/log/object-writer.ts'
import { PartitionObjects } from '../../../io/object-storage/log/partition-objects.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { PartitionIndex, TopicId, TopicName } from '../../../model/ids.ts'
import { hasKeyIndex } from '../../../model/keys.ts'
import type { RemoteRange } from '../../../model/object-storage/remote-log.ts'
import type { RestoredTopicPart, RestoreStep } from '../../../model/object-storage/restore-change.ts'
import { backedUpTopic, type TopicRestore } from './backup-reads.ts'
import type { RestoreContext } from './restore-context.ts'

/** The markers that an upload takes in one turn of the event loop. */
const MARKERS_PER_READ = 1_000
/** The version of a restored partition's remote log, which is the one that introduces the added objects. */
const FIRST_VERSION = 1

/** null for the backup of another cluster, whose erasures this one does not know. */
export function journalOf(
  { stores, environment, image }: RestoreContext,
  { url, clusterId }: TopicRestore,
): ErasureJournal | null {
  if (clusterId !== image().clusterId) return null
  // The store of the backup may be a copy, which lacks the later erasures.
  return new ErasureJournal(stores.own ?? stores.open(url), clusterId, environment.cpu)
}

/** Call it before the restored topic exists, so that no erasure there precedes the note. */
export async function noteOrigin(
  { stores, environment, image }: RestoreContext,
  restore: TopicRestore,
): Promise<void> {
  const { topic: source, partitions } = backedUpTopic(restore)
  const { name, topicId } = restore.topic
  if (restore.clusterId !== image().clusterId || stores.own === null) return
  // The name suffices to find the later erasures, and without a key index the topic has inherited no marker.
  if (name === source.name && !hasKeyIndex(source.configs)) return
  await new TopicOrigins(stores.own, restore.clusterId, environment.cpu).put({
    topic: name,
    topicId,
    source: source.name,
    sourceId: source.topicId,
    endOffsets: partitions.toSorted((a, b) => a.partition - b.partition).map((each) => each.highWatermark),
    lastBackupId: null,
  })
}

/**
 * The erasures since the backup in every topic that has had one of the names, and in every topic that was restored from one that had the
 * first name, directly or not.
 */
export async function readErasures(
  context: RestoreContext,
  restore: TopicRestore,
  names: readonly TopicName[] = [restore.topic.originalName, restore.topic.name],
): Promise<JournaledErasure[]> {
  const { stores, environment } = context
  const { url, clusterId, backupId, contents } = restore
  const journal = journalOf(context, restore)
  if (journal === null || !(await journal.hasAnySince(backupId))) return []
  const origins = await new TopicOrigins(stores.own ?? stores.open(url), clusterId, environment.cpu).all()
  const restored = new Map(
    origins.flatMap((each) => (each.source === names[0] ? [[each.topicId, each]] : [])),
  )
  // The loop also visits the entries that it adds.
  for (const topicId of restored.keys())
    for (const each of origins) if (each.sourceId === topicId) restored.set(each.topicId, each)
  const erasures: JournaledErasure[] = []
  for (const name of new Set([...names, ...Array.from(restored.values(), ({ topic }) => topic)]))
    for (const erasure of await journal.read(backupId, name, 'since'))
      if (names.includes(name) || restored.has(erasure.topicId))
        erasures.push(inSource(erasure, restored, contents.image.topicIds.get(names[0]!)))
  return erasures
}

/**
 * The retry of an erasure is journaled in the topic that gets it, which may have inherited the marker through a restore. This traces such
 * a marker back, at most to the topic `backedUpId`, so that it does not pass as a new one.
 */
function inSource(
  erasure: JournaledErasure,
  origins: ReadonlyMap<TopicId, TopicOrigin>,
  backedUpId: TopicId | undefined,
): JournaledErasure {
  const origin = erasure.topicId === backedUpId ? undefined : origins.get(erasure.topicId)
  if (origin === undefined || erasure.offset >= (origin.endOffsets[erasure.partition] ?? 0)) return erasure
  return inSource({ ...erasure, topicId: origin.sourceId }, origins, backedUpId)
}

/**
 * One erasure for each key whose marker the backup lacks, by the key's partition in the backup.
 * @throws VltavaError RESTORE_REFUSED if the restored topic could not carry them out
 */
export function planErasures(
  restore: TopicRestore,
  erasures: readonly JournaledErasure[],
): ReadonlyMap<PartitionIndex, readonly JournaledErasure[]> {
  const { topic, partitions } = backedUpTopic(restore)
  const { topicId, configs } = topic
  const cuts = new Map(partitions.map(({ partition, highWatermark }) => [partition, highWatermark]))
  // A second marker would also erase the records that followed the first.
  const missing = erasures.filter(
    (each) => each.topicId !== topicId || each.offset >= (cuts.get(each.partition) ?? 0),
  )
  if (missing.length > 0 && !hasKeyIndex(configs))
    throw new VltavaError(
      'RESTORE_REFUSED',
      `Keys of ${missing[0]!.topic} were erased after backup ${restore.backupId}, in which the topic has no key index, so a restore cannot repeat the erasures. Choose a later backup, or restore into another cluster and erase the keys there.`,
    )
  const byKey = new Map(missing.map((each) => [toByteString(each.key), each]))
  return groupBy(byKey.values(), ({ key }) => partitionForKey(key, partitions.length))
}

/** The step with markers after the records of its partitions. An attempt that is not committed leaves only garbage. */
export async function withErasures(
  context: RestoreContext,
  restore: TopicRestore,
  step: RestoreStep,
  erasures: readonly JournaledErasure[],
): Promise<RestoreStep> {
  if (step.type !== 'topics') return step
  const plan = planErasures(restore, erasures)
  return {
    ...step,
    topics: await Promise.all(step.topics.map((part) => extendPart(context, restore, part, plan))),
  }
}

async function extendPart(
  context: RestoreContext,
  { url }: TopicRestore,
  part: RestoredTopicPart,
  erasures: ReturnType<typeof planErasures>,
): Promise<RestoredTopicPart> {
  const { stores, image } = context
  const partitions = [...part.partitions]
  for (const [i, restored] of part.partitions.entries()) {
    const partition = part.firstPartition + i
    const { directory, leaderEpoch, range } = restored
    if (!erasures.has(partition) || range.manifest === null) continue
    await context.probe.requireReady()
    const objects = new PartitionObjects({
      store: stores.own,
      directory: partitionDirectory(image().clusterId!, part.topicId, partition),
      source: { store: stores.open(url), directory, leaderEpoch },
    })
    const extended = await appendMarkers(context, { objects, leaderEpoch, range }, erasures.get(partition)!)
    partitions[i] = { ...restored, range: extended }
  }
  return { ...part, partitions }
}

async function appendMarkers(
  { environment, reader, settings }: RestoreContext,
  {
    objects,
    leaderEpoch,
    range,
  }: { readonly objects: PartitionObjects; readonly leaderEpoch: number; readonly range: RemoteRange },
  erasures: readonly JournaledErasure[],
): Promise<RemoteRange> {
  const timestampMs = Math.max(0, Math.floor(environment.clock.wallMs()))
  const read = (offset: number): Uint8Array[] =>
    erasures
      .slice(offset - range.endOffset, offset - range.endOffset + MARKERS_PER_READ)
      .map(({ key, id }, i) => {
        const marker = erasureMarker({ key, id, timestampMs }, environment.cpu)
        writeBaseOffsetAndEpoch(marker, 0, { baseOffset: offset + i, leaderEpoch: range.lastEpoch })
        return marker
      })
  const upload = { environment, reader, objects, tag: { leaderEpoch, version: FIRST_VERSION } }
  const endOffset = range.endOffset + erasures.length
  const source = { endOffset, maxBytes: settings.remote.objectBytes, read, abortedIn: () => [] }
  const append: WrittenObject[] = []
  for (let baseOffset = range.endOffset; baseOffset < endOffset; baseOffset = append.at(-1)!.entry.endOffset)
    append.push(await writeObject(upload, { ...source, baseOffset }))
  return await updateRange(upload, range, { append })
}
