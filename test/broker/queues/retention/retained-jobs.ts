// A cluster on virtual time whose topic `jobs` waits for its queues.

import { expect } from 'vitest'
import type { TopicCreateOptions } from '../../../../src/client/typed/create-options.ts'
import { topicNamed } from '../../../../src/core/metadata/cluster-image.ts'
import { PermanentError, type QueueWorker } from '../../../../src/index.ts'
import { partitionKey } from '../../../../src/model/ids.ts'
import { MetricsEndpoint } from '../../../../src/server/metrics/metrics-endpoint.ts'
import type { Stage } from '../../../support/stage.ts'
import { imageOf, startSite, topicOf } from '../../object-storage/restore/site.ts'

export const WAIT = 'retention.wait.for.queues'
/** Several retention checks, and the time after which a leader unloads a queue. */
const SETTLE_MS = 4_000

export class RetainedJobs {
  readonly site: Stage
  readonly handled: string[] = []

  constructor(site: Stage) {
    this.site = site
  }

  static async start(
    options: Partial<Parameters<typeof startSite>[0]> = {},
    topic: TopicCreateOptions = { retention: 1 },
  ): Promise<RetainedJobs> {
    const site = await startSite({ url: null, ...options })
    await site.done(topicOf(site, 'jobs').create({ queue: true, ...topic }))
    return new RetainedJobs(site)
  }

  async send(values: readonly string[], partition = 0): Promise<void> {
    for (const value of values) await this.site.done(topicOf(this.site, 'jobs').send(value, { partition }))
  }

  /** A job that starts with `later` stays in backoff, and one with `bad` becomes a dead letter. */
  async work(queue: string): Promise<QueueWorker> {
    const worker = topicOf(this.site, 'jobs').work(
      queue,
      ({ value }) => {
        this.handled.push(value.trimEnd())
        if (value.startsWith('later')) throw new Error('later')
        if (value.startsWith('bad')) throw new PermanentError('never')
      },
      { retry: { backoff: '1h' }, concurrency: 10 },
    )
    await this.site.done(worker.ready())
    return worker
  }

  async drain(queue: string): Promise<void> {
    const worker = await this.work(queue)
    await this.site.pass(2_000)
    await this.site.done(worker.close())
  }

  async reset(queue: string, to: number): Promise<void> {
    await this.site.done(this.site.admin.queues.reset({ queue, topics: ['jobs'], to }))
  }

  async configure(set: Readonly<Record<string, string>>, topic = 'jobs'): Promise<void> {
    await this.site.done(this.site.admin.alterConfigs({ topic, set }))
  }

  async move(topic: string, partition: number, replicas: readonly number[]): Promise<void> {
    await this.configure({ 'min.insync.replicas': '1' }, topic)
    await this.site.done(this.site.admin.reassignPartitions([{ topic, partition, replicas }]))
    await this.site.pass(2_000)
    const election = { kind: 'replica', replica: replicas[0]! } as const
    await this.site.done(this.site.admin.electLeaders({ topic, partitions: [partition], election }))
    expect(topicNamed(imageOf(this.site), topic).partitions[partition]).toMatchObject({
      replicas,
      leader: replicas[0],
    })
  }

  logs(partition = 0, topic = 'jobs') {
    const key = partitionKey(topicNamed(imageOf(this.site), topic).topicId, partition)
    return this.site.nodes.flatMap(({ server }) => server?.broker?.registry.find(key)?.log ?? [])
  }

  /** The log start offset of each running replica, after retention has had its chance. */
  async starts(partition = 0, topic = 'jobs'): Promise<number[]> {
    await this.site.pass(SETTLE_MS)
    return this.logs(partition, topic).map(({ logStartOffset }) => logStartOffset)
  }

  async warnings(): Promise<string[]> {
    const { problems } = await this.site.done(this.site.admin.cluster.health({ strict: true }))
    return problems.filter(({ code }) => code === 'queue-holding-records').map(({ message }) => message)
  }

  async samples(nodeId = 1): Promise<string[]> {
    const { body } = await this.site.done(new MetricsEndpoint(this.site.node(nodeId).server!).scrape())
    return String(body).match(/(?<=^vltava_retention_held_records)\{.*/gm) ?? []
  }
}
