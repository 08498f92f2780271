import { describe, expect, it } from 'vitest'
import { createPartitions } from '../../../../src/formats/protocol/topics.ts'
import { OFFSETS_TOPIC } from '../../../../src/model/group-names.ts'
import type { Stage } from '../../../support/stage.ts'
import {
  backedUpRecords,
  backedUpValues,
  countEvents,
  delayLink,
  placedTopic,
  placeTopic,
  startWithStore,
  startWithTransactions,
  transfer,
} from './backups.ts'

/** Takes a backup while the step is repeated. */
async function backUpDuring(stage: Stage, step: (i: number) => Promise<unknown>): Promise<void> {
  let isDone = false
  const load = async (): Promise<void> => {
    for (let i = 0; !isDone; i++) await step(i)
  }
  const backup = stage.admin.backups.create().finally(() => {
    isDone = true
  })
  await stage.done(Promise.all([backup, load()]))
}

describe('the cut of a backup', () => {
  it('OBJ-25: one leader notes its end 50 ms after the other, under load -> each transaction is whole or absent', async () => {
    const stage = await startWithTransactions()
    await stage.done(transfer(stage, 'finds the coordinator'))
    delayLink(stage, 1, 2, 50)
    await backUpDuring(stage, (i) => transfer(stage, `load ${i}`))
    const a = await backedUpValues(stage, 'a')
    expect(a.length).toBeGreaterThan(2)
    expect(await backedUpValues(stage, 'b')).toEqual(a)
  })

  it('transactions overlap, and the markers of each take over 8 s -> the hold grows until the cut succeeds', async () => {
    const stage = await startWithTransactions()
    for (const { disk } of stage.nodes) disk.extraDelayMs = (kind) => (kind === 'sync' ? 5_000 : 0)
    let isDone = false
    const load = async (): Promise<void> => {
      while (!isDone) await transfer(stage, 'load').catch(() => {})
    }
    for (let i = 0; i < 8; i++) {
      load().catch(() => {})
      await stage.pass(7_000)
    }
    const { status } = await stage.done(stage.admin.backups.create({ timeoutMs: 120_000 }), 900_000)
    isDone = true
    expect(status).toBe('complete')
  })

  it('OBJ-25: offsets are committed at a distant coordinator during the cut -> none is ahead of its records', async () => {
    const stage = await startWithStore()
    const { id: topicId } = await placedTopic(stage, 'a', [3])
    const producer = stage.client.producer()
    await stage.done(stage.admin.groups.reset({ group: 'g', topics: ['a'], to: 'end' }))
    const offsets = await placeTopic(stage, OFFSETS_TOPIC, [2, 3])
    await stage.done(producer.send({ topic: 'a', value: 'x' }))
    await stage.pass(1_000)
    const before = offsets.replicaOn(stage.node(2))!.highWatermark
    delayLink(stage, 1, 2, 50)
    await backUpDuring(stage, async (i) => {
      await producer.send({ topic: 'a', value: 'x' })
      const positions = [{ topicId, partition: 0, offset: i + 2, leaderEpoch: -1, rewind: false }]
      await stage
        .node(2)
        .server!.broker!.groups.commit('g', { member: null, initial: false, positions }, null)
    })
    const committedOffset = (await backedUpRecords(stage, OFFSETS_TOPIC)).length - before + 1
    expect(committedOffset).toBeGreaterThan(2)
    expect(committedOffset).toBeLessThanOrEqual((await backedUpValues(stage, 'a')).length)
  })

  it('a partition has no leader -> transactions go on; the backup names it, and completes when it is back', async () => {
    const stage = await startWithTransactions()
    const offline = await placedTopic(stage, 'offline', [3])
    await offline.send(['kept'])
    stage.node(3).kill()
    await stage.until(() => offline.image.leader === null)
    const backupId = await stage.done(stage.admin.backups.start())
    await stage.done(transfer(stage, 'meanwhile'))
    await stage.pass(1_000)
    expect(await stage.done(stage.admin.backups.list())).toMatchObject([
      { status: 'running', problem: 'Partition 0 of offline has no leader.' },
    ])
    stage.node(3).start()
    await stage.done(stage.admin.backups.wait(backupId))
    expect([await backedUpValues(stage, 'offline'), await backedUpValues(stage, 'b')]).toEqual([
      ['kept'],
      ['first', 'meanwhile'],
    ])
  })

  it('OBJ-25: a partition is created while the cut is on its way -> another cut, which has it', async () => {
    const stage = await startWithStore()
    await placedTopic(stage, 'far', [2])
    delayLink(stage, 2, 1, 300)
    const backup = stage.admin.backups.create()
    await stage.until(() => countEvents(stage, 'backup-running') > 0)
    await stage.pass(50)
    const broker = stage.node(1).server!.broker!
    await stage.done(broker.forward(createPartitions, { topic: 'far', partitions: 2, timeoutMs: 5_000 }))
    expect(await stage.done(backup)).toMatchObject({ partitionCount: 2 })
  })
})
