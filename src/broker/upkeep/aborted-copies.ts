// An erasure marker covers only the records before it. But a dead letter that is being replayed to its source topic can arrive just after
// the marker of its key. The replay notices that and aborts its transaction, which leaves the bytes on the disk. So an erasure also removes
// the aborted records of its key that follow the marker, and this file finds them (ADR 117).
import { AbortedBatches, type AbortedTransaction } from '../../core/log/aborted-transactions.ts'
import { nextOffsetOf } from '../../formats/record/batch-format.ts'
import { type ErasureMarker, pendingMarkers } from '../../io/storage/keys/indexed-records.ts'
import type { KeyIndex } from '../../io/storage/keys/key-index.ts'
import type { RecordRemoval } from '../../io/storage/partition-log/log-compaction.ts'
import type { Offset } from '../../model/ids.ts'

/** The records of each key that are examined. A replay has a few hundred in a transaction, and sends them within seconds of the marker. */
const RECORDS_AFTER_MARKER_MAX = 4_096

/**
 * Returns the aborted records that follow an erasure marker of their key, for the markers that `isDue` accepts; null if there are none.
 * @throws VltavaError if the index or the log cannot be read just now
 */
export async function findAbortedCopies(
  index: KeyIndex,
  stableBelow: Offset,
  isDue: (marker: ErasureMarker) => boolean,
): Promise<RecordRemoval | null> {
  const { log } = index
  // The markers below `erasedBelow` have been applied already.
  const fromOffset = Math.max(log.compaction.erasedBelow, log.firstReadableOffset)
  const aborted = await log.transactions.abortedIn(fromOffset, stableBelow)
  if (aborted.length === 0) return null
  const offsets = new Set<Offset>()
  let endOffset = 0
  for await (const marker of pendingMarkers(index, stableBelow)) {
    if (!isDue(marker)) break
    const range = { startOffset: marker.offset + 1, endOffset: stableBelow }
    if (marker.key === null || range.startOffset >= range.endOffset) continue
    const page = await index.history({ ...range, keys: [marker.key], limit: RECORDS_AFTER_MARKER_MAX })
    if (page === null) throw index.loadingError()
    for (const offset of page.offsets) {
      const batchEnd = await abortedBatchEnd(index, aborted, offset)
      if (batchEnd === null) continue
      offsets.add(offset)
      endOffset = Math.max(endOffset, batchEnd)
    }
  }
  if (offsets.size === 0) return null
  return { offsets: [...offsets], endOffset, removes: ({ offset }) => offsets.has(offset) }
}

/** The offset after the batch that has this offset; null unless that batch is aborted. */
async function abortedBatchEnd(
  { log }: KeyIndex,
  aborted: readonly AbortedTransaction[],
  offset: Offset,
): Promise<Offset | null> {
  const around = aborted.filter(({ firstOffset, lastOffset }) => firstOffset <= offset && offset < lastOffset)
  if (around.length === 0) return null
  const parts = await log.read({ offset, endOffset: log.logEndOffset, maxBytes: 1, atLeastOneBatch: true })
  const [batch] = parts
  const isAborted = batch !== undefined && new AbortedBatches(around).transactionOf(batch, 0) !== undefined
  const endOffset = isAborted ? nextOffsetOf(batch, 0) : null
  log.files.readBuffers.recycle(parts)
  return endOffset
}
