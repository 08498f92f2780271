// The buffers into which segments and objects are read. A new large buffer costs more than the read that fills it: the kernel zeroes and
// maps its pages, and V8 starts a full GC for every few dozen. So a buffer is used again once its last user is done.
//
// A large buffer is *lent* from `take` until `recycle` or `discard`. A recycled one becomes a *spare* for the next read. Spares
// and the lent buffers of read-aheads are *held*: they count against the budget of the tail cache (the latest batches of all logs), which
// evicts them like its own entries. A buffer that is not kept here goes to another pool, that of the network's receive buffers.
//
// Buffers are not zeroed, and may hold records of another topic. Only views of batches that were read into them and verified may be passed
// on.
import type { Bytes } from '../../../base/bytes.ts'
import type { BudgetEntry, TailCacheBudget } from './tail-cache.ts'

/** Smaller buffers are cheap to allocate, and smaller reads are rarely those of a backlog. */
export const LARGE_READ_BYTES = 64 * 1024
/** The part of the tail cache budget that spare buffers and read-aheads may take together. */
const BUDGET_FRACTION_MAX = 1 / 4
/** A read-ahead that is unused after this many other large reads has probably lost its reader, and gives way to a new one. */
const READ_AHEAD_STALE_AFTER_READS = 256
/** Rounding up to one of this many sizes wastes at most an eighth. */
const SIZE_CLASSES_PER_DOUBLING = 8

/** A spare buffer fits only a read of exactly its size, so reads of varying sizes round them up. */
export function sizeClassBytes(sizeBytes: number): number {
  if (sizeBytes < LARGE_READ_BYTES) return sizeBytes
  const stepBytes = 2 ** (31 - Math.clz32(sizeBytes)) / SIZE_CLASSES_PER_DOUBLING
  return Math.ceil(sizeBytes / stepBytes) * stepBytes
}

export interface HeldBuffer extends BudgetEntry {
  readonly heldAtReadCount: number
  /** Tells a read-ahead that it has lost its buffer; null for a spare buffer. */
  readonly onEvicted: (() => void) | null
}

export class ReadBuffers {
  readonly #budget: TailCacheBudget
  /** Oldest first, as are `#readAheads`. */
  readonly #spares = new Set<HeldBuffer>()
  readonly #readAheads = new Set<HeldBuffer>()
  /** Buffers that belong to exactly one read. Only these become spares: a response also has views into the tail cache. */
  readonly #lent = new WeakSet<ArrayBufferLike>()
  #heldBytes = 0
  #readCount = 0

  constructor(budget: TailCacheBudget) {
    this.#budget = budget
  }

  /** A buffer of exactly this size, with arbitrary contents. */
  take(sizeBytes: number): Uint8Array {
    if (sizeBytes < LARGE_READ_BYTES) return new Uint8Array(sizeBytes)
    this.#readCount++
    const bytes = this.#takeSpare(sizeBytes) ?? new Uint8Array(Buffer.allocUnsafeSlow(sizeBytes).buffer)
    this.#lent.add(bytes.buffer)
    return bytes
  }

  /** Like `take`, but returns a view of a buffer of `sizeClassBytes`. */
  takeView(sizeBytes: number): Bytes {
    return this.take(sizeClassBytes(sizeBytes)).subarray(0, sizeBytes) as Bytes
  }

  copy(bytes: Uint8Array): Uint8Array {
    const copy = this.takeView(bytes.length)
    copy.set(bytes)
    return copy
  }

  isLent(view: Uint8Array): boolean {
    return this.#lent.has(view.buffer)
  }

  /** Takes back the buffers of these views. The caller must be their last user, because the next read overwrites them. */
  recycle(views: readonly Uint8Array[]): void {
    for (const view of views) {
      const { buffer } = view
      // A view from the tail cache may belong to the pool of receive buffers instead. That pool ignores all other views.
      this.#budget.receiveBuffers.endLoan(view)
      if (!this.#lent.delete(buffer)) continue
      if (this.#makeSpace(buffer.byteLength)) this.#hold(new Uint8Array(buffer), null)
      else this.#budget.receiveBuffers.adopt(buffer)
    }
  }

  /** Gives up the buffer of a finished read whose bytes were not passed on. It does not become a spare, so it evicts no cached batches. */
  discard({ buffer }: Uint8Array): void {
    if (this.#lent.delete(buffer)) this.#budget.receiveBuffers.adopt(buffer)
  }

  /** Whether `recycle` has any use for the view. Unless it `isLent`, other readers share its bytes. */
  isRecyclable(view: Uint8Array): boolean {
    return this.isLent(view) || this.#budget.receiveBuffers.isPooled(view)
  }

  /** Like `take`, but the buffer counts against the budget until it is released or evicted. Returns null if there is no space. */
  holdForReadAhead(sizeBytes: number, onEvicted: () => void): HeldBuffer | null {
    // If a spare fits, `take` uses it, and it has its space in the budget already.
    const hasSpace = this.#findSpare(sizeBytes) !== null || this.#makeSpace(sizeBytes)
    return hasSpace ? this.#hold(this.take(sizeBytes), onEvicted) : null
  }

  /** Stops counting a buffer against the budget. That of a read-ahead stays lent. */
  release(held: HeldBuffer): void {
    if (!this.#spares.delete(held) && !this.#readAheads.delete(held)) return
    this.#heldBytes -= held.bytes.length
    this.#budget.release(held)
  }

  /** Evicts a buffer. Called by the budget for its oldest entry. */
  dropFirst(held: HeldBuffer): void {
    // Only a spare is known to be unused: a file read may still be filling the buffer of a read-ahead.
    if (this.#spares.has(held)) this.#budget.receiveBuffers.adopt(held.bytes.buffer)
    this.release(held)
    held.onEvicted?.()
  }

  #findSpare(sizeBytes: number): HeldBuffer | null {
    for (const spare of this.#spares) if (spare.bytes.length === sizeBytes) return spare
    return null
  }

  #takeSpare(sizeBytes: number): Uint8Array | null {
    const spare = this.#findSpare(sizeBytes)
    if (spare === null) return null
    const { bytes } = spare
    this.release(spare)
    return bytes
  }

  /** Never evicts a recent read-ahead: with more readers than space, each would evict another's before it is used. */
  #makeSpace(sizeBytes: number): boolean {
    const maxHeldBytes = this.#budget.limitBytes * BUDGET_FRACTION_MAX - sizeBytes
    if (maxHeldBytes < 0) return false
    for (const held of this.#readAheads) {
      if (this.#heldBytes <= maxHeldBytes) break
      if (this.#readCount - held.heldAtReadCount < READ_AHEAD_STALE_AFTER_READS) break
      this.dropFirst(held)
    }
    for (const spare of this.#spares) {
      if (this.#heldBytes <= maxHeldBytes) break
      this.dropFirst(spare)
    }
    return this.#heldBytes <= maxHeldBytes
  }

  #hold(bytes: Uint8Array, onEvicted: HeldBuffer['onEvicted']): HeldBuffer {
    const held: HeldBuffer = {
      ownerCache: this,
      bytes,
      heldAtReadCount: this.#readCount,
      onEvicted,
      olderEntry: null,
      newerEntry: null,
    }
    if (onEvicted === null) this.#spares.add(held)
    else this.#readAheads.add(held)
    this.#heldBytes += bytes.length
    this.#budget.add(held)
    return held
  }
}
