// Clusters on virtual time that share their object stores. Each has its own clock, so only one of them runs at a time.
import { expect } from 'vitest'
import type { Admin } from '../../../../src/client/admin/admin.ts'
import type {
  RestoreDescription,
  StartRestoreOptions,
} from '../../../../src/client/admin/object-storage/restore-admin.ts'
import type { Client } from '../../../../src/client/client.ts'
import { text } from '../../../../src/client/typed/codecs/schema-codecs.ts'
import type { ClusterImage } from '../../../../src/core/metadata/cluster-image.ts'
import { type MemoryBucket, MemoryBuckets } from '../../../../src/io/object-storage/store/memory-store.ts'
import { VirtualCluster } from '../../../scenarios/virtual-cluster.ts'

export const OLD = 'memory://old'
export const NEW = 'memory://new'
export const TIERED = { 'remote.storage.enable': 'true', 'local.retention.ms': '0', 'segment.ms': '1000' }

const SETTINGS = {
  'offsets.topic.num.partitions': 2,
  'transaction.state.log.num.partitions': 1,
  'timer.topic.num.partitions': 1,
  'remote.log.object.bytes': 1024,
  'remote.log.manager.task.interval.ms': 500,
  'remote.storage.cleanup.interval.ms': 1000,
  'remote.storage.delete.delay.ms': 1000,
  'log.retention.check.interval.ms': 1000,
}

interface SiteOptions {
  readonly url: string | null
  readonly nodes?: number
  readonly settings?: Readonly<Record<string, string | number>>
  /** The cluster whose stores this one shares, and at whose time it starts. */
  readonly after?: Site
}

export class Site {
  readonly seed: number
  readonly virtual: VirtualCluster
  readonly client: Client
  readonly admin: Admin

  private constructor({ url, nodes = 1, settings, after }: SiteOptions) {
    this.seed = (after?.seed ?? 0) + 1
    this.virtual = new VirtualCluster({
      seed: this.seed,
      nodes,
      buckets: after?.virtual.cluster.buckets ?? new MemoryBuckets(),
      settings: { ...SETTINGS, ...(url === null ? {} : { 'remote.storage.url': url }), ...settings },
    })
    this.client = this.virtual.cluster.client().client
    this.admin = this.client.admin
  }

  static async start(options: SiteOptions): Promise<Site> {
    const site = new Site(options)
    const { virtual } = site
    await virtual.pass(options.after?.virtual.kernel.nowMs ?? 0)
    for (const node of virtual.cluster.nodes) node.start()
    await virtual.untilAllReady()
    await virtual.until(() => options.url === null || site.image.objectStoreId !== null)
    return site
  }

  get image(): ClusterImage {
    return this.virtual.cluster.nodes.find((node) => node.isReady)!.server!.broker!.image
  }

  get pins(): string[] {
    return this.bucket(OLD)
      .keys()
      .filter((key) => key.includes('/pins/'))
  }

  bucket(url: string): MemoryBucket {
    return this.virtual.cluster.buckets.get(new URL(url).host)
  }

  /** The keys of a topic's data objects in the store OLD, by partition and offset. */
  dataKeys(topic: string): string[] {
    const { clusterId, topicIds } = this.image
    return this.bucket(OLD)
      .keys(`${clusterId}/logs/${topicIds.get(topic)}/`)
      .filter((key) => key.endsWith('.log'))
      .sort()
  }

  topic(name: string) {
    return this.client.topic(name, { value: text() })
  }

  async done<T>(work: Promise<T>): Promise<T> {
    try {
      return await this.virtual.done(work, 120_000)
    } finally {
      expect(this.virtual.failures).toEqual([])
    }
  }

  /** Creates a topic with enough records for several objects. */
  async fill(name: string, configs: Readonly<Record<string, string>> = {}, partitions = 1): Promise<void> {
    await this.done(this.admin.createTopic({ name, partitions, configs }))
    for (let i = 0; i < 12; i++) await this.send(name, `${i}`.padEnd(300, '.'))
  }

  send(topic: string, value: string) {
    return this.done(this.topic(topic).send(value, { key: value.slice(0, 8) }))
  }

  /** What read_committed consumers get, by partition and offset. */
  read(topic: string) {
    const readAll = async () => {
      const records = []
      for await (const { partition, offset, key, value, timestampMs } of this.topic(topic).records({
        follow: false,
      }))
        records.push({ partition, offset, key, value, timestampMs })
      return records.sort((a, b) => a.partition - b.partition || a.offset - b.offset)
    }
    return this.done(readAll())
  }

  async backUp(): Promise<string> {
    return (await this.done(this.admin.backups.create())).backupId
  }

  async restore(
    options: StartRestoreOptions,
    until: 'usable' | 'complete' = 'complete',
  ): Promise<RestoreDescription> {
    const restoreId = await this.done(this.admin.restores.start(options))
    return await this.done(this.admin.restores.wait(restoreId, { until, stallTimeoutMs: 5_000 }))
  }

  async restartAll(): Promise<void> {
    for (const node of this.virtual.cluster.nodes) node.losePower()
    for (const node of this.virtual.cluster.nodes) node.start()
    await this.virtual.untilAllReady()
  }
}

/** Writes a committed and an aborted transaction to the topics, and leaves a third one open. */
export async function writeTransactions(site: Site, topics: readonly string[]): Promise<void> {
  let isOpen = false
  const transaction = (value: string, end: () => unknown) =>
    site.client.transaction(async (tx) => {
      for (const topic of topics) await site.topic(topic).send(value, { key: value, tx })
      await end()
    })
  await site.done(transaction('committed', () => {}))
  await expect(site.done(transaction('aborted', () => Promise.reject(new Error('no'))))).rejects.toThrow('no')
  transaction('open', () => {
    isOpen = true
    return new Promise(() => {})
  }).catch(() => {})
  await site.virtual.until(() => isOpen)
  await site.done(transaction('later', () => {}))
}
