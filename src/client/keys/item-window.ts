import type { VltavaError } from '../../model/errors.ts'
import type { OnSettled, Receipt } from '../common/records.ts'
import type { AppendItem } from './append-item.ts'

/** Enough to fill the requests in flight, and a small part of the client's limit for appends. */
const WINDOW_ITEMS_MAX = 4096
const WINDOW_MAX_BYTES = 4 * 1024 * 1024

/**
 * Limits how many records of one `sendAll` call are in flight if they have ids. Such records bypass the producer and its buffer: each is
 * sent as an append of its own, called an *item*. `enqueue` returns false while the window is full, and `writable` resolves when the next
 * item has settled.
 */
export class ItemWindow {
  readonly #append: (item: AppendItem) => Promise<Receipt>
  #count = 0
  #sizeBytes = 0
  #onSettled: (() => void) | null = null

  constructor(append: (item: AppendItem) => Promise<Receipt>) {
    this.#append = append
  }

  enqueue(item: AppendItem, onSettled: OnSettled): boolean {
    if (this.#count >= WINDOW_ITEMS_MAX || this.#sizeBytes >= WINDOW_MAX_BYTES) return false
    const settle: OnSettled = (error, receipt) => {
      this.#count--
      this.#sizeBytes -= item.sizeBytes
      onSettled(error, receipt)
      this.#onSettled?.()
    }
    this.#append(item).then(
      (receipt) => settle(null, receipt),
      (error: VltavaError) => settle(error, null),
    )
    this.#count++
    this.#sizeBytes += item.sizeBytes
    return true
  }

  writable(): Promise<void> {
    return new Promise((resolve) => {
      this.#onSettled = resolve
    })
  }
}
