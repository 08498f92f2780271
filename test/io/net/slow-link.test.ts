import { describe, expect, it } from 'vitest'
import { listOffsets } from '../../../src/formats/protocol/fetch.ts'
import { CONTROL_MESSAGE_API_KEY, FRAME_KIND } from '../../../src/formats/protocol/wire/frame.ts'
import { Connection, type RequestOptions } from '../../../src/io/net/connection.ts'
import { isSlowNetworkTimeout } from '../../../src/io/net/request-table.ts'
import { Router } from '../../../src/io/net/router.ts'
import type { Channel } from '../../../src/io/net/transport.ts'
import { RecordingLog } from '../../../src/testing/process/recording-log.ts'
import { watch } from '../../client/harness.ts'
import { TestClock } from '../../client/test-clock.ts'
import { FakeChannel } from './fake-channel.ts'

const TIMEOUT_MS = 2_000
const STEP_MS = 100
const RESPONSE = { kind: FRAME_KIND.response, apiKey: listOffsets.key, body: [[]] }
const CONTROL = { kind: FRAME_KIND.response, apiKey: CONTROL_MESSAGE_API_KEY }

function setUp(platform: 'Node' | 'a browser' = 'Node') {
  const clock = new TestClock()
  const pulse = { receivedBytes: 0, sentBytes: 0, pongs: 0, ping: () => {} }
  const features: Partial<Channel> =
    platform === 'Node' ? { liveness: pulse } : { hidesPartialMessages: true }
  const channel = Object.assign(new FakeChannel(), features)
  const log = new RecordingLog()
  const connection = new Connection({ channel, router: new Router(log), clock, log, side: 'dialed' })
  return {
    ...{ clock, pulse, channel, connection },
    request: (options: Partial<RequestOptions> = {}) =>
      watch(connection.request(listOffsets, { partitions: [] }, { timeoutMs: TIMEOUT_MS, ...options })),
    /** Lets time pass, with a call at each step. */
    during: async (ms: number, step: () => void) => {
      for (let passedMs = 0; passedMs < ms; passedMs += STEP_MS) {
        step()
        await clock.run(STEP_MS)
      }
    },
    download: () => {
      pulse.receivedBytes += 10_000
    },
    lastId: () => channel.takeFrames().at(-1)!.correlationId,
  }
}

describe('the deadline of a request on a link', () => {
  it('a download that takes far longer -> waits for the response behind it', async () => {
    const { request, during, download, channel, clock, lastId } = setUp()
    const waiting = request()
    const correlationId = lastId()
    await during(5 * TIMEOUT_MS, download)
    channel.deliver({ ...RESPONSE, correlationId })
    await clock.rest()
    expect(waiting.state).toBe('done')
  })

  it.each([0, 700, 5_000])(
    'the link dies after %i ms -> fails within the timeout from then',
    async (aliveMs) => {
      const { request, during, download, clock } = setUp()
      const waiting = request()
      await during(aliveMs, download)
      await clock.run(TIMEOUT_MS)
      expect(waiting.error.code).toBe('REQUEST_TIMED_OUT')
    },
  )

  it.each([
    ['the pong', { ...CONTROL, body: [0] }],
    ['the response to a later request', RESPONSE],
  ])('never answered while other responses flow -> fails when %s overtakes it', async (_what, frame) => {
    const { request, during, download, channel, clock, lastId } = setUp()
    const waiting = request()
    await during(TIMEOUT_MS + STEP_MS, download)
    expect(waiting.state).toBe('pending')
    if (frame === RESPONSE) request()
    channel.deliver({ ...frame, correlationId: lastId() })
    await clock.rest()
    expect([waiting.error.code, isSlowNetworkTimeout(waiting.error)]).toEqual(['REQUEST_TIMED_OUT', false])
  })

  it('never answered while notifications flow -> fails on time', async () => {
    const { request, during, channel, pulse } = setUp()
    const waiting = request()
    await during(TIMEOUT_MS, () => {
      pulse.receivedBytes += 10_012
      channel.deliver({ kind: FRAME_KIND.oneWay, correlationId: 0 }, new Uint8Array(10_000))
    })
    expect(waiting.error.code).toBe('REQUEST_TIMED_OUT')
  })

  it('with a limit -> fails there although bytes flow, and says so', async () => {
    const { request, during, download } = setUp()
    const waiting = request({ limitMs: 2 * TIMEOUT_MS })
    await during(2 * TIMEOUT_MS, download)
    expect(isSlowNetworkTimeout(waiting.error)).toBe(true)
  })

  it('progress reports -> extend only the requests that have not arrived, and only while the count grows', async () => {
    const { request, during, channel } = setUp()
    const arrived = request()
    const uploading = request({ payload: [new Uint8Array(100_000)] })
    let receivedBytes = 0
    const report = (): void => channel.deliver({ ...CONTROL, correlationId: 0, body: [receivedBytes] })
    await during(3 * TIMEOUT_MS, () => {
      receivedBytes += 1_000
      report()
    })
    expect([arrived.state, uploading.state]).toEqual(['failed', 'pending'])
    await during(TIMEOUT_MS, report)
    expect(uploading.state).toBe('failed')
  })
})

describe('chunks', () => {
  const ANNOUNCEMENT = { ...CONTROL, kind: FRAME_KIND.oneWay, correlationId: 0, body: [10] }

  it.each([
    ['a browser', 'more bytes than announced'],
    ['Node', 'chunks that were not asked for'],
  ] as const)('%s gets %s -> a protocol violation', (platform, _what) => {
    const { channel } = setUp(platform)
    channel.deliver(ANNOUNCEMENT)
    channel.deliverBytes(new Uint8Array(11))
    expect(channel.endings).toMatchObject([{ how: 'close', reason: expect.stringMatching(/chunks/i) }])
  })

  it.each([0, 40_000, 3_000_001])(
    'a payload of %i bytes to a browser -> arrives unchanged',
    async (bytes) => {
      const [browser, broker] = [setUp('a browser'), setUp()]
      browser.connection.handshakeCompleted()
      broker.channel.deliverBytes(browser.channel.sent.pop()!)
      const waiting = browser.request()
      const payload = Buffer.alloc(bytes, 'abcdefg')
      const parts = [payload.subarray(0, 20_000), payload.subarray(0, 0), payload.subarray(20_000)]
      const request = { ...browser.channel.takeFrames()[0]!, body: new Uint8Array() }
      broker.connection.respond(listOffsets, request, { body: { partitions: [] }, payload: parts })
      for (const message of broker.channel.sent) {
        expect(message.length).toBeLessThan(Math.max(17_000, bytes / 30))
        browser.channel.deliverBytes(message)
      }
      await browser.clock.rest()
      expect(payload.equals(waiting.value.payload)).toBe(true)
    },
  )
})
