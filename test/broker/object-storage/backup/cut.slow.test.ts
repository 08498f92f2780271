import { describe, expect, it } from 'vitest'
import { deferred } from '../../../../src/base/async/deferred.ts'
import { createPartitions } from '../../../../src/formats/protocol/topics.ts'
import { OFFSETS_TOPIC } from '../../../../src/model/group-names.ts'
import { TRANSACTIONS_TOPIC } from '../../../../src/model/topic-name.ts'
import { lines, VirtualTopic } from '../../../scenarios/virtual-topic.ts'
import { BackupStage } from './backup-stage.ts'

/** Writes the value to `a` and `b` in one transaction. */
function transfer({ client }: BackupStage, value: string, beforeCommit?: Promise<void>): Promise<void> {
  return client.transaction(async (tx) => {
    await Promise.all(['a', 'b'].map((topic) => tx.send({ topic, value })))
    await beforeCommit
  })
}

function delayLink(stage: BackupStage, from: number, to: number, ms: number): void {
  stage.virtual.network.setLink(stage.node(from).name, stage.node(to).name, {
    latency: { minMs: ms, meanMs: ms },
  })
}

/** Node 3 coordinates the transactions. */
async function startWithTransactions(): Promise<BackupStage> {
  const stage = await BackupStage.start()
  await stage.topic('a', [1])
  await stage.topic('b', [2])
  await stage.done(transfer(stage, 'first'))
  await stage.place(TRANSACTIONS_TOPIC, [3, 1, 2])
  return stage
}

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
  it('OBJ-25: a transaction is open at the cut and commits during the upload -> absent; those after it are whole', async () => {
    const stage = await startWithTransactions()
    const mayCommit = deferred<void>()
    const open = transfer(stage, 'open', mayCommit.promise)
    await stage.virtual.pass(1_000)
    const later = lines('later', 12)
    for (const value of later) await stage.done(transfer(stage, value))
    const aborted = stage.client.transaction(async (tx) => {
      await tx.send({ topic: 'a', value: 'aborted' })
      throw new Error('no')
    })
    await expect(stage.done(aborted)).rejects.toThrow('no')
    const { backupId, finish } = await stage.startHeld()
    mayCommit.resolve()
    await stage.done(open)
    await finish()
    await stage.done(stage.backups.create())
    for (const topic of ['a', 'b']) {
      expect(await stage.values(topic, backupId)).toEqual(['first', ...later])
      expect(await stage.values(topic)).toEqual(['first', 'open', ...later])
    }
  })

  it('OBJ-25: one leader notes its end 50 ms after the other, under load -> each transaction is whole or absent', async () => {
    const stage = await startWithTransactions()
    await stage.done(transfer(stage, 'finds the coordinator'))
    delayLink(stage, 1, 2, 50)
    await backUpDuring(stage, (i) => transfer(stage, `load ${i}`))
    const a = await stage.values('a')
    expect(a.length).toBeGreaterThan(2)
    expect(await stage.values('b')).toEqual(a)
  })

  it('OBJ-25: a commit has reached only one partition for longer than the lease -> the cut waits for the other', async () => {
    const stage = await startWithTransactions()
    const mayCommit = deferred<void>()
    const commit = transfer(stage, 'half', mayCommit.promise)
    await stage.virtual.pass(1_000)
    delayLink(stage, 3, 2, 1_500)
    const { log } = (await VirtualTopic.find(stage.virtual, 'a')).replicaOn(stage.node(1))!
    const { lastMarkerOffset } = log.transactions
    mayCommit.resolve()
    await stage.virtual.until(() => log.transactions.lastMarkerOffset > lastMarkerOffset)
    await stage.done(Promise.all([stage.backups.create(), commit]))
    for (const topic of ['a', 'b']) expect(await stage.values(topic)).toEqual(['first', 'half'])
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
    const { services } = stage.node(1).server!.broker!
    await stage.done(services.forward(createPartitions, { topic: 'far', partitions: 2, timeoutMs: 5_000 }))
    expect(await stage.done(backup)).toMatchObject({ partitionCount: 2 })
  })
})
