import { describe, expect, it } from 'vitest'
import type { ProducerOptions } from '../../../src/client/producer/producer-options.ts'
import type { RequestOf } from '../../../src/formats/protocol/api.ts'
import { produce } from '../../../src/formats/protocol/produce.ts'
import { expectCleanClose, makeHarness, watch } from '../harness.ts'

/** By default, partitions 0 to 3 are on broker 1, which responds only when told to, and has a request for partition 0. */
async function withRequestInFlight(options: ProducerOptions = {}, leaders = [1, 1, 1, 1, 2]) {
  const harness = await makeHarness()
  const { clock, cluster, client } = harness
  const topic = cluster.addTopic('orders', leaders)
  const producer = client.producer(options)
  const send = async (partition: number, value = 'v') => {
    const sent = watch(producer.send({ topic: 'orders', partition, value }))
    await clock.rest()
    return sent
  }
  const broker = cluster.broker(1)
  const unanswered: (() => void)[] = []
  broker.onProduce = (call) =>
    new Promise((resolve) => unanswered.push(() => resolve(cluster.produce(1, call))))
  await send(0)
  return {
    ...{ clock, cluster, topic, producer, send },
    /** The partitions of each request to broker 1, except the first. */
    laterRequests: () =>
      broker
        .callsOf(produce)
        .slice(1)
        .map(({ body }) => (body as RequestOf<typeof produce>).partitions.map(({ partition }) => partition)),
    respond: async (requestIndex: number) => {
      unanswered[requestIndex]!()
      await clock.rest()
    },
    close: () => expectCleanClose(harness),
  }
}

describe('producer: records that arrive while a request is in flight', () => {
  it.each<ProducerOptions>([{}, { idempotence: false }, { acks: 1 }, { compression: 'lz4' }])(
    '%o: the response arrives -> they share the next request, without any passing of time',
    async (options) => {
      const { send, laterRequests, respond, topic, close } = await withRequestInFlight(options)
      for (const partition of [1, 2, 0, 1]) await send(partition)
      expect(laterRequests()).toEqual([])
      await respond(0)
      expect(laterRequests().map((partitions) => partitions.toSorted((a, b) => a - b))).toEqual([[0, 1, 2]])
      await respond(1)
      expect(topic.partitions.map(({ logEndOffset }) => logEndOffset)).toEqual([2, 2, 1, 0, 0])
      await close()
    },
  )

  it('no response -> they share a request 5 ms after the previous one', async () => {
    const { clock, send, laterRequests, close } = await withRequestInFlight()
    await send(1)
    await clock.run(4)
    await send(2)
    expect(laterRequests()).toEqual([])
    await clock.run(1)
    expect(laterRequests()).toEqual([[1, 2]])
    await close()
  })

  it.each([
    [3, 7],
    [100, 104],
    [600, 500],
  ])(
    'no response to a request for %i partitions -> the next one follows after %i ms',
    async (count, waitMs) => {
      const leaders = Array.from({ length: count + 1 }, () => 1)
      const { clock, send, laterRequests, respond, close } = await withRequestInFlight({}, leaders)
      for (let partition = 0; partition < count; partition++) await send(partition)
      await respond(0)
      await send(count)
      await clock.run(waitMs - 1)
      expect(laterRequests().map(({ length }) => length)).toEqual([count])
      await clock.run(1)
      expect(laterRequests().at(-1)).toEqual([count])
      await close()
    },
  )

  it.each([
    ['busy', [2, 30, 30], 90],
    ['very busy', [2, 400, 400], 500],
    ['fast', [1, 1, 1], 5],
    ['distant', [30, 30, 30], 5],
  ])(
    'a %s broker that has responded in %j ms -> the next request waits %i ms for a response',
    async (_, times, waitMs) => {
      const { clock, send, laterRequests, respond, close } = await withRequestInFlight()
      for (const [index, ms] of times.entries()) {
        await clock.run(ms)
        await respond(index)
        await send(0)
      }
      await send(1)
      await clock.run(waitMs - 1)
      expect(laterRequests()).toHaveLength(3)
      await clock.run(1)
      expect(laterRequests().slice(3)).toEqual([[1]])
      await close()
    },
  )

  it('2,000 records a second, and responses of about 30 ms of which 2 are distance -> one request in flight', async () => {
    const harness = await makeHarness()
    const { clock, cluster, client } = harness
    cluster.addTopic('orders', [1, 1, 2, 2])
    const producer = client.producer()
    const [inFlight, counts] = [[0, 0, 0], [] as number[]]
    for (const id of [1, 2]) {
      const workMs = [0, 22, 28, 34]
      cluster.broker(id).onProduce = async (call) => {
        counts.push(++inFlight[id]!)
        // Only the first request finds the broker idle.
        const ms = workMs[0] === 0 ? workMs.shift()! : workMs[workMs.push(workMs.shift()!) - 1]!
        await new Promise<void>((resolve) => clock.setTimer(2 + ms, resolve))
        inFlight[id]!--
        return cluster.produce(id, call)
      }
    }
    for (let i = 0; i < 2_000; i++) {
      if (i === 400) counts.length = 0
      watch(producer.send({ topic: 'orders', key: `k${i}`, value: 'v' }))
      if (i % 2 === 1) await clock.run(1)
    }
    expect([new Set(counts), counts.length > 40]).toEqual([new Set([1]), true])
    await clock.run(100)
    await expectCleanClose(harness)
  })

  it('a stalled partition -> delays nothing once a later request has a response', async () => {
    const { clock, send, laterRequests, respond, close } = await withRequestInFlight()
    await clock.run(5)
    await send(1)
    await respond(1)
    await send(2)
    expect(laterRequests()).toEqual([[1], [2]])
    await close()
  })

  it('for another broker -> sent at once, and the others keep waiting', async () => {
    const { send, laterRequests, close } = await withRequestInFlight()
    await send(1)
    expect([(await send(4)).state, laterRequests()]).toEqual(['done', []])
    await close()
  })

  it('a full batch -> sent at once, and takes the waiting ones along', async () => {
    const { send, laterRequests, close } = await withRequestInFlight({ batchBytes: 512 })
    await send(1)
    for (const value of 'xy') await send(2, value.repeat(400))
    expect(laterRequests()).toEqual([[2, 1]])
    await close()
  })

  it('a batch that gets a request of its own -> sent at once', async () => {
    const { send, laterRequests, close } = await withRequestInFlight()
    await send(1, 'x'.repeat(70_000))
    expect(laterRequests()).toEqual([[1]])
    await close()
  })

  it('flush -> sent at once', async () => {
    const { clock, producer, send, laterRequests, close } = await withRequestInFlight()
    await send(1)
    watch(producer.flush())
    await clock.rest()
    expect(laterRequests()).toEqual([[1]])
    await close()
  })

  it('acks 0 -> nothing waits, because no response will come', async () => {
    const { send, laterRequests, close } = await withRequestInFlight({ acks: 0 })
    await send(1)
    expect(laterRequests()).toEqual([[1]])
    await close()
  })
})
