import { expect } from 'vitest'
import { seededRandom } from '../../../src/base/random.ts'
import { append } from '../consumer/reading.ts'
import { numbers, watch } from '../harness.ts'
import { type ReaderHarness, withOrders } from './reading.ts'

export async function expectCleanClose({ subject, clock, cluster }: ReaderHarness): Promise<void> {
  const closed = watch(subject.close())
  await clock.run(2_000)
  expect([closed.state, clock.pendingTimers]).toEqual(['done', 0])
  expect([...cluster.brokers.values()].map(({ connectionsCount }) => connectionsCount)).toEqual([0, 0, 0])
}

export async function runFaults(kind: 'reader' | 'client', seed: number): Promise<void> {
  const harness = await withOrders(kind, [1, 2, 3, 1])
  const { topic, cluster, clock } = harness
  const random = seededRandom(seed)
  const loop = harness.read()
  const written: string[][] = topic.partitions.map(() => [])
  for (const value of numbers(0, 60)) {
    const partition = random.below(4)
    written[partition]!.push(`${partition}:${value}`)
    append(topic.partitions[partition]!, [`${partition}:${value}`])
    const fault = random.below(8)
    if (fault < 3) cluster.moveLeader(topic, partition, random.below(4) || null)
    if (fault === 0) cluster.hintAll(topic, [partition])
    if (fault === 3) cluster.broker(1 + random.below(3)).breakConnections()
    await clock.run(random.below(400))
  }
  for (const [i, { leader }] of topic.partitions.entries())
    if (leader === null) cluster.moveLeader(topic, i, 1)
  await clock.run(5_000)
  expect(written.map((_, i) => loop.values.filter((value) => value.startsWith(`${i}:`)))).toEqual(written)
  await expectCleanClose(harness)
}
