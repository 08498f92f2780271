import { expect, test } from 'vitest'
import { backedUpValues, placedTopic, startWithStore, storeKeys, storeOf } from '../backup/backups.ts'

test('OBJ-10: a faulty store, a backup, DeleteRecords and a deleted topic -> the backup stays whole, and nothing outlives it', async () => {
  const stage = await startWithStore({ settings: { 'remote.log.upload.interval.ms': 0 } })
  const { client } = stage
  const bucket = storeOf(stage)
  const topic = await placedTopic(stage, 'events', [2, 3], {
    'remote.storage.enable': 'true',
    'local.retention.bytes': '0',
  })
  const values = Array.from({ length: 30 }, (_, i) => String(i).padEnd(500))
  const producer = client.producer()
  Object.assign(bucket.faults, { lostResponsePercent: 5, latePercent: 5 })
  for (const value of values) await stage.done(producer.send({ topic: 'events', value }))
  await stage.pass(5_000)
  bucket.heal()
  await stage.until(() => topic.image.remoteLog?.range.endOffset === values.length)
  const { objectCount } = topic.image.remoteLog!.range
  const { backupId } = await stage.done(stage.admin.backups.create())

  await stage.done(client.admin.deleteRecords({ topic: 'events', partition: 0, before: 20 }))
  await stage.pass(5_000)
  await stage.done(client.admin.deleteTopic('events'))
  await stage.pass(5_000)
  expect(await backedUpValues(stage, 'events')).toEqual(values)
  expect(storeKeys(stage, topic.id)).toHaveLength(2 * objectCount + 1)

  await stage.done(stage.admin.backups.delete(backupId))
  await stage.pass(5_000)
  expect(storeKeys(stage, '/logs/')).toEqual([])
})
