// Keeps the restore of a topic from bringing back erased keys. An *erasure* removes all records of one key: it appends a *marker* to the
// partition, and leaves a note in a journal in the object store. Only a topic with a key index can have erasures.
//
// `checkErasures` runs before the restore starts, and refuses it if an erasure cannot be repeated. During the restore, `readErasures` reads
// the journal, and `withErasures` appends a marker for each erasure to the backup's records, in objects of the new topic, before that topic
// exists. A topic with a key index is always downloaded, so every replica gets the markers together with the records, and no log has the
// records without the markers when it starts to lead.

import { forEachConcurrently } from '../../../base/async/concurrency.ts'
import { toByteString } from '../../../base/bytes.ts'
import { groupBy } from '../../../base/collections.ts'
import type { ChecksumsAndCodecs } from '../../../base/cpu.ts'
import type { TopicImage } from '../../../core/metadata/cluster-image.ts'
import { partitionDirectory } from '../../../core/object-storage/object-names.ts'
import { findErasures, type RecordCopy } from '../../../formats/protocol/erasure.ts'
import { writeBaseOffsetAndEpoch } from '../../../formats/record/batch-format.ts'
import { RecordCursor } from '../../../formats/record/batch-reader.ts'
import { decompressStoredBatch } from '../../../formats/record/batch-validation.ts'
import { partitionForKey } from '../../../formats/record/key-partition.ts'
import { erasureMarker } from '../../../formats/record/special-batches.ts'
import type { JournaledErasure, TopicOrigin } from '../../../io/object-storage/backups/backup-format.ts'
import { ErasureJournal, TopicOrigins } from '../../../io/object-storage/backups/erasure-journal.ts'
import { updateRange, type WrittenObject, writeObject } from '../../../io/object-storage/log/object-writer.ts'
import { PartitionObjects } from '../../../io/object-storage/log/partition-objects.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { Offset, PartitionIndex, TopicId, TopicName } from '../../../model/ids.ts'
import { hasKeyIndex } from '../../../model/keys.ts'
import type { BackupPartition } from '../../../model/object-storage/backup-partition.ts'
import type { RemoteRange } from '../../../model/object-storage/remote-log.ts'
import type { RestoredTopicPart, RestoreStep } from '../../../model/object-storage/restore-state.ts'
import { parseCopies } from '../../../model/queues/result-source.ts'
import { hasWorkerTopicPrefix } from '../../../model/topic-name.ts'
import type { StoreContext } from '../common/store-context.ts'
import { backedUpTopic, readBackupBatches, type TopicRestore } from './restore-access.ts'

/** The markers that an upload takes in one turn of the event loop. */
const MARKERS_PER_READ = 1_000
/** The version of a restored partition's remote log, which is the one that introduces the added objects. */
const FIRST_VERSION = 1

/** null for the backup of another cluster, whose erasures this one does not know. */
function journalOf(
  { stores, environment, image }: StoreContext,
  { url, clusterId }: TopicRestore,
): ErasureJournal | null {
  if (clusterId !== image().clusterId) return null
  // The store of the backup may be a copy, which lacks the later erasures.
  return new ErasureJournal(stores.own ?? stores.open(url), clusterId, environment.cpu)
}

/**
 * Notes in the store from which topic this one is restored (its *origin*), so that a later restore finds the erasures in both. Call it
 * before the restored topic exists, so that no erasure there precedes the note.
 */
export async function noteOrigin(
  { stores, environment, image }: StoreContext,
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
  context: StoreContext,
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
  const backupEnds = new Map(partitions.map(({ partition, highWatermark }) => [partition, highWatermark]))
  // A second marker would also erase the records that followed the first.
  const missing = erasures.filter(
    (each) => each.topicId !== topicId || each.offset >= (backupEnds.get(each.partition) ?? 0),
  )
  if (missing.length > 0 && !hasKeyIndex(configs))
    throw new VltavaError(
      'RESTORE_REFUSED',
      `Keys of ${missing[0]!.topic} were erased after backup ${restore.backupId}, in which the topic has no key index, so a restore cannot repeat the erasures. Choose a later backup, or restore into another cluster and erase the keys there.`,
    )
  const byKey = new Map(missing.map((each) => [toByteString(each.key), each]))
  return groupBy(byKey.values(), ({ key }) => partitionForKey(key, partitions.length))
}

/**
 * Returns the step of the restore with the markers added after the records of its partitions. An attempt that is not committed leaves only
 * garbage.
 */
export async function withErasures(
  context: StoreContext,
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
  context: StoreContext,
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
  { environment, reader, settings }: StoreContext,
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

const MARKER_REQUEST_TIMEOUT_MS = 1_000
const CONCURRENT_REQUESTS = 64
/** As in a log, a topic counts as holding copies if one is among this many first or last records of a partition. */
const PROBED_RECORDS = 100
const REMEDY = 'Choose a later backup, or restore into another cluster and repeat the erasures there.'

/**
 * Refuses the restore of a topic that would bring back erased data, because it cannot repeat the erasure.
 * Resolves to whether the restore has erasures to repeat.
 * @throws VltavaError RESTORE_REFUSED
 */
export async function checkErasures(context: StoreContext, restore: TopicRestore): Promise<boolean> {
  const journal = journalOf(context, restore)
  if (journal === null) return false
  // The markers are read first, because an erasure reaches the journal after its marker.
  const markers = await findLaterMarkers(context, restore)
  const erasures = await readErasures(context, restore)
  const repeated = planErasures(restore, erasures)
  const { topicId, name } = backedUpTopic(restore).topic
  const journaled = new Set(erasures.map((each) => `${each.topicId}/${each.partition}/${each.offset}`))
  if (markers.some(({ partition, offset }) => !journaled.has(`${topicId}/${partition}/${offset}`)))
    throw new VltavaError(
      'RESTORE_REFUSED',
      `A key of ${name} was erased after backup ${restore.backupId}, and the object store has no note of that erasure, so a restore cannot repeat it. ${REMEDY}`,
    )
  if (await journal.hasAnySince(restore.backupId)) await checkCopies(context, restore)
  return repeated.size > 0
}

/**
 * The latest marker of each partition of the original topic, if the backup lacks it. A leader that does not respond is passed over, since
 * the loss of the original may be the reason for the restore.
 */
async function findLaterMarkers(
  { image, peers }: StoreContext,
  restore: TopicRestore,
): Promise<{ readonly partition: number; readonly offset: Offset }[]> {
  const { topic, partitions } = backedUpTopic(restore)
  const original = image().topics.get(topic.topicId)
  if (original === undefined || !hasKeyIndex(original.configs)) return []
  const markers: { readonly partition: number; readonly offset: Offset }[] = []
  await forEachConcurrently(
    partitions,
    CONCURRENT_REQUESTS,
    async ({ topicId, partition, highWatermark }) => {
      const request = { topicId, partition, currentLeaderEpoch: -1, keys: [], records: [] }
      try {
        const { body } = await peers.toLeader(request, findErasures, request, {
          timeoutMs: MARKER_REQUEST_TIMEOUT_MS,
        })
        if ((body.latestMarker ?? -1) >= highWatermark)
          markers.push({ partition, offset: body.latestMarker! })
      } catch (error) {
        if (!(error instanceof VltavaError)) throw error
      }
    },
  )
  return markers
}

/**
 * Refuses a backup in which this topic has copies of erased records, such as dead letters and job results. An erasure removes those from
 * other topics without leaving a marker there, so a restore cannot repeat it.
 */
async function checkCopies(context: StoreContext, restore: TopicRestore): Promise<void> {
  const { topic, partitions } = backedUpTopic(restore)
  if (!hasWorkerTopicPrefix(topic.name) && !(await holdsCopies(context, restore))) return
  // A copy's headers name its `source`, the record from which it was made. The erasures shortly `before` the backup count as well as
  // those since: the backup has their markers, but may still have copies of their records in other topics.
  const bySource = new Map<TopicName, ReadonlyMap<string, readonly JournaledErasure[]>>()
  for (const partition of partitions)
    for await (const { key, source } of readCopies(context, restore, partition)) {
      const sourceId = restore.contents.image.topicIds.get(source.topic)
      if (key === null) continue
      if (!bySource.has(source.topic)) {
        const erasures = [
          ...(await readErasures(context, restore, [source.topic])),
          ...(await journalOf(context, restore)!.read(restore.backupId, source.topic, 'before')),
        ]
        bySource.set(
          source.topic,
          groupBy(erasures, (erasure) => toByteString(erasure.key)),
        )
      }
      const ofKey = bySource.get(source.topic)!.get(toByteString(key))
      // The copy is erased if its key has a marker after the copied record, or in another topic than the backup's source topic.
      if (ofKey?.some(({ topicId, offset }) => topicId !== sourceId || offset > source.offset))
        throw new VltavaError(
          'RESTORE_REFUSED',
          `In backup ${restore.backupId}, ${topic.name} has copies of records that were erased from ${source.topic}. ${REMEDY}`,
        )
    }
}

async function holdsCopies(context: StoreContext, restore: TopicRestore): Promise<boolean> {
  try {
    for (const partition of backedUpTopic(restore).partitions) {
      const { startOffset, endOffset } = partition.range
      for (const from of new Set([startOffset, Math.max(startOffset, endOffset - PROBED_RECORDS)]))
        for await (const _ of readCopies(context, restore, partition, { from, below: from + PROBED_RECORDS }))
          return true
    }
  } catch (error) {
    // A restore in place can give up the records of a lost object, so the damage must not prevent it.
    if (!(error instanceof VltavaError) || error.code !== 'REMOTE_OBJECT_DAMAGED') throw error
  }
  return false
}

async function* readCopies(
  context: StoreContext,
  restore: TopicRestore,
  partition: BackupPartition,
  { from, below } = { from: partition.range.startOffset, below: partition.range.endOffset },
): AsyncGenerator<RecordCopy> {
  const { cpu } = context.environment
  const { topic } = backedUpTopic(restore)
  for await (const batch of readBackupBatches(context, restore, partition, from)) {
    const decompressed = decompressStoredBatch(batch, cpu)
    if (decompressed instanceof VltavaError) continue
    for (const cursor = new RecordCursor(batch, decompressed); cursor.next(); ) {
      if (cursor.offset >= below) return
      if (cursor.offset >= from && cursor.headersCount > 0) yield* copiesOf(topic, cursor, cpu)
    }
  }
}

function copiesOf(
  { name, configs }: TopicImage,
  record: RecordCursor,
  cpu: ChecksumsAndCodecs,
): RecordCopy[] {
  const stored = { topic: name, key: record.key(), headers: record.headers(cpu) }
  return parseCopies(stored, hasKeyIndex(configs))
}
