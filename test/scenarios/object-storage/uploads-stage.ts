// A cluster on virtual time with one tiered partition.
import { expect, onTestFinished } from 'vitest'
import { deferred } from '../../../src/base/async/deferred.ts'
import { emptyRange } from '../../../src/model/object-storage/remote-log.ts'
import { VirtualCluster } from '../virtual-cluster.ts'
import { lines, VirtualTopic } from '../virtual-topic.ts'

const SETTINGS = {
  'remote.storage.url': 'memory://store',
  'remote.log.upload.interval.ms': 1_000,
  'remote.log.manager.task.interval.ms': 100,
  'log.retention.check.interval.ms': 500,
  'log.cleaner.backoff.ms': 500,
  'remote.storage.cleanup.interval.ms': 500,
  'remote.storage.delete.delay.ms': 1_000,
}

export const CONFIGS = {
  'remote.storage.enable': 'true',
  'segment.bytes': '16384',
  'local.retention.bytes': '0',
  'min.insync.replicas': '1',
}
export const PAUSED = { 'remote.log.copy.disable': 'true' }

/** Three of these fit into a segment, and four fill an object. */
export const large = (name: string, count: number): string[] =>
  lines(name, count).map((line) => line.padEnd(5_000))

/** Node 1 is the only controller, and the replicas are on the nodes 2 and 3. */
export async function started(configs: Record<string, string> = {}, settings: Record<string, number> = {}) {
  const virtual = new VirtualCluster({
    seed: 62,
    nodes: 3,
    voters: 1,
    settings: { ...SETTINGS, ...settings },
  })
  onTestFinished(() => expect(virtual.failures).toEqual([]))
  for (const node of virtual.cluster.nodes) node.start()
  await virtual.untilAllReady()
  const { client } = virtual.cluster.client()
  const { admin } = client
  await virtual.done(admin.createTopic({ name: 't', configs: { ...CONFIGS, ...configs } }))
  const topic = await VirtualTopic.find(virtual, 't')
  await virtual.done(admin.reassignPartitions([{ topic: 't', partition: 0, replicas: [2, 3] }]))
  await virtual.until(() => topic.image.reassignment === null)
  await virtual.done(admin.electLeaders({ topic: 't' }))
  const bucket = virtual.cluster.buckets.get('store')
  const replicas = [virtual.cluster.node(2), virtual.cluster.node(3)] as const
  const range = () => topic.image.remoteLog?.range ?? emptyRange(0)
  const localStarts = () => replicas.map((node) => topic.replicaOn(node)?.log.localLogStartOffset)
  return {
    virtual,
    client,
    topic,
    bucket,
    replicas,
    range,
    localStarts,
    leader: () => topic.replicaOn(topic.leaders[0]!)!.requireLeader(),
    stats: () => topic.leaders[0]!.server!.broker!.remote.tiering.stats,
    keys: (suffix = '') => bucket.keys().filter((key) => key.includes('/logs/') && key.endsWith(suffix)),
    configure: (set: Record<string, string>) => virtual.done(admin.alterConfigs({ topic: 't', set })),
    deleteBefore: (before: number) =>
      virtual.done(admin.deleteRecords({ topic: 't', partition: 0, before, timeoutMs: 5_000 })),
    untilUploaded: (offset: number) => virtual.until(() => range().endOffset === offset, 60_000),
    untilLocalStart: (offset: number) =>
      virtual.until(() => localStarts().every((start) => start === offset), 60_000),
    elect: async (replica: number) => {
      await virtual.done(admin.electLeaders({ topic: 't', election: { kind: 'replica', replica } }))
      await virtual.until(() => topic.leaders[0]?.id === replica)
    },
    /** Waits for the next PUT of such a key, and holds it until the result is called. */
    holdPut: async (suffix: string): Promise<() => void> => {
      const release = deferred<void>()
      let isHeld = false
      bucket.intercept = ({ operation, key }) => {
        if (isHeld || operation !== 'put' || !key.endsWith(suffix)) return undefined
        isHeld = true
        return { until: release.promise }
      }
      await virtual.until(() => isHeld)
      return () => release.resolve()
    },
  }
}
