// A virtual cluster with a store, and a reader of its backups that is independent of a restore. Node 1 runs the backups.
import { expect, onTestFinished } from 'vitest'
import { deferred } from '../../../../src/base/async/deferred.ts'
import type { Client } from '../../../../src/client/client.ts'
import { AbortedBatches } from '../../../../src/core/log/aborted-transactions.ts'
import { TransactionScan } from '../../../../src/core/log/transaction-state.ts'
import { partitionDirectory } from '../../../../src/core/object-storage/object-names.ts'
import { forEachBatch, type RecordView, readRecords } from '../../../../src/formats/record/batch-reader.ts'
import { BackupCatalog } from '../../../../src/io/object-storage/backups/backup-catalog.ts'
import { PartitionObjects } from '../../../../src/io/object-storage/log/partition-objects.ts'
import { RemoteLogReader } from '../../../../src/io/object-storage/log/remote-log-reader.ts'
import { MemoryObjectStore } from '../../../../src/io/object-storage/store/memory-store.ts'
import { ManualClock } from '../../../../src/testing/process/manual-clock.ts'
import { cpu } from '../../../io/storage/fixtures.ts'
import { VirtualCluster } from '../../../scenarios/virtual-cluster.ts'
import { VirtualTopic } from '../../../scenarios/virtual-topic.ts'

export const STORE_URL = 'memory://store'

const SETTINGS = {
  'remote.storage.url': STORE_URL,
  'remote.log.object.bytes': 1024,
  'remote.log.manager.task.interval.ms': 200,
  'remote.storage.cleanup.interval.ms': 1_000,
  'remote.storage.delete.delay.ms': 1_000,
  'log.cleaner.backoff.ms': 200,
  'log.retention.check.interval.ms': 200,
  'offsets.topic.num.partitions': 1,
  'transaction.state.log.num.partitions': 1,
}

export class BackupStage {
  readonly virtual: VirtualCluster
  readonly client: Client

  private constructor(virtual: VirtualCluster) {
    this.virtual = virtual
    this.client = virtual.cluster.client().client
  }

  static async start({ nodes = 3, voters = 1, settings = {} } = {}): Promise<BackupStage> {
    const virtual = new VirtualCluster({ seed: 7, nodes, voters, settings: { ...SETTINGS, ...settings } })
    for (const node of virtual.cluster.nodes) node.start()
    onTestFinished(() => expect([...virtual.failures, ...virtual.logged]).toEqual([]))
    await virtual.untilAllReady()
    await virtual.pass(500)
    return new BackupStage(virtual)
  }

  get bucket() {
    return this.virtual.cluster.buckets.get('store')
  }

  get backups() {
    return this.client.admin.backups
  }

  done<T>(work: Promise<T>): Promise<T> {
    return this.virtual.done(work, 120_000)
  }

  node(id: number) {
    return this.virtual.cluster.node(id)
  }

  keys(part: string): string[] {
    return this.bucket
      .keys()
      .filter((key) => key.includes(part))
      .sort()
  }

  count(event: string): number {
    return this.virtual.events.filter((name) => name === event).length
  }

  /** A topic of one partition, led by the first replica. */
  async topic(
    name: string,
    replicas = [1],
    configs: Readonly<Record<string, string>> = {},
  ): Promise<VirtualTopic> {
    await this.done(
      this.client.admin.createTopic({
        name,
        replicationFactor: 1,
        configs: { 'min.insync.replicas': '1', ...configs },
      }),
    )
    return await this.place(name, replicas)
  }

  async place(topic: string, replicas: number[]): Promise<VirtualTopic> {
    const { admin } = this.client
    await this.done(admin.reassignPartitions([{ topic, partition: 0, replicas }]))
    const found = await VirtualTopic.find(this.virtual, topic)
    await this.virtual.until(
      () => found.image.reassignment === null && found.image.isr.length === replicas.length,
    )
    await this.done(admin.electLeaders({ topic }))
    await this.virtual.until(() => found.leaders[0] === this.node(replicas[0]!))
    return found
  }

  /** Starts a backup, and resolves after its cut, when a data object is on its way. Those wait until `finish`. */
  async startHeld(): Promise<{ backupId: string; finish: () => Promise<unknown> }> {
    const released = deferred<void>()
    let isHeld = false
    this.bucket.intercept = ({ operation, key }) => {
      if (operation !== 'put' || !/-b-[^/]*\.log$/.test(key)) return undefined
      isHeld = true
      return { until: released.promise }
    }
    const backupId = await this.done(this.backups.start())
    await this.virtual.until(() => isHeld)
    const finish = (): Promise<unknown> => {
      released.resolve()
      return this.done(this.backups.wait(backupId))
    }
    return { backupId, finish }
  }

  /** A copy of the store as it is now, without faults and outside of virtual time. */
  snapshot(): MemoryObjectStore {
    const store = new MemoryObjectStore()
    for (const key of this.bucket.keys()) store.bucket.set(key, this.bucket.peek(key)!)
    return store
  }

  /** The committed records of partition 0 in a backup, by default the latest. Fails if a transaction is open there. */
  async records(topic: string, backupId?: string): Promise<RecordView[]> {
    const store = this.snapshot()
    const catalog = new BackupCatalog(store, cpu)
    const manifest = await catalog.find({ backupId })
    const { image, partitions } = await catalog.readContents(manifest)
    const { topicId, range } = partitions.find((each) => each.topicId === image.topicIds.get(topic))!
    const objects = new PartitionObjects({
      store,
      directory: partitionDirectory(manifest.clusterId, topicId, 0),
    })
    const reader = new RemoteLogReader({
      environment: { cpu, clock: new ManualClock() },
      cacheBytes: 2 ** 26,
    })
    const transactions = new TransactionScan(() => {})
    const records: RecordView[] = []
    for await (const { batches, aborted } of reader.scan(objects, range)) {
      const hidden = new AbortedBatches(aborted)
      for (const bytes of batches) {
        transactions.applyAll(bytes, 0)
        forEachBatch(bytes, (at, size) => {
          if (!hidden.isHidden(bytes, at))
            records.push(...readRecords(bytes.subarray(at, at + size), { cpu }))
        })
      }
    }
    expect([...transactions.open.values()]).toEqual([])
    return records.filter(({ offset }) => offset >= range.startOffset)
  }

  async values(topic: string, backupId?: string): Promise<(string | null)[]> {
    return (await this.records(topic, backupId)).map(({ value }) => value && cpu.decodeUtf8(value))
  }
}
