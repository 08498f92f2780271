// Replicas move to other brokers while the partition is in use, on whole nodes.
import { afterEach, describe, expect, it } from 'vitest'
import type { Client } from '../../../src/client/client.ts'
import {
  cluster,
  expectAll,
  load,
  logsOf,
  move,
  others,
  partitionOf,
  start,
  TOPIC,
  until,
  whenMoved,
} from './moving-partition.ts'

/** The active controller. While one is elected, no broker knows any: the one that was just killed may have been it. */
async function controllerOf(client: Client): Promise<number> {
  let active: number | null = null
  await until('a controller', async () => {
    active = (await client.admin.describeCluster()).controllerId
    return active !== null
  })
  return active!
}

describe('replicas that move', () => {
  afterEach(async () => {
    await cluster.stop()
  })

  it.each([false, true])(
    'REP-37: the controller dies in the middle of a move (cancelled after it: %s) -> the next one ends it',
    async (isCancelled) => {
      const client = await start(isCancelled ? 75 : 74)
      const before = await partitionOf(client)
      const [added, away] = others(before.replicas) as [number, number]
      const { acknowledged, stop } = load(client)
      await until('some records', () => acknowledged.length >= 20)
      const target = [before.replicas[0]!, added, away]
      // The broker that the move waits for is dead, so it stays in the middle.
      await move(client, target)
      await cluster.kill(away)
      const controller = await controllerOf(client)
      if (controller !== away) await cluster.kill(controller)
      await until('another controller', async () => {
        const { controllerId } = await client.admin.describeCluster()
        return controllerId !== null && controllerId !== controller
      })
      if (isCancelled) {
        await until('the move is cancelled', async () => {
          const asked = [{ topic: TOPIC, partition: 0, replicas: null }]
          const [result] = await client.admin.reassignPartitions(asked)
          return result!.error === null || result!.error.code === 'NO_REASSIGNMENT_IN_PROGRESS'
        })
      }
      for (const id of new Set([controller, away])) await cluster.restart(id)
      await cluster.whenReady()
      await whenMoved(client, isCancelled ? before.replicas : target)
      await stop()
      await expectAll(acknowledged)
    },
  )

  it('partitions are added under load -> they are served, and nothing acknowledged is lost', async () => {
    const client = await start(73)
    const { acknowledged, stop } = load(client)
    await until('some records', () => acknowledged.length >= 20)
    await client.admin.createPartitions(TOPIC, 4)
    const { partitions } = await client.admin.describeTopic(TOPIC)
    expect(partitions.map(({ replicas }) => replicas.length)).toEqual([3, 3, 3, 3])
    await until('records of the old producer in all partitions', async () => {
      const now = (await client.admin.describeTopic(TOPIC)).partitions
      return now.every(({ highWatermark }) => highWatermark !== null && highWatermark > 0)
    })
    await stop()
    await expectAll(acknowledged)
    await expect(client.admin.createPartitions(TOPIC, 3)).rejects.toMatchObject({
      code: 'INVALID_PARTITIONS',
      definite: true,
    })
  })

  it('REP-37: a move that waits for a broker is cancelled -> the replicas of before, and no files of it remain', async () => {
    const client = await start(72)
    const before = await partitionOf(client)
    const [added, away] = others(before.replicas) as [number, number]
    const { acknowledged, stop } = load(client)
    await until('some records', () => acknowledged.length >= 20)
    await move(client, [before.replicas[0]!, added, away])
    await cluster.kill(away)
    await move(client, null)
    await whenMoved(client, before.replicas)
    await stop()
    await expectAll(acknowledged)
    await until('the files of the added replica are gone', async () => (await logsOf(added)) === 0)
  })
})
