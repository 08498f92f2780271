// Live tail: consumes new records and keeps the most recent matches.
import type { Clock } from '../../../src/base/clock.ts'
import type { Consumer } from '../../../src/client/browser.ts'
import { BUFFER_ROWS_MAX, READ_MAX_BYTES, TRANSACTION_WAIT_MS } from './limits.ts'
import type { Phase, ReaderOptions, ReaderState, RecordReader } from './reader.ts'
import { copyRecord, RowBuffer } from './row-buffer.ts'

/**
 * A busy tail alternates between reading and pausing, so that records arrive in a few large fetches. Using `minBytes` would cost
 * the broker more, because it rechecks the partitions after each produce.
 */
const READ_MS = 40
const PAUSE_MS = 460
const UNREACHABLE_AFTER_MS = 2_000

export class Tail implements RecordReader {
  readonly #options: ReaderOptions
  readonly #clock: Clock
  #buffer = new RowBuffer()
  #consumer: Consumer | null = null
  #abort = new AbortController()
  #phase: Phase = 'starting'
  #error: unknown = null
  #read = 0
  #matches = 0

  constructor(options: ReaderOptions, clock: Clock) {
    this.#options = options
    this.#clock = clock
  }

  state(): ReaderState {
    const partitions = this.#abort.signal.aborted ? [] : (this.#consumer?.health().partitions ?? [])
    return {
      phase: this.#phase,
      rows: this.#buffer.rows.toReversed().sort((a, b) => b.timestampMs - a.timestampMs),
      matches: this.#matches,
      read: this.#read,
      unread: partitions.reduce((sum, { lagRecords }) => sum + (lagRecords ?? 0), 0),
      unreachable: partitions.flatMap((one) =>
        one.failingForMs >= UNREACHABLE_AFTER_MS ? one.partition : [],
      ),
      blocked: partitions.filter(
        ({ blockedBy }) => blockedBy !== null && blockedBy.ageMs >= TRANSACTION_WAIT_MS,
      ),
      error: this.#error,
    }
  }

  /** Clears the rows, which would otherwise hide the gap since the tail was stopped. */
  start(): void {
    this.#abort.abort()
    this.#abort = new AbortController()
    this.#buffer = new RowBuffer()
    this.#read = 0
    this.#matches = 0
    this.#setPhase('starting')
    const { signal } = this.#abort
    this.#follow(signal).catch((error: unknown) => {
      if (signal.aborted) return
      this.#abort.abort()
      this.#setPhase('failed', error)
    })
  }

  stop(): void {
    this.#abort.abort()
    this.#setPhase('stopped')
  }

  #setPhase(phase: Phase, error: unknown = null): void {
    this.#phase = phase
    this.#error = error
    this.#options.onPhase()
  }

  async #follow(signal: AbortSignal): Promise<void> {
    const { client, topic, partition, filter } = this.#options
    const consumer = client.consumer({
      topic,
      partitions: partition === null ? null : [partition],
      autoOffsetReset: 'earliest',
      maxBytes: READ_MAX_BYTES,
      maxBufferedBytes: 4 * READ_MAX_BYTES,
      signal,
    })
    this.#consumer = consumer
    // Ignore errors from `ready()`: the loop below skips leaderless partitions and throws on permanent errors.
    const onReady = (): void => {
      if (!signal.aborted) this.#setPhase('running')
    }
    consumer.ready().then(onReady, onReady)
    let isPauseScheduled = false
    for await (const { records } of consumer.batches()) {
      if (signal.aborted) return
      if (!isPauseScheduled) {
        isPauseScheduled = true
        this.#schedulePause(consumer, () => {
          isPauseScheduled = false
        })
      }
      const matches = records.filter(filter)
      this.#read += records.length
      this.#matches += matches.length
      for (const record of matches.slice(-BUFFER_ROWS_MAX)) this.#buffer.add(copyRecord(record))
    }
  }

  /** Pauses the consumer after READ_MS, unless it is lagging. */
  #schedulePause(consumer: Consumer, onDone: () => void): void {
    this.#clock.setTimer(READ_MS, () => {
      if (consumer.isClosed) return
      if (consumer.health().partitions.some(({ lagRecords }) => (lagRecords ?? 0) > 0)) return onDone()
      consumer.pause()
      this.#clock.setTimer(PAUSE_MS, () => {
        if (!consumer.isClosed) consumer.resume()
        onDone()
      })
    })
  }
}
