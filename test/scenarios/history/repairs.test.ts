import { expect, it } from 'vitest'
import { lines } from '../../support/stage.ts'
import { HistoryCluster } from './history-cluster.ts'

it('a repair: the only replica is damaged during an outage -> it is repaired once the store is back', async () => {
  const world = new HistoryCluster()
  const { kafka, bucket } = world
  const { stage } = kafka
  await kafka.start()
  await world.beginTest()
  const node = kafka.leaderOf(0)
  await world.configure({ 'min.insync.replicas': '1' })
  await kafka.run(() =>
    world.client.admin.reassignPartitions([{ topic: world.topic, partition: 0, replicas: [node.id] }]),
  )
  await stage.until(() => world.replicas.length === 1)
  await world.configure({ 'remote.storage.enable': 'true', 'segment.bytes': '16384' })
  const values = lines('record', 40)
  await world.write(values)
  const { log } = kafka.topic.replicaOn(node)!
  await stage.until(() => log.remoteRange?.endOffset === values.length)

  const path = `/data/topics/${kafka.topic.id}/0/${'0'.repeat(20)}.log`
  // The damage spans two objects.
  for (const position of [900, 1_500]) expect(node.disk.fileSystem.flip(path, position, 1)).toBe(true)
  bucket.faults.outage = 'down'
  const consuming = world.consume()
  await stage.until(() => stage.events.includes('repair-failed'))
  bucket.heal()

  expect(await kafka.run(() => consuming)).toEqual(values)
  expect(stage.events).toContain('damage-repaired')
  expect(log.health.corruptRanges).toEqual([])
  expect(log.localLogStartOffset).toBe(0)
  expect(stage.failures).toEqual([])
})
