// A leader's lease is the time for which it may serve without word from the controller or from its followers.
// Node 1 is the only controller and holds no replica, so the cut spares it.

import { expect, it } from 'vitest'
import { text } from '../../../src/client/browser.ts'
import { startStage } from '../../support/stage.ts'

it('a leader is cut off from the other nodes -> it steps aside, and its reader gets the records of its successor', async () => {
  const stage = await startStage({ seed: 1, nodes: 4, voters: 1 })
  const { cluster, network } = stage
  await stage.done(cluster.client().client.admin.brokers.cordon({ broker: 1 }))
  const topic = await stage.createTopic({ name: 't' })
  await topic.send(['old'])
  const old = cluster.node(topic.image.leader!)
  const { client } = cluster.client({ bootstrapNodes: [old.id] })
  const records = client.topic('t', { value: text() }).records({ from: 'beginning' })[Symbol.asyncIterator]()
  expect((await stage.done(records.next())).value).toMatchObject({ value: 'old' })

  // The clients still reach the old leader.
  network.partition([[old.name], cluster.nodes.filter((node) => node !== old).map(({ name }) => name)])
  const cutMs = stage.nowMs
  await stage.until(() => topic.image.leader !== old.id)
  await stage.pass(cutMs + 10_000 - stage.nowMs)

  expect(topic.replicaOn(old)!.readableReplica(true)).toBeNull()
  await topic.send(['new'])
  expect((await stage.done(records.next())).value).toMatchObject({ value: 'new' })
  expect(stage.failures).toEqual([])
})
