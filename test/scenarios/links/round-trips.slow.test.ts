// Pins how many round trips each operation takes (benchmarks/round-trips measures them on real processes).

import { expect, test } from 'vitest'
import { Distance, type Far } from './distance.ts'
import { timed } from './remote.ts'

type Measure = (distance: Distance) => Promise<number>

const send =
  (rate: number): Measure =>
  async (distance) => {
    const topic = await distance.topic()
    return distance.steady((i) => topic.send(i, { key: `k${i}` }), rate)
  }

const append =
  (rate: number): Measure =>
  async (distance) => {
    const topic = await distance.topic({ keyIndex: true })
    return distance.steady((i) => topic.append(`k${i}`, [i], { ifVersion: null }), rate)
  }

const toHandler =
  (kind: 'group' | 'queue', partitions = 3, rate = 10): Measure =>
  async (distance) => {
    const topic = await distance.topic({ queue: kind === 'queue', partitions })
    const waiting = new Map<number, () => void>()
    const handle = ({ value }: { value: number }) => {
      waiting.get(value)?.()
      if (!waiting.delete(value)) distance.remote.fail(`${value} was delivered twice`)
    }
    const worker =
      kind === 'group'
        ? topic.consume('g', handle, { from: 'beginning' })
        : topic.work('g', handle, { concurrency: 100 })
    await worker.ready()
    const deliver = (i: number) =>
      Promise.all([new Promise<void>((resolve) => waiting.set(i, resolve)), topic.send(i, { key: `k${i}` })])
    return distance.steady(deliver, rate)
  }

const transaction: Measure = async (distance) => {
  const topic = await distance.topic()
  return distance.lone((i) => distance.client.transaction((tx) => topic.send(i, { key: `k${i}`, tx })))
}

/** The fastest or slowest of the partitions. One of them has the queue's coordinator as its leader. */
const orderedJob =
  (pick: (...values: number[]) => number): Measure =>
  async (distance) => {
    const topic = await distance.topic({ queue: true })
    const starts: number[][] = [[], [], []]
    await topic.sendAll(Array.from({ length: 90 }, (_, i) => ({ key: 'k', partition: i % 3, value: i })))
    const options = { orderByKey: true, concurrency: 10, limit: 90 }
    await topic.work('g', ({ partition }) => void starts[partition]!.push(distance.stage.nowMs), options).done
    return pick(...starts.map((times) => (times[29]! - times[5]!) / 24 / distance.roundTripMs))
  }

const firstSend =
  (platform: 'Node' | 'a browser'): Measure =>
  async (distance) => {
    const { name: topic } = await distance.topic()
    return distance.lone((i) =>
      distance.remote
        .remoteClient(platform)
        .producer()
        .send({ topic, key: `k${i}`, value: 'v' }),
    )
  }

test.each<[Far, number, string, number, Measure]>([
  ['brokers', 100, 'a send', 1.1, send(10)],
  ['brokers', 100, 'one of 100 sends in a round trip', 1.2, send(100)],
  ['brokers', 100, 'an append', 1.1, append(10)],
  ['brokers', 100, 'one of 100 appends in a round trip', 1.2, append(100)],
  ['brokers', 100, "the way to a group's handler", 1.2, toHandler('group')],
  ['brokers', 100, "the way to a queue's handler", 1.2, toHandler('queue')],
  ['brokers', 300, "the way to a queue's handler", 1.4, toHandler('queue')],
  ['brokers', 100, 'a transaction', 4.2, transaction],
  ['brokers', 100, "an ordered job at the queue's coordinator", 1.2, orderedJob(Math.min)],
  ['brokers', 100, 'an ordered job at another leader', 2.2, orderedJob(Math.max)],
  ['client', 100, "the way to a group's handler", 1.2, toHandler('group')],
  ['client', 100, "the way to a queue's handler", 1.2, toHandler('queue')],
  ['client', 100, "the way to a queue's handler from one leader", 1.3, toHandler('queue', 1)],
  ['client', 100, "the way to a queue's handler for one of 40 jobs", 1.3, toHandler('queue', 3, 40)],
  ['client', 100, 'the first send in Node, with two TCP handshakes,', 6.1, firstSend('Node')],
  ['client', 100, 'the first send in a browser, with two TCP handshakes,', 6.1, firstSend('a browser')],
])('distant %s, %i ms: %s takes at most %f round trips', async (far, roundTripMs, _, limit, measure) => {
  const distance = await Distance.start(far, roundTripMs)
  const measuring = measure(distance)
  await timed(distance.stage, measuring)
  const roundTrips = await measuring
  expect(roundTrips).toBeGreaterThanOrEqual(1)
  expect(roundTrips).toBeLessThanOrEqual(limit)
})
