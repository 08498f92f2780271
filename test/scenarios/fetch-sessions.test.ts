// Fetch sessions between whole nodes: idle partitions are not asked for again, and lose nothing by that.

import { describe, expect, it } from 'vitest'
import type { SimulatedNode } from '../../src/testing/simulation/simulated-node.ts'
import { type Stage, startStage, type VirtualTopic } from '../support/stage.ts'

const PARTITIONS = 12

async function running(
  seed: number,
  voters = 3,
): Promise<{ readonly stage: Stage; readonly topic: VirtualTopic }> {
  const stage = await startStage({ seed, nodes: 3, voters })
  const topic = await stage.createTopic({ name: 't', partitions: PARTITIONS })
  for (topic.partition = 0; topic.partition < PARTITIONS; topic.partition++) await topic.untilFull()
  topic.partition = 0
  return { stage, topic }
}

const brokers = (stage: Stage) => stage.nodes.map((node) => node.server!.broker!)
const sum = (numbers: readonly number[]): number => numbers.reduce((total, each) => total + each, 0)

describe('fetch sessions of whole nodes', () => {
  it('partitions without news -> watched in sessions, and no answer is about them', async () => {
    const { stage, topic } = await running(71)
    const client = stage.newClient()
    const consumer = client.consumer({ topic: 't', from: 'beginning' })
    const values: string[] = []
    const reading = (async () => {
      for await (const { value } of consumer) values.push(new TextDecoder().decode(value!))
    })()
    const watched = (): number => sum(brokers(stage).map(({ fetchSessions }) => fetchSessions.partitions))
    // Two followers of each, and the consumer.
    await stage.until(() => watched() === 3 * PARTITIONS)
    await stage.pass(2_000)
    const answers = (): number =>
      sum(brokers(stage).map(({ counters }) => counters.topic(topic.id).fetchRequests))
    const before = answers()
    await stage.pass(20_000)
    expect(answers()).toBe(before)

    topic.partition = 7
    expect((await topic.send(['news'])).acknowledged).toEqual(['news'])
    await stage.until(() => values.length === 1)
    const isEverywhere = (node: SimulatedNode): boolean => topic.replicaOn(node)?.highWatermark === 1
    await stage.until(() => stage.nodes.every(isEverywhere))
    expect(values).toEqual(['news'])
    expect(answers() - before).toBeLessThanOrEqual(2)
    await stage.done(client.close())
    await stage.done(reading)
    expect(watched()).toBe(2 * PARTITIONS)
    expect(stage.failures).toEqual([])
  })

  it('REP-39: an idle follower is cut off from the controller alone and comes back -> in every in-sync set again', async () => {
    // Another voter would relay the heartbeats, and the follower would not be fenced.
    const { stage, topic } = await running(72, 1)
    const { nodes } = stage
    const controller = nodes.find(({ server }) => server?.controller?.isActive)!
    const led = Array.from({ length: PARTITIONS }, (_, partition) => partition).filter((partition) => {
      topic.partition = partition
      return topic.leaders[0] !== controller
    })
    topic.partition = led[0]!
    const [leader] = topic.leaders
    const follower = nodes.find((node) => node !== leader && node !== controller)!
    stage.network.partition([[follower.name], [controller.name]])
    await stage.until(() => !topic.hasController || !topic.image.isr.includes(follower.id))
    stage.network.heal()
    for (const partition of led) {
      topic.partition = partition
      await topic.untilFull(30_000)
    }
    expect(stage.failures).toEqual([])
  })
})
