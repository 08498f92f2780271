// Reads and verifies the next batches of a log while its reader is still busy with the previous ones. A reader is recognized by
// a read that starts where an earlier one of the same size ended.
//
// A read-ahead is only a guess: it is dropped if it fails, or if the log has changed since it began. The reader then reads the
// file itself, and gets any error from there.

import { batchSizeOf, nextOffsetOf } from '../../../formats/record/batch-format.ts'
import type { Offset } from '../../../model/ids.ts'
import type { HeldBuffer, ReadBuffers } from '../segment/read-buffers.ts'
import type { ReadRange } from '../segment/tail-cache.ts'

/** The number of readers that one log remembers. */
const READERS_MAX = 8

export interface ReadAheadOptions {
  readonly buffers: ReadBuffers
  /** Changes with every truncation, deletion, compaction and repair, and when corruption is found. */
  readonly revision: () => number
  /** Reads the range from its segment into the buffer, without side effects. */
  readonly read: (range: ReadRange, buffer: Uint8Array) => Promise<Uint8Array[]>
}

export interface PrefetchedRead {
  readonly revision: number
  readonly endOffset: Offset
  /** Empty if the read failed. */
  readonly batches: Promise<Uint8Array[]>
  readonly held: HeldBuffer
  readonly buffer: Uint8Array
}

/** The read that a reader is expected to make next. */
export interface ExpectedRead {
  readonly offset: Offset
  readonly maxBytes: number
  prefetched: PrefetchedRead | null
}

export class ReadAhead {
  readonly #options: ReadAheadOptions
  /** Oldest first. */
  readonly #expectedReads: ExpectedRead[] = []
  #isClosed = false

  constructor(options: ReadAheadOptions) {
    this.#options = options
  }

  /**
   * Takes the expected read for this range, with its prefetched batches if there are any. Returns null unless the range continues an
   * earlier read. The size must match too, because the reader has reserved memory for only that much. From here on the reader accounts for
   * the buffer.
   */
  claim({ offset, maxBytes }: ReadRange): ExpectedRead | null {
    const index = this.#expectedReads.findIndex((expected) => expected.offset === offset)
    if (index === -1) return null
    const expected = this.#remove(index)
    if (expected.maxBytes === maxBytes) return expected
    this.#discard(expected)
    return null
  }

  /** Returns null unless the batches are what a read up to `endOffset` would find now. */
  async batchesOf(prefetched: PrefetchedRead, endOffset: Offset): Promise<Uint8Array[] | null> {
    const batches = await prefetched.batches
    if (batches.length === 0 || this.#isClosed || prefetched.revision !== this.#options.revision())
      return null
    const nextOffset = offsetAfter(batches)
    const wasCutShort = nextOffset === prefetched.endOffset && nextOffset < endOffset
    return nextOffset > endOffset || wasCutShort ? null : batches
  }

  /** Expects a read of this range, and starts it now if `prefetches` is set and there is memory for it. */
  expect(range: ReadRange, prefetches: boolean): void {
    if (this.#isClosed) return
    const { buffers, revision, read } = this.#options
    const { offset, endOffset, maxBytes } = range
    if (this.#expectedReads.length === READERS_MAX) this.#discard(this.#remove(0))
    const expected: ExpectedRead = { offset, maxBytes, prefetched: null }
    this.#expectedReads.push(expected)
    if (!prefetches) return
    const held = buffers.holdForReadAhead(maxBytes, () => this.#discard(expected))
    if (held === null) return
    expected.prefetched = {
      revision: revision(),
      endOffset,
      // A batch above `maxBytes` is left to the reader, because it would not fit into the buffer.
      batches: read({ offset, endOffset, maxBytes, atLeastOneBatch: false }, held.bytes).catch(() => []),
      held,
      buffer: held.bytes,
    }
  }

  close(): void {
    this.#isClosed = true
    while (this.#expectedReads.length > 0) this.#remove(0)
  }

  /** Gives up the buffer of a read-ahead that no reader will use, once its file read has ended. */
  #discard(expected: ExpectedRead): void {
    const { prefetched } = expected
    expected.prefetched = null
    if (prefetched === null) return
    const discard = (): void => this.#options.buffers.discard(prefetched.buffer)
    prefetched.batches.then(discard, discard)
  }

  #remove(index: number): ExpectedRead {
    const expected = this.#expectedReads.splice(index, 1)[0]!
    if (expected.prefetched !== null) this.#options.buffers.release(expected.prefetched.held)
    return expected
  }
}

/** The offset after the last of these verified batches. */
export function offsetAfter(batches: readonly Uint8Array[]): Offset {
  return nextOffsetOf(lastBatchOf(batches), 0)
}

export function lastBatchOf(batches: readonly Uint8Array[]): Uint8Array {
  const last = batches.at(-1)!
  let at = 0
  while (at + batchSizeOf(last, at) < last.length) at += batchSizeOf(last, at)
  return at === 0 ? last : last.subarray(at)
}
