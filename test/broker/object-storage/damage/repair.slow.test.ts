import { describe, expect, it } from 'vitest'
import { backedUpValues, placedTopic, startWithStore, storeKeys, storeOf } from '../backup/backups.ts'
import { DamagedTopic, OLD } from './damaged-topic.ts'

const LOSSES: readonly (readonly [string, (site: DamagedTopic) => unknown])[] = [
  ['a data object is missing', (site) => site.remove(site.keys('log').slice(1, 2))],
  ['a data object is corrupt', (site) => site.corrupt(site.keys('log')[1]!)],
  ['an index is corrupt', (site) => site.corrupt(site.keys('index')[1]!)],
  ['the manifests are missing', (site) => site.remove(site.keys('manifest'))],
  ['everything is missing', (site) => site.remove(storeKeys(site.stage, site.topic.id))],
]

describe('the repair of tiered objects', () => {
  it('each kind of loss in turn -> uploaded again from the leader, and uploads go on', async () => {
    const site = await DamagedTopic.start()
    for (const [name, lose] of LOSSES) {
      await site.stage.pass(4_000)
      lose(site)
      expect(await site.checkAndRepair(), name).toBeGreaterThan(0)
      expect([name, site.damage, await site.checkAndRepair()]).toEqual([name, undefined, 0])
    }
    await site.topic.send(['new'])
    await site.untilUploaded()
    expect([await site.storedValues(), await site.problems()]).toEqual([[...OLD, 'new'], []])
  })

  it('a data object that a backup shares -> put back under its key, so the backup is intact again', async () => {
    const site = await DamagedTopic.start()
    const { stage } = site
    const { backupId } = await stage.done(stage.admin.backups.create())
    site.remove(site.keys('log'))
    expect((await stage.done(stage.admin.backups.verify())).problems).toHaveLength(4)
    await stage.until(() => site.damage === undefined)
    await site.checkAndRepair()
    expect([await backedUpValues(stage, 't', backupId), await site.problems()]).toEqual([OLD, []])
  })

  it('the store forbids overwrites -> a corrupt object is replaced under a new key', async () => {
    const site = await DamagedTopic.start()
    const bucket = storeOf(site.stage)
    site.corrupt(site.keys('log')[0]!)
    bucket.intercept = ({ operation, key }) =>
      operation === 'put' && key.includes('/logs/') && bucket.peek(key) !== null
        ? { outcome: 'denied' }
        : undefined
    await site.checkAndRepair()
    expect(await site.storedValues()).toEqual(OLD)
  })

  it('no disk has the records, and indexes and manifests are lost -> rebuilt from the data objects, with the aborts', async () => {
    const site = await DamagedTopic.start({ values: ['first'] })
    const { stage } = site
    for (const isAborted of [true, false, true]) {
      const work = stage.client.transaction(async (transaction) => {
        for (const value of OLD.slice(0, 20)) await transaction.send({ topic: 't', value })
        if (isAborted) throw new Error('abort')
      })
      await stage.done(work.catch(() => {}))
    }
    await stage.pass(500)
    await site.untilUploaded()
    await site.moveToStore()
    for (const kind of ['index', 'manifest'] as const) {
      await stage.pass(4_000)
      site.remove(site.keys(kind))
      await site.checkAndRepair()
      const { backupId } = await stage.done(stage.admin.backups.create())
      expect([kind, await backedUpValues(stage, 't', backupId)]).toEqual([
        kind,
        ['first', ...OLD.slice(0, 20)],
      ])
      await stage.done(stage.admin.backups.delete(backupId))
    }
  })

  it('a topic that was restored in place loses its manifests -> rebuilt from the objects of the backup', async () => {
    const stage = await startWithStore({ nodes: 1 })
    const { admin } = stage.client
    await (await placedTopic(stage, 't')).send(OLD)
    await stage.done(stage.admin.backups.create())
    const restoreId = await stage.done(admin.restores.start({ topic: 't', as: 'copy', download: false }))
    await stage.done(admin.restores.wait(restoreId))
    const copy = await stage.findTopic('copy')
    stage.node(1).kill()
    for (const key of storeKeys(stage, copy.id)) if (key.endsWith('.manifest')) storeOf(stage).remove(key)
    stage.node(1).start()
    await stage.untilAllReady()
    expect(await copy.readAll()).toEqual(OLD)
  })

  it('only a follower that is down has the records -> lost until it returns, through a change of the leader', async () => {
    const site = await DamagedTopic.start({ replicas: [2, 1, 3] })
    const { stage } = site
    stage.node(3).kill()
    await site.moveToStore([1, 2])
    site.remove(storeKeys(site.stage, site.topic.id).filter((key) => !key.endsWith('manifest')))
    await site.checkAndRepair()
    stage.node(2).kill()
    await stage.until(() => site.topic.image.leader === 1)
    stage.node(2).start()
    await site.setLocalRetention('0')
    const { problems } = await stage.done(site.admin.cluster.health({ strict: true }))
    expect(problems.find(({ code }) => code === 'history-lost')?.advice).toMatch(/^Start broker (2 and )?3 /)
    stage.node(3).start()
    const advisesDeletion = (): boolean =>
      stage.node(1).server!.broker!.featureProblems.some(({ advice }) => advice.includes('delete-records'))
    await stage.until(() => site.damage === undefined || advisesDeletion())
    expect(site.damage).toBeUndefined()
    expect(await site.storedValues()).toEqual(OLD)
  })

  it('a follower that fell behind has the last copy, and nobody knows -> it keeps its log until the repair', async () => {
    const site = await DamagedTopic.start({ replicas: [1, 2] })
    const { stage } = site
    const lost = site.keys('log')
    stage.node(2).kill()
    await site.topic.send(['later'])
    await site.untilUploaded()
    await site.moveToStore()
    site.remove(lost)
    stage.node(2).start()
    await stage.until(() => site.topic.image.isr.length === 2)
    expect(await site.storedValues()).toEqual([...OLD, 'later'])
  })

  it('an object is corrupt, and the last copy is on a follower that fell behind -> starting it repairs the object', async () => {
    const site = await DamagedTopic.start({ replicas: [1, 2] })
    const { stage } = site
    stage.node(2).kill()
    await site.topic.send(['later'])
    await site.untilUploaded()
    await site.moveToStore()
    site.corrupt(site.keys('log')[1]!)
    await site.checkAndRepair()
    // The leader's search must not get ahead of the follower.
    storeOf(stage).intercept = ({ operation, key }) =>
      operation === 'put' && key.endsWith('.log') ? { outcome: 'down' } : undefined
    stage.node(2).start()
    await stage.untilAllReady()
    await stage.pass(3_000)
    expect(site.logOn(2).localLogStartOffset).toBe(0)
    storeOf(stage).heal()
    await stage.until(() => site.topic.image.isr.length === 2 && site.damage === undefined)
    expect(await site.storedValues()).toEqual([...OLD, 'later'])
  })

  it('a replica with the last copy wins an unclean election behind the objects -> it puts them back first', async () => {
    const site = await DamagedTopic.start({ replicas: [3, 2] })
    const { stage } = site
    const lost = site.keys('log')
    stage.node(2).kill()
    await site.topic.send(['later'])
    await site.untilUploaded()
    stage.node(3).kill()
    site.remove(lost)
    stage.node(2).start()
    await stage.until(() => stage.node(2).isReady && site.topic.image.leader === null)
    await stage.done(site.admin.electLeaders({ topic: 't', election: { kind: 'unclean', replica: 2 } }))
    await stage.until(() => site.topic.leaders.length > 0)
    expect(await site.storedValues()).toEqual([...OLD, 'later'])
  })

  it('the store is down, denies reads, or is not the right one -> no damage, and no local deletion', async () => {
    const site = await DamagedTopic.start()
    const { stage } = site
    storeOf(stage).intercept = ({ key }) => (key.endsWith('.log') ? { outcome: 'denied' } : undefined)
    await site.setLocalRetention('0')
    await expect(stage.done(stage.admin.backups.checkStore())).rejects.toThrow(/could not be checked/)
    const putBack = site.remove(storeOf(stage).keys())
    storeOf(stage).heal()
    await stage.pass(3_000)
    expect([site.damage, site.logOn(1).localLogStartOffset]).toEqual([undefined, 0])
    putBack()
    await site.moveToStore()
  })
})

describe('lost history', () => {
  it('a consumer meets it -> unhealthy, also after a restart, until the object is back', async () => {
    const site = await DamagedTopic.start()
    const { stage } = site
    await site.moveToStore()
    const lost = [{ startOffset: site.borders[1]!, endOffset: site.borders[2]! }]
    const putBack = site.remove(site.keys('log').slice(1, 2))
    const consumer = stage.client.consumer({ topic: 't', from: 'beginning' })
    const reading = (async () => {
      for await (const { offset } of consumer) if (offset === OLD.length - 1) break
    })()
    await stage.until(() => site.damage?.lost.length === 1)
    stage.node(1).kill()
    stage.node(1).start()
    await stage.untilAllReady()
    await stage.pass(1_000)
    expect(await site.problems()).toEqual(['history-lost'])
    expect((await stage.done(site.admin.describeTopic('t'))).partitions[0]!.tiers).toMatchObject({ lost })
    putBack()
    await stage.done(reading)
    await stage.until(() => site.damage === undefined)
  })

  it('the disk has only the newest records, and the root is lost too -> the advised deletion keeps them', async () => {
    const site = await DamagedTopic.start()
    const { stage } = site
    await site.moveToStore()
    await site.topic.send(['kept'])
    await site.untilUploaded()
    site.remove(storeKeys(stage, site.topic.id))
    await site.checkAndRepair()
    const { problems } = await stage.done(site.admin.cluster.health({ strict: true }))
    expect(problems[0]!.advice).toMatch(
      /give up offsets 0 to 44.*delete-records t --partition 0 --before 45`/,
    )
    await stage.done(site.admin.deleteRecords({ topic: 't', partition: 0, before: 45 }))
    await stage.until(() => site.damage === undefined)
    expect([await site.storedValues(), await site.problems()]).toEqual([['kept'], []])
  })

  it('nobody reads it -> the background check finds it, at its rate', async () => {
    const settings = {
      'remote.storage.check.interval.ms': 20_000,
      'remote.storage.check.max.requests.per.second': 2,
    }
    const site = await DamagedTopic.start({ settings })
    const { stage } = site
    await site.moveToStore()
    site.corrupt(site.keys('log')[3]!)
    const { counters } = stage.node(1).server!.broker!.remote.checker
    await stage.until(() => counters.checkedObjects > 0)
    // Three requests for each of four objects.
    expect(await stage.until(() => site.damage !== undefined)).toBeGreaterThanOrEqual(5_500)
  })
})
