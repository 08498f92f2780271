import { describe, expect, it } from 'vitest'
import { createPartitions } from '../../../../src/formats/protocol/topics.ts'
import { OFFSETS_TOPIC } from '../../../../src/model/group-names.ts'
import { BackupStage } from './backup-stage.ts'
import { delayLink, startWithTransactions, transfer } from './cut-stage.ts'

/** Takes a backup while the step is repeated. */
async function backUpDuring(stage: BackupStage, step: (i: number) => Promise<unknown>): Promise<void> {
  let isDone = false
  const load = async (): Promise<void> => {
    for (let i = 0; !isDone; i++) await step(i)
  }
  const backup = stage.backups.create().finally(() => {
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
    const a = await stage.values('a')
    expect(a.length).toBeGreaterThan(2)
    expect(await stage.values('b')).toEqual(a)
  })

  it('transactions overlap, and the markers of each take over 8 s -> the hold grows until the cut succeeds', async () => {
    const stage = await startWithTransactions()
    for (const { disk } of stage.virtual.cluster.nodes)
      disk.extraDelayMs = (kind) => (kind === 'sync' ? 5_000 : 0)
    let isDone = false
    const load = async (): Promise<void> => {
      while (!isDone) await transfer(stage, 'load').catch(() => {})
    }
    for (let i = 0; i < 8; i++) {
      load().catch(() => {})
      await stage.virtual.pass(7_000)
    }
    const { status } = await stage.virtual.done(stage.backups.create({ timeoutMs: 120_000 }), 900_000)
    isDone = true
    expect(status).toBe('complete')
  })

  it('OBJ-25: offsets are committed at a distant coordinator during the cut -> none is ahead of its records', async () => {
    const stage = await BackupStage.start()
    const { id: topicId } = await stage.topic('a', [3])
    const producer = stage.client.producer()
    await stage.done(stage.client.admin.groups.reset({ group: 'g', topics: ['a'], to: 'end' }))
    const offsets = await stage.place(OFFSETS_TOPIC, [2, 3])
    await stage.done(producer.send({ topic: 'a', value: 'x' }))
    await stage.virtual.pass(1_000)
    const before = offsets.replicaOn(stage.node(2))!.highWatermark
    delayLink(stage, 1, 2, 50)
    await backUpDuring(stage, async (i) => {
      await producer.send({ topic: 'a', value: 'x' })
      const positions = [{ topicId, partition: 0, offset: i + 2, leaderEpoch: -1, rewind: false }]
      await stage
        .node(2)
        .server!.broker!.groups.commit('g', { member: null, initial: false, positions }, null)
    })
    const committedOffset = (await stage.records(OFFSETS_TOPIC)).length - before + 1
    expect(committedOffset).toBeGreaterThan(2)
    expect(committedOffset).toBeLessThanOrEqual((await stage.values('a')).length)
  })

  it('a partition has no leader -> transactions go on; the backup names it, and completes when it is back', async () => {
    const stage = await startWithTransactions()
    const offline = await stage.topic('offline', [3])
    await offline.send(['kept'])
    stage.node(3).kill()
    await stage.virtual.until(() => offline.image.leader === null)
    const backupId = await stage.done(stage.backups.start())
    await stage.done(transfer(stage, 'meanwhile'))
    await stage.virtual.pass(1_000)
    expect(await stage.done(stage.backups.list())).toMatchObject([
      { status: 'running', problem: 'Partition 0 of offline has no leader.' },
    ])
    stage.node(3).start()
    await stage.done(stage.backups.wait(backupId))
    expect([await stage.values('offline'), await stage.values('b')]).toEqual([
      ['kept'],
      ['first', 'meanwhile'],
    ])
  })

  it('OBJ-25: a partition is created while the cut is on its way -> another cut, which has it', async () => {
    const stage = await BackupStage.start()
    await stage.topic('far', [2])
    delayLink(stage, 2, 1, 300)
    const backup = stage.backups.create()
    await stage.virtual.until(() => stage.count('backup-running') > 0)
    await stage.virtual.pass(50)
    const broker = stage.node(1).server!.broker!
    await stage.done(broker.forward(createPartitions, { topic: 'far', partitions: 2, timeoutMs: 5_000 }))
    expect(await stage.done(backup)).toMatchObject({ partitionCount: 2 })
  })
})
