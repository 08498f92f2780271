import { describe, expect, it } from 'vitest'
import type { VirtualTopic } from '../../../support/stage.ts'
import { backedUpValues, placedTopic, startWithStore, storeKeys, storeOf } from '../backup/backups.ts'
import {
  bordersOf,
  checkAndRepair,
  corruptObject,
  damageOf,
  keysOf,
  logOn,
  moveToStore,
  OLD,
  problemsOf,
  removeObjects,
  setLocalRetention,
  startTiered,
  storedValues,
  untilUploaded,
} from './damaged-topic.ts'

const LOSSES: readonly (readonly [string, (topic: VirtualTopic) => unknown])[] = [
  ['a data object is missing', (topic) => removeObjects(topic.stage, keysOf(topic, 'log').slice(1, 2))],
  ['a data object is corrupt', (topic) => corruptObject(topic.stage, keysOf(topic, 'log')[1]!)],
  ['an index is corrupt', (topic) => corruptObject(topic.stage, keysOf(topic, 'index')[1]!)],
  ['the manifests are missing', (topic) => removeObjects(topic.stage, keysOf(topic, 'manifest'))],
  ['everything is missing', (topic) => removeObjects(topic.stage, storeKeys(topic.stage, topic.id))],
]

describe('the repair of tiered objects', () => {
  it('each kind of loss in turn -> uploaded again from the leader, and uploads go on', async () => {
    const topic = await startTiered()
    for (const [name, lose] of LOSSES) {
      await topic.stage.pass(4_000)
      lose(topic)
      expect(await checkAndRepair(topic), name).toBeGreaterThan(0)
      expect([name, damageOf(topic), await checkAndRepair(topic)]).toEqual([name, undefined, 0])
    }
    await topic.send(['new'])
    await untilUploaded(topic)
    expect([await storedValues(topic), await problemsOf(topic.stage)]).toEqual([[...OLD, 'new'], []])
  })

  it('a data object that a backup shares -> put back under its key, so the backup is intact again', async () => {
    const topic = await startTiered()
    const { stage } = topic
    const { backupId } = await stage.done(stage.admin.backups.create())
    removeObjects(stage, keysOf(topic, 'log'))
    expect((await stage.done(stage.admin.backups.verify())).problems).toHaveLength(4)
    await stage.until(() => damageOf(topic) === undefined)
    await checkAndRepair(topic)
    expect([await backedUpValues(stage, 't', backupId), await problemsOf(stage)]).toEqual([OLD, []])
  })

  it('the store forbids overwrites -> a corrupt object is replaced under a new key', async () => {
    const topic = await startTiered()
    const bucket = storeOf(topic.stage)
    corruptObject(topic.stage, keysOf(topic, 'log')[0]!)
    bucket.intercept = ({ operation, key }) =>
      operation === 'put' && key.includes('/logs/') && bucket.peek(key) !== null
        ? { outcome: 'denied' }
        : undefined
    await checkAndRepair(topic)
    expect(await storedValues(topic)).toEqual(OLD)
  })

  it('no disk has the records, and indexes and manifests are lost -> rebuilt from the data objects, with the aborts', async () => {
    const topic = await startTiered({ values: ['first'] })
    const { stage } = topic
    for (const isAborted of [true, false, true]) {
      const work = stage.client.transaction(async (transaction) => {
        for (const value of OLD.slice(0, 20)) await transaction.send({ topic: 't', value })
        if (isAborted) throw new Error('abort')
      })
      await stage.done(work.catch(() => {}))
    }
    await stage.pass(500)
    await untilUploaded(topic)
    await moveToStore(topic)
    for (const kind of ['index', 'manifest'] as const) {
      await stage.pass(4_000)
      removeObjects(stage, keysOf(topic, kind))
      await checkAndRepair(topic)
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
    const topic = await startTiered({ replicas: [2, 1, 3] })
    const { stage } = topic
    stage.node(3).kill()
    await moveToStore(topic, [1, 2])
    removeObjects(
      stage,
      storeKeys(stage, topic.id).filter((key) => !key.endsWith('manifest')),
    )
    await checkAndRepair(topic)
    stage.node(2).kill()
    await stage.until(() => topic.image.leader === 1)
    stage.node(2).start()
    await setLocalRetention(topic, '0')
    const { problems } = await stage.done(stage.admin.cluster.health({ strict: true }))
    expect(problems.find(({ code }) => code === 'history-lost')?.advice).toMatch(/^Start broker (2 and )?3 /)
    stage.node(3).start()
    const advisesDeletion = (): boolean =>
      stage.node(1).server!.broker!.featureProblems.some(({ advice }) => advice.includes('delete-records'))
    await stage.until(() => damageOf(topic) === undefined || advisesDeletion())
    expect(damageOf(topic)).toBeUndefined()
    expect(await storedValues(topic)).toEqual(OLD)
  })

  it('a follower that fell behind has the last copy, and nobody knows -> it keeps its log until the repair', async () => {
    const topic = await startTiered({ replicas: [1, 2] })
    const { stage } = topic
    const lost = keysOf(topic, 'log')
    stage.node(2).kill()
    await topic.send(['later'])
    await untilUploaded(topic)
    await moveToStore(topic)
    removeObjects(stage, lost)
    stage.node(2).start()
    await stage.until(() => topic.image.isr.length === 2)
    expect(await storedValues(topic)).toEqual([...OLD, 'later'])
  })

  it('an object is corrupt, and the last copy is on a follower that fell behind -> starting it repairs the object', async () => {
    const topic = await startTiered({ replicas: [1, 2] })
    const { stage } = topic
    stage.node(2).kill()
    await topic.send(['later'])
    await untilUploaded(topic)
    await moveToStore(topic)
    corruptObject(stage, keysOf(topic, 'log')[1]!)
    await checkAndRepair(topic)
    // The leader's search must not get ahead of the follower.
    storeOf(stage).intercept = ({ operation, key }) =>
      operation === 'put' && key.endsWith('.log') ? { outcome: 'down' } : undefined
    stage.node(2).start()
    await stage.untilAllReady()
    await stage.pass(3_000)
    expect(logOn(topic, 2).localLogStartOffset).toBe(0)
    storeOf(stage).heal()
    await stage.until(() => topic.image.isr.length === 2 && damageOf(topic) === undefined)
    expect(await storedValues(topic)).toEqual([...OLD, 'later'])
  })

  it('a replica with the last copy wins an unclean election behind the objects -> it puts them back first', async () => {
    const topic = await startTiered({ replicas: [3, 2] })
    const { stage } = topic
    const lost = keysOf(topic, 'log')
    stage.node(2).kill()
    await topic.send(['later'])
    await untilUploaded(topic)
    stage.node(3).kill()
    removeObjects(stage, lost)
    stage.node(2).start()
    await stage.until(() => stage.node(2).isReady && topic.image.leader === null)
    await stage.done(stage.admin.electLeaders({ topic: 't', election: { kind: 'unclean', replica: 2 } }))
    await stage.until(() => topic.leaders.length > 0)
    expect(await storedValues(topic)).toEqual([...OLD, 'later'])
  })

  it('the store is down, denies reads, or is not the right one -> no damage, and no local deletion', async () => {
    const topic = await startTiered()
    const { stage } = topic
    storeOf(stage).intercept = ({ key }) => (key.endsWith('.log') ? { outcome: 'denied' } : undefined)
    await setLocalRetention(topic, '0')
    await expect(stage.done(stage.admin.backups.checkStore())).rejects.toThrow(/could not be checked/)
    const putBack = removeObjects(stage, storeOf(stage).keys())
    storeOf(stage).heal()
    await stage.pass(3_000)
    expect([damageOf(topic), logOn(topic, 1).localLogStartOffset]).toEqual([undefined, 0])
    putBack()
    await moveToStore(topic)
  })
})

describe('lost history', () => {
  it('a consumer meets it -> unhealthy, also after a restart, until the object is back', async () => {
    const topic = await startTiered()
    const { stage } = topic
    await moveToStore(topic)
    const lost = [{ startOffset: bordersOf(topic)[1]!, endOffset: bordersOf(topic)[2]! }]
    const putBack = removeObjects(stage, keysOf(topic, 'log').slice(1, 2))
    const consumer = stage.client.consumer({ topic: 't', from: 'beginning' })
    const reading = (async () => {
      for await (const { offset } of consumer) if (offset === OLD.length - 1) break
    })()
    await stage.until(() => damageOf(topic)?.lost.length === 1)
    stage.node(1).kill()
    stage.node(1).start()
    await stage.untilAllReady()
    await stage.pass(1_000)
    expect(await problemsOf(stage)).toEqual(['history-lost'])
    expect((await stage.done(stage.admin.describeTopic('t'))).partitions[0]!.tiers).toMatchObject({ lost })
    putBack()
    await stage.done(reading)
    await stage.until(() => damageOf(topic) === undefined)
  })

  it('the disk has only the newest records, and the root is lost too -> the advised deletion keeps them', async () => {
    const topic = await startTiered()
    const { stage } = topic
    await moveToStore(topic)
    await topic.send(['kept'])
    await untilUploaded(topic)
    removeObjects(stage, storeKeys(stage, topic.id))
    await checkAndRepair(topic)
    const { problems } = await stage.done(stage.admin.cluster.health({ strict: true }))
    expect(problems[0]!.advice).toMatch(
      /give up offsets 0 to 44.*delete-records t --partition 0 --before 45`/,
    )
    await stage.done(stage.admin.deleteRecords({ topic: 't', partition: 0, before: 45 }))
    await stage.until(() => damageOf(topic) === undefined)
    expect([await storedValues(topic), await problemsOf(stage)]).toEqual([['kept'], []])
  })

  it('nobody reads it -> the background check finds it, at its rate', async () => {
    const settings = {
      'remote.storage.check.interval.ms': 20_000,
      'remote.storage.check.max.requests.per.second': 2,
    }
    const topic = await startTiered({ settings })
    const { stage } = topic
    await moveToStore(topic)
    corruptObject(stage, keysOf(topic, 'log')[3]!)
    const { counters } = stage.node(1).server!.broker!.remote.checker
    await stage.until(() => counters.checkedObjects > 0)
    // Three requests for each of four objects.
    expect(await stage.until(() => damageOf(topic) !== undefined)).toBeGreaterThanOrEqual(5_500)
  })
})
