// Replicas move to other brokers while the partition is in use, on whole nodes.
import { afterEach, describe, it } from 'vitest'
import {
  cluster,
  expectAll,
  load,
  move,
  others,
  partitionOf,
  start,
  until,
  whenMoved,
} from './reassignment-stage.ts'

/** How many directories of partitions a node has on its disk. */
async function logsOf(id: number): Promise<number> {
  const disk = cluster.fileSystem(id)
  const topics = await disk.list('/data/topics').catch(() => [])
  const partitions = await Promise.all(
    topics.map(({ name }) => disk.list(`/data/topics/${name}`).catch(() => [])),
  )
  return partitions.flat().length
}

describe('replicas that move', () => {
  afterEach(async () => {
    await cluster.stop()
  })

  it('REP-37: a partition moves under load and its leader dies meanwhile -> nothing acknowledged is lost', async () => {
    const client = await start(71)
    const before = await partitionOf(client)
    const leader = before.leader!
    const target = [...others(before.replicas), before.replicas.find((id) => id !== leader)!]
    const { acknowledged, stop } = load(client)
    await until('some records', () => acknowledged.length >= 20)
    await move(client, target)
    await cluster.kill(leader)
    await whenMoved(client, target)
    const count = acknowledged.length
    await until('records at the new replicas', () => acknowledged.length >= count + 20)
    await stop()
    await expectAll(acknowledged)
    await cluster.restart(leader)
    await cluster.whenReady()
    await until('the files of the old leader are gone', async () => (await logsOf(leader)) === 0)
    const gone = before.replicas.filter((id) => !target.includes(id))
    for (const id of gone)
      await until('the files of removed replicas are gone', async () => (await logsOf(id)) === 0)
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
