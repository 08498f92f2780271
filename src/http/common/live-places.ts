// The places of long polls and event streams. One caller may have them all until another caller needs one (HTTP-12).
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
   * Returns null if a place is free, and otherwise the reader that must give way: the oldest of the caller that has the most.
   * @throws HttpError BUSY if that caller would then have fewer than this one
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
