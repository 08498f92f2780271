import { describe, expect, it } from 'vitest'
import { BackupStage } from '../backup/backup-stage.ts'
import { DamageStage, OLD } from './damage-stage.ts'

describe('backups and damage', () => {
  it('a tiered object is corrupt, and nobody knows -> a full backup is intact', async () => {
    const site = await DamageStage.start()
    const { stage } = site
    site.corrupt(site.keys('log')[2]!)
    await stage.done(stage.backups.create({ full: true }))
    expect(await stage.values('t')).toEqual(OLD)
  })

  it('tiered objects were replaced -> the next incremental backup has the new ones', async () => {
    const site = await DamageStage.start()
    const { stage } = site
    await stage.done(stage.backups.create())
    site.remove(site.keys('index'))
    await stage.done(stage.backups.create({ full: true }))
    expect(await site.storedValues()).toEqual(OLD)
  })

  it('an older backup is found damaged -> the next one does not build on the objects that they share', async () => {
    const stage = await BackupStage.start({
      nodes: 1,
      settings: { 'remote.storage.check.max.requests.per.second': 1 },
    })
    const [damaged, intact] = [await stage.topic('damaged'), await stage.topic('intact')]
    for (const topic of [damaged, intact]) await topic.send(OLD)
    const { backupId, sizeBytes } = await stage.done(stage.backups.create())
    await stage.done(stage.backups.create())
    const key = stage.keys(damaged.id).find((each) => each.endsWith('.log'))!
    const bytes = stage.bucket.peek(key)!
    stage.bucket.remove(key)
    await stage.done(stage.backups.verify({ backupId }))
    expect((await stage.done(stage.backups.create())).uploadedBytes).toBe(sizeBytes! / 2)
    expect(await stage.values('damaged')).toEqual(OLD)
    await stage.done(stage.backups.checkStore())
    const flags = async (): Promise<unknown[]> =>
      (await stage.done(stage.backups.list())).map((each) => each.isDamaged)
    expect(await flags()).toEqual([true, true, undefined])
    const { problems, notices } = await stage.done(stage.client.admin.cluster.health({ strict: true }))
    expect([problems, notices.map(({ code }) => code)]).toEqual([[], ['backup-damaged', 'backup-damaged']])
    stage.bucket.set(key, bytes)
    await stage.done(stage.backups.verify({ backupId }))
    expect(await flags()).toEqual([undefined, true, undefined])
  })

  it("the latest backup's list of partitions is lost -> unhealthy until the next backup", async () => {
    const site = await DamageStage.start()
    const { stage } = site
    await stage.done(stage.backups.create())
    site.remove(stage.keys('/contents-'))
    await site.checkAndRepair()
    expect(await site.problems()).toEqual(['backup-damaged'])
    await stage.done(stage.backups.create())
    expect(await site.problems()).toEqual([])
  })

  it.each([
    ['known', 'log'],
    ['unknown', 'manifest'],
  ] as const)(
    'history is lost, which is %s -> a partial backup of everything else, which says so',
    async (state, kind) => {
      const site = await DamageStage.start()
      const { stage } = site
      await (await stage.topic('other')).send(OLD)
      await site.moveToStore()
      await stage.done(site.admin.alterConfigs({ topic: 't', set: { 'remote.log.copy.disable': 'true' } }))
      await site.topic.send(['new'])
      site.remove([...site.keys('log'), ...site.keys(kind)])
      stage.node(1).kill()
      stage.node(1).start()
      await stage.virtual.untilAllReady()
      if (state === 'known') await site.checkAndRepair()
      const lack = /lacks (the )?offsets 0 to 44/
      await expect(stage.done(stage.backups.create())).rejects.toThrow(lack)
      expect([await stage.values('t'), await stage.values('other')]).toEqual([['new'], OLD])
      const partial = { status: 'partial', problem: expect.stringMatching(lack) }
      expect(await stage.done(stage.backups.list())).toMatchObject([partial])
      expect(await stage.done(stage.backups.list({ from: 'memory://store' }))).toMatchObject([partial])
      expect((await stage.done(stage.backups.verify())).problems).toMatchObject([
        { topic: 't', problem: partial.problem },
      ])
      expect((await site.problems()).sort()).toEqual(['backup-partial', 'history-lost'])
      const { restores } = site.admin
      const { backupId } = (await stage.done(stage.backups.list()))[0]!
      await expect(stage.done(restores.start({ topic: 't', as: 'copy' }))).rejects.toThrow(lack)
      const restoreId = await stage.done(restores.start({ topic: 't', as: 'copy', backupId }))
      expect((await stage.done(restores.wait(restoreId))).warnings).toContainEqual(partial.problem)
      await stage.done(site.admin.deleteRecords({ topic: 't', partition: 0, before: 45 }))
      await stage.done(stage.backups.create())
      expect(await site.problems()).toEqual([])
    },
  )

  it('the only replica of a topic is corrupt -> a partial backup of the other topics', async () => {
    const settings = { 'backup.stall.timeout.ms': 4_000, 'log.tail.cache.bytes': 0, 'log.journal.bytes': 0 }
    const stage = await BackupStage.start({ nodes: 1, settings })
    const topic = await stage.topic('t')
    for (const each of [topic, await stage.topic('other')]) await each.send(OLD)
    const node = stage.node(1)
    const path = `/data/topics/${topic.id}/0/${'0'.repeat(20)}.log`
    expect(node.disk.fileSystem.flip(path, 900, 1)).toBe(true)
    await expect(stage.done(stage.backups.create())).rejects.toThrow(
      /lacks offsets 0 to 44 of partition 0 of t,/,
    )
    expect([await stage.values('t'), await stage.values('other')]).toEqual([[], OLD])
    stage.virtual.logged.length = 0
  })

  it('a scheduled backup fails, or cannot start -> unhealthy until one succeeds', async () => {
    const settings = { 'backup.interval.ms': 60_000, 'backup.stall.timeout.ms': 2_000 }
    const site = await DamageStage.start({ settings })
    const { stage } = site
    stage.bucket.intercept = ({ key }) => (key.includes('/contents-') ? { outcome: 'denied' } : undefined)
    await stage.virtual.until(() => stage.count('backup-failed') > 0, 120_000)
    await stage.virtual.pass(100)
    expect(await site.problems()).toContain('backup-failed')
    stage.bucket.faults.outage = 'down'
    await stage.virtual.pass(150_000)
    expect(await site.problems()).toContain('backup-overdue')
    stage.bucket.heal()
    await stage.done(stage.backups.create())
    await stage.virtual.pass(1_000)
    expect((await site.problems()).filter((code) => code.startsWith('backup-'))).toEqual([])
  })
})
