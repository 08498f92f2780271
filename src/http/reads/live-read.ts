// The loop behind a long poll or an event stream. It reads the next page from a source (a stream, or the records of a topic), hands it to a
// listener, and waits until the source may have changed.
//
// It uses callbacks, and a waiting reader holds no promise and keeps its timer. Anything that it allocated for each wait would live long
// enough to reach V8's old generation, and with thousands of readers the garbage collections would take most of the time.
import type { Clock, Timer } from '../../base/clock.ts'
import type { Reservation } from '../common/budgets.ts'
import type { Page, Source } from './source.ts'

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
    if (atMs <= nowMs) this.#wake()
    if (atMs <= nowMs || (this.#timer !== null && this.#timerAtMs <= atMs)) return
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
