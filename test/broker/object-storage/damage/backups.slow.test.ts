import { describe, expect, it } from 'vitest'
import {
  backedUpValues,
  countEvents,
  placedTopic,
  startWithStore,
  storeKeys,
  storeOf,
} from '../backup/backups.ts'
import {
  checkAndRepair,
  corruptObject,
  keysOf,
  moveToStore,
  OLD,
  problemsOf,
  removeObjects,
  startTiered,
  storedValues,
} from './damaged-topic.ts'

describe('backups and damage', () => {
  it('a tiered object is corrupt, and nobody knows -> a full backup is intact', async () => {
    const topic = await startTiered()
    const { stage } = topic
    corruptObject(stage, keysOf(topic, 'log')[2]!)
    await stage.done(stage.admin.backups.create({ full: true }))
    expect(await backedUpValues(stage, 't')).toEqual(OLD)
  })

  it('tiered objects were replaced -> the next incremental backup has the new ones', async () => {
    const topic = await startTiered()
    const { stage } = topic
    await stage.done(stage.admin.backups.create())
    removeObjects(stage, keysOf(topic, 'index'))
    await stage.done(stage.admin.backups.create({ full: true }))
    expect(await storedValues(topic)).toEqual(OLD)
  })

  it('an older backup is found damaged -> the next one does not build on the objects that they share', async () => {
    const stage = await startWithStore({
      nodes: 1,
      settings: { 'remote.storage.check.max.requests.per.second': 1 },
    })
    const [damaged, intact] = [await placedTopic(stage, 'damaged'), await placedTopic(stage, 'intact')]
    for (const topic of [damaged, intact]) await topic.send(OLD)
    const { backupId, sizeBytes } = await stage.done(stage.admin.backups.create())
    await stage.done(stage.admin.backups.create())
    const key = storeKeys(stage, damaged.id).find((each) => each.endsWith('.log'))!
    const bytes = storeOf(stage).peek(key)!
    storeOf(stage).remove(key)
    await stage.done(stage.admin.backups.verify({ backupId }))
    expect((await stage.done(stage.admin.backups.create())).uploadedBytes).toBe(sizeBytes! / 2)
    expect(await backedUpValues(stage, 'damaged')).toEqual(OLD)
    await stage.done(stage.admin.backups.checkStore())
    const flags = async (): Promise<unknown[]> =>
      (await stage.done(stage.admin.backups.list())).map((each) => each.isDamaged)
    expect(await flags()).toEqual([true, true, undefined])
    const { problems, notices } = await stage.done(stage.admin.cluster.health({ strict: true }))
    expect([problems, notices.map(({ code }) => code)]).toEqual([[], ['backup-damaged', 'backup-damaged']])
    storeOf(stage).set(key, bytes)
    await stage.done(stage.admin.backups.verify({ backupId }))
    expect(await flags()).toEqual([undefined, true, undefined])
  })

  it("the latest backup's list of partitions is lost -> unhealthy until the next backup", async () => {
    const topic = await startTiered()
    const { stage } = topic
    await stage.done(stage.admin.backups.create())
    removeObjects(stage, storeKeys(stage, '/contents-'))
    await checkAndRepair(topic)
    expect(await problemsOf(stage)).toEqual(['backup-damaged'])
    await stage.done(stage.admin.backups.create())
    expect(await problemsOf(stage)).toEqual([])
  })

  it.each([
    ['known', 'log'],
    ['unknown', 'manifest'],
  ] as const)(
    'history is lost, which is %s -> a partial backup of everything else, which says so',
    async (state, kind) => {
      const topic = await startTiered()
      const { stage } = topic
      await (await placedTopic(stage, 'other')).send(OLD)
      await moveToStore(topic)
      await stage.done(stage.admin.alterConfigs({ topic: 't', set: { 'remote.log.copy.disable': 'true' } }))
      await topic.send(['new'])
      removeObjects(stage, [...keysOf(topic, 'log'), ...keysOf(topic, kind)])
      stage.node(1).kill()
      stage.node(1).start()
      await stage.untilAllReady()
      if (state === 'known') await checkAndRepair(topic)
      const lack = /lacks (the )?offsets 0 to 44/
      await expect(stage.done(stage.admin.backups.create())).rejects.toThrow(lack)
      expect([await backedUpValues(stage, 't'), await backedUpValues(stage, 'other')]).toEqual([['new'], OLD])
      const partial = { status: 'partial', problem: expect.stringMatching(lack) }
      expect(await stage.done(stage.admin.backups.list())).toMatchObject([partial])
      expect(await stage.done(stage.admin.backups.list({ from: 'memory://store' }))).toMatchObject([partial])
      expect((await stage.done(stage.admin.backups.verify())).problems).toMatchObject([
        { topic: 't', problem: partial.problem },
      ])
      expect((await problemsOf(stage)).sort()).toEqual(['backup-partial', 'history-lost'])
      const { restores } = stage.admin
      const { backupId } = (await stage.done(stage.admin.backups.list()))[0]!
      await expect(stage.done(restores.start({ topic: 't', as: 'copy' }))).rejects.toThrow(lack)
      const restoreId = await stage.done(restores.start({ topic: 't', as: 'copy', backupId }))
      expect((await stage.done(restores.wait(restoreId))).warnings).toContainEqual(partial.problem)
      await stage.done(stage.admin.deleteRecords({ topic: 't', partition: 0, before: 45 }))
      await stage.done(stage.admin.backups.create())
      expect(await problemsOf(stage)).toEqual([])
    },
  )

  it('the only replica of a topic is corrupt -> a partial backup of the other topics', async () => {
    const settings = { 'backup.stall.timeout.ms': 4_000, 'log.tail.cache.bytes': 0, 'log.journal.bytes': 0 }
    const stage = await startWithStore({ nodes: 1, settings })
    const topic = await placedTopic(stage, 't')
    for (const each of [topic, await placedTopic(stage, 'other')]) await each.send(OLD)
    const node = stage.node(1)
    const path = `/data/topics/${topic.id}/0/${'0'.repeat(20)}.log`
    expect(node.disk.fileSystem.flip(path, 900, 1)).toBe(true)
    await expect(stage.done(stage.admin.backups.create())).rejects.toThrow(
      /lacks offsets 0 to 44 of partition 0 of t,/,
    )
    expect([await backedUpValues(stage, 't'), await backedUpValues(stage, 'other')]).toEqual([[], OLD])
    stage.logged.length = 0
  })

  it('a scheduled backup fails, or cannot start -> unhealthy until one succeeds', async () => {
    const settings = { 'backup.interval.ms': 60_000, 'backup.stall.timeout.ms': 2_000 }
    const topic = await startTiered({ settings })
    const { stage } = topic
    storeOf(stage).intercept = ({ key }) => (key.includes('/contents-') ? { outcome: 'denied' } : undefined)
    await stage.until(() => countEvents(stage, 'backup-failed') > 0, 120_000)
    await stage.pass(100)
    expect(await problemsOf(stage)).toContain('backup-failed')
    storeOf(stage).faults.outage = 'down'
    await stage.pass(150_000)
    expect(await problemsOf(stage)).toContain('backup-overdue')
    storeOf(stage).heal()
    await stage.done(stage.admin.backups.create())
    await stage.pass(1_000)
    expect((await problemsOf(stage)).filter((code) => code.startsWith('backup-'))).toEqual([])
  })
})
