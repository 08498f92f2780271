// Whatever deletes a copy of records must first have read another one.

import { describe, expect, it } from 'vitest'
import {
  checkAndRepair,
  checkReassignedLastCopy,
  checkRepairBefore,
  corruptObject,
  damageOf,
  keysOf,
  moveToStore,
  OLD,
  removeObjects,
  startTiered,
  startWithCorruptLog,
  storedValues,
  untilUploaded,
} from './damaged-topic.ts'

describe('an object of the right size is corrupt, and nobody knows', () => {
  it('local retention -> it is repaired before the records leave the disk', async () => {
    const topic = await startTiered()
    corruptObject(topic.stage, keysOf(topic, 'log')[1]!)
    await moveToStore(topic)
    expect(await storedValues(topic)).toEqual(OLD)
  })

  it('a follower that fell behind has the last copy -> it is repaired before that log is emptied', async () => {
    const topic = await startTiered({ replicas: [1, 2] })
    const { stage } = topic
    stage.node(2).kill()
    await topic.send(['later'])
    await untilUploaded(topic)
    await moveToStore(topic)
    corruptObject(stage, keysOf(topic, 'log')[1]!)
    stage.node(2).start()
    await stage.until(() => topic.image.isr.length === 2 && damageOf(topic) === undefined)
    expect(await storedValues(topic)).toEqual([...OLD, 'later'])
  })

  it.each([[[1]]])(
    'the replica with the last copy is reassigned to %j -> it is repaired first',
    checkReassignedLastCopy,
  )
})

describe('history is lost, and a replica that is down may have it', () => {
  it('it is replaced -> it stays assigned until the advised deletion', async () => {
    const topic = await startTiered({ replicas: [1, 3] })
    const { stage } = topic
    const { admin } = stage
    stage.node(3).kill()
    await moveToStore(topic)
    removeObjects(stage, keysOf(topic, 'log').slice(0, 1))
    await checkAndRepair(topic)
    await stage.done(admin.reassignPartitions([{ topic: 't', partition: 0, replicas: [1, 2] }]))
    await stage.pass(3_000)
    const { problems } = await stage.done(admin.cluster.health({ strict: true }))
    expect([topic.image.replicas, problems.find(({ code }) => code === 'history-lost')?.advice]).toEqual([
      [1, 3, 2],
      expect.stringMatching(/^Start broker 3 .*--before 14`/),
    ])
    await stage.done(admin.deleteRecords({ topic: 't', partition: 0, before: 14 }))
    await stage.until(() => topic.image.reassignment === null)
  })
})

describe('the log that stays is corrupt, and nobody knows', () => {
  const KEEP_FIRST = [{ topic: 't', partition: 0, replicas: [1] }]

  it('a reassignment -> it is repaired before the other replica goes', () =>
    checkRepairBefore((admin) => admin.reassignPartitions(KEEP_FIRST)))

  it('the other replica is down -> it stays assigned, through a restart of the controller, until it has served the repair', async () => {
    const { stage, topic, admin, untilRemoved } = await startWithCorruptLog()
    stage.node(2).kill()
    await stage.until(() => topic.image.isr.length === 1)
    await stage.done(admin.reassignPartitions(KEEP_FIRST))
    stage.node(1).kill()
    stage.node(1).start()
    await stage.pass(5_000)
    expect(topic.image.replicas).toEqual([1, 2])
    stage.node(2).start()
    await untilRemoved()
    expect(await topic.readAll()).toEqual(OLD)
    for (const line of stage.logged.splice(0)) expect(line).toContain('log-damaged')
  })

  it('the other replica has the same damage -> it has no last copy, and goes', async () => {
    const { stage, topic, admin, corrupt, untilRemoved } = await startWithCorruptLog()
    corrupt(2)
    await stage.done(topic.replicaOn(stage.node(2))!.log.health.scrub(async () => {}))
    await stage.until(() => topic.image.isr.length === 1)
    await stage.done(admin.reassignPartitions(KEEP_FIRST))
    await untilRemoved()
    for (const line of stage.logged.splice(0)) expect(line).toContain('log-damaged')
  })
})
