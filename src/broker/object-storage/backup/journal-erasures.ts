// An *erasure* removes all records of one key, and appends a *marker* to the partition. This file notes erasures in a journal in the object
// store before they are acknowledged, so that the restore of an earlier backup can repeat them. A cluster without backups writes nothing.
//
// A backup's *cut* is the offsets at which it ends, one for each partition.
import type { RequestOf, ResponseOf } from '../../../formats/protocol/api.ts'
import type { eraseKeys } from '../../../formats/protocol/erasure.ts'
import type { backUpPartition } from '../../../formats/protocol/peer/backups.ts'
import type { JournaledErasure } from '../../../io/object-storage/backups/backup-format.ts'
import { ErasureJournal } from '../../../io/object-storage/backups/erasure-journal.ts'
import { markersBetween } from '../../../io/storage/keys/indexed-records.ts'
import type { KeyIndex } from '../../../io/storage/keys/key-index.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { BrokerContext } from '../../cluster/broker-context.ts'
import { toPartitionError } from '../../common/partition-error.ts'
import { isCommitted, unconfirmed } from '../../keys/erase-flow.ts'
import type { StoreContext } from '../common/store-context.ts'
import type { ObjectStores } from '../reads/object-stores.ts'

const ERASURES_PER_NOTE = 1_000
/** Only an erasure that is repeated needs its id. */
const UNUSED_ID = Uint8Array.of(0)

type Response = ResponseOf<typeof eraseKeys>

/**
 * Call it once the markers are committed. A backup whose cut lacks a marker is then in the metadata, because a leader applies the metadata
 * of a cut before it takes part. If the journal cannot be written, the outcome is `unknown`, and the client's retry writes it.
 */
export async function journalErasures(
  { environment, newestImage }: BrokerContext,
  stores: ObjectStores,
  request: RequestOf<typeof eraseKeys>,
  response: Response,
): Promise<Response> {
  const { clusterId, backups, topics } = newestImage()
  const backupIds = [...backups.values()]
    .filter(({ status }) => status !== 'failed')
    .map(({ backupId }) => backupId)
  // Backups are ordered by their ids. A note is filed under the newest one, and concerns that backup and all older ones.
  const newestBackupId = backupIds.sort().at(-1)
  if (newestBackupId === undefined) return response
  const partitions = response.partitions.map(async (result, p) => {
    const { topicId, partition, items } = request.partitions[p]!
    const markers = result.items.flatMap((item, i) =>
      isCommitted(item) ? [{ topicId, partition, offset: item.baseOffset, ...items[i]! }] : [],
    )
    if (markers.length === 0) return result
    try {
      const topic = topics.get(topicId)?.name
      if (topic === undefined) throw new VltavaError('UNKNOWN_TOPIC_ID', 'The topic was deleted meanwhile.')
      if (stores.own === null)
        throw new VltavaError(
          'INVALID_CONFIG',
          'This broker has no remote.storage.url. Set it, or remove the backups with `vltava backup delete --force`.',
        )
      const erasures = markers.map((marker) => ({ ...marker, topic }))
      await new ErasureJournal(stores.own, clusterId!, environment.cpu).add(
        newestBackupId,
        erasures,
        environment.random,
      )
      return result
    } catch (cause) {
      if (!(cause instanceof VltavaError)) throw cause
      // The backups belong to the store's owner, and a copy of that cluster can never write there.
      if (stores.isCopy) return result
      const detail = `The key is erased in the topic, but a restore would bring it back, because the erasure was not noted in the object store. Repeat the call once the store works. ${cause.message}`
      const error = toPartitionError(new VltavaError('REQUEST_TIMED_OUT', detail, { cause }))
      return unconfirmed(result, error)
    }
  })
  return { ...response, partitions: await Promise.all(partitions) }
}

/**
 * Notes the erasures that came shortly before a backup, as a leader's last step in it. The brokers remove the copies of erased records,
 * such as dead letters, only within `eraseMaxLagMs`, so the backup may have them. The notes let the restore of such a topic refuse them,
 * even if the markers are gone by then.
 */
export async function journalRecentErasures(
  { environment: { clock, cpu, random }, stores, image, settings }: StoreContext,
  index: KeyIndex,
  { backupId, topicId, partition, cut }: RequestOf<typeof backUpPartition>,
): Promise<void> {
  const { log } = index
  if (!index.mayHaveErasureFrom(log.logStartOffset)) return
  const timestampMs = Math.max(0, Math.floor(clock.wallMs() - settings.cleaner.eraseMaxLagMs))
  const first = await log.offsetForTimestamp({ timestampMs, endOffset: cut.highWatermark })
  const topic = image().topics.get(topicId)?.name
  if (first === null || topic === undefined) return
  const journal = new ErasureJournal(stores.own!, image().clusterId!, cpu)
  const erasures: JournaledErasure[] = []
  // `before` files the notes apart from those of later erasures. No restore repeats them, because the backup has their markers.
  const flush = (): Promise<void> => journal.add(backupId, erasures.splice(0), random, 'before')
  for await (const { offset, key } of markersBetween(index, first.offset, cut.highWatermark)) {
    if (key !== null) erasures.push({ topic, topicId, partition, offset, key, id: UNUSED_ID })
    if (erasures.length === ERASURES_PER_NOTE) await flush()
  }
  if (erasures.length > 0) await flush()
}
