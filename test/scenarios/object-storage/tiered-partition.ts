// A cluster on virtual time with one tiered partition.

import { deferred } from '../../../src/base/async/promises.ts'
import { emptyRange } from '../../../src/model/object-storage/remote-log.ts'
import { lines, startStage } from '../../support/stage.ts'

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
  const stage = await startStage({
    seed: 62,
    nodes: 3,
    voters: 1,
    settings: { ...SETTINGS, ...settings },
  })
  const client = stage.newClient()
  const { admin } = client
  await stage.done(admin.createTopic({ name: 't', configs: { ...CONFIGS, ...configs } }))
  const topic = await stage.findTopic('t')
  await stage.done(admin.reassignPartitions([{ topic: 't', partition: 0, replicas: [2, 3] }]))
  await stage.until(() => topic.image.reassignment === null)
  await stage.done(admin.electLeaders({ topic: 't' }))
  const bucket = stage.cluster.buckets.get('store')
  const replicas = [stage.node(2), stage.node(3)] as const
  const range = () => topic.image.remoteLog?.range ?? emptyRange(0)
  const localStarts = () => replicas.map((node) => topic.replicaOn(node)?.log.localLogStartOffset)
  return {
    stage,
    client,
    topic,
    bucket,
    replicas,
    range,
    localStarts,
    leader: () => topic.replicaOn(topic.leaders[0]!)!.requireLeader(),
    stats: () => topic.leaders[0]!.server!.broker!.remote.tiering.stats,
    keys: (suffix = '') => bucket.keys().filter((key) => key.includes('/logs/') && key.endsWith(suffix)),
    configure: (set: Record<string, string>) => stage.done(admin.alterConfigs({ topic: 't', set })),
    deleteBefore: (before: number) =>
      stage.done(admin.deleteRecords({ topic: 't', partition: 0, before, timeoutMs: 5_000 })),
    untilUploaded: (offset: number) => stage.until(() => range().endOffset === offset, 60_000),
    untilLocalStart: (offset: number) =>
      stage.until(() => localStarts().every((start) => start === offset), 60_000),
    elect: async (replica: number) => {
      await stage.done(admin.electLeaders({ topic: 't', election: { kind: 'replica', replica } }))
      await stage.until(() => topic.leaders[0]?.id === replica)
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
      await stage.until(() => isHeld)
      return () => release.resolve()
    },
  }
}
