// A virtual cluster with a store, and a reader of its backups that is independent of a restore. Node 1 runs the backups.

import { expect, onTestFinished } from 'vitest'
import { deferred } from '../../../../src/base/async/promises.ts'
import { AbortedBatches } from '../../../../src/core/log/aborted-transactions.ts'
import { TransactionScan } from '../../../../src/core/log/transaction-state.ts'
import { partitionDirectory } from '../../../../src/core/object-storage/object-names.ts'
import { forEachBatch, type RecordView, readRecords } from '../../../../src/formats/record/batch-reader.ts'
import { BackupCatalog } from '../../../../src/io/object-storage/backups/backup-catalog.ts'
import { PartitionObjects } from '../../../../src/io/object-storage/log/partition-objects.ts'
import { RemoteLogReader } from '../../../../src/io/object-storage/log/remote-log-reader.ts'
import { MemoryObjectStore } from '../../../../src/io/object-storage/store/memory-store.ts'
import { TRANSACTIONS_TOPIC } from '../../../../src/model/topic-name.ts'
import { ManualClock } from '../../../../src/testing/process/manual-clock.ts'
import { cpu } from '../../../io/storage/fixtures.ts'
import { type Stage, startStage, type VirtualTopic } from '../../../support/stage.ts'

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

export async function startWithStore({ nodes = 3, voters = 1, settings = {} } = {}): Promise<Stage> {
  const stage = await startStage({
    seed: 7,
    nodes,
    voters,
    settings: { ...SETTINGS, ...settings },
    doneLimitMs: 120_000,
  })
  onTestFinished(() => expect(stage.logged).toEqual([]))
  await stage.pass(500)
  // A client's random numbers depend on how many were made before it.
  void stage.client
  return stage
}

export function storeOf(stage: Stage) {
  return stage.cluster.buckets.get('store')
}

export function storeKeys(stage: Stage, part: string): string[] {
  return storeOf(stage)
    .keys()
    .filter((key) => key.includes(part))
    .sort()
}

export function countEvents(stage: Stage, event: string): number {
  return stage.events.filter((name) => name === event).length
}

/** A topic of one partition, led by the first replica. */
export async function placedTopic(
  stage: Stage,
  name: string,
  replicas = [1],
  configs: Readonly<Record<string, string>> = {},
): Promise<VirtualTopic> {
  await stage.done(
    stage.admin.createTopic({
      name,
      replicationFactor: 1,
      configs: { 'min.insync.replicas': '1', ...configs },
    }),
  )
  return await placeTopic(stage, name, replicas)
}

export async function placeTopic(stage: Stage, topic: string, replicas: number[]): Promise<VirtualTopic> {
  const { admin } = stage
  await stage.done(admin.reassignPartitions([{ topic, partition: 0, replicas }]))
  const found = await stage.findTopic(topic)
  await stage.until(() => found.image.reassignment === null && found.image.isr.length === replicas.length)
  await stage.done(admin.electLeaders({ topic }))
  await stage.until(() => found.leaders[0] === stage.node(replicas[0]!))
  return found
}

/** Starts a backup, and resolves after its cut, when a data object is on its way. Those wait until `finish`. */
export async function startHeldBackup(
  stage: Stage,
): Promise<{ backupId: string; finish: () => Promise<unknown> }> {
  const released = deferred<void>()
  let isHeld = false
  storeOf(stage).intercept = ({ operation, key }) => {
    if (operation !== 'put' || !/-b-[^/]*\.log$/.test(key)) return undefined
    isHeld = true
    return { until: released.promise }
  }
  const backupId = await stage.done(stage.admin.backups.start())
  await stage.until(() => isHeld)
  const finish = (): Promise<unknown> => {
    released.resolve()
    return stage.done(stage.admin.backups.wait(backupId))
  }
  return { backupId, finish }
}

/** A copy of the store as it is now, without faults and outside of virtual time. */
export function storeSnapshot(stage: Stage): MemoryObjectStore {
  const store = new MemoryObjectStore()
  for (const key of storeOf(stage).keys()) store.bucket.set(key, storeOf(stage).peek(key)!)
  return store
}

/** The committed records of partition 0 in a backup, by default the latest. Fails if a transaction is open there. */
export async function backedUpRecords(stage: Stage, topic: string, backupId?: string): Promise<RecordView[]> {
  const store = storeSnapshot(stage)
  const catalog = new BackupCatalog(store, cpu)
  const manifest = await catalog.find({ backupId })
  const { image, partitions } = await catalog.readContents(manifest)
  const { topicId, range } = partitions.find((each) => each.topicId === image.topicIds.get(topic))!
  const objects = new PartitionObjects({
    store,
    directory: partitionDirectory(manifest.clusterId, topicId, 0),
  })
  const reader = new RemoteLogReader(cpu, new ManualClock(), 2 ** 26)
  const transactions = new TransactionScan(() => {})
  const records: RecordView[] = []
  for await (const { batches, aborted } of reader.scan(objects, range)) {
    const hidden = new AbortedBatches(aborted)
    for (const bytes of batches) {
      transactions.applyAll(bytes, 0)
      forEachBatch(bytes, (at, size) => {
        if (!hidden.isHidden(bytes, at)) records.push(...readRecords(bytes.subarray(at, at + size), { cpu }))
      })
    }
  }
  expect([...transactions.open.values()]).toEqual([])
  return records.filter(({ offset }) => offset >= range.startOffset)
}

export async function backedUpValues(
  stage: Stage,
  topic: string,
  backupId?: string,
): Promise<(string | null)[]> {
  return (await backedUpRecords(stage, topic, backupId)).map(({ value }) => value && cpu.decodeUtf8(value))
}

/** Writes the value to `a` and `b` in one transaction. */
export function transfer({ client }: Stage, value: string, beforeCommit?: Promise<void>): Promise<void> {
  return client.transaction(async (tx) => {
    await Promise.all(['a', 'b'].map((topic) => tx.send({ topic, value })))
    await beforeCommit
  })
}

export function delayLink(stage: Stage, from: number, to: number, ms: number): void {
  stage.network.setLink(stage.node(from).name, stage.node(to).name, {
    latency: { minMs: ms, meanMs: ms },
  })
}

/** Node 3 coordinates the transactions. */
export async function startWithTransactions(): Promise<Stage> {
  const stage = await startWithStore()
  await placedTopic(stage, 'a', [1])
  await placedTopic(stage, 'b', [2])
  await stage.done(transfer(stage, 'first'))
  await placeTopic(stage, TRANSACTIONS_TOPIC, [3, 1, 2])
  return stage
}
