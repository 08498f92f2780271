// When a single topic is restored under its name, this file brings back its *timers*: delayed records, and schedules, which repeat. It
// reads the backup's `__vltava_timers`, and sends the topic's pending timers to their leaders, with the topic's new id. The topic is
// created only afterwards, and nothing is published before that, so a broker that takes over the restore simply does it all again.
import { toByteString } from '../../../base/bytes.ts'
import { groupBy } from '../../../base/collections.ts'
import { isOfDeletedUser, withUserStamp } from '../../../core/timers/schedules.ts'
import {
  idOf,
  packTimers,
  readTimer,
  storedKeyOf,
  type Timer,
  TOPIC_ID_BYTES,
} from '../../../core/timers/stored-timer.ts'
import { TimerIndex } from '../../../core/timers/timer-index.ts'
import { restoreTimers } from '../../../formats/protocol/peer/restores.ts'
import { RecordCursor } from '../../../formats/record/batch-reader.ts'
import { partitionForKey } from '../../../formats/record/key-partition.ts'
import type { JournaledErasure } from '../../../io/object-storage/backups/backup-format.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { BackupPartition } from '../../../model/object-storage/backup-partition.ts'
import { RESTORE_MESSAGE_MAX_CHARACTERS } from '../../../model/object-storage/restore-state.ts'
import { TIMERS_TOPIC } from '../../../model/topic-name.ts'
import type { StoreContext } from '../common/store-context.ts'
import { planErasures } from './repeated-erasures.ts'
import { readBackupBatches, type TopicRestore } from './restore-access.ts'

const REQUEST_TIMEOUT_MS = 10_000
/** The timers that are collected before they are sent, by the size of their records. It can be exceeded by one timer. */
const CHUNK_BYTES = 512 * 1024

/** Resolves to warnings about what can never be restored, and throws what a retry may overcome. */
export async function restoreTopicTimers(
  context: StoreContext,
  restore: TopicRestore,
  erasures: readonly JournaledErasure[],
): Promise<string[]> {
  const { contents, topic } = restore
  // Under another name, a timer could be published twice: to the original and to its copy.
  if (topic.name !== topic.originalName) return []
  // Leave out the timers of keys that were erased after the backup. An erasure that is in the backup has ended its timers already, so the
  // pending timers of such a key are later ones, and stay.
  const repeated = [...planErasures(restore, erasures).values()].flat()
  const erasedKeys = new Set(repeated.map(({ key }) => toByteString(key)))
  const timersTopicId = contents.image.topicIds.get(TIMERS_TOPIC)
  let damage: string | null = null
  for (const partition of contents.partitions.filter(({ topicId }) => topicId === timersTopicId))
    try {
      for await (const timers of readPendingTimers(context, restore, partition)) {
        const wanted = timers.filter(({ key }) => key === null || !erasedKeys.has(toByteString(key)))
        await sendTimers(
          context,
          wanted.flatMap((timer) => toRestored(context, restore, timer) ?? []),
          restore,
        )
      }
    } catch (error) {
      if (!(error instanceof VltavaError)) throw error
      if (error.code !== 'REMOTE_OBJECT_DAMAGED')
        throw new VltavaError(error.code, `Its delayed records and schedules come first. ${error.message}`)
      damage = error.message
    }
  return damage === null
    ? []
    : [
        `Some delayed records and schedules may be missing, because the backup of ${TIMERS_TOPIC} is damaged: ${damage}`.slice(
          0,
          RESTORE_MESSAGE_MAX_CHARACTERS,
        ),
      ]
}

/** Reads the partition twice, so that only an index of its timers is in memory: first to find the pending ones, and then to yield them. */
async function* readPendingTimers(
  context: StoreContext,
  restore: TopicRestore,
  partition: BackupPartition,
): AsyncGenerator<Timer[]> {
  const { cpu, random } = context.environment
  const topicId = restore.contents.image.topicIds.get(restore.topic.originalName)!
  const seed = (): [number, number] => [random.u32() | 0, random.u32() | 0]
  // The index has the offset of the latest record of each pending timer, by target topic and timer id. The seeds are for its hashes.
  const index = new TimerIndex(cpu, [seed(), seed(), seed()])
  for await (const batch of readBackupBatches(context, restore, partition)) index.addBatch(batch)
  if (!index.tables.has(topicId)) return
  let timers: Timer[] = []
  let sizeBytes = 0
  for await (const batch of readBackupBatches(context, restore, partition))
    for (const cursor = new RecordCursor(batch); cursor.next(); ) {
      if (index.find(topicId, cursor.key()!.subarray(TOPIC_ID_BYTES))?.offset !== cursor.offset) continue
      timers.push(readTimer(cursor, cpu))
      sizeBytes += cursor.recordEnd - cursor.recordPosition
      if (sizeBytes < CHUNK_BYTES) continue
      yield timers
      timers = []
      sizeBytes = 0
    }
  yield timers
}

/**
 * The timer for the new topic; null for the schedule of a user that was deleted. A schedule's *user stamp* is a cluster id and a metadata
 * offset at which its user existed, which tells that user from a later one of the same name.
 */
function toRestored(
  { environment: { cpu }, image }: StoreContext,
  { topic, contents }: TopicRestore,
  stored: Timer,
): Timer | null {
  // `withUserStamp` keeps a stamp of the image's cluster, and otherwise stamps the schedule anew from that image, if the user is in it.
  // `isOfDeletedUser` is true if the image lacks a stamped user, or has one of that name that was created after the stamp.
  const timer = withUserStamp(stored, contents.image, cpu)
  // The users of another cluster do not come with a topic, so their absence here is no deletion.
  const usersImage = contents.image.clusterId === image().clusterId ? image() : contents.image
  if (isOfDeletedUser(stored, contents.image, cpu) || isOfDeletedUser(timer, usersImage, cpu)) return null
  return {
    ...withUserStamp(timer, image(), cpu),
    storedKey: storedKeyOf(cpu.encodeUtf8(topic.topicId), idOf(timer)),
  }
}

async function sendTimers(
  context: StoreContext,
  timers: readonly Timer[],
  { topic }: TopicRestore,
): Promise<void> {
  if (timers.length === 0) return
  const { environment, peers, image } = context
  // This cluster may have no timer topic yet, or one with other partitions than the backup's.
  const { topicId, partitions } = await context.timers.prepare()
  const timestampMs = Math.max(0, Math.floor(environment.clock.wallMs()))
  for (const [partition, some] of groupBy(timers, (timer) => partitionForKey(idOf(timer), partitions))) {
    const builders = packTimers(
      some.map((timer) => ({ timer, timestampMs })),
      environment.cpu,
    )
    await peers.toLeader(
      { topicId, partition },
      restoreTimers,
      { partition, topicId: topic.topicId, metadataOffset: image().metadataOffset },
      { timeoutMs: REQUEST_TIMEOUT_MS, payload: builders.map((builder) => builder.build()) },
    )
  }
}
