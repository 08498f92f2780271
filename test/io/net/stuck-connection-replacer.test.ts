import { describe, expect, it } from 'vitest'
import type { Connection } from '../../../src/io/net/connection.ts'
import { StuckConnectionReplacer } from '../../../src/io/net/stuck-connection-replacer.ts'
import { RecordingLog } from '../../../src/testing/process/recording-log.ts'
import { TestClock } from '../../client/test-clock.ts'

const STEP_MS = 10
const HANDSHAKE_BYTES = 200
const NEWS_BYTES = 140
const NEWS_EVERY_MS = 400
/** While a new connection is compared with the one that was cut. */
const OLD_ANSWER_MS = 1_600
/** The upload takes for ever; on another connection it takes no time. */
const CUT = Number.POSITIVE_INFINITY

/** A connection over a link on which each upload takes some time; pings wait behind it. */
class Uplink {
  readonly remoteAddress = 'broker-1:7101'
  readonly #clock: TestClock
  readonly #closed: (() => void)[] = []
  #freeAtMs = 0
  #pingsDueMs: number[] = []
  #pongs = 0
  #receivedBytes = HANDSHAKE_BYTES
  #sentBytes = HANDSHAKE_BYTES
  isOpen = true
  requestsInFlight = 0
  responseCount = 1
  /** No progress is reported, as behind a proxy that buffers whole messages. */
  readonly progressReportCount = 0

  constructor(clock: TestClock) {
    this.#clock = clock
  }

  readonly liveness = {
    link: this,
    get receivedBytes(): number {
      this.link.arrive()
      return this.link.#receivedBytes
    },
    get sentBytes(): number {
      return this.link.#sentBytes
    },
    get pongs(): number {
      this.link.arrive()
      return this.link.#pongs
    },
    ping: (): void => {
      this.#pingsDueMs.push(Math.max(this.#freeAtMs, this.#clock.monotonicMs()) + 1)
    },
  }

  get mayCarryLargeMessage(): boolean {
    return this.requestsInFlight > 0
  }

  upload(takesMs: number): void {
    this.#freeAtMs = this.#clock.monotonicMs() + takesMs
    this.#sentBytes += 1_000_000
    this.requestsInFlight = 1
  }

  arrive(): void {
    const nowMs = this.#clock.monotonicMs()
    const due = this.#pingsDueMs.filter((dueMs) => dueMs <= nowMs)
    this.#pingsDueMs = this.#pingsDueMs.filter((dueMs) => dueMs > nowMs)
    this.#pongs += due.length
    this.#receivedBytes += 2 * due.length
    if (this.requestsInFlight === 0 || this.#freeAtMs > nowMs) return
    this.requestsInFlight = 0
    this.responseCount++
    this.#receivedBytes += 20
  }

  /** The other end speaks without a request. */
  hearNews(): void {
    this.#receivedBytes += NEWS_BYTES
  }

  onClose(callback: () => void): () => void {
    this.#closed.push(callback)
    return () => {}
  }

  close(): void {
    this.isOpen = false
    for (const callback of this.#closed) callback()
  }

  abort(): void {
    this.close()
  }
}

function setUp({ hasNews = false, hasOldAnswer = false } = {}) {
  const clock = new TestClock()
  const log = new RecordingLog()
  const watch = new StuckConnectionReplacer({ clock, log })
  let current = new Uplink(clock)
  let uploadMs = 0
  /** How many connections were used so far. */
  let connections = 1
  const add = (link: Uplink): void => {
    watch.add({
      connection: link as unknown as Connection,
      dial: () => Promise.resolve(new Uplink(clock) as unknown as Connection),
      onReplaced: (successor) => {
        current = successor as unknown as Uplink
        connections++
        add(current)
        // A request without an answer is sent again.
        current.upload(uploadMs === CUT ? 1 : uploadMs)
      },
    })
  }
  add(current)
  return {
    /** @returns the milliseconds until the upload was answered, and the connections that took */
    upload: async (takesMs: number, limitMs: number) => {
      const startMs = clock.monotonicMs()
      const before = connections
      uploadMs = takesMs
      current.upload(takesMs)
      while (current.requestsInFlight > 0 && clock.monotonicMs() - startMs < limitMs) {
        await clock.run(STEP_MS)
        current.arrive()
        if (hasNews && clock.monotonicMs() % NEWS_EVERY_MS === 0) current.hearNews()
        if (hasOldAnswer && clock.monotonicMs() - startMs === OLD_ANSWER_MS) current.responseCount++
      }
      return { tookMs: clock.monotonicMs() - startMs, replaced: connections - before }
    },
    stop: () => watch.stop(),
  }
}

describe('a connection that may be stuck', () => {
  it.each([300, 2_000, 4_000, 20_000])(
    'an upload that takes %i ms, and pings wait behind it -> it gets through, and the next one at once',
    async (takesMs) => {
      const { upload, stop } = setUp()
      const first = await upload(takesMs, 100 * takesMs)
      expect(first.tookMs).toBeLessThan(5 * takesMs + 2_000)
      expect((await upload(takesMs, 100 * takesMs)).replaced).toBe(0)
      stop()
    },
  )

  it.each([
    ['a cut', {}],
    ['a cut in one direction, while news come in', { hasNews: true }],
    ['a cut, after which an answer from before it arrives', { hasOldAnswer: true }],
  ])('%s -> another connection within two seconds, also for the second cut', async (_what, options) => {
    const { upload, stop } = setUp(options)
    for (let i = 0; i < 2; i++) {
      const { tookMs, replaced } = await upload(CUT, 60_000)
      expect(replaced).toBeGreaterThan(0)
      expect(tookMs).toBeLessThan(2_000)
      // Some traffic between the cuts.
      for (let k = 0; k < 10; k++) await upload(600, 10_000)
    }
    stop()
  })
})
