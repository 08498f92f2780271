import { describe, expect, it } from 'vitest'
import { BackupCatalog } from '../../../../src/io/object-storage/backups/backup-catalog.ts'
import { encodeBackupFile, MANIFEST_FILE } from '../../../../src/io/object-storage/backups/backup-format.ts'
import { cpu } from '../../../io/storage/fixtures.ts'
import { lines, type Stage } from '../../../support/stage.ts'
import {
  backedUpValues,
  countEvents,
  placedTopic,
  STORE_URL,
  startHeldBackup,
  startWithStore,
  storeKeys,
  storeOf,
  storeSnapshot,
} from './backups.ts'

async function startWithRecords(settings = {}, values = lines('record', 45)): Promise<Stage> {
  const stage = await startWithStore({ nodes: 1, settings })
  await (await placedTopic(stage, 't')).send(values)
  return stage
}

const pinKey = ({ clusterId, backupId }: { clusterId: string; backupId: string }) =>
  `${clusterId}/pins/${backupId}/r1`
const statuses = async (stage: Stage) =>
  (await stage.done(stage.admin.backups.list())).map(({ status }) => status)

describe('verifying a backup', () => {
  it('OBJ-26: objects are removed or damaged -> each is named, over several steps; a full backup is intact again', async () => {
    const stage = await startWithRecords({}, lines('x'.repeat(1024), 70))
    const { backupId, sizeBytes } = await stage.done(stage.admin.backups.create())
    const progress: number[] = []
    const intact = await stage.done(
      stage.admin.backups.verify({ onProgress: ({ objectCount }) => void progress.push(objectCount) }),
    )
    expect([intact, progress]).toMatchObject([
      { backup: { backupId }, verifiedBytes: sizeBytes, problems: [] },
      [64, 70],
    ])
    const lost = [
      storeKeys(stage, '.log')[0]!,
      storeKeys(stage, '.index')[63]!,
      storeKeys(stage, '.log')[64]!,
    ]
    storeOf(stage).remove(lost[0]!)
    storeOf(stage).remove(lost[1]!)
    storeOf(stage).flipBit(lost[2]!, 500)
    storeOf(stage).faults.delayMs = 150
    expect((await stage.done(stage.admin.backups.verify({ from: STORE_URL }))).problems).toEqual(
      lost.map((key) => ({ topic: 't', partition: 0, problem: expect.stringContaining(key) })),
    )
    storeOf(stage).heal()
    await stage.done(stage.admin.backups.create({ full: true }))
    expect((await stage.done(stage.admin.backups.verify())).problems).toEqual([])
  })

  it.each(['/manifest', '/contents-'])(
    'OBJ-26: the latest backup loses %s -> an error, not the older one; the next is whole',
    async (name) => {
      const stage = await startWithRecords()
      await stage.done(stage.admin.backups.create())
      const { backupId } = await stage.done(stage.admin.backups.create())
      storeOf(stage).remove(storeKeys(stage, backupId + name)[0]!)
      await expect(stage.done(stage.admin.backups.verify())).rejects.toMatchObject({
        code: 'REMOTE_OBJECT_DAMAGED',
      })
      await stage.done(stage.admin.backups.create())
      expect((await stage.done(stage.admin.backups.verify())).problems).toEqual([])
    },
  )

  it("OBJ-26: a partition's manifests are lost -> a problem; a backup that has to extend them starts over", async () => {
    const stage = await startWithRecords()
    await stage.done(stage.admin.backups.create())
    for (const key of storeKeys(stage, '.manifest')) storeOf(stage).remove(key)
    expect((await stage.done(stage.admin.backups.verify())).problems).toMatchObject([{ topic: 't' }])
    await stage.done(stage.client.producer().send({ topic: 't', value: 'new' }))
    await stage.done(stage.admin.backups.create())
    expect(await backedUpValues(stage, 't')).toEqual([...lines('record', 45), 'new'])
  })

  it('the store fails slowly -> its error, and no verdict', async () => {
    const stage = await startWithRecords()
    await stage.done(stage.admin.backups.create())
    storeOf(stage).intercept = ({ key }) =>
      key.endsWith('.log') ? { outcome: 'denied', delayMs: 1_500 } : undefined
    await expect(stage.done(stage.admin.backups.verify())).rejects.toMatchObject({
      code: 'REMOTE_STORAGE_UNAVAILABLE',
    })
  })
})

describe('creating and deleting backups', () => {
  it('another backup is running -> start refuses; create waits and makes its own', async () => {
    const stage = await startWithRecords()
    const { backupId, finish } = await startHeldBackup(stage)
    await expect(stage.done(stage.admin.backups.start())).rejects.toThrow(`${backupId} is still running`)
    await stage.done(stage.client.producer().send({ topic: 't', value: 'later' }))
    const second = stage.admin.backups.create()
    await stage.pass(200)
    await finish()
    expect((await backedUpValues(stage, 't', (await stage.done(second)).backupId)).at(-1)).toBe('later')
  })

  it('a running backup is deleted -> its caller is told, and its objects go', async () => {
    const stage = await startWithRecords()
    const { backupId, finish } = await startHeldBackup(stage)
    await stage.done(stage.admin.backups.delete(backupId))
    await expect(finish()).rejects.toThrow('was deleted')
    await stage.pass(10_000)
    expect([storeKeys(stage, '/logs/'), storeKeys(stage, '/backups/')]).toEqual([[], []])
    await expect(stage.done(stage.admin.backups.delete(backupId))).rejects.toMatchObject({
      code: 'BACKUP_NOT_FOUND',
    })
  })

  it('OBJ-26: the store refuses the uploads -> failed, with the cause; the next backup replaces it', async () => {
    const stage = await startWithRecords({ 'backup.stall.timeout.ms': 2_000 })
    storeOf(stage).intercept = ({ key }) => (key.endsWith('.log') ? { outcome: 'denied' } : undefined)
    await expect(stage.done(stage.admin.backups.create())).rejects.toThrow(
      /backup.stall.timeout.ms.*Partition 0 of t: .*memory:/,
    )
    expect([await statuses(stage), storeKeys(stage, '/backups/')]).toEqual([['failed'], []])
    storeOf(stage).intercept = () => undefined
    await stage.done(stage.admin.backups.create())
    await stage.pass(500)
    expect(await statuses(stage)).toEqual(['complete'])
  })

  it('OBJ-12: a restore has pinned it -> refused, unless forced', async () => {
    const stage = await startWithRecords()
    const backup = await stage.done(stage.admin.backups.create())
    storeOf(stage).set(pinKey(backup), Uint8Array.of(0))
    await expect(stage.done(stage.admin.backups.delete(backup.backupId))).rejects.toThrow(
      'in use by restore r1',
    )
    expect(await statuses(stage)).toEqual(['complete'])
    await stage.done(stage.admin.backups.delete(backup.backupId, { force: true }))
    expect([await statuses(stage), storeKeys(stage, '/pins/')]).toEqual([[], []])
  })

  it('OBJ-12: a pin arrives just before the deletion mark -> every object stays until the pin goes', async () => {
    const stage = await startWithRecords()
    const backup = await stage.done(stage.admin.backups.create())
    const needed = [...storeKeys(stage, '.log'), ...storeKeys(stage, '/backups/')]
    storeOf(stage).intercept = ({ key }) =>
      void (key.endsWith('/deleting') && storeOf(stage).set(pinKey(backup), Uint8Array.of(0)))
    await stage.done(stage.admin.backups.delete(backup.backupId))
    expect([await statuses(stage), storeOf(stage).keys()]).toEqual([
      ['deleting'],
      expect.arrayContaining(needed),
    ])
    storeOf(stage).intercept = () => undefined
    storeOf(stage).remove(pinKey(backup))
    await stage.until(() => storeKeys(stage, '/logs/').length + storeKeys(stage, '/backups/').length === 0)
  })

  it('OBJ-11: the store has a backup that is newer than the metadata -> it stays whole until its manifest is removed', async () => {
    const stage = await startWithRecords()
    const { backupId, clusterId } = await stage.done(stage.admin.backups.create())
    const manifest = { ...(await new BackupCatalog(storeSnapshot(stage), cpu).find()), backupId: 'newer' }
    const directory = `${clusterId}/backups/newer/`
    storeOf(stage).set(
      directory + manifest.contents,
      storeOf(stage).peek(storeKeys(stage, '/contents-')[0]!)!,
    )
    storeOf(stage).set(`${directory}manifest`, encodeBackupFile(MANIFEST_FILE, manifest, cpu))
    await stage.done(stage.admin.backups.delete(backupId))
    await stage.pass(30_000)
    expect(await backedUpValues(stage, 't', 'newer')).toHaveLength(45)
    expect(storeKeys(stage, backupId)).toEqual([])
    expect(countEvents(stage, 'backup-unknown')).toBeGreaterThan(0)
    storeOf(stage).remove(`${directory}manifest`)
    await stage.until(
      () => storeKeys(stage, '/logs/').length + storeKeys(stage, '/backups/').length === 0,
      120_000,
    )
  })

  it('the store has lost everything -> no backup until the old ones are deleted by force', async () => {
    const stage = await startWithRecords()
    const { backupId } = await stage.done(stage.admin.backups.create())
    for (const key of storeOf(stage).keys()) storeOf(stage).remove(key)
    await stage.until(() => countEvents(stage, 'object-store-unusable') > 0, 60_000)
    await expect(stage.done(stage.admin.backups.create())).rejects.toMatchObject({ code: 'BACKUP_FAILED' })
    await stage.done(stage.admin.backups.delete(backupId, { force: true }))
    await stage.done(stage.admin.backups.create())
    expect(await backedUpValues(stage, 't')).toHaveLength(45)
  })

  it('a schedule is set at run time -> it keeps the newest, and those that are manual or pinned', async () => {
    const stage = await startWithRecords()
    const manual = await stage.done(stage.admin.backups.create())
    const set = { 'backup.interval.ms': '2000', 'backup.retention.count': '2' }
    await stage.done(stage.admin.brokers.alterConfigs({ broker: null, set }))
    await stage.pass(1_000)
    const pinned = (await stage.done(stage.admin.backups.list()))[1]!
    storeOf(stage).set(pinKey(pinned), Uint8Array.of(0))
    await stage.pass(8_000)
    const scheduled = { status: 'complete', isScheduled: true }
    expect(await stage.done(stage.admin.backups.list())).toMatchObject([manual, pinned, scheduled, scheduled])
    expect([countEvents(stage, 'backup-complete'), storeKeys(stage, '/manifest').length]).toEqual([6, 4])
  })
})
