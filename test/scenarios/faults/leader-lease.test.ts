// A leader's lease is the time for which it may serve without word from the controller or from its followers.
// Node 1 is the only controller and holds no replica, so the cut spares it.
import { expect, it } from 'vitest'
import { text } from '../../../src/client/browser.ts'
import { VirtualCluster } from '../virtual-cluster.ts'
import { VirtualTopic } from '../virtual-topic.ts'

it('a leader is cut off from the other nodes -> it steps aside, and its reader gets the records of its successor', async () => {
  const virtual = new VirtualCluster({ seed: 1, nodes: 4, voters: 1 })
  const { cluster, network } = virtual
  for (const node of cluster.nodes) node.start()
  await virtual.untilAllReady()
  await virtual.done(cluster.client().client.admin.brokers.cordon({ broker: 1 }))
  const topic = await VirtualTopic.create(virtual, { name: 't' })
  await topic.send(['old'])
  const old = cluster.node(topic.image.leader!)
  const { client } = cluster.client({ bootstrapNodes: [old.id] })
  const records = client.topic('t', { value: text() }).records({ from: 'beginning' })[Symbol.asyncIterator]()
  expect((await virtual.done(records.next())).value).toMatchObject({ value: 'old' })

  // The clients still reach the old leader.
  network.partition([[old.name], cluster.nodes.filter((node) => node !== old).map(({ name }) => name)])
  const cutMs = virtual.kernel.nowMs
  await virtual.until(() => topic.image.leader !== old.id)
  await virtual.pass(cutMs + 10_000 - virtual.kernel.nowMs)

  expect(topic.replicaOn(old)!.readableReplica(true)).toBeNull()
  await topic.send(['new'])
  expect((await virtual.done(records.next())).value).toMatchObject({ value: 'new' })
  expect(virtual.failures).toEqual([])
})
