import { describe, expect, it } from 'vitest'
import { BackupCatalog } from '../../../../src/io/object-storage/backups/backup-catalog.ts'
import { encodeBackupFile, MANIFEST_FILE } from '../../../../src/io/object-storage/backups/backup-format.ts'
import { cpu } from '../../../io/storage/fixtures.ts'
import { lines } from '../../../scenarios/virtual-topic.ts'
import { BackupStage, STORE_URL } from './backup-stage.ts'

async function startWithRecords(settings = {}, values = lines('record', 45)): Promise<BackupStage> {
  const stage = await BackupStage.start({ nodes: 1, settings })
  await (await stage.topic('t')).send(values)
  return stage
}

const pinKey = ({ clusterId, backupId }: { clusterId: string; backupId: string }) =>
  `${clusterId}/pins/${backupId}/r1`
const statuses = async (stage: BackupStage) =>
  (await stage.done(stage.backups.list())).map(({ status }) => status)

describe('verifying a backup', () => {
  it('OBJ-26: objects are removed or damaged -> each is named, over several steps; a full backup is intact again', async () => {
    const stage = await startWithRecords({}, lines('x'.repeat(1024), 70))
    const { backupId, sizeBytes } = await stage.done(stage.backups.create())
    const progress: number[] = []
    const intact = await stage.done(
      stage.backups.verify({ onProgress: ({ objectCount }) => void progress.push(objectCount) }),
    )
    expect([intact, progress]).toMatchObject([
      { backup: { backupId }, verifiedBytes: sizeBytes, problems: [] },
      [64, 70],
    ])
    const lost = [stage.keys('.log')[0]!, stage.keys('.index')[63]!, stage.keys('.log')[64]!]
    stage.bucket.remove(lost[0]!)
    stage.bucket.remove(lost[1]!)
    stage.bucket.flipBit(lost[2]!, 500)
    stage.bucket.faults.delayMs = 150
    expect((await stage.done(stage.backups.verify({ from: STORE_URL }))).problems).toEqual(
      lost.map((key) => ({ topic: 't', partition: 0, problem: expect.stringContaining(key) })),
    )
    stage.bucket.heal()
    await stage.done(stage.backups.create({ full: true }))
    expect((await stage.done(stage.backups.verify())).problems).toEqual([])
  })

  it.each(['/manifest', '/contents-'])(
    'OBJ-26: the latest backup loses %s -> an error, not the older one; the next is whole',
    async (name) => {
      const stage = await startWithRecords()
      await stage.done(stage.backups.create())
      const { backupId } = await stage.done(stage.backups.create())
      stage.bucket.remove(stage.keys(backupId + name)[0]!)
      await expect(stage.done(stage.backups.verify())).rejects.toMatchObject({
        code: 'REMOTE_OBJECT_DAMAGED',
      })
      await stage.done(stage.backups.create())
      expect((await stage.done(stage.backups.verify())).problems).toEqual([])
    },
  )

  it("OBJ-26: a partition's manifests are lost -> a problem; a backup that has to extend them starts over", async () => {
    const stage = await startWithRecords()
    await stage.done(stage.backups.create())
    for (const key of stage.keys('.manifest')) stage.bucket.remove(key)
    expect((await stage.done(stage.backups.verify())).problems).toMatchObject([{ topic: 't' }])
    await stage.done(stage.client.producer().send({ topic: 't', value: 'new' }))
    await stage.done(stage.backups.create())
    expect(await stage.values('t')).toEqual([...lines('record', 45), 'new'])
  })

  it('the store fails slowly -> its error, and no verdict', async () => {
    const stage = await startWithRecords()
    await stage.done(stage.backups.create())
    stage.bucket.intercept = ({ key }) =>
      key.endsWith('.log') ? { outcome: 'denied', delayMs: 1_500 } : undefined
    await expect(stage.done(stage.backups.verify())).rejects.toMatchObject({
      code: 'REMOTE_STORAGE_UNAVAILABLE',
    })
  })
})

describe('creating and deleting backups', () => {
  it('another backup is running -> start refuses; create waits and makes its own', async () => {
    const stage = await startWithRecords()
    const { backupId, finish } = await stage.startHeld()
    await expect(stage.done(stage.backups.start())).rejects.toThrow(`${backupId} is still running`)
    await stage.done(stage.client.producer().send({ topic: 't', value: 'later' }))
    const second = stage.backups.create()
    await stage.virtual.pass(200)
    await finish()
    expect((await stage.values('t', (await stage.done(second)).backupId)).at(-1)).toBe('later')
  })

  it('a running backup is deleted -> its caller is told, and its objects go', async () => {
    const stage = await startWithRecords()
    const { backupId, finish } = await stage.startHeld()
    await stage.done(stage.backups.delete(backupId))
    await expect(finish()).rejects.toThrow('was deleted')
    await stage.virtual.pass(10_000)
    expect([stage.keys('/logs/'), stage.keys('/backups/')]).toEqual([[], []])
    await expect(stage.done(stage.backups.delete(backupId))).rejects.toMatchObject({
      code: 'BACKUP_NOT_FOUND',
    })
  })

  it('OBJ-26: the store refuses the uploads -> failed, with the cause; the next backup replaces it', async () => {
    const stage = await startWithRecords({ 'backup.stall.timeout.ms': 2_000 })
    stage.bucket.intercept = ({ key }) => (key.endsWith('.log') ? { outcome: 'denied' } : undefined)
    await expect(stage.done(stage.backups.create())).rejects.toThrow(
      /backup.stall.timeout.ms.*Partition 0 of t: .*memory:/,
    )
    expect([await statuses(stage), stage.keys('/backups/')]).toEqual([['failed'], []])
    stage.bucket.intercept = () => undefined
    await stage.done(stage.backups.create())
    await stage.virtual.pass(500)
    expect(await statuses(stage)).toEqual(['complete'])
  })

  it('OBJ-12: a restore has pinned it -> refused, unless forced', async () => {
    const stage = await startWithRecords()
    const backup = await stage.done(stage.backups.create())
    stage.bucket.set(pinKey(backup), Uint8Array.of(0))
    await expect(stage.done(stage.backups.delete(backup.backupId))).rejects.toThrow('in use by restore r1')
    expect(await statuses(stage)).toEqual(['complete'])
    await stage.done(stage.backups.delete(backup.backupId, { force: true }))
    expect([await statuses(stage), stage.keys('/pins/')]).toEqual([[], []])
  })

  it('OBJ-12: a pin arrives just before the deletion mark -> every object stays until the pin goes', async () => {
    const stage = await startWithRecords()
    const backup = await stage.done(stage.backups.create())
    const needed = [...stage.keys('.log'), ...stage.keys('/backups/')]
    stage.bucket.intercept = ({ key }) =>
      void (key.endsWith('/deleting') && stage.bucket.set(pinKey(backup), Uint8Array.of(0)))
    await stage.done(stage.backups.delete(backup.backupId))
    expect([await statuses(stage), stage.bucket.keys()]).toEqual([
      ['deleting'],
      expect.arrayContaining(needed),
    ])
    stage.bucket.intercept = () => undefined
    stage.bucket.remove(pinKey(backup))
    await stage.virtual.until(() => stage.keys('/logs/').length + stage.keys('/backups/').length === 0)
  })

  it('OBJ-11: the store has a backup that is newer than the metadata -> it stays whole until its manifest is removed', async () => {
    const stage = await startWithRecords()
    const { backupId, clusterId } = await stage.done(stage.backups.create())
    const manifest = { ...(await new BackupCatalog(stage.snapshot(), cpu).find()), backupId: 'newer' }
    const directory = `${clusterId}/backups/newer/`
    stage.bucket.set(directory + manifest.contents, stage.bucket.peek(stage.keys('/contents-')[0]!)!)
    stage.bucket.set(`${directory}manifest`, encodeBackupFile(MANIFEST_FILE, manifest, cpu))
    await stage.done(stage.backups.delete(backupId))
    await stage.virtual.pass(30_000)
    expect(await stage.values('t', 'newer')).toHaveLength(45)
    expect(stage.keys(backupId)).toEqual([])
    expect(stage.count('backup-unknown')).toBeGreaterThan(0)
    stage.bucket.remove(`${directory}manifest`)
    await stage.virtual.until(
      () => stage.keys('/logs/').length + stage.keys('/backups/').length === 0,
      120_000,
    )
  })

  it('the store has lost everything -> no backup until the old ones are deleted by force', async () => {
    const stage = await startWithRecords()
    const { backupId } = await stage.done(stage.backups.create())
    for (const key of stage.bucket.keys()) stage.bucket.remove(key)
    await stage.virtual.until(() => stage.count('object-store-unusable') > 0, 60_000)
    await expect(stage.done(stage.backups.create())).rejects.toMatchObject({ code: 'BACKUP_FAILED' })
    await stage.done(stage.backups.delete(backupId, { force: true }))
    await stage.done(stage.backups.create())
    expect(await stage.values('t')).toHaveLength(45)
  })

  it('a schedule is set at run time -> it keeps the newest, and those that are manual or pinned', async () => {
    const stage = await startWithRecords()
    const manual = await stage.done(stage.backups.create())
    const set = { 'backup.interval.ms': '2000', 'backup.retention.count': '2' }
    await stage.done(stage.client.admin.brokers.alterConfigs({ broker: null, set }))
    await stage.virtual.pass(1_000)
    const pinned = (await stage.done(stage.backups.list()))[1]!
    stage.bucket.set(pinKey(pinned), Uint8Array.of(0))
    await stage.virtual.pass(8_000)
    const scheduled = { status: 'complete', isScheduled: true }
    expect(await stage.done(stage.backups.list())).toMatchObject([manual, pinned, scheduled, scheduled])
    expect([stage.count('backup-complete'), stage.keys('/manifest').length]).toEqual([6, 4])
  })
})
