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

export async function startWithJobs(
  options: Partial<Parameters<typeof startSite>[0]> = {},
  topic: TopicCreateOptions = { retention: 1 },
): Promise<Stage> {
  const stage = await startSite({ url: null, ...options })
  await stage.done(topicOf(stage, 'jobs').create({ queue: true, ...topic }))
  return stage
}

export async function sendJobs(stage: Stage, values: readonly string[], partition = 0): Promise<void> {
  for (const value of values) await stage.done(topicOf(stage, 'jobs').send(value, { partition }))
}

/**
 * A job that starts with `later` stays in backoff, and one with `bad` becomes a dead letter.
 * Each job that starts is added to `handled`.
 */
export async function startWorker(stage: Stage, queue: string, handled: string[] = []): Promise<QueueWorker> {
  const worker = topicOf(stage, 'jobs').work(
    queue,
    ({ value }) => {
      handled.push(value.trimEnd())
      if (value.startsWith('later')) throw new Error('later')
      if (value.startsWith('bad')) throw new PermanentError('never')
    },
    { retry: { backoff: '1h' }, concurrency: 10 },
  )
  await stage.done(worker.ready())
  return worker
}

export async function drain(stage: Stage, queue: string, handled: string[] = []): Promise<void> {
  const worker = await startWorker(stage, queue, handled)
  await stage.pass(2_000)
  await stage.done(worker.close())
}

export async function resetQueue(stage: Stage, queue: string, to: number): Promise<void> {
  await stage.done(stage.admin.queues.reset({ queue, topics: ['jobs'], to }))
}

export async function configure(
  stage: Stage,
  set: Readonly<Record<string, string>>,
  topic = 'jobs',
): Promise<void> {
  await stage.done(stage.admin.alterConfigs({ topic, set }))
}

export async function movePartition(
  stage: Stage,
  topic: string,
  partition: number,
  replicas: readonly number[],
): Promise<void> {
  await configure(stage, { 'min.insync.replicas': '1' }, topic)
  await stage.done(stage.admin.reassignPartitions([{ topic, partition, replicas }]))
  await stage.pass(2_000)
  const election = { kind: 'replica', replica: replicas[0]! } as const
  await stage.done(stage.admin.electLeaders({ topic, partitions: [partition], election }))
  expect(topicNamed(imageOf(stage), topic).partitions[partition]).toMatchObject({
    replicas,
    leader: replicas[0],
  })
}

export function logsOf(stage: Stage, partition = 0, topic = 'jobs') {
  const key = partitionKey(topicNamed(imageOf(stage), topic).topicId, partition)
  return stage.nodes.flatMap(({ server }) => server?.broker?.registry.find(key)?.log ?? [])
}

/** The log start offset of each running replica, after retention has had its chance. */
export async function logStarts(stage: Stage, partition = 0, topic = 'jobs'): Promise<number[]> {
  await stage.pass(SETTLE_MS)
  return logsOf(stage, partition, topic).map(({ logStartOffset }) => logStartOffset)
}

export async function holdWarnings(stage: Stage): Promise<string[]> {
  const { problems } = await stage.done(stage.admin.cluster.health({ strict: true }))
  return problems.filter(({ code }) => code === 'queue-holding-records').map(({ message }) => message)
}

export async function heldSamples(stage: Stage, nodeId = 1): Promise<string[]> {
  const { body } = await stage.done(new MetricsEndpoint(stage.node(nodeId).server!).scrape())
  return String(body).match(/(?<=^vltava_retention_held_records)\{.*/gm) ?? []
}
