// Erases the expired streams of one topic, also those that nobody asks for again (ADR 112).
//
// A consumer group sets a timer for each new stream that can expire. When it is due, a queue worker erases the stream, or sets the
// timer again if the stream was renewed. The cluster holds all of that, so any number of gateways share the work.
import { InterruptibleSleep } from '../../base/async/interruptible-sleep.ts'
import { RateLimitedLog } from '../../base/rate-limited-log.ts'
import { RetryLater } from '../../client/queues/retry-later.ts'
import { bytes } from '../../client/typed/codec.ts'
import type { TypedRecord } from '../../client/typed/record-decoder.ts'
import { text } from '../../client/typed/text-codecs.ts'
import type { Topic } from '../../client/typed/topic.ts'
import { toVltavaError, type VltavaError } from '../../model/errors.ts'
import { SHARE_DELIVERY_COUNT_MAX, TIMER_DELAY_MAX_MS } from '../../model/limits.ts'
import { hasCode } from '../common/reply.ts'
import { expiryMsOf, parseState, STATE_HEADER } from './stream-state.ts'
import type { StreamStore } from './stream-store.ts'

const RETRY_DELAY_MS = 10_000

const RECHECK_DELAY_MIN_MS = 1_000

const WORKER_OPTIONS = { from: 'beginning', shutdownTimeout: '5s' } as const

export class StreamExpiry {
  erasedCount = 0
  readonly #store: StreamStore
  readonly #due: Topic<string, Uint8Array>
  readonly #stop = new AbortController()
  readonly #sleeper: InterruptibleSleep
  readonly #log: RateLimitedLog
  readonly #running: Promise<void>
  #isWorking = false
  #lastFailure: { readonly error: VltavaError; readonly atMs: number } | null = null

  constructor(store: StreamStore) {
    const { client, context, name } = store.topic
    this.#store = store
    this.#due = client.topic(`expiry.${name}`, { key: bytes(), value: text() })
    this.#sleeper = new InterruptibleSleep(context.environment.clock)
    this.#log = new RateLimitedLog(context.environment)
    this.#running = this.#run()
  }

  /** Why expired streams are not being erased; null while they are; undefined until that is known. */
  get problem(): VltavaError | null | undefined {
    const failure = this.#lastFailure
    if (!this.#isWorking) return failure?.error
    // Another gateway may get the retry, so a failure is over once it has stopped recurring.
    const nowMs = this.#store.topic.context.environment.clock.monotonicMs()
    return failure !== null && nowMs - failure.atMs < 3 * RETRY_DELAY_MS ? failure.error : null
  }

  close(): Promise<void> {
    this.#stop.abort()
    this.#sleeper.stop()
    return this.#running
  }

  async #run(): Promise<void> {
    while (!this.#stop.signal.aborted) {
      try {
        // The workers end without an error only if they or their client are closed.
        return await this.#work(this.#stop.signal)
      } catch (thrown) {
        if (this.#stop.signal.aborted || hasCode(thrown, 'CLOSED')) return
        this.#report(thrown)
        await this.#sleeper.sleep(RETRY_DELAY_MS)
      }
    }
  }

  async #work(signal: AbortSignal): Promise<void> {
    const { client, name } = this.#store.topic
    const due = this.#due
    // A misspelt name must not leave a topic for timers behind.
    await this.#store.topic.freshView(signal)
    await due.create({ queue: true, ifNotExists: true, signal })
    const streams = client.topic(name, { key: bytes(), value: bytes(), tombstones: true })
    const scheduler = streams.consumeBatches(
      `${due.name}.scheduler`,
      (records) => this.#scheduleNew(records),
      {
        ...WORKER_OPTIONS,
        maxBuffered: '2MiB',
        consumer: { autoOffsetReset: 'earliest' },
        signal,
      },
    )
    const eraser = due.work(`${due.name}.eraser`, (timer) => this.#check(timer), {
      ...WORKER_OPTIONS,
      concurrency: 32,
      retry: { attempts: SHARE_DELIVERY_COUNT_MAX },
      deadLetter: false,
      signal,
    })
    const done = Promise.race([scheduler.done, eraser.done])
    try {
      await Promise.race([done, Promise.all([scheduler.ready(), eraser.ready()])])
      this.#isWorking = true
      await done
    } finally {
      this.#isWorking = false
      await Promise.allSettled([scheduler.close(), eraser.close()])
    }
  }

  async #scheduleNew(records: readonly TypedRecord<Uint8Array | null, Uint8Array>[]): Promise<void> {
    const timers: Promise<unknown>[] = []
    for (const { key, headers, timestampMs } of records) {
      const state = parseState(headers[STATE_HEADER])
      // The first append passes too, and replaces the timer.
      if (key === null || state === null || state.count > 1 || state.tail !== undefined) continue
      const expiryMs = expiryMsOf({ state, timestampMs })
      if (Number.isFinite(expiryMs)) timers.push(this.#schedule(key, state.id, expiryMs))
    }
    await Promise.all(timers)
  }

  #schedule(key: Uint8Array, id: string, expiryMs: number): Promise<string> {
    const nowMs = this.#store.topic.context.environment.clock.wallMs()
    return this.#due.send(id, {
      key,
      timerId: id,
      at: Math.floor(Math.min(expiryMs, nowMs + TIMER_DELAY_MAX_MS / 2)),
    })
  }

  async #check({ key, value: id, timestampMs }: TypedRecord<string, Uint8Array>): Promise<void> {
    if (key === null) return
    try {
      const outcome = await this.#store.eraseIfExpired(
        this.#store.topic.context.environment.cpu.decodeUtf8(key),
        id,
      )
      // With a slow clock, the expiry can already have passed for the broker that fires the timer.
      if (typeof outcome === 'number')
        await this.#schedule(key, id, Math.max(outcome, timestampMs + RECHECK_DELAY_MIN_MS))
      if (outcome === 'erased') this.erasedCount++
    } catch (cause) {
      this.#report(cause)
      throw new RetryLater(RETRY_DELAY_MS, { cause })
    }
  }

  #report(thrown: unknown): void {
    const { name, context } = this.#store.topic
    const error = toVltavaError(thrown)
    this.#lastFailure = { error, atMs: context.environment.clock.monotonicMs() }
    this.#log.warn('stream-expiry-failed', { topic: name, code: error.code, detail: error.message })
  }
}
