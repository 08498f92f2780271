import { expect, test } from 'vitest'
import { BackupStage } from '../backup/backup-stage.ts'

test('OBJ-10: a faulty store, a backup, DeleteRecords and a deleted topic -> the backup stays whole, and nothing outlives it', async () => {
  const stage = await BackupStage.start({ settings: { 'remote.log.upload.interval.ms': 0 } })
  const { bucket, client, virtual } = stage
  const topic = await stage.topic('events', [2, 3], {
    'remote.storage.enable': 'true',
    'local.retention.bytes': '0',
  })
  const values = Array.from({ length: 30 }, (_, i) => String(i).padEnd(500))
  const producer = client.producer()
  Object.assign(bucket.faults, { lostResponsePercent: 5, latePercent: 5 })
  for (const value of values) await stage.done(producer.send({ topic: 'events', value }))
  await virtual.pass(5_000)
  bucket.heal()
  await virtual.until(() => topic.image.remoteLog?.range.endOffset === values.length)
  const { objectCount } = topic.image.remoteLog!.range
  const { backupId } = await stage.done(stage.backups.create())

  await stage.done(client.admin.deleteRecords({ topic: 'events', partition: 0, before: 20 }))
  await virtual.pass(5_000)
  await stage.done(client.admin.deleteTopic('events'))
  await virtual.pass(5_000)
  expect(await stage.values('events')).toEqual(values)
  expect(stage.keys(topic.id)).toHaveLength(2 * objectCount + 1)

  await stage.done(stage.backups.delete(backupId))
  await virtual.pass(5_000)
  expect(stage.keys('/logs/')).toEqual([])
})
