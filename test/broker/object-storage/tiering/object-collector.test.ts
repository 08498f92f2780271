import { expect, test } from 'vitest'
import { TaskScope } from '../../../../src/base/async/task-scope.ts'
import type { StoreContext } from '../../../../src/broker/object-storage/common/store-context.ts'
import { ObjectCollector } from '../../../../src/broker/object-storage/tiering/object-collector.ts'
import {
  type ClusterImage,
  EMPTY_IMAGE,
  type PartitionImage,
} from '../../../../src/core/metadata/cluster-image.ts'
import { rootOf } from '../../../../src/core/object-storage/manifest.ts'
import { indexNameOf } from '../../../../src/core/object-storage/object-names.ts'
import { BackupCatalog } from '../../../../src/io/object-storage/backups/backup-catalog.ts'
import { CONTENTS_FILE } from '../../../../src/io/object-storage/backups/backup-format.ts'
import { loadManifest, walkManifests } from '../../../../src/io/object-storage/log/partition-objects.ts'
import { VltavaError } from '../../../../src/model/errors.ts'
import type { BackupState } from '../../../../src/model/object-storage/backup-state.ts'
import type { RemoteRange } from '../../../../src/model/object-storage/remote-log.ts'
import { NO_OWNERSHIP } from '../../../../src/model/object-storage/store-ownership.ts'
import { MemoryProcess } from '../../../../src/testing/process/memory-process.ts'
import { RecordingLog } from '../../../../src/testing/process/recording-log.ts'
import { clusterOf, id128, partition, TOPIC, withTopic } from '../../../core/metadata/cluster-fixture.ts'
import { cpu } from '../../../formats/record/batches.ts'
import { CLUSTER, DIRECTORY, StoredLog } from '../../../io/object-storage/log/stored-log.ts'
import { toArray } from '../../../support/promises.ts'

const INTERVAL_MS = 10_000
const DELAY_MS = 2_000
/** Several passes, even of an idle collector. */
const LONG_MS = 60 * INTERVAL_MS

class World {
  readonly log = new StoredLog()
  readonly bucket = this.log.bucket
  readonly tasks = new TaskScope({ ...this.log.environment, process: new MemoryProcess() })
  readonly events = new RecordingLog()
  readonly probe: { problem: string | null } = { problem: null }
  image: ClusterImage = { ...withTopic(clusterOf([1, 2]), [{ replicas: [1] }]), clusterId: CLUSTER }
  /** What the broker has applied, if it lags. */
  staleImage: ClusterImage | null = null
  hasQuorum = true

  start({ nodeId = 1, batchKeys = 1_000, hasStore = true } = {}): ObjectCollector {
    const collector = new ObjectCollector(
      {
        nodeId,
        environment: { ...this.log.environment, log: this.events },
        tasks: this.tasks,
        settings: { remote: { cleanupIntervalMs: INTERVAL_MS, deleteDelayMs: DELAY_MS } },
        stores: { own: hasStore ? this.log.store : null },
        probe: this.probe,
        image: () => this.staleImage ?? this.image,
        freshImage: () =>
          this.hasQuorum ? Promise.resolve(this.image) : Promise.reject(new VltavaError('REQUEST_TIMED_OUT')),
      } as unknown as StoreContext,
      batchKeys,
    )
    collector.start()
    return collector
  }

  change(fields: Partial<PartitionImage>): void {
    const topic = { ...this.image.topics.get(TOPIC)!, partitions: [{ ...partition(this.image), ...fields }] }
    this.image = { ...this.image, topics: new Map([[TOPIC, topic]]) }
  }

  commit(): void {
    const { remoteLog, leaderEpoch } = partition(this.image)
    const version = (remoteLog?.version ?? 0) + 1
    this.change({ remoteLog: { version, range: this.log.range, source: null } })
    this.log.tag = { leaderEpoch, version: version + 1 }
  }

  async tier(objects: number, startOffset = 0): Promise<this> {
    await this.log.produce(objects).upload({ maxBytes: 1 })
    await this.log.update({ startOffset })
    this.commit()
    return this
  }

  deleteTopic(): void {
    this.image = { ...this.image, topics: new Map(), deletedTopics: new Map([[TOPIC, 9]]) }
  }

  setBackup(state: Pick<BackupState, 'status' | 'manifest'> | null): void {
    this.image = { ...this.image, backups: new Map(state === null ? [] : [['b1', state as BackupState]]) }
  }

  async completeBackup(range: RemoteRange, status: BackupState['status'] = 'complete'): Promise<void> {
    const counts = { cutAtMs: 0, metadataOffset: 1, topicCount: 1, partitionCount: 1, sizeBytes: 0 }
    const manifest = { ...counts, clusterId: CLUSTER, backupId: 'b1', contents: 'contents' }
    const partitions = [{ topicId: TOPIC, partition: 0, range, highWatermark: range.endOffset, prefix: null }]
    await this.log.run(
      new BackupCatalog(this.log.store, cpu).write(manifest, 'contents', CONTENTS_FILE, {
        image: EMPTY_IMAGE,
        partitions,
      }),
    )
    this.setBackup({ status, manifest })
  }

  async keysOf(...ranges: RemoteRange[]): Promise<string[]> {
    const names = new Set(ranges.map(({ manifest }) => manifest))
    for (const range of ranges) {
      const walk = walkManifests(
        rootOf(range),
        (manifest) => loadManifest({ objects: this.log.objects, cpu }, manifest),
        () => true,
      )
      for (const { name } of await this.log.run(toArray(walk))) names.add(name).add(indexNameOf(name))
    }
    return [...names].map((name) => DIRECTORY + name).sort()
  }

  async keysLater(): Promise<string[]> {
    await this.log.pass(LONG_MS)
    return this.bucket.keys(DIRECTORY)
  }
}

test.each([1, 7, 1_000])(
  'OBJ-10: two collectors, batches of %i keys, and a faulty store -> exactly what is named stays',
  async (batchKeys) => {
    const world = await (await new World().tier(20)).tier(11, 13)
    const named = await world.keysOf(world.log.range)
    world.bucket.pageSize = batchKeys
    Object.assign(world.bucket.faults, { failPercent: 3, lostResponsePercent: 3, latePercent: 3 })
    world.start({ batchKeys })
    world.start({ batchKeys })
    await world.log.pass(10 * INTERVAL_MS)
    world.bucket.heal()
    expect(await world.keysLater()).toEqual(named)
  },
)

test('OBJ-10: a topic is deleted during an outage, and an upload lands long after -> its directory ends up empty', async () => {
  const world = await new World().tier(4)
  const collector = world.start()
  world.bucket.faults.outage = 'down'
  world.deleteTopic()
  const { length } = await world.keysLater()
  expect(collector.failedPasses).toBeGreaterThan(0)
  world.bucket.heal()
  expect(await world.keysLater()).toEqual([])
  expect(collector.deletedObjects).toBe(length)
  await world.log.produce(1).write()
  expect(await world.keysLater()).toEqual([])
})

test('OBJ-10: one object cannot be deleted -> the others go, and the log names it', async () => {
  const world = await new World().tier(20)
  const locked = world.bucket.keys().at(-1)!
  world.bucket.intercept = ({ key }) => (key === locked ? { outcome: 'denied' } : undefined)
  world.deleteTopic()
  world.start()
  expect(await world.keysLater()).toEqual([locked])
  expect(String(world.events.named('remote-cleanup-failed')[0]?.fields['error'])).toContain(locked)
})

test.each<[string, (world: World) => void]>([
  ['its leader epoch ends', (world) => world.change({ leaderEpoch: 1 })],
  ['its version passes', (world) => world.commit()],
])('OBJ-11: an object awaits its commit -> it stays until %s', async (_when, giveUp) => {
  const world = await new World().tier(1)
  const committed = world.bucket.keys()
  await world.log.produce(1).write()
  world.start()
  expect(await world.keysLater()).toHaveLength(committed.length + 2)
  giveUp(world)
  expect(await world.keysLater()).toEqual(committed)
})

test('OBJ-11: keys of another cluster, an unknown topic or partition, or another program -> stay', async () => {
  const world = await new World().tier(1)
  const key = world.log.keys('.log')[0]!
  const foreign = [
    key.replace(CLUSTER, id128('other')),
    key.replace(TOPIC, id128('unknown')),
    key.replace('/0/', '/1/'),
    key.replace('/0/', '/0/copy/'),
    `${key}.bak`,
  ]
  for (const each of foreign) world.bucket.set(each, Uint8Array.of(1))
  await world.tier(0, 1)
  world.start()
  await world.log.pass(LONG_MS)
  expect(world.bucket.keys()).toEqual(foreign.sort())
})

test('OBJ-11: a whole backup runs during the listing, and the broker has not applied it -> its objects stay', async () => {
  const world = new World()
  world.staleImage = world.image
  world.bucket.intercept = ({ operation }) => (operation === 'list' ? { delayMs: 5_000 } : undefined)
  world.start()
  await world.log.pass(INTERVAL_MS + 1)
  expect(world.bucket.requests.list).toBe(1)
  world.log.tag = { leaderEpoch: 0, version: 'backup' }
  await world.completeBackup((await world.log.produce(1).upload()).range)
  expect(await world.keysLater()).toHaveLength(3)
})

test('OBJ-12: retention while a reader has the old range -> it stays readable for the delay', async () => {
  const world = await new World().tier(5)
  const { range } = world.log
  await world.tier(0, 5)
  world.start()
  await world.log.pass(INTERVAL_MS + DELAY_MS - 100)
  world.log.resetReader()
  expect(await world.log.isReadable(range)).toBe(true)
  expect(await world.keysLater()).toEqual([])
})

test('OBJ-12: retention and a topic deletion during and after a backup -> its objects stay until it is removed', async () => {
  const world = await new World().tier(10)
  const { log } = world
  const { range, tag } = log
  world.setBackup({ status: 'running', manifest: null })
  world.start()
  log.tag = { leaderEpoch: 0, version: 'backup' }
  const backedUp = (await log.produce(2).upload({ maxBytes: 1 })).range
  Object.assign(log, { range, tag })
  await world.tier(3, 8)
  await log.pass(LONG_MS)
  expect(world.bucket.requests.delete).toBe(0)

  await world.completeBackup(backedUp)
  expect(await world.keysLater()).toEqual(await world.keysOf(backedUp, log.range))
  world.deleteTopic()
  await world.completeBackup(backedUp, 'deleting')
  expect(await world.keysLater()).toEqual(await world.keysOf(backedUp))
  world.setBackup(null)
  expect(await world.keysLater()).toEqual([])
})

test.each<[string, (world: World) => unknown]>([
  ['the root manifest is missing', ({ bucket, log }) => bucket.remove(DIRECTORY + log.range.manifest)],
  [
    'an inner manifest is damaged',
    async (world) =>
      world.bucket.flipBit(
        (await world.keysOf(world.log.range)).findLast((key) => key.endsWith('.manifest'))!,
      ),
  ],
  [
    'the contents of a backup are missing',
    async (world) => {
      await world.completeBackup(world.log.range)
      world.bucket.remove(world.log.keys('/contents')[0]!)
    },
  ],
  [
    'the partition is being restored',
    (world) =>
      world.change({
        remoteLog: {
          version: 1,
          range: world.log.range,
          source: { restoreId: 'r', directory: 'old/', leaderEpoch: 1, download: false },
        },
      }),
  ],
  [
    'a deleted topic is restored during the delay',
    (world) => {
      const { image } = world
      world.deleteTopic()
      world.log.clock.setTimer(INTERVAL_MS + DELAY_MS / 2, () =>
        Object.assign(world, { image, hasQuorum: false }),
      )
    },
  ],
  ['there is no quorum', (world) => Object.assign(world, { hasQuorum: false })],
  [
    'the probe finds a problem during the delay',
    ({ log, probe }) =>
      log.clock.setTimer(INTERVAL_MS + DELAY_MS / 2, () =>
        Object.assign(probe, { problem: 'another store' }),
      ),
  ],
])('OBJ-11: %s -> nothing is deleted', async (_condition, arrange) => {
  const world = await new World().tier(10, 2)
  await arrange(world)
  world.start()
  await world.log.pass(LONG_MS)
  expect(world.bucket.requests.list).toBeGreaterThan(0)
  expect(world.bucket.requests.delete).toBe(0)
})

test('collector: nothing changes -> one listing of logs and one of backups in 24 intervals, from one broker', async () => {
  const world = await new World().tier(3)
  world.start()
  world.start({ nodeId: 2 })
  await world.log.pass(24 * INTERVAL_MS)
  expect(world.bucket.requests.list).toBe(2)
})

test('collector: stopped during the delay, or without a store -> no deletion and no timer', async () => {
  const world = await new World().tier(3, 3)
  world.start({ hasStore: false })
  world.start()
  await world.log.pass(INTERVAL_MS + DELAY_MS / 2)
  world.tasks.cancel()
  await world.log.pass(100)
  expect(world.bucket.requests).toMatchObject({ list: 2, delete: 0 })
  expect(world.log.clock.pendingTimers).toBe(0)
})

test('the store refuses every deletion -> counted, no failure, ever fewer passes, and all goes once it is allowed', async () => {
  const world = await new World().tier(60)
  const objects = world.bucket.keys().length
  world.bucket.intercept = ({ operation }) => (operation === 'delete' ? { outcome: 'denied' } : undefined)
  world.deleteTopic()
  const collector = world.start()
  await world.keysLater()
  expect([collector.refused?.objects, collector.failedPasses]).toEqual([objects, 0])
  expect(world.bucket.requests.delete / objects).toBe(7)
  world.bucket.heal()
  expect([await world.keysLater(), collector.refused]).toEqual([[], null])
})

test('a takeover -> nothing goes during the wait, and unknown objects stay, even if their list is damaged', async () => {
  const world = await new World().tier(1)
  await world.log.produce(1).write()
  const before = world.bucket.keys()
  world.change({ leaderEpoch: 1 })
  world.image = { ...world.image, storeOwnership: { ...NO_OWNERSHIP, keepId: 'k', waitingSince: 1 } }
  const collector = world.start()
  expect(await world.keysLater()).toEqual(before)
  world.image = { ...world.image, storeOwnership: { ...NO_OWNERSHIP, keepId: 'k' } }
  const list = `${CLUSTER}/kept/k`
  expect(await world.keysLater()).toEqual(before)
  world.bucket.flipBit(list)
  expect([await world.keysLater(), collector.keptObjects]).toEqual([before, 1])
  world.deleteTopic()
  expect(await world.keysLater()).toHaveLength(2)
})
