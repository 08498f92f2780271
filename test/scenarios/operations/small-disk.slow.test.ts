// A partition of 4 MB, and a broker whose disk has too little space for it.

import { expect, it } from 'vitest'
import { startStage } from '../../support/stage.ts'

it('every way to give it a replica -> refused with the sizes, or it goes to the other broker', async () => {
  const stage = await startStage({ seed: 5, nodes: 3 })
  const client = stage.newClient()
  const { admin } = client
  await stage.done(admin.createTopic({ name: 't', partitions: 1, replicationFactor: 1 }))
  const replicasOf = async () => (await stage.done(admin.describeTopic('t'))).partitions[0]!.replicas
  const [source] = await replicasOf()
  const [small, large] = stage.nodes.filter(({ id }) => id !== source)
  const { fileSystem } = small!.disk
  const { totalBytes, availableBytes } = await stage.done(fileSystem.space('/'))
  fileSystem.capacityBytes = Math.ceil((totalBytes - availableBytes + 3_000_000) / 0.9)
  await stage.pass(2_000)
  const producer = client.producer()
  for (let i = 0; i < 8; i++) await stage.done(producer.send({ topic: 't', value: new Uint8Array(500_000) }))

  const { brokers } = await stage.done(admin.cluster.planBalance())
  expect(brokers.flatMap(({ id, isShortOfSpace }) => (isShortOfSpace ? id : []))).toEqual([small!.id])
  const sizes = new RegExp(`needs 3.8 MiB of disk space, but broker ${small!.id} has room for 2.\\d MiB`)
  const [refused] = await stage.done(
    admin.reassignPartitions([{ topic: 't', partition: 0, replicas: [small!.id] }]),
  )
  expect(refused!.error?.message).toMatch(sizes)
  await expect(
    stage.done(admin.alterReplicationFactor({ topic: 't', replicationFactor: 3 })),
  ).rejects.toThrow(sizes)
  await stage.done(admin.brokers.cordon({ broker: large!.id }))
  expect((await stage.done(admin.brokers.drain({ broker: source! }))).stuck[0]?.reason).toMatch(sizes)

  await stage.done(admin.brokers.uncordon({ broker: large!.id }))
  await stage.done(admin.brokers.drain({ broker: source! }))
  await stage.pass(5_000)
  expect(await replicasOf()).toEqual([large!.id])
  await stage.done(client.close())
})
