import { describe, expect, it } from 'vitest'
import { recoveryPlanText } from '../../../src/cli/cluster/recover-text.ts'
import {
  type FileSystem,
  readSmallFile,
  removeTree,
  writeFully,
} from '../../../src/io/storage/files/file-system.ts'
import { lines, VirtualTopic } from '../virtual-topic.ts'
import { outcomesOf, Stage } from './stage.ts'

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
  const { problems, notices } = await stage.virtual.done(stage.client().admin.cluster.health())
  return [...problems, ...notices].find((problem) => problem.code === code)
}

/** The record of `orders` is only in the store, under a manifest that the lost nodes have replaced and deleted. */
async function recoverAfterLostRoot(replicationFactor: number) {
  const settings = {
    ...TIERING,
    'remote.storage.delete.delay.ms': 1_000,
    'log.retention.check.interval.ms': 500,
  }
  const stage = await Stage.start({ settings })
  const { virtual } = stage
  const { admin } = stage.client()
  const configs = { 'remote.storage.enable': 'true', 'local.retention.bytes': '0' }
  await virtual.done(admin.createTopic({ name: 'orders', replicationFactor, configs }))
  const orders = await VirtualTopic.find(virtual, 'orders')
  const survivor = (orders.image.leader! % 3) + 1
  await orders.send(['a'])
  await virtual.until(() => orders.image.remoteLog?.range.endOffset === 1)
  await virtual.pass(500)
  await virtual.until(() => orders.replicaOn(stage.node(survivor))?.log.localLogStartOffset !== 0)
  const root = orders.image.remoteLog!.range.manifest!
  stage.kill(survivor)
  await orders.send(['lost'])
  const bucket = virtual.cluster.buckets.get('store')
  await virtual.until(() => !bucket.keys().some((key) => key.endsWith(root)), 120_000)
  stage.kill(...[1, 2, 3].filter((id) => id !== survivor))
  const report = await stage.recover(survivor)
  await stage.startNodes(survivor)
  await virtual.done(admin.store.takeOver())
  return { stage, report }
}

describe('a survivor with stale metadata', () => {
  it('its logs are ahead of it -> no epoch or producer id is reused, and no log is deleted, now or later', async () => {
    const stage = await Stage.start()
    const { virtual } = stage
    const { admin } = stage.client()
    const orders = await stage.topic('orders')
    stage.kill(1)
    const restoreMetadata = await virtual.done(saveMetadata(stage.environment(1).fileSystem))
    await virtual.pass(1_000)
    await stage.startNodes(1)
    await orders.untilFull()
    const leader = orders.leaders[0]!.id
    stage.kill(leader)
    await virtual.pass(3_000)
    await stage.startNodes(leader)
    await orders.untilFull()
    await orders.send(lines('a', 3))
    await virtual.done(admin.createPartitions('orders', 2))
    orders.partition = 1
    await orders.send(['in an unknown partition'])
    const later = await stage.topic('later')
    await later.send(['in an unknown topic'])
    const lost = stage.imageOn(2)
    const lostEpoch = lost.topics.get(orders.id)!.partitions[0]!.leaderEpoch
    stage.kill(1, 2, 3)
    await virtual.done(restoreMetadata(stage.environment(1).fileSystem))

    const report = await stage.recover(1)
    expect(report.isProvenStale).toBe(true)
    expect(outcomesOf(report, 'orders')).toEqual(['possibly-behind 3'])
    expect(report.unservedLogs.map(({ topic, endOffset }) => `${topic} ${endOffset}`).toSorted()).toEqual([
      'null 1',
      'orders 1',
    ])
    await stage.startNodes(1)
    expect(stage.node(1).server!.broker!.brokerEpoch).toBeGreaterThan(lost.metadataOffset)
    await virtual.done(admin.createPartitions('orders', 2))
    await orders.send(['new'])
    expect(await orders.readAll()).toEqual(['new'])
    expect(orders.image.leaderEpoch).toBeGreaterThan(lostEpoch)
    orders.partition = 0
    await orders.send(['b'])
    expect(await orders.readAll()).toEqual([...lines('a', 3), 'b'])
    expect(orders.image.leaderEpoch).toBeGreaterThan(lostEpoch)

    stage.kill(1)
    await stage.startNodes(1)
    await virtual.pass(70_000)
    const kept = await problemOf(stage, 'unused-logs-kept')
    expect(kept?.message).toContain(`${orders.id}/1.before-${report.recoveryId}, /data/topics/${later.id}/0`)
    stage.kill(1)
    const segments = Object.entries(await stage.files(1)).filter(
      ([path, crc]) => path.endsWith('.log') && crc !== 0,
    )
    expect(segments.map(([path]) => path.replace(/\/\d+\.log$/, ''))).toEqual(
      expect.arrayContaining([
        `/data/topics/${later.id}/0`,
        `/data/topics/${orders.id}/1.before-${report.recoveryId}`,
      ]),
    )
    expect(virtual.failures).toEqual([])
  })

  it('it missed a longer retention -> nothing expires until the hold has ended, also after a restart', async () => {
    const settings = { 'log.retention.check.interval.ms': 1_000, 'recovery.cleanup.hold.ms': 20_000 }
    const stage = await Stage.start({ settings })
    const { virtual } = stage
    const orders = await stage.topic('orders', { 'retention.ms': '5000' })
    await orders.send(['a'])
    stage.kill(1, 2, 3)
    await stage.recover(1)
    await virtual.pass(30_000)
    await stage.startNodes(1)
    await virtual.pass(1_000)
    stage.kill(1)
    await stage.startNodes(1)
    await virtual.pass(10_000)
    expect(await orders.readAll()).toEqual(['a'])
    await virtual.until(() => orders.replicaOn(stage.node(1))!.log.logStartOffset === 1)
  })

  it('it missed uploads -> the collector spares those objects, also after its own uploads have passed them', async () => {
    const stage = await Stage.start({ settings: TIERING })
    const { virtual } = stage
    const orders = await stage.topic('orders', { 'remote.storage.enable': 'true' })
    const upload = async (value: string, endOffset: number): Promise<void> => {
      await orders.send([value])
      await virtual.until(() => orders.hasController && orders.image.remoteLog?.range.endOffset === endOffset)
    }
    const objects = (suffix: string): string[] =>
      virtual.cluster.buckets
        .get('store')
        .keys()
        .filter((key) => key.endsWith(suffix))
    await upload('a', 1)
    // The uploader renews its claim on the store. If the survivor missed that, it would need a takeover.
    const { generation } = stage.imageOn(1).storeOwnership!
    await virtual.until(() => stage.imageOn(1).storeOwnership!.generation > generation, 120_000)
    await virtual.pass(500)
    stage.kill(1)
    await upload('lost', 2)
    stage.kill(2, 3)
    const before = objects('.log')
    await stage.recover(1)
    await stage.startNodes(1)
    await upload('b', 2)
    await virtual.pass(10_000)
    await upload('c', 3)
    await virtual.until(() => virtual.events.includes('remote-objects-deleted'), 120_000)
    expect(objects('.log')).toEqual(expect.arrayContaining(before))
    expect(await orders.readAll()).toEqual(['a', 'b', 'c'])
  })

  it('its root manifest was collected -> the history is repaired from the data objects', async () => {
    const { stage, report } = await recoverAfterLostRoot(3)
    const { virtual } = stage
    expect(recoveryPlanText(report)).not.toContain('UNREADABLE')
    const orders = await VirtualTopic.find(virtual, 'orders')
    expect(await orders.readAll()).toEqual(['a'])
  })

  it('its root manifest was collected, and an empty replacement is elected -> the preview warns, and that leader repairs it', async () => {
    const { stage, report } = await recoverAfterLostRoot(1)
    expect(recoveryPlanText(report)).toContain('UNREADABLE')
    await stage.replace(...report.awaitedBrokers)
    await stage.electAll()
    expect(await (await VirtualTopic.find(stage.virtual, 'orders')).readAll()).toEqual(['a'])
  })

  it('a second broker is kept, and has more -> the partition waits for it, and its log wins', async () => {
    const stage = await Stage.start({ nodes: 4, voters: 3 })
    const { virtual } = stage
    const { admin } = stage.client()
    await virtual.done(admin.createTopic({ name: 'orders', replicationFactor: 4 }))
    const orders = await VirtualTopic.find(virtual, 'orders')
    await orders.send(['a'])
    stage.kill(1)
    await orders.send(['b'])
    stage.kill(2, 3)
    const report = await stage.recover(1, { keptBrokers: [4] })
    expect(outcomesOf(report, 'orders')).toEqual(['awaits-election 1'])
    await stage.startNodes(1)
    await virtual.until(() => stage.node(4).server === null)
    await stage.join(4, report.recoveryId)
    await stage.startNodes(4)
    expect(orders.image.leader).toBeNull()
    await stage.electAll()
    await orders.send(['c'])
    expect(await orders.readAll()).toEqual(['a', 'b', 'c'])
  })

  it('a dedicated controller that missed a failover -> the brokers join with their logs, and nothing is lost', async () => {
    const stage = await Stage.start({ nodes: 6, voters: 3, hasDedicatedControllers: true })
    const { virtual } = stage
    const orders = await stage.topic('orders')
    await orders.send(['a'])
    stage.kill(1)
    await virtual.pass(3_000)
    stage.kill(orders.image.leader!)
    await orders.send(['b'])
    stage.kill(2, 3, 4, 5, 6)
    await expect(stage.recover(4)).rejects.toThrow(/has no metadata.*--join/)
    const report = await stage.recover(1)
    expect(outcomesOf(report, 'orders')).toEqual(['no-replica null'])
    await stage.startNodes(1)
    for (const id of [4, 5, 6]) await stage.join(id, report.recoveryId)
    await stage.startNodes(4, 5, 6)
    expect(orders.image.leader).toBeNull()
    await stage.electAll()
    await orders.untilFull()
    expect(await orders.readAll()).toEqual(['a', 'b'])
    expect(virtual.failures).toEqual([])
  })
})
