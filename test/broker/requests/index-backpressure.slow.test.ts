// KEY-11: producers that outrun a key index. Slow renames delay the files of the index, but not the log.

import { describe, expect, it, vi } from 'vitest'
import { deferred } from '../../../src/base/async/promises.ts'
import { IndexBackpressure } from '../../../src/broker/requests/produce-handler.ts'
import { text } from '../../../src/index.ts'
import { ManualClock } from '../../../src/testing/process/manual-clock.ts'
import { startStage } from '../../support/stage.ts'
import { testContext } from '../test-context.ts'

const RECORDS = 3_000

async function startLoad(renameMs: number) {
  const settings = { 'key.index.max.bytes': 16 * 1024 }
  const stage = await startStage({ seed: 1, nodes: 3, voters: 3, settings })
  const client = stage.newClient()
  const keys = client.topic('keys', { value: text() })
  const plain = client.topic('plain', { value: text() })
  await stage.done(keys.create({ partitions: 1, keyIndex: true }))
  await stage.done(plain.create({ partitions: 3 }))
  await stage.done(keys.append('first', ['']))
  const sendPlain = () => plain.sendAll([0, 1, 2].map((partition) => ({ partition, value: '' })))
  await stage.done(sendPlain())
  const log = await stage.findTopic('keys')
  const leader = log.leaders[0]!
  const replica = log.replicaOn(leader)!
  leader.disk.extraDelayMs = (kind) => (kind === 'rename' ? renameMs : 0)
  const load = { isAcknowledged: false }
  const loading = keys
    .sendAll(Array.from({ length: RECORDS }, (_, i) => ({ key: `k${i}`, value: '' })))
    .then(() => Object.assign(load, { isAcknowledged: true }))
  await stage.until(() => replica.highWatermark > RECORDS)
  return { stage, keys, sendPlain, index: replica.keyIndex!, load, loading }
}

describe('a bulk load outruns the index', () => {
  it('its records are committed, and another topic is served -> its response waits for the index', async () => {
    const { stage, keys, sendPlain, index, load, loading } = await startLoad(100)
    await stage.done(sendPlain())
    expect([load.isAcknowledged, index.lag > 1_000]).toEqual([false, true])
    await stage.done(loading)
    expect(index.lag).toBeLessThanOrEqual(1_000)
    expect(await stage.done(keys.get(`k${RECORDS - 1}`))).toMatchObject({ offset: RECORDS })
  })

  it('the index hangs -> the response comes all the same', async () => {
    const { stage, index, loading } = await startLoad(60_000)
    await stage.done(loading, 6_000)
    expect(index.lag).toBeGreaterThan(2_000)
  })
})

describe('IndexBackpressure', () => {
  const BEHIND = { isOutrun: true, lag: 5_000, log: { logEndOffset: 9_000 } }

  function stage(indexes: readonly (object | null)[]) {
    const caughtUp = deferred<void>()
    const whenCaughtUp = vi.fn(() => caughtUp.promise)
    const clock = new ManualClock()
    const backpressure = new IndexBackpressure(
      testContext({
        environment: { clock, listenerCapacity: { memoryPool: { memory: { limitBytes: 400 } } } },
        registry: { keyOf: (_: string, at: number) => at, find: (at: number) => ({ keyIndex: indexes[at] }) },
      }),
      { whenCaughtUp } as never,
    )
    const responses: Promise<unknown>[] = []
    const send = async (error: unknown = null) => {
      const appends = indexes.map((_, partition) => ({
        topicId: 't',
        partition,
        batches: new Uint8Array(100),
      }))
      responses.push(
        backpressure.delay(Promise.resolve({ partitions: [{ error }] }) as never, appends as never, 3_000),
      )
      await new Promise(setImmediate)
    }
    return { send, whenCaughtUp, caughtUp, clock, responses }
  }

  it.each([
    ['a partition without an index in the request', [BEHIND, null], null],
    ['an index that is rebuilt or has failed', [{ ...BEHIND, isOutrun: false }], null],
    ['a small lag', [{ ...BEHIND, lag: 1_000 }], null],
    ['an error in the response', [BEHIND], 'NOT_LEADER_OR_FOLLOWER'],
  ])('%s -> no delay', async (_, indexes, error) => {
    const { send, whenCaughtUp } = stage(indexes)
    await send(error)
    expect(whenCaughtUp).not.toHaveBeenCalled()
  })

  it('many requests -> they hold at most half of the request memory, for half of their timeout', async () => {
    const { send, whenCaughtUp, caughtUp, clock, responses } = stage([BEHIND])
    for (let i = 0; i < 3; i++) await send()
    expect(whenCaughtUp.mock.calls).toEqual(Array(2).fill([BEHIND, 8_000, clock.monotonicMs() + 1_500]))
    await responses[2]
    caughtUp.resolve()
    await Promise.all(responses)
    await send()
    expect(whenCaughtUp).toHaveBeenCalledTimes(3)
  })
})
