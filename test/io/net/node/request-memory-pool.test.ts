import { beforeEach, describe, expect, it } from 'vitest'
import { seededRandom } from '../../../../src/base/random.ts'
import {
  ConnectionMemoryAccount,
  type PausableSocket,
  RequestMemoryPool,
} from '../../../../src/io/net/node/request-memory-pool.ts'
import { ManualClock } from '../../../../src/testing/process/manual-clock.ts'

const MAX = 1_000

describe('intake', () => {
  let clock: ManualClock
  let intake: RequestMemoryPool

  beforeEach(() => {
    clock = new ManualClock()
    intake = new RequestMemoryPool(clock, MAX)
  })

  const client = () => {
    const source: PausableSocket & { isPaused: boolean; signs: number; isCut: boolean } = {
      isPaused: false,
      signs: 0,
      pause() {
        source.isPaused = true
      },
      resume() {
        source.isPaused = false
      },
      sendKeepalive: () => void source.signs++,
      abort: () => {
        source.isCut = true
        reader.stop()
      },
      isCut: false,
    }
    const reader = new ConnectionMemoryAccount(intake, source)
    return { source, reader }
  }

  it('a message larger than all the room -> comes in while any is left; the next one waits until it is freed', () => {
    const [first, second] = [client(), client()]
    first.reader.read(5 * MAX, true)
    second.reader.read(10, true)
    expect([first.source.isPaused, second.source.isPaused]).toEqual([false, true])
    // Whole, and served: its bytes are held by the request until the answer.
    first.reader.hold(5 * MAX)
    first.reader.read(0, true)
    expect([first.source.isPaused, second.source.isPaused]).toEqual([true, true])
    first.reader.free(5 * MAX)
    expect([second.source.isPaused, intake.bytes]).toEqual([false, 10])
  })

  it('a message that was let in -> goes on whatever comes, and may grow by fragments', () => {
    const [first, second] = [client(), client()]
    first.reader.read(MAX - 1, true)
    second.reader.read(MAX, true)
    first.reader.read(2 * MAX, false)
    second.reader.read(MAX, false)
    expect([first.source.isPaused, second.source.isPaused, intake.bytes]).toEqual([false, false, 3 * MAX])
  })

  it.each(['before', 'after'])(
    'a quota pauses a client %s its message began -> others get its room, and it queues anew',
    (when) => {
      const [paused, other] = [client(), client()]
      if (when === 'before') paused.reader.setThrottled(true)
      paused.reader.read(2 * MAX, true)
      if (when === 'after') paused.reader.setThrottled(true)
      other.reader.read(MAX, true)
      clock.advance(60_000)
      expect([other.source.isPaused, paused.source.isCut, intake.bytes]).toEqual([false, false, MAX])
      paused.reader.setThrottled(false)
      expect(paused.source.isPaused).toBe(true)
      other.reader.read(0, true)
      expect([paused.source.isPaused, intake.bytes]).toEqual([false, 2 * MAX])
    },
  )

  it('a client without payloads, as a consumer is -> is read whatever others send', () => {
    intake.hold(2 * MAX)
    const consumer = client()
    consumer.reader.read(0, true)
    expect(consumer.source.isPaused).toBe(false)
  })

  it('a waiting connection -> has its turn in order, and shows life meanwhile', () => {
    intake.hold(MAX)
    const clients = [client(), client(), client()]
    for (const { reader } of clients) reader.read(MAX, true)
    clock.advance(1_000)
    expect(clients.map(({ source }) => source.signs >= 4)).toEqual([true, true, true])
    intake.free(MAX)
    expect(clients.map(({ source }) => source.isPaused)).toEqual([false, true, true])
    clients[1]!.reader.stop()
    // Its next message comes after those that wait already.
    clients[0]!.reader.read(MAX, true)
    expect(clients.map(({ source }) => source.isPaused)).toEqual([true, false, false])
  })

  it('a message that comes in slowly -> is cut off when others have waited for long, and only then', () => {
    const [slow, other] = [client(), client()]
    slow.reader.read(2 * MAX, true)
    clock.advance(60_000)
    expect(slow.source.isCut).toBe(false)
    other.reader.read(10, true)
    clock.advance(1_000)
    expect([slow.source.isCut, other.source.isPaused]).toEqual([true, false])
    const next = client()
    next.reader.read(2 * MAX, true)
    const last = client()
    last.reader.read(10, true)
    clock.advance(10_000)
    expect([next.source.isCut, last.source.isPaused]).toEqual([false, true])
    clock.advance(10_000)
    expect([next.source.isCut, last.source.isPaused]).toEqual([true, false])
  })

  it('any order of messages, requests and lost connections -> nothing stays held, and no connection waits for ever', () => {
    const random = seededRandom(1)
    const clients = Array.from({ length: 20 }, client)
    const served: (() => void)[] = []
    for (let step = 0; step < 20_000; step++) {
      const at = random.below(clients.length)
      const { reader, source } = clients[at]!
      const action = random.below(100)
      // While something waits, something else holds bytes that it will give back.
      if (clients.some((each) => each.source.isPaused)) expect(intake.bytes).toBeGreaterThanOrEqual(MAX)
      if (action < 2) {
        reader.stop()
        clients[at] = client()
      } else if (action < 40) served.shift()?.()
      else if (!source.isPaused) {
        // The message is whole, is served, and the next one has begun.
        const bytes = random.below(400)
        reader.hold(bytes)
        served.push(() => reader.free(bytes))
        reader.read(random.below(400), true)
      }
    }
    for (const answer of served) answer()
    while (clients.some(({ source }) => source.isPaused)) {
      for (const { reader, source } of clients) if (!source.isPaused) reader.read(0, true)
    }
    for (const { reader } of clients) reader.read(0, true)
    expect(intake.bytes).toBe(0)
  })
})
