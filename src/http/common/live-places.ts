// Limits the number of live readers, which are long polls and event streams. Each takes one place. A caller (the user or token that a
// request counts for) may take all places while nobody else needs one. At the limit, a new reader ends a reader of the caller that has the
// most, so that no caller can lock the others out (HTTP-12).
import { FairSet } from '../../base/fair-set.ts'
import { HttpError } from './reply.ts'

export interface LiveReader {
  /** Ends the response in an orderly way, so that its reader loses nothing. */
  end(): void
}

export class LivePlaces {
  readonly readers = new FairSet<LiveReader>()
  readonly #max: number

  constructor(max: number) {
    this.#max = max
  }

  /**
   * Returns null if a place is free. Otherwise returns the reader that must give way, which is the oldest of the caller that has the most.
   * @throws HttpError BUSY if no caller has more readers than this caller would have with the new one
   */
  requirePlace(caller: string): LiveReader | null {
    if (this.readers.size < this.#max) return null
    const newcomer = { end: (): void => {} }
    this.readers.add(newcomer, [caller])
    const largest = this.readers.largestShare([caller])
    const isOwn = largest.has(newcomer)
    this.readers.delete(newcomer)
    if (!isOwn) return largest.values().next().value!
    throw new HttpError(
      'BUSY',
      `The server has too many live readers (the limit is ${this.#max}). Try again.`,
    )
  }

  /** @throws HttpError BUSY */
  add(caller: string, reader: LiveReader): void {
    const displaced = this.requirePlace(caller)
    if (displaced !== null && this.readers.delete(displaced)) displaced.end()
    this.readers.add(reader, [caller])
  }
}
