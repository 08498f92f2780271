// Reuses the buffers in which a node receives large messages (ADR 110). Received batches stay in the logs' cache of recent batches for so
// long that only a full GC frees their buffers, and V8 starts one for every few dozen megabytes of them. Reuse avoids those collections.
//
// A buffer from `take` becomes a spare, ready for another message, only after three reports:
// 1. `handOver`: the code that received the message is done with it, except for a given number of bytes of batches.
// 2. `onWritten`: logs have written all those bytes.
// 3. `endLoan`: every loan has ended. A loan is a view from `lend`, which a cache or a response still reads.
// If a report never comes, the buffer is left to the garbage collector, so error paths need no code. Other code can also give an unused
// buffer to `adopt`, which needs no reports.

import type { ReceiveBuffers } from '../../../base/receive-buffers.ts'
import type { MemoryUse } from '../../../model/memory-budgets.ts'
import { setImmediate } from '../../platform/node/node-clock.ts'

/** Smaller buffers are cheaper to allocate than to track. */
export const POOLED_MIN_BYTES = 16 * 1024
/** Rounding up to one of this many sizes wastes at most an eighth. */
const SIZE_CLASSES_PER_DOUBLING = 8
/** A spare may be this much larger than its message. The budget for requests counts only the message. */
const OVERSIZE_FACTOR_MAX = 1.25

/** The reports so far about one buffer, from `take` until it becomes a spare. */
interface BufferUse {
  /** The bytes of batches that logs must write before the buffer is free; null until `handOver`. */
  batchesBytes: number | null
  writtenBytes: number
  loanCount: number
}

interface Spare {
  /** Weak, so that a spare takes memory no longer than it would have as garbage. */
  readonly buffer: WeakRef<ArrayBufferLike>
  readonly sizeBytes: number
}

export class ReceiveBufferPool implements ReceiveBuffers {
  readonly #limitBytes: number
  readonly #uses = new WeakMap<ArrayBufferLike, BufferUse>()
  readonly #loans = new WeakSet<Uint8Array>()
  /** Buffers that become spares at the next `setImmediate`, after the code that made the last report and its promise callbacks. */
  readonly #unused: ArrayBufferLike[] = []
  /** Oldest first. */
  readonly #spares: Spare[] = []
  #spareBytes = 0

  /** @param limitBytes for spare buffers. Those in use count against the budgets of their users. */
  constructor(limitBytes: number) {
    this.#limitBytes = limitBytes
  }

  get memory(): MemoryUse {
    for (let i = this.#spares.length - 1; i >= 0; i--)
      if (this.#spares[i]!.buffer.deref() === undefined) this.#removeSpare(i)
    return { usedBytes: this.#spareBytes, limitBytes: this.#limitBytes }
  }

  /** A buffer for a message. It may have the bytes of an earlier message, so the caller must overwrite all of it before passing it on. */
  take(sizeBytes: number): Buffer {
    if (sizeBytes < POOLED_MIN_BYTES || sizeBytes > this.#limitBytes) return Buffer.allocUnsafeSlow(sizeBytes)
    const buffer = this.#takeSpare(sizeBytes) ?? Buffer.allocUnsafeSlow(roundUp(sizeBytes)).buffer
    this.#uses.set(buffer, { batchesBytes: null, writtenBytes: 0, loanCount: 0 })
    return Buffer.from(buffer, 0, sizeBytes)
  }

  isPooled(view: Uint8Array): boolean {
    return this.#uses.has(view.buffer)
  }

  handOver({ buffer }: Uint8Array, batchesBytes: number): void {
    const use = this.#uses.get(buffer)
    if (use === undefined || batchesBytes === 0) return
    use.batchesBytes ??= batchesBytes
    this.#spareIfUnused(buffer, use)
  }

  onWritten({ buffer, length }: Uint8Array): void {
    const use = this.#uses.get(buffer)
    if (use === undefined) return
    use.writtenBytes += length
    this.#spareIfUnused(buffer, use)
  }

  /**
   * Copies batches into one buffer of their own, and reports the originals as written. A single part that nearly fills its buffer stays.
   */
  move(parts: readonly Uint8Array[]): Uint8Array {
    const sizeBytes = parts.reduce((sum, { length }) => sum + length, 0)
    if (parts.length === 1 && parts[0]!.buffer.byteLength <= sizeBytes * OVERSIZE_FACTOR_MAX) return parts[0]!
    const joined = this.take(sizeBytes)
    let position = 0
    for (const part of parts) {
      joined.set(part, position)
      position += part.length
      this.onWritten(part)
    }
    this.handOver(joined, sizeBytes)
    return joined
  }

  lend(view: Uint8Array): Uint8Array {
    const use = this.#uses.get(view.buffer)
    if (use === undefined) return view
    const loan = view.subarray()
    this.#loans.add(loan)
    use.loanCount++
    return loan
  }

  /** Lends a copy in a buffer of its own, which becomes a spare when the loan ends. */
  lendCopy(view: Uint8Array): Uint8Array {
    const copy = this.take(view.length)
    copy.set(view)
    const loan = this.lend(copy)
    this.handOver(copy, copy.length)
    this.onWritten(copy)
    return loan
  }

  endLoan(view: Uint8Array): void {
    if (!this.#loans.delete(view)) return
    const use = this.#uses.get(view.buffer)!
    use.loanCount--
    this.#spareIfUnused(view.buffer, use)
  }

  #spareIfUnused(buffer: ArrayBufferLike, use: BufferUse): void {
    if (use.loanCount > 0 || use.writtenBytes !== use.batchesBytes) return
    this.#uses.delete(buffer)
    this.adopt(buffer)
  }

  adopt(buffer: ArrayBufferLike): void {
    if (this.#unused.push(buffer) === 1) setImmediate(this.#addSpares)
  }

  readonly #addSpares = (): void => {
    for (const buffer of this.#unused.splice(0)) {
      this.#spares.push({ buffer: new WeakRef(buffer), sizeBytes: buffer.byteLength })
      this.#spareBytes += buffer.byteLength
    }
    while (this.#spareBytes > this.#limitBytes) {
      const oldest = this.#removeSpare(0).buffer.deref()
      if (oldest !== undefined) freeMemory(oldest)
    }
  }

  #takeSpare(sizeBytes: number): ArrayBufferLike | null {
    for (let index = this.#bestFit(sizeBytes); index >= 0; index = this.#bestFit(sizeBytes)) {
      const buffer = this.#removeSpare(index).buffer.deref()
      // Move the memory to a new ArrayBuffer. A view that was kept by mistake becomes empty, and so never shows another message.
      if (buffer !== undefined) return moveMemory(buffer)
    }
    return null
  }

  #bestFit(sizeBytes: number): number {
    const idealBytes = roundUp(sizeBytes)
    let best = -1
    let bestBytes = sizeBytes * OVERSIZE_FACTOR_MAX
    for (let i = this.#spares.length - 1; i >= 0 && bestBytes > idealBytes; i--) {
      const spareBytes = this.#spares[i]!.sizeBytes
      if (spareBytes < sizeBytes || spareBytes >= bestBytes) continue
      best = i
      bestBytes = spareBytes
    }
    return best
  }

  #removeSpare(index: number): Spare {
    const spare = this.#spares.splice(index, 1)[0]!
    this.#spareBytes -= spare.sizeBytes
    return spare
  }
}

function roundUp(sizeBytes: number): number {
  const stepBytes = 2 ** (31 - Math.clz32(sizeBytes)) / SIZE_CLASSES_PER_DOUBLING
  return Math.ceil(sizeBytes / stepBytes) * stepBytes
}

/**
 * The functions below move or free a buffer's memory at once, without waiting for the garbage collector. They detach the buffer, which
 * makes all its views empty. So a view that was kept by mistake can never show other data. Node 20 has no `ArrayBuffer.prototype.transfer`,
 * and gets `structuredClone` instead.
 */
type Detachable = ArrayBufferLike & { transfer?(byteLength?: number): ArrayBuffer }

/** Moves the memory to a new ArrayBuffer without a copy. Returns null if the runtime cannot. */
function moveMemory(buffer: Detachable): ArrayBufferLike | null {
  try {
    const moved = buffer.transfer?.() ?? structuredClone(buffer, { transfer: [buffer as ArrayBuffer] })
    return buffer.byteLength === 0 ? moved : null
  } catch {
    // Test runners remove `structuredClone`, or replace it by one that cannot transfer.
    return null
  }
}

/** Frees the memory now, so that the next allocation gets it. V8 would first let up to 64 MiB of dead buffers pile up. */
function freeMemory(buffer: Detachable): void {
  // Without `transfer`, move the memory to a new ArrayBuffer that nobody references. The next minor GC frees it.
  if (buffer.transfer === undefined) moveMemory(buffer)
  else buffer.transfer(0)
}

/** Frees the buffer of one socket read, unless that buffer has other bytes too. The caller must not have passed the read on. */
export function freeSocketRead(read: Uint8Array): void {
  const buffer: Detachable = read.buffer
  if (read.length > 0 && read.length === buffer.byteLength) buffer.transfer?.(0)
}
