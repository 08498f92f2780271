// How consumers see the offsets that have no record for them. Clients of the native protocol get `toConsumerView`, in which empty batches
// take the place of transaction markers and aborted batches. Kafka's clients drop those themselves, but some get stuck on empty batches, so
// they get `readSkippingEmptyBatches`.

import { andThen } from '../../base/async/promises.ts'
import type { ChecksumsAndCodecs } from '../../base/cpu.ts'
import { AbortedBatches } from '../../core/log/aborted-transactions.ts'
import {
  baseOffsetOf,
  baseSequenceOf,
  batchSizeOf,
  HEADER_BYTES,
  isEmptyBatch,
  isTransactional,
  leaderEpochOf,
  nextOffsetOf,
  updateCrc,
  writeLastOffsetDelta,
  writeProducerFields,
} from '../../formats/record/batch-format.ts'
import { EMPTY_BATCH_OFFSETS_MAX, emptyBatch, neutralMarker } from '../../formats/record/special-batches.ts'
import type { ReadBuffers } from '../../io/storage/segment/read-buffers.ts'
import { READ_MIN_BYTES } from '../../io/storage/segment/segment-reader.ts'
import { offsetAfter } from '../../io/storage/segment/tail-cache.ts'
import { VltavaError } from '../../model/errors.ts'
import type { LeaderEpoch, Offset } from '../../model/ids.ts'
import { HIDDEN_SCAN_MAX_BYTES, scanHiddenOffsets } from '../partition/hidden-offsets.ts'
import {
  type ReadableReplica,
  type ReadRequest,
  type ReadResult,
  type Replica,
  requireSameLog,
} from '../partition/replica-read.ts'
import { dataResult, type PartitionData } from './fetch-data.ts'

interface ConsumerViewOptions {
  readonly cpu: ChecksumsAndCodecs
  /** If the read used a buffer of this pool, the view is written into it, so that it can be recycled after the response. */
  readonly readBuffers?: ReadBuffers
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

/**
 * Rewrites the batches of a read for a consumer of the native protocol. Transaction markers and aborted batches are hidden: they become
 * empty batches that span the same offsets. So clients need no code for transactions, and those from before transactions keep working.
 *
 * Hidden offsets at the end of a response are added to the last batch with records instead, as if compaction had removed them. A client's
 * loop that waits for a batch to reach the end of the log then ends with its last record. That batch must have the leader epoch of the
 * hidden offsets, or the consumer's next fetch would look like a divergence.
 * @returns the batches of the read themselves if none has to change
 */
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

/** Lists the batches of the view. Adjacent hidden batches become one, and one at the end is merged into the batch before it. */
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
      const isMerged = batch.stored === null && previous?.stored === null && tryExtend(previous, batch)
      if (!isMerged) view.push(batch)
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

/**
 * Finds the end of the hidden offsets that directly follow a read; undefined if it is unknown or in another leader epoch.
 *
 * A client that sends no `isolation` is from before transactions, and never delivers an empty batch. Its loops notice the end of the log
 * only if the last batch with records covers the hidden offsets after it, even those that did not fit into the read.
 */
export async function endOfHiddenOffsetsAfter(
  replica: ReadableReplica,
  { batches, bounds }: ReadResult,
): Promise<Offset | undefined> {
  const fromOffset = offsetAfter(batches)
  try {
    const { runEndOffset } = await scanHiddenOffsets(replica, {
      isolation: 'lastStableOffset',
      fromOffset,
      endOffset: bounds.lastStableOffset,
      maxBytes: HIDDEN_SCAN_MAX_BYTES,
      maxBytesWithRecord: 0,
    })
    const { epochs } = replica.log
    return epochs.epochAt(runEndOffset - 1) === epochs.epochAt(fromOffset - 1) ? runEndOffset : undefined
  } catch (thrown) {
    // The batches already read are valid. The next fetch reports the error.
    if (thrown instanceof VltavaError && thrown !== replica.remoteReads?.wouldWait) return undefined
    throw thrown
  }
}

type OpenEndedRead = Omit<ReadRequest, 'endOffset'>

/**
 * Where Kafka's compaction leaves a gap, ours leaves an empty batch, and a read can end with those: at the end of a segment, or before a
 * batch that does not fit. kafkajs advances by records alone, so it would repeat that fetch for ever. Kafka's clients therefore get the
 * batches after the empty ones, which looks like a gap to them.
 *
 * So this is like `Replica.read`, but returns nothing but empty batches only if no record follows within the scan limit.
 */
export function readSkippingEmptyBatches(
  replica: Replica,
  request: OpenEndedRead,
): ReadResult | Promise<ReadResult> {
  const skipIfEmpty = (read: ReadResult): ReadResult | Promise<ReadResult> => {
    const { endOffset, isWholeRead } = leadingEmptyBatches(read, request.offset)
    const lastOffset = read.bounds[request.isolation] - 1
    if (!isWholeRead || endOffset > lastOffset) return read
    return readAfterEmptyBatches(replica, { ...request, offset: endOffset }, lastOffset)
  }
  const first = replica.read(request)
  return andThen(first, skipIfEmpty)
}

/**
 * Scans past the empty batches, and reads from there. The client's limit may fit only one batch, so the scan reads `READ_MIN_BYTES` at a
 * time, which a fetch reserves for any file read.
 */
async function readAfterEmptyBatches(
  replica: Replica,
  request: OpenEndedRead,
  lastOffset: Offset,
): Promise<ReadResult> {
  const { truncations } = replica
  const { isolation } = request
  let { offset } = request
  for (let scannedBytes = 0; scannedBytes < HIDDEN_SCAN_MAX_BYTES; scannedBytes += READ_MIN_BYTES) {
    const read = await replica.read({ offset, isolation, maxBytes: READ_MIN_BYTES, atLeastOneBatch: false })
    requireSameLog(replica, { truncations })
    const { endOffset, isWholeRead } = leadingEmptyBatches(read, offset)
    offset = endOffset
    if (!isWholeRead) break
  }
  // If no record follows, the last empty batch takes the position of other clients to the end of the log (TX-21).
  return replica.read({ ...request, offset: Math.min(offset, lastOffset) })
}

/**
 * The response to a read of nothing but empty batches; null for any other read. A read_committed client gets a made-up transaction marker
 * at their last offset, which moves kafkajs on. Only such a client is known to hide markers: kafka-python 2.0 would deliver one as a
 * record. Other clients get the last empty batch. At the end of the log it does not count for `minBytes`, so that a repeated fetch waits.
 */
export function resultOfEmptyBatches(
  read: ReadResult,
  isolation: OpenEndedRead['isolation'],
  cpu: ChecksumsAndCodecs,
): PartitionData | null {
  const { endOffset, isWholeRead } = leadingEmptyBatches(read, 0)
  if (!isWholeRead) return null
  const last = read.batches.findLast(({ length }) => length > 0)!.subarray(-HEADER_BYTES)
  if (isolation === 'lastStableOffset') {
    const position = { baseOffset: endOffset - 1, leaderEpoch: leaderEpochOf(last, 0) }
    return dataResult({ ...read, batches: [neutralMarker(position, 0, cpu)] })
  }
  const result = dataResult({ ...read, batches: [last] })
  return endOffset < read.bounds[isolation] ? result : { ...result, storedBytes: 0, mustCompleteNow: false }
}

/** Where the empty batches at the start of a read end. `isWholeRead` is true if there are some, and the read has no other batch. */
function leadingEmptyBatches(
  { batches }: ReadResult,
  fromOffset: Offset,
): { readonly endOffset: Offset; readonly isWholeRead: boolean } {
  let endOffset = fromOffset
  for (const part of batches)
    for (let at = 0; at < part.length; at += batchSizeOf(part, at)) {
      if (!isEmptyBatch(part, at)) return { endOffset, isWholeRead: false }
      endOffset = nextOffsetOf(part, at)
    }
  return { endOffset, isWholeRead: endOffset > fromOffset }
}
