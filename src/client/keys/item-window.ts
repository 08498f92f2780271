import type { VltavaError } from '../../model/errors.ts'
import type { OnSettled, Receipt } from '../common/records.ts'
import type { AppendItem } from './append-item.ts'

/** Enough to fill the requests in flight, and a small part of the client's limit for appends. */
const WINDOW_ITEMS_MAX = 4096
const WINDOW_MAX_BYTES = 4 * 1024 * 1024

/** Gives one `sendAll` with ids the backpressure that a producer's buffer gives a plain one. */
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
