import { setImmediate as nextTurn } from 'node:timers/promises'
import { describe, expect, it } from 'vitest'
import { type Deferred, deferred } from '../../../src/base/async/promises.ts'
import type { FrameHandlers, FrameStream } from '../../../src/io/net/frame-stream.ts'
import { KafkaConnection } from '../../../src/kafka/listener/kafka-connection.ts'
import { VltavaError } from '../../../src/model/errors.ts'
import {
  KAFKA_IDLE_MAX_MS,
  KAFKA_IN_FLIGHT_MAX_BYTES,
  REQUESTS_IN_FLIGHT_MAX,
} from '../../../src/model/limits.ts'
import { ManualClock } from '../../../src/testing/process/manual-clock.ts'

const PRODUCE = 0
const FETCH = 1

/** A connection between a stream and handlers that the test drives. */
class Rig implements FrameStream {
  readonly remoteHost = 'client'
  readonly localHost = 'broker'
  readonly clock = new ManualClock()
  readonly begun: (Deferred<Uint8Array[]> & { readonly key: number })[] = []
  readonly sent: number[] = []
  readonly refusals: string[] = []
  readonly requestBytes = {
    hold: (bytes: number): void => {
      this.heldBytes += bytes
    },
    free: (bytes: number): void => {
      this.heldBytes -= bytes
    },
  }
  readonly connection = new KafkaConnection(this, {
    clock: this.clock,
    brokerAddress: { host: 'broker', port: 1 },
    listener: { protocol: 'kafka', name: null, isDefault: true },
    onReject: ({ looksLike }) => this.refusals.push(looksLike),
    serve: (frame) => {
      this.begun.push({ ...deferred<Uint8Array[]>(), key: frame[1]! })
      return this.begun.at(-1)!.promise
    },
  })
  handlers!: FrameHandlers
  heldBytes = 0
  isCongested = false
  isPaused = false
  isClosed = false

  constructor(keys: readonly number[], sizeBytes = 10) {
    this.connection.start()
    for (const key of keys) this.handlers.onFrame(new Uint8Array(sizeBytes).fill(key, 1, 2))
  }

  start(handlers: FrameHandlers): void {
    this.handlers = handlers
  }

  send(parts: readonly Uint8Array[]): void {
    this.sent.push(parts[0]![0]!)
  }

  setPaused(isPaused: boolean): void {
    this.isPaused = isPaused
  }

  close(): void {
    this.isClosed = true
  }

  async finish(index: number): Promise<void> {
    this.begun[index]!.resolve([Uint8Array.of(index)])
    await nextTurn()
  }
}

describe('a Kafka connection', () => {
  it('the buffer of a finished produce is reused before its response is due -> all request memory is freed', async () => {
    const rig = new Rig([PRODUCE])
    const frame = new Uint8Array(100)
    rig.handlers.onFrame(frame)
    await rig.finish(1)
    structuredClone(frame.buffer, { transfer: [frame.buffer] })
    await rig.finish(0)
    expect([rig.sent, rig.heldBytes, rig.connection.heldBytes]).toEqual([[0, 1], 0, 0])
  })

  it('muted -> its requests leave the memory that all producers share, and return', async () => {
    const rig = new Rig([PRODUCE, PRODUCE])
    const unmute = rig.connection.mute()
    rig.handlers.onFrame(new Uint8Array(7))
    await rig.finish(0)
    expect([rig.heldBytes, rig.connection.heldBytes]).toEqual([0, 17])
    unmute()
    expect(rig.heldBytes).toBe(17)
    await Promise.all([rig.finish(1), rig.finish(2)])
    expect(rig.heldBytes).toBe(0)
  })

  it.each(['is answered', 'fails', 'is answered after a disconnect'])(
    'a fetch %s -> its handler learns of the end of its response',
    async (how) => {
      const rig = new Rig([FETCH])
      const response = rig.connection.currentResponse!
      const sentCounts: number[] = []
      response.whenSent(() => sentCounts.push(rig.sent.length))
      if (how.endsWith('disconnect')) response.output.disconnect('too slow')
      if (how === 'fails') rig.begun[0]!.reject(new Error('no'))
      await rig.finish(0)
      expect([sentCounts, rig.isClosed]).toEqual(how === 'is answered' ? [[1], false] : [[0], true])
    },
  )

  it('produces overlap and nothing else does -> answers leave in the order of the requests', async () => {
    const rig = new Rig([PRODUCE, PRODUCE, FETCH, PRODUCE])
    await rig.finish(1)
    expect([rig.begun.length, rig.sent]).toEqual([2, []])
    await rig.finish(0)
    expect([rig.begun.length, rig.sent]).toEqual([3, [0, 1]])
    await rig.finish(2)
    expect([rig.begun.length, rig.heldBytes]).toEqual([4, 10])
  })

  it.each([
    [REQUESTS_IN_FLIGHT_MAX, 10],
    [2, KAFKA_IN_FLIGHT_MAX_BYTES / 2],
  ])(
    '%i unanswered requests of %i bytes -> it is not read until one is answered',
    async (count, sizeBytes) => {
      const rig = new Rig(
        Array.from({ length: count }, () => PRODUCE),
        sizeBytes,
      )
      expect(rig.isPaused).toBe(true)
      await rig.finish(0)
      expect([rig.isPaused, rig.isClosed]).toEqual([false, false])
    },
  )

  it('a client that does not read -> no further answer is made until it does', async () => {
    const rig = new Rig([FETCH, FETCH])
    rig.isCongested = true
    await rig.finish(0)
    expect(rig.begun).toHaveLength(1)
    rig.isCongested = false
    rig.handlers.onDrain()
    expect(rig.begun).toHaveLength(2)
  })

  it('the client leaves -> its parked request ends, its produces are stored, and nothing is left', async () => {
    const rig = new Rig([FETCH, FETCH, PRODUCE], 5_000)
    rig.connection.onClose(() => rig.begun[0]!.reject(new VltavaError('CONNECTION_LOST')))
    rig.handlers.onClose(0)
    await nextTurn()
    await rig.finish(1)
    expect(rig.begun.map(({ key }) => key)).toEqual([FETCH, PRODUCE])
    expect([rig.heldBytes, rig.clock.pendingTimers, rig.sent, rig.refusals]).toEqual([0, 0, [], []])
  })

  it('a handler fails -> closed, and the memory of the requests behind it is free', async () => {
    const rig = new Rig([FETCH, PRODUCE])
    rig.begun[0]!.reject(new TypeError('a bug'))
    await nextTurn()
    expect([rig.isClosed, rig.begun.length, rig.heldBytes, rig.refusals]).toEqual([
      true,
      1,
      0,
      ['a fault of this broker'],
    ])
  })

  it('idle for ten minutes -> closed; a parked request is not idle', async () => {
    const rig = new Rig([FETCH])
    rig.clock.advance(2.5 * KAFKA_IDLE_MAX_MS)
    await rig.finish(0)
    rig.clock.advance(KAFKA_IDLE_MAX_MS - 1)
    expect(rig.isClosed).toBe(false)
    rig.clock.advance(1)
    expect(rig.isClosed).toBe(true)
  })
})

it('a handler delays the next request -> its response goes out, and nothing is read or started until the time is over', async () => {
  const rig = new Rig([FETCH, FETCH])
  rig.connection.delayNextRequest(500)
  await rig.finish(0)
  expect([rig.sent, rig.begun.length, rig.isPaused]).toEqual([[0], 1, true])
  rig.clock.advance(500)
  expect([rig.begun.length, rig.isPaused]).toEqual([2, false])
})
