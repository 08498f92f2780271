// Replicas move to other brokers while the partition is in use, on whole nodes.
import { afterEach, describe, it } from 'vitest'
import {
  cluster,
  expectAll,
  load,
  logsOf,
  move,
  others,
  partitionOf,
  start,
  until,
  whenMoved,
} from './moving-partition.ts'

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
})
