// A *source* is what an HTTP read reads from: one stream (`/streams`), or the records of a topic (`/records`). It returns its data page by
// page, each with the offset at which the reader goes on. A catch-up read takes the pages that are there, and a `LiveRead` follows the
// source.
import { concatBytes } from '../../base/bytes.ts'
import type { Clock, Timer } from '../../base/clock.ts'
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
  // Each array begins on the closing bracket of the one before, and its opening bracket becomes a comma.
  let at = 0
  for (const array of parts) {
    joined.set(array, at)
    if (at > 0) joined[at] = COMMA
    at += array.length - 1
  }
  return joined
}

/** The most readers that run in one turn of the event loop, so that writes go on between the turns (HTTP-12). */
const READERS_PER_TURN = 32

export interface PageListener {
  /** The page may be empty. Unless it is the last, the listener calls `wait` when it is ready for another. */
  onPage(page: Page, isLast: boolean): void
  onError(thrown: unknown): void
}

/**
 * The live reads of one router. It runs those that are due, taking turns among their callers, so that a client with many readers cannot
 * starve the others.
 */
export class LiveReads {
  readonly clock: Clock
  readonly open = new Set<LiveRead>()
  /** The reads that are due, by caller. The caller that was served longest ago comes first. `#run` is scheduled while this is not empty. */
  readonly #due = new Map<string, LiveRead[]>()

  constructor(clock: Clock) {
    this.clock = clock
  }

  schedule(read: LiveRead): void {
    const { caller } = read.memory
    if (this.#due.size === 0) this.clock.afterPendingIo(() => this.#run())
    if (this.#due.has(caller)) this.#due.get(caller)!.push(read)
    else this.#due.set(caller, [read])
  }

  #run(): void {
    const reads: LiveRead[] = []
    for (const [caller, due] of this.#due) {
      this.#due.delete(caller)
      if (due.length > 1) this.#due.set(caller, due)
      if (reads.push(due.shift()!) === READERS_PER_TURN) break
    }
    if (this.#due.size > 0) this.clock.afterPendingIo(() => this.#run())
    for (const read of reads) read.read()
  }
}

/**
 * The loop behind a long poll or an event stream. It reads the next page from its source, hands it to a listener, and waits until the
 * source may have changed. The listener, an `EventStream` or the long poll in read-modes.ts, calls `wait` to go on and `close` at the end.
 *
 * It uses callbacks, and a waiting reader holds no promise and keeps its timer. Anything that it allocated for each wait would live long
 * enough to reach V8's old generation, and with thousands of readers the garbage collections would take most of the time.
 */
export class LiveRead {
  readonly source: Source
  /** This reader's share of the memory budget for pages. It also names the caller. */
  readonly memory: Reservation
  readonly #reads: LiveReads
  readonly #onClosed: () => void
  #listener: PageListener | null = null
  #endMs: number
  #isWaiting = false
  #timer: Timer | null = null
  #timerAtMs = 0
  readonly #wake = (): void => {
    if (this.#isWaiting) this.#reads.schedule(this)
    this.#isWaiting = false
  }

  constructor(
    reads: LiveReads,
    source: Source,
    memory: Reservation,
    durationMs: number,
    onClosed: () => void,
  ) {
    this.source = source
    this.memory = memory
    this.#reads = reads
    this.#onClosed = onClosed
    this.#endMs = reads.clock.monotonicMs() + Math.min(durationMs, source.maxLiveMs)
    reads.open.add(this)
  }

  start(listener: PageListener): void {
    this.#listener = listener
    this.read()
  }

  read(): void {
    if (!this.#reads.open.has(this)) return
    const listener = this.#listener!
    this.source
      .next(this.memory)
      .then((page) => listener.onPage(page, page.isClosed || this.#reads.clock.monotonicMs() >= this.#endMs))
      .catch((thrown: unknown) => listener.onError(thrown))
  }

  /** Reads again when there may be new data, and at the latest at `untilMs`. */
  wait(untilMs = Number.POSITIVE_INFINITY): void {
    const { clock } = this.#reads
    const nowMs = clock.monotonicMs()
    const latestMs = Math.min(untilMs, this.#endMs)
    const atMs = latestMs <= nowMs ? nowMs : Math.min(latestMs, nowMs + this.source.follow(this.#wake))
    this.#isWaiting = true
    if (atMs <= nowMs) {
      this.#wake()
      return
    }
    const hasEarlierTimer = this.#timer !== null && this.#timerAtMs <= atMs
    if (hasEarlierTimer) return
    this.#timer?.cancel()
    this.#timerAtMs = atMs
    this.#timer = clock.setTimer(atMs - nowMs, () => {
      this.#timer = null
      this.#wake()
    })
  }

  /** Makes the next page the last one. A waiting reader reads it at once, because the client may be closed soon afterwards. */
  end(): void {
    this.#endMs = Number.NEGATIVE_INFINITY
    if (this.#isWaiting) this.read()
    this.#isWaiting = false
  }

  close(): void {
    if (!this.#reads.open.delete(this)) return
    this.#isWaiting = false
    this.#timer?.cancel()
    this.source.close()
    this.#onClosed()
  }
}
