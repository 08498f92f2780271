// A stopped cluster whose last leader has lost acknowledged records, because its disk was replaced by an older snapshot.

import { expect } from 'vitest'
import type { SimulatedNode } from '../../../src/testing/simulation/simulated-node.ts'
import { dumpedTexts } from '../../io/storage/dumped-texts.ts'
import { lines, Stage } from '../../support/stage.ts'

export const OLD = lines('yesterday', 2)
export const ALL = [...OLD, ...lines('today', 4)]
export const ALONE = { 'min.insync.replicas': '1' }

/** Stops the replicas with all records. `old` is the last leader, and `second` leaves the ISR before it. */
export async function stoppedCluster(how: 'stop' | 'kill', configs: Readonly<Record<string, string>> = {}) {
  const settings = {
    'replica.high.watermark.checkpoint.interval.ms': 86_400_000,
    'offsets.topic.num.partitions': 1,
    'offsets.topic.replication.factor': 1,
  }
  const stage = new Stage({ seed: 5, nodes: 4, voters: 1, settings })
  stage.node(1).start()
  await stage.until(() => stage.node(1).isReady)
  const { admin } = stage.newClient({ bootstrapNodes: [1] })
  const skipToEnd = (group: string) => stage.done(admin.groups.reset({ group, topics: [group], to: 'end' }))
  // Node 1 coordinates the groups, so that they outlast the replicas.
  await stage.done(admin.createTopic({ name: 'first', replicationFactor: 1 }))
  await skipToEnd('first')
  await stage.start()
  await stage.done(admin.brokers.cordon({ broker: 1 }))
  const topic = await stage.createTopic({ name: 't', configs })
  const replica = (index: number): SimulatedNode => stage.node(topic.image.replicas[index]!)
  const [old, second, third] = [replica(0), replica(1), replica(2)]
  const down = async (way: typeof how, ...nodes: SimulatedNode[]): Promise<void> => {
    await stage.pass(200)
    for (const node of nodes) {
      node[way]()
      await stage.until(() => node.currentIncarnation === null && !topic.image.isr.includes(node.id))
    }
  }
  const up = async (...nodes: SimulatedNode[]): Promise<void> => {
    for (const node of nodes) {
      node.start()
      await stage.until(() => node.isReady)
      await stage.pass(1_500)
    }
  }
  const expectEverywhere = async (values: readonly string[]): Promise<void> => {
    await topic.untilFull()
    expect(await topic.readAll()).toEqual(values)
    expect(ends()).toEqual(Array(3).fill(values.length))
  }
  const ends = () => [old, second, third].map((node) => topic.replicaOn(node)?.log.logEndOffset)
  const problems = async () =>
    (await stage.done(admin.cluster.health({ strict: true }))).problems.filter(
      ({ code }) => code !== 'quorum-fragile',
    )
  const elect = async ({ id }: SimulatedNode): Promise<void> => {
    const plans = await stage.done(admin.planUncleanElections({ topic: 't', replica: id }))
    expect(await stage.done(admin.electUncleanLeaders(plans))).toMatchObject([{ leader: id }])
  }
  await topic.send(OLD)
  const rollBack = old.disk.snapshot()
  const rollBackThird = third.disk.snapshot()
  await topic.send(ALL.slice(OLD.length))
  await skipToEnd('t')
  const committedOffset = async () => (await stage.done(admin.groups.describe('t'))).partitions[0]!.position
  await down(how, third, second, old)
  rollBack()
  return {
    stage,
    admin,
    topic,
    old,
    second,
    third,
    up,
    down,
    ends,
    problems,
    elect,
    expectEverywhere,
    committedOffset,
    rollBackThird,
  }
}

type Scene = Awaited<ReturnType<typeof stoppedCluster>>

export async function reportedTail({ problems }: Scene): Promise<string | undefined> {
  return (await problems())
    .find(({ code }) => code === 'log-tails-saved')
    ?.message.match(/(\S+\.tail) \(t\)/)?.[1]
}

export async function expectSaved(scene: Scene): Promise<string> {
  const { second, up, down } = scene
  await up(second)
  await down('kill', second).then(() => up(second))
  const path = (await reportedTail(scene))!
  expect(await dumpedTexts(second.disk.fileSystem.snapshot(), path)).toEqual(ALL.slice(OLD.length))
  return path
}

export async function forkedCluster() {
  const scene = await stoppedCluster('stop', ALONE)
  await scene.up(scene.old)
  await scene.topic.send(['fork'])
  return scene
}
