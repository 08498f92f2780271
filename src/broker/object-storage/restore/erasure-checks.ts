// Refuses the restore of a topic that would bring back erased data, because it cannot repeat the erasure (repeated-erasures.ts).
import { forEachConcurrently } from '../../../base/async/for-each-concurrently.ts'
import { toByteString } from '../../../base/byte-string.ts'
import type { ChecksumsAndCodecs } from '../../../base/cpu.ts'
import { groupBy } from '../../../base/group-by.ts'
import type { TopicImage } from '../../../core/metadata/cluster-image.ts'
import { findErasures } from '../../../formats/protocol/keys/erasure-apis.ts'
import type { RecordCopy } from '../../../formats/protocol/keys/erasure-queries.ts'
import { decompressStoredBatch } from '../../../formats/record/batch-validation.ts'
import { RecordCursor } from '../../../formats/record/record-cursor.ts'
import type { JournaledErasure } from '../../../io/object-storage/backups/backup-format.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { Offset, TopicName } from '../../../model/ids.ts'
import { hasKeyIndex } from '../../../model/keys.ts'
import type { BackupPartition } from '../../../model/object-storage/backup-partition.ts'
import { parseCopies } from '../../../model/queues/result-source.ts'
import { hasWorkerTopicPrefix } from '../../../model/topic-name.ts'
import { backedUpTopic, readBackupBatches, type TopicRestore } from './backup-reads.ts'
import { journalOf, planErasures, readErasures } from './repeated-erasures.ts'
import type { RestoreContext } from './restore-context.ts'

const MARKER_REQUEST_TIMEOUT_MS = 1_000
const CONCURRENT_REQUESTS = 64
/** As in a log, a topic counts as holding copies if one is among this many first or last records of a partition. */
const PROBED_RECORDS = 100
const REMEDY = 'Choose a later backup, or restore into another cluster and repeat the erasures there.'

/**
 * Resolves to whether the restore has erasures to repeat.
 * @throws VltavaError RESTORE_REFUSED
 */
export async function checkErasures(context: RestoreContext, restore: TopicRestore): Promise<boolean> {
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
  { image, peers }: RestoreContext,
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

/** An erasure removes the copies of its records, such as dead letters and job results, from other topics. They have no markers that could be repeated. */
async function checkCopies(context: RestoreContext, restore: TopicRestore): Promise<void> {
  const { topic, partitions } = backedUpTopic(restore)
  if (!hasWorkerTopicPrefix(topic.name) && !(await holdsCopies(context, restore))) return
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
      if (ofKey?.some(({ topicId, offset }) => topicId !== sourceId || offset > source.offset))
        throw new VltavaError(
          'RESTORE_REFUSED',
          `In backup ${restore.backupId}, ${topic.name} has copies of records that were erased from ${source.topic}. ${REMEDY}`,
        )
    }
}

async function holdsCopies(context: RestoreContext, restore: TopicRestore): Promise<boolean> {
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
  context: RestoreContext,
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
