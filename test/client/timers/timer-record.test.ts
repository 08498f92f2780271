import { describe, expect, it } from 'vitest'
import { silentLog } from '../../../src/base/log.ts'
import { seededRandom } from '../../../src/base/random.ts'
import { resolveSchedule, toTimerRecord } from '../../../src/client/producer/timer-record.ts'
import { type Client, text } from '../../../src/index.ts'
import { createNodeCpu } from '../../../src/io/platform/node/node-cpu.ts'
import { TIMER_DELAY_MAX_MS } from '../../../src/model/limits.ts'
import { ManualClock } from '../../../src/testing/process/manual-clock.ts'
import { expectCleanClose, makeHarness, watch } from '../harness.ts'

const NOW_MS = Date.UTC(2026, 0, 1)
const environment = {
  log: silentLog,
  clock: new ManualClock({ wallMs: NOW_MS }),
  random: seededRandom(1),
  cpu: createNodeCpu(),
}
const schedule = (options: object) => resolveSchedule(options, environment, 'send')
const RECORD = { topic: 't', value: 'v' }

describe('the options of a delay', () => {
  it.each([
    [{ delay: '10m' }, 'vltava-delay', '600000ms'],
    [{ delay: 0 }, 'vltava-delay', '0ms'],
    [{ delay: 1.2 }, 'vltava-delay', '2ms'],
    [{ delay: '366d' }, 'vltava-delay', `${TIMER_DELAY_MAX_MS}ms`],
    [{ at: new Date(NOW_MS + 5) }, 'vltava-deliver-at', String(NOW_MS + 5)],
    [{ at: NOW_MS - 0.5 }, 'vltava-deliver-at', String(NOW_MS)],
  ])('%j -> %s: %s', (options, key, value) => {
    expect(schedule(options)).toEqual({
      dueHeaders: [{ key, value }],
      timerId: expect.stringMatching(/^[\da-f]{24}$/),
    })
  })

  it.each([
    [{ delay: '367d' }, 'at most 366 d, got "367d".'],
    [{ delay: NOW_MS }, 'For a point in time, use "at"'],
    [{ delay: Number.POSITIVE_INFINITY }, 'at most 366 d'],
    [{ delay: -1 }, 'milliseconds from 0'],
    [{ delay: Number.NaN }, 'got NaN'],
    [{ delay: '600' }, 'a duration such as'],
    [{ delay: null }, 'got null'],
    [{ delay: new Date(5) }, 'a duration such as'],
    [{ at: NOW_MS / 1_000 }, 'Multiply seconds'],
    [{ at: new Date(NOW_MS / 1_000) }, 'Multiply seconds'],
    [{ at: NOW_MS + TIMER_DELAY_MAX_MS + 1 }, 'at most 366 d ahead'],
    [{ at: new Date(Number.NaN) }, 'an invalid Date'],
    [{ at: '2026-01-02' }, 'a valid Date or milliseconds'],
    [{ at: NOW_MS, delay: 1 }, 'not both'],
    [{ timerId: 'a' }, 'needs "delay" or "at"'],
    [{ delay: 1, timerId: 7 }, 'must be text'],
    [{ delay: 1, timerId: '' }, '1 to 255 bytes'],
    [{ delay: 1, timerId: 'ž'.repeat(128) }, '1 to 255 bytes'],
    [{ delay: 1, timerId: 'a\nb' }, 'without control characters'],
  ])('%j -> refused: %s', (options, message) => {
    expect(() => schedule(options)).toThrow(message)
  })

  it.each([
    [{ timestampMs: 1 }, 'gets its timestamp when it is published'],
    [{ headers: [{ key: 'vltava-target-topic', value: 'other' }] }, 'is reserved'],
    [{ headers: {} }, 'headers of a record'],
    [{ key: 5 }, 'key of a record'],
    [{ partition: -1 }, 'partition of a record'],
    [{ topic: '__vltava_timers' }, 'internal topic'],
  ])('a record with %j -> refused: %s', (fields, message) => {
    expect(() => toTimerRecord({ ...RECORD, ...fields } as never, schedule({ delay: 1 }))).toThrow(message)
  })
})

describe('delayed sends that the client refuses', () => {
  const topicOf = (client: Client) => client.topic('t', { value: text() })
  const delay = '1s'

  it.each<[string, (client: Client) => Promise<unknown>]>([
    ['timestamp', (client) => topicOf(client).send('v', { delay, timestamp: 1 } as never)],
    ['value of a record', (client) => client.producer().send({ topic: 't' } as never, { delay })],
    ['a session cannot', (client) => client.session().send(RECORD, { delay } as never)],
    ['only some', (client) => topicOf(client).sendAll([{ value: 'a', delay }, { value: 'b' }] as never)],
    [
      '"timerId". Give it to each record',
      (client) => topicOf(client).sendAll([RECORD], { delay, timerId: 'a' } as never),
    ],
    [
      'index 1: "delay"',
      (client) => topicOf(client).sendAll([{ value: 'a' }, { value: 'b', delay: -1 }], { delay }),
    ],
    ['must be text', (client) => topicOf(client).cancelTimer(undefined as never)],
    ['with topic, timerId', (client) => client.producer().cancelTimer('id' as never)],
    ['1 to 255 bytes', (client) => topicOf(client).listTimers({ timerId: '' })],
  ])('%s -> INVALID_ARGUMENT, and nothing is produced', async (message, call) => {
    const harness = await makeHarness({ brokers: 1 })
    const result = watch(call(harness.client))
    await harness.clock.rest()
    expect(result.error).toMatchObject({
      code: 'INVALID_ARGUMENT',
      message: expect.stringContaining(message),
    })
    expect(harness.cluster.broker(1).calls).toEqual([])
    await expectCleanClose(harness)
  })
})
