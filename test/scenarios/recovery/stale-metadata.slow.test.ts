import { describe, expect, it } from 'vitest'
import { recoveryPlanText } from '../../../src/cli/cluster/recover-text.ts'
import {
  type FileSystem,
  readSmallFile,
  removeTree,
  writeFully,
} from '../../../src/io/storage/files/file-system.ts'
import { lines, type Stage } from '../../support/stage.ts'
import {
  checksumsOn,
  electAll,
  fullTopic,
  imageOn,
  joinNode,
  offlineEnvironment,
  outcomesOf,
  recoverNode,
  replaceDisks,
  startRecoverable,
} from './operator.ts'

const TIERING = {
  'remote.storage.url': 'memory://store',
  'remote.log.upload.interval.ms': 0,
  'remote.log.manager.task.interval.ms': 200,
  'remote.storage.cleanup.interval.ms': 1_000,
  'remote.storage.delete.delay.ms': 30_000,
  'remote.storage.claim.wait.ms': 2_000,
}

/** Returns a function that puts the files back, with the recovery points that belong to them. */
async function saveMetadata(fileSystem: FileSystem): Promise<(later: FileSystem) => Promise<void>> {
  const names = (await fileSystem.list('/data/metadata')).map(({ name }) => `metadata/${name}`)
  const files = new Map<string, Uint8Array>()
  for (const name of [...names, 'recovery-points'])
    files.set(name, (await readSmallFile(fileSystem, `/data/${name}`))!)
  return async (later) => {
    await removeTree(later, '/data/metadata')
    await later.remove('/data/recovery-points')
    await later.makeDirectory('/data/metadata')
    for (const [name, bytes] of files)
      await writeFully(await later.open(`/data/${name}`, 'create'), [bytes], 0)
  }
}

async function problemOf(stage: Stage, code: string) {
  const { problems, notices } = await stage.done(stage.newClient().admin.cluster.health())
  return [...problems, ...notices].find((problem) => problem.code === code)
}

/** The record of `orders` is only in the store, under a manifest that the lost nodes have replaced and deleted. */
async function recoverAfterLostRoot(replicationFactor: number) {
  const settings = {
    ...TIERING,
    'remote.storage.delete.delay.ms': 1_000,
    'log.retention.check.interval.ms': 500,
  }
  const stage = await startRecoverable({ settings })
  const { admin } = stage.newClient()
  const configs = { 'remote.storage.enable': 'true', 'local.retention.bytes': '0' }
  await stage.done(admin.createTopic({ name: 'orders', replicationFactor, configs }))
  const orders = await stage.findTopic('orders')
  const survivor = (orders.image.leader! % 3) + 1
  await orders.send(['a'])
  await stage.until(() => orders.image.remoteLog?.range.endOffset === 1)
  await stage.pass(500)
  await stage.until(() => orders.replicaOn(stage.node(survivor))?.log.localLogStartOffset !== 0)
  const root = orders.image.remoteLog!.range.manifest!
  stage.kill(survivor)
  await orders.send(['lost'])
  const bucket = stage.cluster.buckets.get('store')
  await stage.until(() => !bucket.keys().some((key) => key.endsWith(root)), 120_000)
  stage.kill(...[1, 2, 3].filter((id) => id !== survivor))
  const report = await recoverNode(stage, survivor)
  await stage.start(survivor)
  await stage.done(admin.store.takeOver())
  return { stage, report }
}

describe('a survivor with stale metadata', () => {
  it('its logs are ahead of it -> no epoch or producer id is reused, and no log is deleted, now or later', async () => {
    const stage = await startRecoverable()
    const { admin } = stage.newClient()
    const orders = await fullTopic(stage, 'orders')
    stage.kill(1)
    const restoreMetadata = await stage.done(saveMetadata(offlineEnvironment(stage, 1).fileSystem))
    await stage.pass(1_000)
    await stage.start(1)
    await orders.untilFull()
    const leader = orders.leaders[0]!.id
    stage.kill(leader)
    await stage.pass(3_000)
    await stage.start(leader)
    await orders.untilFull()
    await orders.send(lines('a', 3))
    await stage.done(admin.createPartitions('orders', 2))
    orders.partition = 1
    await orders.send(['in an unknown partition'])
    const later = await fullTopic(stage, 'later')
    await later.send(['in an unknown topic'])
    const lost = imageOn(stage, 2)
    const lostEpoch = lost.topics.get(orders.id)!.partitions[0]!.leaderEpoch
    stage.kill(1, 2, 3)
    await stage.done(restoreMetadata(offlineEnvironment(stage, 1).fileSystem))

    const report = await recoverNode(stage, 1)
    expect(report.isProvenStale).toBe(true)
    expect(outcomesOf(report, 'orders')).toEqual(['possibly-behind 3'])
    expect(report.unservedLogs.map(({ topic, endOffset }) => `${topic} ${endOffset}`).toSorted()).toEqual([
      'null 1',
      'orders 1',
    ])
    await stage.start(1)
    expect(stage.node(1).server!.broker!.brokerEpoch).toBeGreaterThan(lost.metadataOffset)
    await stage.done(admin.createPartitions('orders', 2))
    await orders.send(['new'])
    expect(await orders.readAll()).toEqual(['new'])
    expect(orders.image.leaderEpoch).toBeGreaterThan(lostEpoch)
    orders.partition = 0
    await orders.send(['b'])
    expect(await orders.readAll()).toEqual([...lines('a', 3), 'b'])
    expect(orders.image.leaderEpoch).toBeGreaterThan(lostEpoch)

    stage.kill(1)
    await stage.start(1)
    await stage.pass(70_000)
    const kept = await problemOf(stage, 'unused-logs-kept')
    expect(kept?.message).toContain(`${orders.id}/1.before-${report.recoveryId}, /data/topics/${later.id}/0`)
    stage.kill(1)
    const segments = Object.entries(await checksumsOn(stage, 1)).filter(
      ([path, crc]) => path.endsWith('.log') && crc !== 0,
    )
    expect(segments.map(([path]) => path.replace(/\/\d+\.log$/, ''))).toEqual(
      expect.arrayContaining([
        `/data/topics/${later.id}/0`,
        `/data/topics/${orders.id}/1.before-${report.recoveryId}`,
      ]),
    )
    expect(stage.failures).toEqual([])
  })

  it('it missed a longer retention -> nothing expires until the hold has ended, also after a restart', async () => {
    const settings = { 'log.retention.check.interval.ms': 1_000, 'recovery.cleanup.hold.ms': 20_000 }
    const stage = await startRecoverable({ settings })
    const orders = await fullTopic(stage, 'orders', { 'retention.ms': '5000' })
    await orders.send(['a'])
    stage.kill(1, 2, 3)
    await recoverNode(stage, 1)
    await stage.pass(30_000)
    await stage.start(1)
    await stage.pass(1_000)
    stage.kill(1)
    await stage.start(1)
    await stage.pass(10_000)
    expect(await orders.readAll()).toEqual(['a'])
    await stage.until(() => orders.replicaOn(stage.node(1))!.log.logStartOffset === 1)
  })

  it('it missed uploads -> the collector spares those objects, also after its own uploads have passed them', async () => {
    const stage = await startRecoverable({ settings: TIERING })
    const orders = await fullTopic(stage, 'orders', { 'remote.storage.enable': 'true' })
    const upload = async (value: string, endOffset: number): Promise<void> => {
      await orders.send([value])
      await stage.until(() => orders.hasController && orders.image.remoteLog?.range.endOffset === endOffset)
    }
    const objects = (suffix: string): string[] =>
      stage.cluster.buckets
        .get('store')
        .keys()
        .filter((key) => key.endsWith(suffix))
    await upload('a', 1)
    // The uploader renews its claim on the store. If the survivor missed that, it would need a takeover.
    const { generation } = imageOn(stage, 1).storeOwnership!
    await stage.until(() => imageOn(stage, 1).storeOwnership!.generation > generation, 120_000)
    await stage.pass(500)
    stage.kill(1)
    await upload('lost', 2)
    stage.kill(2, 3)
    const before = objects('.log')
    await recoverNode(stage, 1)
    await stage.start(1)
    await upload('b', 2)
    await stage.pass(10_000)
    await upload('c', 3)
    await stage.until(() => stage.events.includes('remote-objects-deleted'), 120_000)
    expect(objects('.log')).toEqual(expect.arrayContaining(before))
    expect(await orders.readAll()).toEqual(['a', 'b', 'c'])
  })

  it('its root manifest was collected -> the history is repaired from the data objects', async () => {
    const { stage, report } = await recoverAfterLostRoot(3)
    expect(recoveryPlanText(report)).not.toContain('UNREADABLE')
    const orders = await stage.findTopic('orders')
    expect(await orders.readAll()).toEqual(['a'])
  })

  it('its root manifest was collected, and an empty replacement is elected -> the preview warns, and that leader repairs it', async () => {
    const { stage, report } = await recoverAfterLostRoot(1)
    expect(recoveryPlanText(report)).toContain('UNREADABLE')
    await replaceDisks(stage, ...report.awaitedBrokers)
    await electAll(stage)
    expect(await (await stage.findTopic('orders')).readAll()).toEqual(['a'])
  })

  it('a second broker is kept, and has more -> the partition waits for it, and its log wins', async () => {
    const stage = await startRecoverable({ nodes: 4, voters: 3 })
    const { admin } = stage.newClient()
    await stage.done(admin.createTopic({ name: 'orders', replicationFactor: 4 }))
    const orders = await stage.findTopic('orders')
    await orders.send(['a'])
    stage.kill(1)
    await orders.send(['b'])
    stage.kill(2, 3)
    const report = await recoverNode(stage, 1, { keptBrokers: [4] })
    expect(outcomesOf(report, 'orders')).toEqual(['awaits-election 1'])
    await stage.start(1)
    await stage.until(() => stage.node(4).server === null)
    await joinNode(stage, 4, report.recoveryId)
    await stage.start(4)
    expect(orders.image.leader).toBeNull()
    await electAll(stage)
    await orders.send(['c'])
    expect(await orders.readAll()).toEqual(['a', 'b', 'c'])
  })

  it('a dedicated controller that missed a failover -> the brokers join with their logs, and nothing is lost', async () => {
    const stage = await startRecoverable({ nodes: 6, voters: 3, hasDedicatedControllers: true })
    const orders = await fullTopic(stage, 'orders')
    await orders.send(['a'])
    stage.kill(1)
    await stage.pass(3_000)
    stage.kill(orders.image.leader!)
    await orders.send(['b'])
    stage.kill(2, 3, 4, 5, 6)
    await expect(recoverNode(stage, 4)).rejects.toThrow(/has no metadata.*--join/)
    const report = await recoverNode(stage, 1)
    expect(outcomesOf(report, 'orders')).toEqual(['no-replica null'])
    await stage.start(1)
    for (const id of [4, 5, 6]) await joinNode(stage, id, report.recoveryId)
    await stage.start(4, 5, 6)
    expect(orders.image.leader).toBeNull()
    await electAll(stage)
    await orders.untilFull()
    expect(await orders.readAll()).toEqual(['a', 'b'])
    expect(stage.failures).toEqual([])
  })
})
