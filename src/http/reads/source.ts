// A source is what an HTTP read reads from: one stream (`/streams`), or the records of a topic (`/records`). It returns its data page by
// page, each with the offset at which the reader goes on. Catch-up reads, long polls and event streams all use this interface.
import { concatBytes } from '../../base/bytes.ts'
import { showValue } from '../../client/common/options.ts'
import type { Reservation } from '../common/budgets.ts'
import type { HttpError } from '../common/reply.ts'
import { badRequest } from '../common/request.ts'

const COMMA = 0x2c

export interface Page {
  /** null if nothing is new. A JSON page is one array. */
  readonly data: Uint8Array | null
  /** For text: the first bytes of a character that began before `data`. */
  readonly lead?: readonly number[] | undefined
  readonly nextOffset: string
  /** Whether the reader has all the data that exists now. */
  readonly isUpToDate: boolean
  /** Whether the stream has ended for good, and the reader has all of its data. */
  readonly isClosed: boolean
}

export interface Source {
  readonly contentType: string
  /** After this time a live reader must come back, because the source would expire. */
  readonly maxLiveMs: number
  /**
   * Reads on from the last page. It never waits for new data.
   * @param memory what the request holds of the memory budget
   */
  next(memory: Reservation): Promise<Page>
  /** Calls the listener whenever there may be new data. Returns how many milliseconds the reader may wait before it reads again anyway. */
  follow(listener: () => void): number
  close(): void
}

/** The two special offsets of the Durable Streams protocol: the beginning and the current end. */
export const START = '-1'
export const NOW = 'now'

export function invalidOffset(text: string): HttpError {
  return badRequest(
    `The offset must be -1, "now" or the Stream-Next-Offset of a response, got ${showValue(text)}.`,
  )
}

/** Offsets must sort as text. */
export function padOffset(offset: number): string {
  return String(offset).padStart(16, '0')
}

/** The data of a page. JSON parts are the texts of arrays that are not empty, and become one array. */
export function joinData(parts: readonly Uint8Array[], isJson: boolean): Uint8Array | null {
  if (parts.length <= 1) return parts[0] ?? null
  if (!isJson) return concatBytes(parts)
  const joined = new Uint8Array(parts.reduce((sum, { length }) => sum + length - 1, 1))
  let at = 0
  for (const array of parts) {
    joined.set(array, at)
    if (at > 0) joined[at] = COMMA
    at += array.length - 1
  }
  return joined
}
