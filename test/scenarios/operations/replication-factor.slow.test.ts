// A cluster grows from one broker to three and shrinks again, on whole nodes.

import { afterEach, describe, expect, it } from 'vitest'
import type { Client } from '../../../src/client/client.ts'
import { text } from '../../../src/client/node.ts'
import { Stage } from '../../support/stage.ts'

const INTERNAL = ['__consumer_offsets', '__transaction_state', '__vltava_timers', 'dlq.t.g', 'retry.t.g']

let stage: Stage
let client: Client
const done = <T>(work: Promise<T>): Promise<T> => stage.done(work, 120_000)
const node = (id: number) => stage.nodes[id - 1]!

/** The distinct numbers of in-sync replicas of each topic. */
async function inSync(): Promise<Record<string, number[]>> {
  const topics = await done(client.admin.listTopics({ internal: true }))
  return Object.fromEntries(
    topics.map(({ name, partitions }) => [name, [...new Set(partitions.map(({ isr }) => isr.length))]]),
  )
}

async function replicaProblems(): Promise<readonly (string | null)[]> {
  const { problems } = await done(client.admin.cluster.health({ strict: true }))
  return problems.filter(({ code }) => code.startsWith('too-few')).map(({ command }) => command)
}

async function startOne(settings: Record<string, number> = {}): Promise<void> {
  const sizes = {
    'offsets.topic.num.partitions': 12,
    'transaction.state.log.num.partitions': 1,
    'timer.topic.num.partitions': 1,
  }
  stage = new Stage({ seed: 3, nodes: 3, voters: 1, settings: { ...sizes, ...settings } })
  node(1).start()
  await stage.until(() => node(1).isReady)
  client = stage.newClient()
  await done(client.admin.createTopic({ name: 't', partitions: 2 }))
}

async function grow(): Promise<void> {
  for (const id of [2, 3]) node(id).start()
  await stage.untilAllReady()
}

/** Writes to the topic and to all three coordinators. */
async function useEverything(): Promise<void> {
  await client.transaction((tx) => tx.send({ topic: 't', partition: 0, value: 'in a transaction' }))
  await client.topic('t', { value: text() }).send('later', { delay: '1d' })
  await client.admin.groups.reset({ group: 'other', topics: ['t'], to: 'end' })
}

async function decommission(broker: number): Promise<void> {
  for (let round = 0; ; round++) {
    const { moves, underWay, stuck } = await done(
      client.admin.brokers.drain({ broker, allowFewerReplicas: true }),
    )
    expect([stuck, round < 100]).toEqual([[], true])
    if (moves.length + underWay === 0) break
    await stage.pass(100)
  }
  node(broker).stop()
  await stage.pass(15_000)
  await done(client.admin.brokers.unregister({ broker }))
}

describe('the replication factor', () => {
  afterEach(() => {
    expect([stage.failures, stage.logged]).toEqual([[], []])
  })

  it('one broker becomes three, one, and three again -> internal topics follow, and health names the others', async () => {
    await startOne()
    await done(client.admin.createTopic({ name: 'single', replicationFactor: 1 }))
    const worker = client.topic('t', { value: text() }).consume('g', () => {}, { deadLetter: true })
    await done(useEverything())
    await stage.pass(1_000)
    await done(worker.close())
    const grown = { ...Object.fromEntries(INTERNAL.map((name) => [name, [3]])), single: [1], t: [1] }

    for (const isFirstTime of [true, false]) {
      let isGrowing = true
      const writes = (async () => {
        while (isGrowing) await useEverything()
      })()
      await grow()
      if (isFirstTime) expect((await done(client.admin.cluster.balance())).failed).toEqual([])
      await stage.pass(1_000)
      isGrowing = false
      await done(writes)
      expect(await inSync()).toEqual(grown)
      expect(await replicaProblems()).toEqual(['vltava topic alter t --replication-factor 3 --wait'])

      await done(client.admin.alterReplicationFactor({ topic: 't', replicationFactor: 3, wait: true }))
      expect([await inSync(), await replicaProblems()]).toEqual([{ ...grown, t: [3] }, []])
      if (!isFirstTime) break
      expect((await done(client.admin.brokers.drain({ broker: 3, movesMax: 0 }))).stuck[0]!.reason).toContain(
        '--allow-fewer-replicas',
      )
      for (const broker of [3, 2]) await decommission(broker)
      expect(await replicaProblems()).toEqual([])
    }
    node(3).kill()
    await done(useEverything())
  })

  it('a broker setting asks for one replica -> the topic stays so, and that is no problem', async () => {
    await startOne({ 'offsets.topic.replication.factor': 1, 'default.replication.factor': 1 })
    await done(client.admin.groups.reset({ group: 'g', topics: ['t'], to: 'end' }))
    await grow()
    await stage.pass(2_000)
    expect([await inSync(), await replicaProblems()]).toEqual([{ __consumer_offsets: [1], t: [1] }, []])
  })

  it('the controller restarts during a change, and a broker is down -> it says why, and ends by itself', async () => {
    await startOne()
    await grow()
    node(3).stop()
    await stage.until(() => node(3).server === null)
    const obstacles = new Set<string | null>()
    const change = client.admin.alterReplicationFactor({
      topic: 't',
      replicationFactor: 3,
      wait: true,
      onProgress: ({ obstacle }) => obstacles.add(obstacle),
    })
    await stage.until(() => obstacles.size > 0)
    expect([...obstacles]).toEqual([expect.stringContaining('t/0 needs more brokers that are up')])
    expect(await done(client.admin.describeTopic('t'))).toMatchObject({
      requestedReplicationFactor: 3,
      targetReplicationFactor: 3,
    })
    node(1).kill()
    for (const id of [1, 3]) node(id).start()
    await done(change)
    expect(await inSync()).toEqual({ t: [3] })
    await done(client.admin.alterReplicationFactor({ topic: 't', replicationFactor: 1, wait: true }))
    expect([await inSync(), await replicaProblems()]).toEqual([{ t: [1] }, []])
  })
})
