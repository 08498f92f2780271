// Decides what a partition's leader uploads next for a backup (ADR 63).
//
// A backup first takes a cut, which notes the high watermark and the last stable offset of each partition. The leader then uploads its log
// up to there, in steps. The objects below the last stable offset are the stable prefix, which can be shared with tiering and with later
// backups. Meanwhile retention, compaction or an unclean election can change the log. If the log no longer has what it had at the cut, the
// backup must take a new cut. Start at `planBackupStep`. `BackupTail` then ends the transactions that were open at the cut.
import type { ChecksumsAndCodecs } from '../../base/cpu.ts'
import { writeBaseOffsetAndEpoch } from '../../formats/record/batch-format.ts'
import { buildMarker } from '../../formats/record/special-batches.ts'
import type { Offset } from '../../model/ids.ts'
import type { PartitionCut, StablePrefix } from '../../model/object-storage/backup-partition.ts'
import type { OffsetRange } from '../../model/object-storage/offset-ranges.ts'
import { emptyRange, type RemoteRange } from '../../model/object-storage/remote-log.ts'
import type { AbortedTransaction } from '../log/aborted-transactions.ts'
import type { ReadonlyEpochHistory } from '../log/epoch-history.ts'
import { TransactionScan } from '../log/transaction-state.ts'

/** The log of a leader that knows its high watermark. It need not be the leader that noted the cut. */
export interface BackupLogView {
  readonly logStartOffset: Offset
  readonly highWatermark: Offset
  readonly epochs: Pick<ReadonlyEpochHistory, 'epochAt'>
  /** Compaction may have removed records below this offset. */
  readonly compactedBelow: Offset
  /** Tombstones and transaction markers below this offset may be missing. */
  readonly removedBelow: Offset
  /** An erasure removes all records of one key. Those whose markers are below this offset have been applied. Default 0. */
  readonly erasedBelow?: Offset
}

type BackupStepPlan =
  /**
   * `extend`: upload towards the cut's last stable offset. `finish`: upload the rest, if there is any. `cut-again`: the cut can no longer
   * be completed. `prefix` has the objects to build on.
   */
  | { readonly action: 'extend' | 'finish'; readonly prefix: StablePrefix }
  | { readonly action: 'cut-again'; readonly prefix: StablePrefix | null; readonly reason: string }

/**
 * Keeps damaged objects out of a cut. A log has no holes, so the backup starts after the last offset that the leader can read
 * neither from the store nor from its disk. It shares the tiered objects only if all from there on are intact.
 * @param damaged sorted
 */
export function avoidDamage(
  { logStartOffset, tiered }: Pick<PartitionCut, 'logStartOffset' | 'tiered'>,
  damaged: readonly OffsetRange[],
  localStartOffset: Offset,
): Pick<PartitionCut, 'logStartOffset' | 'tiered' | 'omitted'> {
  // Damage from `localStartOffset` on is harmless, because the leader has those records on its disk. For example, if offsets 10 to 29 are
  // damaged and the disk starts at 20, the backup starts at 20.
  const unreadable = damaged.findLast(({ startOffset }) => startOffset < localStartOffset)
  const backupStart = Math.max(logStartOffset, Math.min(unreadable?.endOffset ?? 0, localStartOffset))
  return {
    logStartOffset: backupStart,
    tiered: (damaged.at(-1)?.endOffset ?? 0) > backupStart ? null : tiered,
    ...(backupStart > logStartOffset && { omitted: { startOffset: logStartOffset, endOffset: backupStart } }),
  }
}

/** @param uploaded the stable prefix from an earlier step or an earlier backup; null if there is none */
export function planBackupStep(
  cut: PartitionCut,
  uploaded: StablePrefix | null,
  log: BackupLogView,
): BackupStepPlan {
  const prefix = choosePrefix(cut, uploaded, log)
  const { startOffset, endOffset } = prefix.range
  if (endOffset < cut.highWatermark) {
    const reason = rewriteSinceCut(cut, log)
    if (reason !== null) return { action: 'cut-again', prefix: uploaded, reason }
  }
  // The upload goes on even if the first records are gone. The next cut then needs only the newest ones, and outruns retention.
  if (endOffset < cut.lastStableOffset) return { action: 'extend', prefix }
  if (startOffset > cut.logStartOffset)
    return { action: 'cut-again', prefix, reason: 'records were deleted before they were uploaded' }
  return { action: 'finish', prefix }
}

/** Why batches that are read now may differ from those at the cut; null if they do not. Check it after a read too. */
export function rewriteSinceCut(cut: PartitionCut, log: BackupLogView): string | null {
  if (log.logStartOffset < cut.highWatermark && !hasRecordsOf(cut, log))
    return 'an unclean election removed records'
  if (log.compactedBelow > Math.max(cut.lastStableOffset, cut.compactedBelow))
    return 'it was compacted beyond the cut'
  return null
}

/**
 * The objects to build on: the uploaded prefix if it is reusable, else the cut's `tiered` objects (its remote log), else none. Objects
 * qualify only if they reach the first offset that the leader can still read. The other fields of a prefix note the state of the cut and
 * the log, by which `isReusable` later tells whether it is outdated.
 */
function choosePrefix(cut: PartitionCut, uploaded: StablePrefix | null, log: BackupLogView): StablePrefix {
  const { highWatermark, lastEpoch, tiered } = cut
  const firstReadable = Math.min(Math.max(cut.logStartOffset, log.logStartOffset), highWatermark)
  const { erasedBelow = 0 } = log
  const leavesNoGap = ({ endOffset }: RemoteRange): boolean =>
    endOffset > cut.logStartOffset && endOffset >= firstReadable
  if (uploaded !== null && leavesNoGap(uploaded.range) && isReusable(uploaded, cut, log))
    return {
      ...uploaded,
      highWatermark,
      lastEpoch,
      ...(uploaded.erasedBelow !== undefined && { erasedBelow }),
    }
  const range = tiered !== null && leavesNoGap(tiered) ? tiered : emptyRange(firstReadable)
  const { compactedBelow, removedBelow } = log
  return {
    range,
    highWatermark,
    lastEpoch,
    tieredBelow: tiered?.endOffset ?? 0,
    compactedBelow,
    removedBelow,
    ...(erasedBelow > 0 && { erasedBelow }),
    ...(tiered?.manifest && { tieredManifest: tiered.manifest }),
  }
}

/**
 * Whether an uploaded prefix still matches the log: it is of this cut or of an earlier one of the same log, and none of the changes below
 * has outdated it.
 */
function isReusable(prefix: StablePrefix, cut: PartitionCut, log: BackupLogView): boolean {
  const isOfThisCut = prefix.highWatermark === cut.highWatermark && prefix.lastEpoch === cut.lastEpoch
  // Release 0.3.0 stored prefixes without `tieredManifest`, the root of the tiered objects. Such a prefix is accepted only for its own cut,
  // so that a backup which that release left half done goes on.
  const hasSameRoot =
    prefix.tieredManifest === undefined ? isOfThisCut : prefix.tieredManifest === cut.tiered?.manifest
  return (
    (isOfThisCut || (prefix.highWatermark < cut.highWatermark && hasRecordsOf(prefix, log))) &&
    // Newer tiered objects take the place of the backup's own, or the history would be stored twice. They also take the
    // place of older ones, which may have been replaced or left out of the cut because they are damaged.
    prefix.tieredBelow === (cut.tiered?.endOffset ?? 0) &&
    (cut.tiered === null || hasSameRoot) &&
    // After a compaction the log is uploaded anew, or the backups would keep every value that a key ever had.
    log.compactedBelow <= prefix.compactedBelow &&
    // Erasures need a check of their own. `compactedBelow` rises before the records are removed, and followers copy it, so it cannot tell
    // whether an erasure was finished.
    (log.erasedBelow ?? 0) <= (prefix.erasedBelow ?? 0) &&
    // The prefix must have no value whose tombstone is missing from the rest.
    log.removedBelow <= Math.max(prefix.removedBelow, prefix.range.endOffset)
  )
}

/**
 * Whether the log still has the records up to that high watermark. Two logs with the same leader epoch at an offset are the same up to it.
 */
function hasRecordsOf(end: Pick<PartitionCut, 'highWatermark' | 'lastEpoch'>, log: BackupLogView): boolean {
  return end.highWatermark <= log.highWatermark && log.epochs.epochAt(end.highWatermark - 1) === end.lastEpoch
}

interface ClosedTail {
  /** One batch for each offset from the high watermark on. */
  readonly markers: readonly Uint8Array[]
  /** In the order of their markers, including the added ones. */
  readonly aborted: readonly AbortedTransaction[]
}

/**
 * Closes the transactions at the end of a partition's backup. The tail of a backup is the part between the cut's last stable offset and its
 * high watermark, where transactions may still be open. Each one that was open at the cut gets an abort marker after the tail, whatever
 * became of it in the log. So a restored partition has no open transaction.
 */
export class BackupTail {
  readonly #aborted: AbortedTransaction[] = []
  readonly #scan = new TransactionScan(({ producerId, firstOffset, lastOffset }, isAborted) => {
    if (isAborted) this.#aborted.push({ producerId, firstOffset, lastOffset })
  })

  /** Takes all batches up to the high watermark, in order. */
  add(batches: Uint8Array): void {
    this.#scan.applyAll(batches, 0)
  }

  close(
    cut: Pick<PartitionCut, 'highWatermark' | 'lastEpoch'>,
    wallMs: number,
    cpu: ChecksumsAndCodecs,
  ): ClosedTail {
    const markers = [...this.#scan.open.values()].map(({ producerId, producerEpoch }, i) => {
      const marker = buildMarker(
        { producerId, producerEpoch, commit: false, coordinatorEpoch: 0 },
        wallMs,
        cpu,
      )
      writeBaseOffsetAndEpoch(marker, 0, { baseOffset: cut.highWatermark + i, leaderEpoch: cut.lastEpoch })
      return marker
    })
    for (const marker of markers) this.add(marker)
    return { markers, aborted: this.#aborted }
  }
}
