// A leader's part in a backup: it uploads its partition up to the *cut*, one step for each request. The cut has the partition's bounds at a
// moment that was chosen so that no transaction is split.
//
// The records below the cut's last stable offset form the stable prefix, whose objects the next backup can reuse. The rest, up to the cut's
// high watermark, is the tail. It is uploaded for this backup alone, with added markers for the transactions that were open at the cut.
import {
  type BackupLogView,
  BackupTail,
  planBackupStep,
  rewriteSinceCut,
} from '../../../core/object-storage/backup-plan.ts'
import type { RequestOf } from '../../../formats/protocol/api.ts'
import type { backUpPartition, UploadStep } from '../../../formats/protocol/peer/backups.ts'
import {
  type ManifestContext,
  updateRange,
  type WrittenObject,
} from '../../../io/object-storage/log/object-writer.ts'
import { offsetAfter } from '../../../io/storage/segment/tail-cache.ts'
import { VltavaError } from '../../../model/errors.ts'
import { type Offset, partitionKey } from '../../../model/ids.ts'
import type { PartitionCut } from '../../../model/object-storage/backup-partition.ts'
import { isUploading } from '../../../model/object-storage/backup-state.ts'
import type { RemoteRange } from '../../../model/object-storage/remote-log.ts'
import { requireCurrentLeader } from '../../cut/cut-feature.ts'
import type { LeaderRole } from '../../partition/leader-role.ts'
import { holdsLetters } from '../../upkeep/stored-letters.ts'
import { type LogUploader, readForUpload } from '../common/log-uploader.ts'
import type { StoreContext } from '../common/store-context.ts'
import { partitionObjectsOf } from '../reads/object-stores.ts'
import { journalRecentErasures } from './journal-erasures.ts'

interface Upload extends ManifestContext {
  readonly uploader: LogUploader
  readonly role: LeaderRole
  readonly cut: PartitionCut
  /** Throws if the backup or the leadership has ended, or the log has changed below the cut. */
  readonly checkCancelled: () => void
}

/**
 * Uploads the next object of the stable prefix or, as the last step, the whole tail. The result has the prefix to go on from, which is null
 * if there is none to reuse. The outcome `outdated` means that the log has changed so that the backup needs a new cut.
 */
export async function takeUploadStep(
  context: StoreContext,
  request: RequestOf<typeof backUpPartition>,
): Promise<UploadStep> {
  const { environment, stores, reader, uploader, image } = context
  const { backupId, topicId, partition, leaderEpoch, cut } = request
  await context.probe.requireReady()
  const role = requireCurrentLeader(context, request)
  // `request.prefix` comes from an earlier step or backup. The plan builds on it if it still matches the log, and otherwise on the
  // partition's tiered objects or on none. Its `range` is the offsets that are in the store; `updateRange` appends objects to that.
  const plan = planBackupStep(cut, request.prefix, viewOf(role))
  if (plan.action === 'cut-again')
    return { prefix: plan.prefix, uploadedBytes: 0, outcome: { type: 'outdated', reason: plan.reason } }
  const checkCancelled = (): void => {
    if (!isUploading(image().backups.get(backupId)))
      throw new VltavaError('BACKUP_NOT_FOUND', `Backup ${backupId} is not running.`)
    if (role.hasEnded) throw new VltavaError('NOT_LEADER_OR_FOLLOWER')
    const reason = rewriteSinceCut(cut, viewOf(role))
    if (reason !== null) throw new VltavaError('OFFSET_NOT_AVAILABLE', `The log has changed: ${reason}.`)
  }
  const objects = partitionObjectsOf(stores, image(), topicId, partition)
  const tag = { leaderEpoch, version: 'backup' } as const
  const upload: Upload = { environment, reader, objects, tag, uploader, role, cut, checkCancelled }
  const { range } = plan.prefix
  const isLast = plan.action === 'finish'
  const written = await (isLast ? uploadTail(upload, range.endOffset) : uploadStable(upload, range))
  const index = context.registry.find(partitionKey(topicId, partition))?.keyIndex
  // This backup may still have copies of recently erased records, such as dead letters. The journal lets a restore refuse them.
  if (isLast && index) await journalRecentErasures(context, index, request)
  if (written.length > 0) checkCancelled()
  const stable = await updateRange(upload, range, {
    append: isLast ? [] : written,
    startOffset: cut.logStartOffset,
  })
  const isReusable = stable.manifest !== null && !(isLast && (await mayLoseLettersUnnoticed(context, role)))
  return {
    prefix: isReusable ? { ...plan.prefix, range: stable } : null,
    uploadedBytes: written.reduce((sum, { entry }) => sum + entry.sizeBytes, 0),
    outcome: isLast
      ? { type: 'finished', range: await updateRange(upload, stable, { append: written }) }
      : { type: 'unfinished' },
  }
}

/**
 * Whether an erasure could remove a dead letter from this log without the next backup noticing. That backup must then not reuse this one's
 * objects, because they would still have the letter.
 *
 * Erasing a key also removes its dead letters, which leaves no erasure marker in their log. The first such removal raises `compactedBelow`,
 * the offset below which records may have been removed, and so makes the next backup upload the partition again. But a later removal of a
 * letter below that offset raises nothing.
 */
async function mayLoseLettersUnnoticed({ image }: StoreContext, { log }: LeaderRole): Promise<boolean> {
  if (log.compaction.compactedBelow <= log.logStartOffset) return false
  // Ignore the key index, because the topic may have got it after a letter was removed.
  return await holdsLetters({ name: image().topics.get(log.topicId)?.name ?? '', hasKeyIndex: false }, log)
}

async function uploadStable(
  upload: Upload,
  { endOffset: baseOffset }: RemoteRange,
): Promise<WrittenObject[]> {
  const { uploader, role, objects, tag, cut, checkCancelled } = upload
  return [
    await uploader.upload(role, {
      objects,
      tag,
      baseOffset,
      endOffset: cut.lastStableOffset,
      checkCancelled,
    }),
  ]
}

/**
 * Reads the tail twice: to find its aborted transactions, and to upload it. The log's own index of aborted transactions is of no use here,
 * because it includes outcomes from after the cut.
 */
async function uploadTail(upload: Upload, fromOffset: Offset): Promise<WrittenObject[]> {
  const { uploader, role, objects, tag, cut, checkCancelled } = upload
  const { clock, cpu } = upload.environment
  const { highWatermark } = cut
  const tail = new BackupTail()
  for (let offset = fromOffset; offset < highWatermark; ) {
    const batches = await readForUpload(role, offset, highWatermark)
    checkCancelled()
    if (batches.length === 0)
      throw new VltavaError('OFFSET_NOT_AVAILABLE', `The log has no batch at offset ${offset}.`)
    for (const bytes of batches) tail.add(bytes)
    offset = offsetAfter(batches)
    await new Promise<void>((resolve) => clock.afterPendingIo(resolve))
  }
  const { markers, aborted } = tail.close(cut, Math.max(0, Math.floor(clock.wallMs())), cpu)
  const endOffset = highWatermark + markers.length
  const written: WrittenObject[] = []
  for (let baseOffset = fromOffset; baseOffset < endOffset; baseOffset = written.at(-1)!.entry.endOffset) {
    written.push(
      await uploader.upload(role, {
        objects,
        tag,
        baseOffset,
        endOffset,
        checkCancelled,
        read: (offset) =>
          offset < highWatermark
            ? readForUpload(role, offset, highWatermark)
            : markers.slice(offset - highWatermark),
        abortedIn: () => aborted,
      }),
    )
  }
  return written
}

function viewOf({ log, highWatermark }: LeaderRole): BackupLogView {
  const { compactedBelow, removedBelow, erasedBelow } = log.compaction
  return {
    logStartOffset: log.logStartOffset,
    highWatermark,
    epochs: log.epochs,
    compactedBelow,
    removedBelow,
    erasedBelow,
  }
}
