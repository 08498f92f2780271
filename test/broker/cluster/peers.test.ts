import { setImmediate } from 'node:timers/promises'
import { describe, expect, it, vi } from 'vitest'
import { deferred } from '../../../src/base/async/promises.ts'
import { PeerRequestBatcher, Peers } from '../../../src/broker/cluster/peers.ts'
import { type ClusterImage, EMPTY_IMAGE } from '../../../src/core/metadata/cluster-image.ts'
import { wireError } from '../../../src/formats/protocol/api.ts'
import { describeReplicas } from '../../../src/formats/protocol/log-admin.ts'
import type { Connection } from '../../../src/io/net/connection.ts'
import { VltavaError } from '../../../src/model/errors.ts'
import { ManualClock } from '../../../src/testing/process/manual-clock.ts'

function start() {
  const clock = new ManualClock()
  const dial = deferred<Connection>()
  const request = vi.fn((..._args: unknown[]) => new Promise(() => {}))
  const peers = new Peers(
    clock,
    () => dial.promise,
    () => EMPTY_IMAGE,
  )
  const send = () =>
    peers
      .toBroker(2, describeReplicas, { partitions: [] }, { timeoutMs: 100 })
      .catch((error: unknown) => error)
  const connectAfter = async (ms: number) => {
    await setImmediate()
    clock.advance(ms)
    dial.resolve({ request } as unknown as Connection)
    await setImmediate()
  }
  return { clock, peers, request, send, connectAfter }
}

describe('peers', () => {
  it('connecting takes a part of the timeout -> the request gets the rest, and the next needs no timer', async () => {
    const { clock, peers, request, send, connectAfter } = start()
    const setTimer = vi.spyOn(clock, 'setTimer')
    const first = send()
    await connectAfter(30)
    const second = send()
    await setImmediate()
    expect(request.mock.calls.map((call) => call[2])).toMatchObject([{ timeoutMs: 70 }, { timeoutMs: 100 }])
    expect([setTimer.mock.calls.length, clock.pendingTimers]).toEqual([1, 0])
    peers.close()
    await Promise.all([first, second])
  })

  it('connecting outlasts the timeout -> a definite error, and the request is never sent', async () => {
    const { request, send, connectAfter } = start()
    const result = send()
    await connectAfter(100)
    expect(await result).toMatchObject({ code: 'CONNECTION_FAILED', definite: true })
    expect(request).not.toHaveBeenCalled()
  })

  it.each([false, true])(
    'closed, connected: %s -> requests end at once, and no timer is left',
    async (isConnected) => {
      const { clock, peers, send, connectAfter } = start()
      const result = send()
      await (isConnected ? connectAfter(0) : setImmediate())
      peers.close()
      expect([await result, await send(), clock.pendingTimers]).toMatchObject([
        { code: 'CONNECTION_LOST', definite: false },
        { code: 'SHUTTING_DOWN' },
        0,
      ])
    },
  )

  it('a produce to several leaders -> one request for each, and the errors in the order of the writes', async () => {
    const partitions = [1, 2, null, 1].map((leader) => ({ leader, leaderEpoch: 4 }))
    const image = { ...EMPTY_IMAGE, topics: new Map([['t', { partitions }]]) } as unknown as ClusterImage
    const request = vi.fn(async () => ({
      body: { partitions: [{ error: null }, { error: wireError('NOT_ENOUGH_REPLICAS') }] },
    }))
    const connectPeer = (id: number) =>
      id === 1
        ? Promise.resolve({ request } as unknown as Connection)
        : Promise.reject(new VltavaError('CONNECTION_FAILED'))
    const peers = new Peers(new ManualClock(), connectPeer, () => image)
    const writes = partitions.map((_, partition) => ({
      topicId: 't',
      partition,
      batch: Uint8Array.of(partition),
    }))
    const errors = await peers.produce(writes, { timeoutMs: 100, transactionalId: null })
    expect(errors.map((error) => error?.code ?? null)).toEqual([
      null,
      'CONNECTION_FAILED',
      'LEADER_NOT_AVAILABLE',
      'NOT_ENOUGH_REPLICAS',
    ])
    expect(request.mock.calls).toMatchObject([
      [{ name: 'produce' }, { acks: -1 }, { payload: [writes[0]!.batch, writes[3]!.batch] }],
    ])
  })
})

describe('peer request batcher', () => {
  it('more items than fit in flight -> they wait, and each gets its result or the error of its request', async () => {
    const responses = [deferred<string[]>(), deferred<string[]>()]
    const sent: (readonly number[])[] = []
    const send = (_: number, items: readonly number[]) => responses[sent.push(items) - 1]!.promise
    const batcher = new PeerRequestBatcher({ send, inFlightMax: 1, itemsMax: 2 })
    const results = [1, 2, 3, 4].map((item) => batcher.send(7, item).catch(({ code }: VltavaError) => code))
    await setImmediate()
    expect(sent).toEqual([[1, 2]])
    responses[0]!.resolve(['one of two'])
    responses[1]!.resolve(['c', 'd'])
    expect(await Promise.all(results)).toEqual(['PROTOCOL_VIOLATION', 'PROTOCOL_VIOLATION', 'c', 'd'])
  })
})
