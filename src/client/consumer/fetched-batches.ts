// Splits a fetch response into batches and validates them: each needs a valid checksum and must follow the previous one without
// an offset gap. Compaction leaves empty batches, not gaps.
import type { ChecksumsAndCodecs } from '../../base/cpu.ts'
import { baseOffsetOf, isControl, leaderEpochOf, nextOffsetOf } from '../../formats/record/batch-format.ts'
import { validateFetchedBatch } from '../../formats/record/batch-validation.ts'
import { isEmptyBatch } from '../../formats/record/empty-batch.ts'
import { VltavaError } from '../../model/errors.ts'
import type { LeaderEpoch, Offset } from '../../model/ids.ts'

/** Reference-counts the memory of a fetch response, which is held until its last batch is released. */
export class RefCountedResponseBuffer {
  readonly sizeBytes: number
  #references = 0
  #recycle: (() => void) | null

  /** @param recycle lets the connection overwrite the response. */
  constructor(sizeBytes: number, recycle: (() => void) | null = null) {
    this.sizeBytes = sizeBytes
    this.#recycle = recycle
  }

  /** Call when the application gets a batch that it may keep. */
  preventRecycling(): void {
    this.#recycle = null
  }

  recycleIfReleased(): void {
    if (this.#references > 0) return
    this.#recycle?.()
    this.#recycle = null
  }

  /** Returns whether this is the first reference. */
  retain(): boolean {
    this.#references++
    return this.#references === 1
  }

  /** Returns whether this was the last reference. */
  release(): boolean {
    this.#references--
    return this.#references === 0
  }
}

/** A validated batch of a fetch response. `Frame` is null in the `Reader` (the small browser client), which never reuses a response. */
export interface FetchedBatch<Frame = RefCountedResponseBuffer> {
  readonly bytes: Uint8Array
  /** The first offset to deliver; the batch may begin before it. */
  readonly firstOffset: Offset
  readonly nextOffset: Offset
  readonly leaderEpoch: LeaderEpoch
  /** Control batches and empty batches have no records to deliver; they only advance the position. */
  readonly isControlOrEmpty: boolean
  readonly responseBuffer: Frame
}

/** Splits one partition's concatenated batches. If it throws CORRUPT_MESSAGE or INVALID_RECORD, none of them may be used. */
export function readFetchedBatches<Frame>(
  bytes: Uint8Array,
  fetched: {
    readonly fetchOffset: Offset
    readonly leaderEpoch: LeaderEpoch
    readonly frame: Frame
    readonly cpu: ChecksumsAndCodecs
  },
): readonly FetchedBatch<Frame>[] {
  const { fetchOffset, frame: responseBuffer, cpu } = fetched
  const batches: FetchedBatch<Frame>[] = []
  let expectedOffset = fetchOffset
  for (let position = 0; position < bytes.length; ) {
    const sizeBytes = validateFetchedBatch(bytes, position, cpu)
    const baseOffset = baseOffsetOf(bytes, position)
    const nextOffset = nextOffsetOf(bytes, position)
    const isContiguous =
      batches.length === 0
        ? baseOffset <= expectedOffset && expectedOffset < nextOffset
        : baseOffset === expectedOffset
    if (!isContiguous) {
      throw new VltavaError(
        'CORRUPT_MESSAGE',
        `The broker answered a record batch with offsets ${baseOffset} to ${nextOffset - 1} where offset ${expectedOffset} is due.`,
      )
    }
    const leaderEpoch = leaderEpochOf(bytes, position)
    // Reject a batch with a newer epoch than the leader's: the checksum does not cover that field, and the consumer would wait
    // forever for a leader of that epoch.
    if (leaderEpoch > fetched.leaderEpoch) {
      throw new VltavaError(
        'CORRUPT_MESSAGE',
        `The leader of epoch ${fetched.leaderEpoch} answered a record batch of leader epoch ${leaderEpoch}.`,
      )
    }
    batches.push({
      bytes: bytes.subarray(position, position + sizeBytes),
      firstOffset: expectedOffset,
      nextOffset,
      leaderEpoch,
      isControlOrEmpty: isControl(bytes, position) || isEmptyBatch(bytes, position),
      responseBuffer,
    })
    expectedOffset = nextOffset
    position += sizeBytes
  }
  return batches
}

/** Copies bytes out of a response; the copy of a Buffer is also a Buffer. (`Buffer.slice` would not copy.) */
export function copyBytes(bytes: Uint8Array, start?: number, end?: number): Uint8Array {
  return Uint8Array.prototype.slice.call(bytes, start, end)
}
