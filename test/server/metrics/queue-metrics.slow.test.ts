import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { deferred } from '../../../src/base/async/promises.ts'
import type { SharePartitionStatus } from '../../../src/broker/queues/share-context.ts'
import { text } from '../../../src/client/node.ts'
import { LAG_METRIC_PARTITIONS_MAX } from '../../../src/model/limits.ts'
import { shareStateAt } from '../../../src/model/queues/share-state.ts'
import { MetricsEndpoint } from '../../../src/server/metrics/metrics-endpoint.ts'
import { startCluster } from '../../../src/testing/index.ts'

const POLL = { timeout: 60_000 } as const
const QUEUE = '{group="g",topic="jobs"}'

async function startQueue(brokers: number) {
  const cluster = await startCluster({ brokers })
  onTestFinished(() => cluster.stop())
  const client = cluster.client()
  const jobs = client.topic('jobs', { value: text() })
  await jobs.create({ partitions: brokers })
  const endpoints = Array.from({ length: brokers }, (_, i) => new MetricsEndpoint(cluster.server(i + 1)))
  /** The series of queues without their prefix, summed over the brokers. */
  const scrape = async (): Promise<Record<string, number>> => {
    const sums: Record<string, number> = {}
    for (const endpoint of endpoints)
      for (const [, series, value] of String((await endpoint.scrape()).body).matchAll(
        /^vltava_queue_(.+) (\S+)$/gm,
      ))
        sums[series!] = (sums[series!] ?? 0) + Number(value)
    return sums
  }
  return { cluster, client, jobs, scrape }
}

describe('metrics of queues', () => {
  it('a paused queue whose workers disagree -> the pause, the hold and the conflict, until each ends', async () => {
    const { client, jobs, scrape } = await startQueue(1)
    await client.admin.groups.alterConfigs({ group: 'g', set: { 'share.paused': 'true' } })
    await jobs.send('held')
    const workers = [3, 4].map((attempts) => jobs.work('g', () => {}, { retry: { attempts } }))
    await expect.poll(scrape, POLL).toMatchObject({
      [`paused${QUEUE}`]: 1,
      [`policy_conflicts${QUEUE}`]: 1,
      'partition_held{group="g",topic="jobs",partition="0",reason="paused"}': 1,
    })
    await Promise.all(workers.map((worker) => worker.close()))
    await client.admin.queues.resume('g')
    await expect.poll(scrape, POLL).toMatchObject({ [`paused${QUEUE}`]: 0, [`policy_conflicts${QUEUE}`]: 0 })
  })

  it('records in every state on three brokers -> each counted once, also without a worker, until the queue is deleted', async () => {
    const { client, jobs, scrape } = await startQueue(3)
    await jobs.send('done', { partition: 0, timestamp: Date.now() - 7_200_000 })
    await jobs.send('fails', { partition: 0, timestamp: Date.now() - 3_600_000 })
    await jobs.send('slow', { partition: 1 })
    const slow = deferred<void>()
    const handler = async ({ value }: { readonly value: string }): Promise<void> => {
      if (value === 'fails') throw new Error('failed')
      if (value === 'slow') await slow.promise
    }
    const worker = jobs.work('g', handler, { concurrency: 3, retry: { backoff: '1h' }, onError: () => {} })
    await expect.poll(scrape, POLL).toMatchObject({
      [`members${QUEUE}`]: 1,
      [`waiting_records${QUEUE}`]: 0,
      [`active_records${QUEUE}`]: 1,
      [`backoff_records${QUEUE}`]: 1,
      [`oldest_unfinished_seconds${QUEUE}`]: expect.closeTo(3_600, -3),
      'oldest_unfinished_offset{group="g",topic="jobs",partition="0"}': 1,
      'oldest_unfinished_offset{group="g",topic="jobs",partition="1"}': 0,
      sessions: 3,
      deliveries_total: 3,
      accepted_records_total: 1,
      released_records_total: 1,
      metrics_truncated: 0,
    })
    slow.resolve()
    await worker.close()
    for (const partition of [1, 2, 2]) await jobs.send('new', { partition })
    expect(await scrape()).toMatchObject({
      [`members${QUEUE}`]: 0,
      [`waiting_records${QUEUE}`]: 3,
      [`active_records${QUEUE}`]: 0,
      [`backoff_records${QUEUE}`]: 1,
      accepted_records_total: 2,
    })
    await client.admin.queues.delete('g')
    const labelled = async () => Object.keys(await scrape()).filter((series) => series.includes('group='))
    await expect.poll(labelled, POLL).toEqual([])
  })

  it('Q-21: the dead-letter topic is missing -> the letter is stuck, until the topic exists', async () => {
    const { client, jobs, scrape } = await startQueue(1)
    const worker = jobs.work('g', () => Promise.reject(new Error('failed')), {
      retry: { attempts: 1 },
      onError: () => {},
    })
    await worker.ready()
    await client.admin.deleteTopic('dlq.jobs.g')
    await jobs.send('fails')
    const stuck = 'stuck_dead_letters{group="g",topic="jobs",partition="0"}'
    await expect
      .poll(scrape, POLL)
      .toMatchObject({ [stuck]: 1, [`pending_dead_letters${QUEUE}`]: 1, dead_letters_total: 0 })
    await client.admin.createTopic({ name: 'dlq.jobs.g' })
    await expect
      .poll(scrape, POLL)
      .toMatchObject({ [`pending_dead_letters${QUEUE}`]: 0, dead_letters_total: 1 })
    expect(Object.keys(await scrape())).not.toContain(stuck)
  })

  it('Q-12: records are deleted before any worker got them -> they are counted as lost', async () => {
    const { client, jobs, scrape } = await startQueue(1)
    await jobs.sendAll(['a', 'b', 'c', 'd'].map((value) => ({ value })))
    await jobs.work('g', () => {}, { limit: 1 }).done
    await client.admin.deleteRecords({ topic: 'jobs', partition: 0, before: 3 })
    await jobs.work('g', () => {}, { limit: 1 }).done
    expect(await scrape()).toMatchObject({ accepted_records_total: 2, records_lost_to_retention_total: 2 })
  })

  it('a leader does not report -> no sample for what only it knows, because 0 would look healthy', async () => {
    const { cluster, jobs, scrape } = await startQueue(1)
    await jobs.work('g', () => {}).ready()
    vi.spyOn(cluster.server(1).broker!.lagMeter, 'measure').mockImplementation(async ({ positions }) =>
      positions.map(() => null),
    )
    expect(Object.keys(await scrape()).filter((series) => series.endsWith(QUEUE))).toEqual(
      ['members', 'paused', 'policy_conflicts', 'backoff_records', 'pending_dead_letters'].map(
        (name) => name + QUEUE,
      ),
    )
  })

  it('more busy partitions than the limit -> bounded series that say so, and a paused partition is still named', async () => {
    const { cluster, scrape } = await startQueue(1)
    const broker = cluster.server(1).broker!
    const topicId = [...broker.image.topics].find(([, { name }]) => name === 'jobs')![0]
    const busy: SharePartitionStatus = {
      ...shareStateAt(7),
      acquiredCount: 1,
      pauseReason: null,
      deadLetterError: null,
    }
    const loaded = (groupId: string, status: SharePartitionStatus) => ({
      groupId,
      topicId,
      partition: 0,
      stateEpoch: 0,
      idleMs: 0,
      status,
    })
    vi.spyOn(broker.shares, 'loadedPartitions').mockImplementation(function* () {
      for (let i = 0; i < LAG_METRIC_PARTITIONS_MAX; i++) yield loaded(`g${i}`, busy)
      yield loaded('last', { ...busy, pauseReason: 'locks' })
    })
    const series = await scrape()
    expect(Object.keys(series).filter((name) => name.startsWith('oldest_unfinished_offset'))).toHaveLength(
      LAG_METRIC_PARTITIONS_MAX,
    )
    expect([
      series['metrics_truncated'],
      series['partition_paused{group="last",topic="jobs",partition="0",reason="locks"}'],
    ]).toEqual([1, 1])
  })
})
