// Clusters on virtual time that share their object stores. Each has its own clock, so only one of them runs at a time.

import { expect } from 'vitest'
import type {
  RestoreDescription,
  StartRestoreOptions,
} from '../../../../src/client/admin/object-storage/restore-admin.ts'
import { text } from '../../../../src/client/typed/codecs/schema-codecs.ts'
import type { ClusterImage } from '../../../../src/core/metadata/cluster-image.ts'
import { type MemoryBucket, MemoryBuckets } from '../../../../src/io/object-storage/store/memory-store.ts'
import { Stage } from '../../../support/stage.ts'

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
  readonly after?: Stage
}

export async function startSite({ url, nodes = 1, settings, after }: SiteOptions): Promise<Stage> {
  const site = new Stage({
    seed: (after?.seed ?? 0) + 1,
    nodes,
    buckets: after?.cluster.buckets ?? new MemoryBuckets(),
    settings: { ...SETTINGS, ...(url === null ? {} : { 'remote.storage.url': url }), ...settings },
    doneLimitMs: 120_000,
  })
  // A client's random numbers depend on how many were made before it.
  void site.client
  await site.pass(after?.nowMs ?? 0)
  await site.start()
  await site.until(() => url === null || imageOf(site).objectStoreId !== null)
  return site
}

export function imageOf(site: Stage): ClusterImage {
  return site.nodes.find((node) => node.isReady)!.server!.broker!.image
}

export function pinsOf(site: Stage): string[] {
  return bucketOf(site, OLD)
    .keys()
    .filter((key) => key.includes('/pins/'))
}

export function bucketOf(site: Stage, url: string): MemoryBucket {
  return site.cluster.buckets.get(new URL(url).host)
}

/** The keys of a topic's data objects in the store OLD, by partition and offset. */
export function dataKeysOf(site: Stage, topic: string): string[] {
  const { clusterId, topicIds } = imageOf(site)
  return bucketOf(site, OLD)
    .keys(`${clusterId}/logs/${topicIds.get(topic)}/`)
    .filter((key) => key.endsWith('.log'))
    .sort()
}

export function topicOf(site: Stage, name: string) {
  return site.client.topic(name, { value: text() })
}

/** Creates a topic with enough records for several objects. */
export async function fillTopic(
  site: Stage,
  name: string,
  configs: Readonly<Record<string, string>> = {},
  partitions = 1,
): Promise<void> {
  await site.done(site.admin.createTopic({ name, partitions, configs }))
  for (let i = 0; i < 12; i++) await sendText(site, name, `${i}`.padEnd(300, '.'))
}

export function sendText(site: Stage, topic: string, value: string) {
  return site.done(topicOf(site, topic).send(value, { key: value.slice(0, 8) }))
}

/** What read_committed consumers get, by partition and offset. */
export function readTopic(site: Stage, topic: string) {
  const readAll = async () => {
    const records = []
    for await (const { partition, offset, key, value, timestampMs } of topicOf(site, topic).records({
      follow: false,
    }))
      records.push({ partition, offset, key, value, timestampMs })
    return records.sort((a, b) => a.partition - b.partition || a.offset - b.offset)
  }
  return site.done(readAll())
}

export async function backUp(site: Stage): Promise<string> {
  return (await site.done(site.admin.backups.create())).backupId
}

export async function restoreOn(
  site: Stage,
  options: StartRestoreOptions,
  until: 'usable' | 'complete' = 'complete',
): Promise<RestoreDescription> {
  const restoreId = await site.done(site.admin.restores.start(options))
  return await site.done(site.admin.restores.wait(restoreId, { until, stallTimeoutMs: 5_000 }))
}

export async function restartAll(site: Stage): Promise<void> {
  for (const node of site.nodes) node.losePower()
  await site.start()
}

/** Writes a committed and an aborted transaction to the topics, and leaves a third one open. */
export async function writeTransactions(site: Stage, topics: readonly string[]): Promise<void> {
  let isOpen = false
  const transaction = (value: string, end: () => unknown) =>
    site.client.transaction(async (tx) => {
      for (const topic of topics) await topicOf(site, topic).send(value, { key: value, tx })
      await end()
    })
  await site.done(transaction('committed', () => {}))
  await expect(site.done(transaction('aborted', () => Promise.reject(new Error('no'))))).rejects.toThrow('no')
  transaction('open', () => {
    isOpen = true
    return new Promise(() => {})
  }).catch(() => {})
  await site.until(() => isOpen)
  await site.done(transaction('later', () => {}))
}

export const COMPACTED = { 'cleanup.policy': 'compact' }

/** A cluster with a backup of the topics `plain` and `table`. */
export async function backedUp(nodes = 1) {
  const old = await startSite({ url: OLD, nodes })
  await fillTopic(old, 'plain')
  await fillTopic(old, 'table', COMPACTED)
  return {
    old,
    backupId: await backUp(old),
    plain: await readTopic(old, 'plain'),
    table: await readTopic(old, 'table'),
  }
}

/** Lets a restore copy only the first data object of each partition. */
export function blockCopies(site: Stage, url: string): void {
  bucketOf(site, url).intercept = ({ operation, key }) =>
    operation === 'put' && /-b-.*\.log$/.test(key) && !/\/0{20}-/.test(key) ? { outcome: 'down' } : undefined
}
