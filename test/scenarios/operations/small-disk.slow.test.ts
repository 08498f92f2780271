// A partition of 4 MB, and a broker whose disk has too little space for it.
import { expect, it } from 'vitest'
import { VirtualCluster } from '../virtual-cluster.ts'

it('every way to give it a replica -> refused with the sizes, or it goes to the other broker', async () => {
  const virtual = new VirtualCluster({ seed: 5, nodes: 3 })
  for (const node of virtual.cluster.nodes) node.start()
  await virtual.untilAllReady()
  const { client } = virtual.cluster.client()
  const { admin } = client
  await virtual.done(admin.createTopic({ name: 't', partitions: 1, replicationFactor: 1 }))
  const replicasOf = async () => (await virtual.done(admin.describeTopic('t'))).partitions[0]!.replicas
  const [source] = await replicasOf()
  const [small, large] = virtual.cluster.nodes.filter(({ id }) => id !== source)
  const { fileSystem } = small!.disk
  const { totalBytes, availableBytes } = await virtual.done(fileSystem.space('/'))
  fileSystem.capacityBytes = Math.ceil((totalBytes - availableBytes + 3_000_000) / 0.9)
  await virtual.pass(2_000)
  const producer = client.producer()
  for (let i = 0; i < 8; i++)
    await virtual.done(producer.send({ topic: 't', value: new Uint8Array(500_000) }))

  const { brokers } = await virtual.done(admin.cluster.planBalance())
  expect(brokers.flatMap(({ id, isShortOfSpace }) => (isShortOfSpace ? id : []))).toEqual([small!.id])
  const sizes = new RegExp(`needs 3.8 MiB of disk space, but broker ${small!.id} has room for 2.\\d MiB`)
  const [refused] = await virtual.done(
    admin.reassignPartitions([{ topic: 't', partition: 0, replicas: [small!.id] }]),
  )
  expect(refused!.error?.message).toMatch(sizes)
  await expect(
    virtual.done(admin.alterReplicationFactor({ topic: 't', replicationFactor: 3 })),
  ).rejects.toThrow(sizes)
  await virtual.done(admin.brokers.cordon({ broker: large!.id }))
  expect((await virtual.done(admin.brokers.drain({ broker: source! }))).stuck[0]?.reason).toMatch(sizes)

  await virtual.done(admin.brokers.uncordon({ broker: large!.id }))
  await virtual.done(admin.brokers.drain({ broker: source! }))
  await virtual.pass(5_000)
  expect(await replicasOf()).toEqual([large!.id])
  await virtual.done(client.close())
})
