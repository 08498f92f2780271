// Rewrites the batches of a read for a consumer of the native protocol. Transaction markers and aborted batches are hidden: they become
// empty batches that span the same offsets. So clients need no code for transactions, and those from before transactions keep working.
//
// Hidden offsets at the end of a response are added to the last batch with records instead, as if compaction had removed them. A client's
// loop that waits for a batch to reach the end of the log then ends with its last record. That batch must have the leader epoch of the
// hidden offsets, or the consumer's next fetch would look like a divergence.
import type { ChecksumsAndCodecs } from '../../base/cpu.ts'
import { AbortedBatches } from '../../core/log/aborted-transactions.ts'
import {
  baseOffsetOf,
  baseSequenceOf,
  batchSizeOf,
  HEADER_BYTES,
  isTransactional,
  leaderEpochOf,
  nextOffsetOf,
  updateCrc,
  writeLastOffsetDelta,
  writeProducerFields,
} from '../../formats/record/batch-format.ts'
import { EMPTY_BATCH_OFFSETS_MAX, emptyBatch } from '../../formats/record/empty-batch.ts'
import type { ReadBuffers } from '../../io/storage/segment/read-buffers.ts'
import type { LeaderEpoch, Offset } from '../../model/ids.ts'
import type { ReadResult } from '../partition/replica-read.ts'

export interface ConsumerViewOptions {
  readonly cpu: ChecksumsAndCodecs
  /** If the read used a buffer of this pool, the view is written into it, so that it can be recycled after the response. */
  readonly readBuffers?: Pick<ReadBuffers, 'isLent'> | undefined
  /** The offsets from the end of the read's batches up to this offset are known to be hidden, and of the last batch's leader epoch. */
  readonly hiddenUntil?: Offset | undefined
}

interface ViewBatch {
  /** null for an empty batch. */
  readonly stored: Uint8Array | null
  readonly baseOffset: Offset
  nextOffset: Offset
  readonly leaderEpoch: LeaderEpoch
}

/** Returns the batches of the read themselves if none has to change. */
export function toConsumerView(
  read: Pick<ReadResult, 'batches' | 'aborted'>,
  { cpu, readBuffers, hiddenUntil }: ConsumerViewOptions,
): readonly Uint8Array[] {
  const { batches } = read
  const view = planView(read, hiddenUntil)
  if (view.every(isUnchanged)) return batches
  const sizeBytes = view.reduce((sum, { stored }) => sum + (stored?.length ?? HEADER_BYTES), 0)
  // No batch grows, so writing in place never overtakes reading.
  const isOwned = batches.length === 1 && readBuffers?.isLent(batches[0]!) === true
  const bytes = isOwned ? batches[0]!.subarray(0, sizeBytes) : new Uint8Array(sizeBytes)
  let at = 0
  for (const batch of view) {
    const source = batch.stored ?? emptyBatch(batch, cpu)
    const needsNewHeader = batch.stored !== null && !isUnchanged(batch)
    bytes.set(source, at)
    if (needsNewHeader) rewriteHeader(bytes.subarray(at, at + source.length), batch, cpu)
    at += source.length
  }
  return [bytes]
}

function planView(
  read: Pick<ReadResult, 'batches' | 'aborted'>,
  hiddenUntil: Offset | undefined,
): ViewBatch[] {
  const aborted = new AbortedBatches(read.aborted)
  const view: ViewBatch[] = []
  for (const part of read.batches)
    for (let at = 0; at < part.length; at += batchSizeOf(part, at)) {
      const batch = {
        stored: aborted.isHidden(part, at) ? null : part.subarray(at, at + batchSizeOf(part, at)),
        baseOffset: baseOffsetOf(part, at),
        nextOffset: nextOffsetOf(part, at),
        leaderEpoch: leaderEpochOf(part, at),
      }
      const previous = view.at(-1)
      if (batch.stored !== null || previous?.stored !== null || !tryExtend(previous, batch)) view.push(batch)
    }
  const last = view.at(-1)
  if (last !== undefined && hiddenUntil !== undefined) tryExtend(last, { ...last, nextOffset: hiddenUntil })
  if (last?.stored === null && view.length > 1 && tryExtend(view.at(-2)!, last)) view.pop()
  return view
}

function tryExtend(batch: ViewBatch, { nextOffset, leaderEpoch }: ViewBatch): boolean {
  if (leaderEpoch !== batch.leaderEpoch || nextOffset - batch.baseOffset > EMPTY_BATCH_OFFSETS_MAX)
    return false
  batch.nextOffset = nextOffset
  return true
}

function isUnchanged({ stored, nextOffset }: ViewBatch): boolean {
  return stored !== null && nextOffset === nextOffsetOf(stored, 0) && !lacksSequence(stored)
}

/**
 * Whether the batch is transactional but has no sequence number, like those that a group coordinator writes to `__consumer_offsets`.
 * Clients from before transactions reject such a batch, so the view clears its producer fields.
 */
function lacksSequence(batch: Uint8Array): boolean {
  return isTransactional(batch, 0) && baseSequenceOf(batch, 0) < 0
}

function rewriteHeader(
  batch: Uint8Array,
  { baseOffset, nextOffset }: ViewBatch,
  cpu: ChecksumsAndCodecs,
): void {
  writeLastOffsetDelta(batch, 0, nextOffset - baseOffset - 1)
  if (lacksSequence(batch))
    writeProducerFields(batch, 0, {
      producerId: -1,
      producerEpoch: -1,
      baseSequence: -1,
      isTransactional: false,
    })
  updateCrc(batch, cpu)
}
