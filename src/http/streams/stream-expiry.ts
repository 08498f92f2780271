// Erases the expired HTTP streams of one topic, including those that nobody asks for again (ADR 112). A stream is one key of the topic.
//
// Two workers do this. The scheduler, a consumer group on the topic, sets a *timer* for each new stream that can expire: a delayed record
// for the topic `expiry.<name>`. The eraser, a share group on that topic, gets the record as a *job* once it is due. It erases the stream,
// or sets the timer again if the stream was renewed. The cluster stores all this state, so any number of gateways share the work.
//
// Any producer may have written a record of either topic. So no record may stop the workers, or change the timer of another stream.
import { InterruptibleSleep } from '../../base/async/waiting.ts'
import { equalBytes, toBase64Url } from '../../base/bytes.ts'
import { RateLimitedLog } from '../../base/log.ts'
import { RetryLater } from '../../client/queues/retry-later.ts'
import { bytes } from '../../client/typed/codecs/codec.ts'
import type { TypedRecord } from '../../client/typed/codecs/record-decoder.ts'
import type { Topic } from '../../client/typed/topic.ts'
import { toVltavaError, type VltavaError } from '../../model/errors.ts'
import { LOOKUP_KEY_MAX_BYTES } from '../../model/keys.ts'
import { SHARE_DELIVERY_COUNT_MAX, TIMER_DELAY_MAX_MS } from '../../model/limits.ts'
import { hasCode } from '../common/reply.ts'
import { expiryMsOf, isStreamId, parseState, STATE_HEADER } from './stream-state.ts'
import type { StreamStore } from './stream-store.ts'

const RETRY_DELAY_MS = 10_000

const RECHECK_DELAY_MIN_MS = 1_000

/** Timers refuse times that are far away. A stream that expires later gets another timer when this one is due. */
const TIMER_REACH_MS = TIMER_DELAY_MAX_MS / 2

const WORKER_OPTIONS = { from: 'beginning', shutdownTimeout: '5s' } as const

/** An open transaction would hold back its whole partition. An aborted record only causes a needless look at its key. */
const ISOLATION = { isolation: 'read_uncommitted' } as const

/** No record can fail to be decoded. */
const RAW = { key: bytes(), value: bytes(), tombstones: true } as const

type RawRecord = TypedRecord<Uint8Array | null, Uint8Array>

export class StreamExpiry {
  erasedCount = 0
  readonly #store: StreamStore
  readonly #expiryTopic: Topic<Uint8Array | null, Uint8Array>
  readonly #stop = new AbortController()
  readonly #sleeper: InterruptibleSleep
  readonly #log: RateLimitedLog
  readonly #running: Promise<void>
  #isWorking = false
  #lastFailure: { readonly error: VltavaError; readonly atMs: number } | null = null

  constructor(store: StreamStore) {
    const { client, context, name } = store.topic
    this.#store = store
    this.#expiryTopic = client.topic(`expiry.${name}`, RAW)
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
    const due = this.#expiryTopic
    // A misspelt name must not leave a topic for timers behind.
    await this.#store.topic.freshView(signal)
    // Nobody needs a finished timer. An existing topic may have any retention, since that waits for the eraser.
    const isNew = await client.admin.describeTopic(due.name, { signal }).then(
      () => false,
      (thrown: unknown) => hasCode(thrown, 'UNKNOWN_TOPIC_OR_PARTITION'),
    )
    await due.create({ queue: true, ifNotExists: true, signal, ...(isNew && { retention: '7d' }) })
    const streams = client.topic(name, RAW)
    const scheduler = streams.consumeBatches(`${due.name}.scheduler`, (batch) => this.#scheduleNew(batch), {
      ...WORKER_OPTIONS,
      maxBuffered: '2MiB',
      consumer: { autoOffsetReset: 'earliest', ...ISOLATION },
      signal,
    })
    const eraser = due.work(`${due.name}.eraser`, (timer) => this.#check(timer), {
      ...WORKER_OPTIONS,
      ...ISOLATION,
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

  async #scheduleNew(records: readonly RawRecord[]): Promise<void> {
    const timers: Promise<void>[] = []
    for (const record of records) {
      // Each record of a stream has the stream's whole state in a header. `id` is random and differs from that of an earlier stream at the
      // same path. `count` is the number of appends with data so far, and `tail`, the end of the data, is set only in a record without
      // data.
      const state = parseState(record.headers[STATE_HEADER])
      if (state === null && record.value !== null) this.#skip(record, 'It is no part of a stream.')
      // Only the record that creates a stream needs a timer. If that record had no data, the first append passes this test too, and
      // replaces the timer.
      if (state === null || state.count > 1 || state.tail !== undefined) continue
      // This is infinite for a stream that never expires.
      const expiryMs = expiryMsOf({ state, timestampMs: record.timestampMs })
      if (this.#pathOf(record) === null) this.#skip(record, 'Its key is not the path of a stream.')
      else if (Number.isFinite(expiryMs)) timers.push(this.#schedule(record, state.id, expiryMs))
    }
    await Promise.all(timers)
  }

  /** @param due when to look at the stream: a time, or a delay by the broker's clock */
  async #schedule(record: RawRecord, id: string, due: number | { readonly delay: number }): Promise<void> {
    const { clock, cpu, hashing } = this.#store.topic.context.environment
    const key = record.key!
    // A timer replaces the pending one with the same `timerId`. Any writer can copy the id of a stream to another key, and that must not
    // replace the stream's timer.
    const timerId = `${id}.${toBase64Url((await hashing?.digest('SHA-256', key)) ?? key.subarray(0, 128))}`
    const [earliestMs, latestMs] = [clock.wallMs() - TIMER_REACH_MS, clock.wallMs() + TIMER_REACH_MS]
    const when = typeof due === 'number' ? { at: Math.min(Math.max(due, earliestMs), latestMs) } : due
    try {
      await this.#expiryTopic.send(cpu.encodeUtf8(id), { key, timerId, ...when })
    } catch (thrown) {
      if (!hasCode(thrown, 'MESSAGE_TOO_LARGE', 'RECORD_TOO_LARGE')) throw thrown
      this.#skip(record, thrown.message)
    }
  }

  async #check(job: RawRecord): Promise<void> {
    const id = job.value === null ? '' : this.#store.topic.context.environment.cpu.decodeUtf8(job.value)
    const path = this.#pathOf(job)
    if (path === null || !isStreamId(id)) return this.#skip(job, 'It lacks the path or the id of a stream.')
    try {
      const outcome = await this.#store.eraseIfExpired(path, id)
      if (outcome === 'erased') this.erasedCount++
      // A number means that the stream lives on, and says when to look at it again.
      if (typeof outcome !== 'number') return
      // With a slow clock, the expiry can already have passed for the broker that fires the timer.
      const isAhead = outcome > job.timestampMs + RECHECK_DELAY_MIN_MS
      await this.#schedule(job, id, isAhead ? outcome : { delay: RECHECK_DELAY_MIN_MS })
    } catch (cause) {
      this.#report(cause)
      // A new timer joins the end of the queue. A retry stays at its front, where enough of them would keep all other jobs waiting.
      await this.#schedule(job, id, { delay: RETRY_DELAY_MS }).catch(() => {
        throw new RetryLater(RETRY_DELAY_MS, { cause })
      })
    }
  }

  /** null if no request can name the key. */
  #pathOf({ key }: RawRecord): string | null {
    const { cpu } = this.#store.topic.context.environment
    const path = key !== null && key.length <= LOOKUP_KEY_MAX_BYTES ? cpu.decodeUtf8(key) : ''
    return path !== '' && equalBytes(cpu.encodeUtf8(path), key!) ? path : null
  }

  #skip({ topic, partition, offset }: RawRecord, detail: string): void {
    this.#log.warn('stream-expiry-skipped', { topic, partition, offset, detail })
  }

  #report(thrown: unknown): void {
    const { name, context } = this.#store.topic
    const error = toVltavaError(thrown)
    this.#lastFailure = { error, atMs: context.environment.clock.monotonicMs() }
    this.#log.warn('stream-expiry-failed', { topic: name, code: error.code, detail: error.message })
  }
}
