import { describe, expect, it } from 'vitest'
import { lines } from '../../../support/stage.ts'
import {
  backedUpValues,
  countEvents,
  placedTopic,
  startHeldBackup,
  startWithStore,
  storeKeys,
  storeOf,
} from './backups.ts'

/** Four objects. */
const OLD = lines('old', 45)
const COMPACTED = {
  'cleanup.policy': 'compact',
  'segment.ms': '1000',
  'delete.retention.ms': '500',
  'min.cleanable.dirty.ratio': '0',
}
const TIERED = { 'remote.storage.enable': 'true', 'local.retention.ms': '0', 'segment.ms': '1000' }

describe('the uploads of a backup', () => {
  it('later backups -> upload only what is new, and stay whole when the first is deleted', async () => {
    const stage = await startWithStore({ nodes: 1 })
    const topic = await placedTopic(stage, 't')
    await placedTopic(stage, 'empty')
    await topic.send(OLD)
    const first = await stage.done(stage.admin.backups.create())
    expect(first).toMatchObject({ topicCount: 2, uploadedBytes: first.sizeBytes })
    const puts = storeOf(stage).requests.put
    expect(await stage.done(stage.admin.backups.create())).toMatchObject({
      uploadedBytes: 0,
      sizeBytes: first.sizeBytes,
    })
    expect(storeOf(stage).requests.put - puts).toBe(2)
    await topic.send(['new'])
    await stage.done(stage.admin.deleteRecords({ topic: 't', partition: 0, before: 20 }))
    const third = await stage.done(stage.admin.backups.create())
    expect(third.uploadedBytes).toBeLessThan(100)
    expect(third.sizeBytes).toBeLessThan(first.sizeBytes!)
    expect(await backedUpValues(stage, 't', first.backupId)).toEqual(OLD)
    for (const { backupId } of (await stage.done(stage.admin.backups.list())).slice(0, 2))
      await stage.done(stage.admin.backups.delete(backupId))
    await stage.until(() => storeKeys(stage, '.log').length === 4)
    expect([await backedUpValues(stage, 't'), await backedUpValues(stage, 'empty')]).toEqual([
      [...OLD.slice(20), 'new'],
      [],
    ])
  })

  it('OBJ-12: a tiered topic loses its local records during the backup, and is deleted later -> whole, with shared objects', async () => {
    const stage = await startWithStore({ nodes: 1 })
    const topic = await placedTopic(stage, 't', [1], TIERED)
    const { log } = topic.replicaOn(stage.node(1))!
    await topic.send(OLD)
    await stage.until(() => log.localLogStartOffset === OLD.length)
    expect(await stage.done(stage.admin.backups.create())).toMatchObject({ uploadedBytes: 0 })
    storeOf(stage).intercept = ({ operation }) => (operation === 'put' ? { delayMs: 500 } : undefined)
    await topic.send(OLD)
    const { finish } = await startHeldBackup(stage)
    await topic.send(['after the cut'])
    await stage.until(() => log.localLogStartOffset > 2 * OLD.length)
    await stage.done(stage.admin.deleteRecords({ topic: 't', partition: 0, before: OLD.length }))
    await finish()
    await stage.done(stage.admin.deleteTopic('t'))
    await stage.pass(5_000)
    expect(await backedUpValues(stage, 't')).toEqual([...OLD, ...OLD])
  })

  it('OBJ-12: records and a topic are deleted before their upload -> a new cut instead of a gap', async () => {
    const stage = await startWithStore({ nodes: 1 })
    const [trimmed, deleted] = [await placedTopic(stage, 'trimmed'), await placedTopic(stage, 'deleted')]
    for (const topic of [trimmed, deleted]) await topic.send(OLD)
    const { finish } = await startHeldBackup(stage)
    await trimmed.send(['new'])
    await stage.done(stage.admin.deleteRecords({ topic: 'trimmed', partition: 0, before: 30 }))
    await stage.done(stage.admin.deleteTopic('deleted'))
    expect(await finish()).toMatchObject({ topicCount: 1 })
    expect(await backedUpValues(stage, 'trimmed')).toEqual([...OLD.slice(30), 'new'])
  })

  it('the log starts inside a batch -> so does the backup', async () => {
    const stage = await startWithStore({ nodes: 1 })
    await placedTopic(stage, 't')
    const producer = stage.client.producer({ lingerMs: 50 })
    await stage.done(Promise.all(OLD.map((value) => producer.send({ topic: 't', value }))))
    await stage.done(stage.admin.deleteRecords({ topic: 't', partition: 0, before: 7 }))
    await stage.done(stage.admin.backups.create())
    expect(await backedUpValues(stage, 't')).toEqual(OLD.slice(7))
  })

  it('OBJ-12: keys are deleted after the cut, and the leader dies -> their values are in this backup and not in the next', async () => {
    const stage = await startWithStore()
    const topic = await placedTopic(stage, 't', [2, 3], COMPACTED)
    const producer = stage.client.producer()
    for (const key of OLD) await stage.done(producer.send({ topic: 't', key, value: key }))
    const { finish } = await startHeldBackup(stage)
    await stage.done(Promise.all(OLD.slice(1).map((key) => producer.send({ topic: 't', key, value: null }))))
    await stage.pass(3_000)
    stage.node(2).kill()
    await finish()
    expect([await backedUpValues(stage, 't'), countEvents(stage, 'backup-cut-repeated')]).toEqual([OLD, 0])
    stage.node(2).start()
    await stage.until(() => topic.replicaOn(stage.node(3))!.log.compaction.removedBelow > OLD.length)
    await stage.pass(500)
    await stage.done(stage.admin.backups.create())
    expect(await backedUpValues(stage, 't')).toEqual([OLD[0]])
  })

  it('an unclean election replaces records of the last backup and of the cut -> one history', async () => {
    const stage = await startWithStore()
    const topic = await placedTopic(stage, 't', [2, 3])
    await topic.send(['common'])
    stage.node(3).kill()
    await topic.send(['lost'])
    const first = await stage.done(stage.admin.backups.create())
    await topic.send(['lost too'])
    const { finish } = await startHeldBackup(stage)
    stage.node(2).kill()
    stage.node(3).start()
    await stage.until(() => stage.node(3).isReady && topic.image.leader === null)
    await stage.done(stage.admin.electLeaders({ topic: 't', election: { kind: 'unclean', replica: 3 } }))
    await topic.send(OLD)
    await finish()
    const values = await backedUpValues(stage, 't')
    expect(values).toEqual(['common', ...OLD.slice(0, values.length - 1)])
    expect(await backedUpValues(stage, 't', first.backupId)).toEqual(['common', 'lost'])
  })

  it('OBJ-26: the broker that runs it is killed midway -> no manifest until another has resumed from the checkpoint', async () => {
    const stage = await startWithStore({ voters: 3 })
    const topic = await placedTopic(stage, 't', [1, 2])
    await topic.send(OLD)
    const written: string[] = []
    storeOf(stage).intercept = ({ operation, key }) => {
      if (operation !== 'put' || key.includes('/probes/')) return undefined
      written.push(key)
      return { delayMs: key.endsWith('.log') ? 4_000 : 0 }
    }
    const backup = stage.admin.backups.create()
    await stage.until(() => storeKeys(stage, 'checkpoint-').length > 0)
    await stage.pass(100)
    stage.node(1).kill()
    expect(await stage.done(stage.admin.backups.list({ from: 'memory://store' }))).toEqual([])
    const { backupId } = await stage.done(backup)
    expect(await backedUpValues(stage, 't')).toEqual(OLD)
    expect(written.filter((key) => /\/0{20}-.*\.log$/.test(key))).toHaveLength(1)
    expect(written.at(-1)).toContain(`${backupId}/manifest`)
    await stage.until(() => storeKeys(stage, 'checkpoint-').length === 0)
  })

  it('requests fail, lose their responses and land late -> whole backups, no key with two contents, no garbage', async () => {
    const stage = await startWithStore({ nodes: 1 })
    const topic = await placedTopic(stage, 't')
    const overwritten: string[] = []
    storeOf(stage).onChange = (key, bytes, previous) => {
      if (bytes && previous && !Buffer.from(bytes).equals(previous)) overwritten.push(key)
    }
    Object.assign(storeOf(stage).faults, {
      failPercent: 10,
      lostResponsePercent: 10,
      latePercent: 10,
      lateMaxMs: 5_000,
    })
    for (let round = 1; round <= 3; round++) {
      await topic.send(OLD.slice(15 * round - 15, 15 * round))
      const { backupId } = await stage.done(stage.admin.backups.create())
      expect(await backedUpValues(stage, 't', backupId)).toEqual(OLD.slice(0, 15 * round))
    }
    for (const { backupId } of await stage.done(stage.admin.backups.list()))
      await stage.done(stage.admin.backups.delete(backupId))
    storeOf(stage).heal()
    await stage.pass(20_000)
    expect([overwritten, storeKeys(stage, '/backups/'), storeKeys(stage, '/logs/')]).toEqual([[], [], []])
  })
})
