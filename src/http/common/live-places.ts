// The places of long polls and event streams. One caller may have them all until another caller needs one (HTTP-12).
import { HttpError } from './reply.ts'

export interface LiveReader {
  /** Ends the response in an orderly way, so that its reader loses nothing. */
  end(): void
}

export class LivePlaces {
  used = 0
  readonly #max: number
  readonly #byCaller = new Map<string, Set<LiveReader>>()

  constructor(max: number) {
    this.#max = max
  }

  /**
   * Returns null if a place is free, and otherwise the caller that has the most and must give one up.
   * @throws HttpError BUSY if that caller would then have fewer than this one
   */
  requirePlace(caller: string): string | null {
    if (this.used < this.#max) return null
    let largest = { caller, size: (this.#byCaller.get(caller)?.size ?? 0) + 1 }
    for (const [other, { size }] of this.#byCaller) if (size > largest.size) largest = { caller: other, size }
    if (largest.caller !== caller) return largest.caller
    throw new HttpError(
      'BUSY',
      `The server has too many live readers (the limit is ${this.#max}). Try again.`,
    )
  }

  /** @throws HttpError BUSY */
  add(caller: string, reader: LiveReader): void {
    const loser = this.requirePlace(caller)
    if (loser !== null) {
      const oldest = this.#byCaller.get(loser)!.values().next().value!
      this.delete(loser, oldest)
      oldest.end()
    }
    this.#byCaller.set(caller, (this.#byCaller.get(caller) ?? new Set<LiveReader>()).add(reader))
    this.used++
  }

  delete(caller: string, reader: LiveReader): void {
    const readers = this.#byCaller.get(caller)
    if (readers?.delete(reader)) this.used--
    if (readers?.size === 0) this.#byCaller.delete(caller)
  }
}
