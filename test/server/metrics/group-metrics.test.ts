import { describe, expect, it, onTestFinished, vi } from 'vitest'
import type { GroupView } from '../../../src/core/groups/group-views.ts'
import { LAG_METRIC_PARTITIONS_MAX } from '../../../src/model/limits.ts'
import { selectGroupsToMeasure } from '../../../src/server/metrics/lag-survey.ts'
import { MetricsEndpoint } from '../../../src/server/metrics/metrics-endpoint.ts'
import { startCluster } from '../../../src/testing/index.ts'

const SMALL = { brokers: 1, settings: { 'offsets.topic.num.partitions': 2 } }

describe('metrics of groups', () => {
  it('a group with an odd name -> escaped labels of both families, from one measurement, until it is deleted', async () => {
    const cluster = await startCluster(SMALL)
    onTestFinished(() => cluster.stop())
    const client = cluster.client()
    const group = 'a"} 1\\'
    await client.admin.createTopic({ name: 't', partitions: 2 })
    const producer = client.producer()
    for (const partition of [0, 0, 0, 1, 1])
      await producer.send({
        topic: 't',
        partition,
        value: 'v',
        timestampMs: Date.now() + (partition === 0 ? -1 : 1) * 1_800_000,
      })
    await client.admin.groups.reset({ group, to: 1, topics: ['t'] })
    const endpoint = new MetricsEndpoint(cluster.server(1))
    const measure = vi.spyOn(cluster.server(1).broker!.lagMeter, 'measure')
    const scrape = async (): Promise<unknown> =>
      String((await endpoint.scrape()).body)
        .replaceAll(JSON.stringify(group), 'G')
        .match(/(?<=^kafka_consumergroup_).*/gm)
    expect(await scrape()).toEqual([
      'members{consumergroup=G} 0',
      'current_offset{consumergroup=G,topic="t",partition="0"} 1',
      'current_offset{consumergroup=G,topic="t",partition="1"} 1',
      'current_offset_sum{consumergroup=G,topic="t"} 2',
      'lag{consumergroup=G,topic="t",partition="0"} 2',
      'lag{consumergroup=G,topic="t",partition="1"} 1',
      'lag_sum{consumergroup=G,topic="t"} 3',
      'group_lag{group=G,topic="t",partition="0"} 2',
      'group_lag{group=G,topic="t",partition="1"} 1',
      // The records of partition 1 come from the future, so they have no age.
      expect.stringMatching(/^group_lag_seconds\{group=G,topic="t",partition="0"\} 1\d{3}\b/),
      'group_sum_lag{group=G} 3',
      'group_max_lag{group=G} 2',
      expect.stringMatching(/^group_max_lag_seconds\{group=G\} 1\d{3}\b/),
    ])
    // The other two are those of the health check behind vltava_problems.
    expect(measure).toHaveBeenCalledTimes(3)
    await client.admin.groups.delete(group)
    expect(await scrape()).toBeNull()
  })

  it('a group that moved to another topic -> the former one counts in no view of its lag, until the group stops', async () => {
    const cluster = await startCluster(SMALL)
    onTestFinished(() => cluster.stop())
    const client = cluster.client()
    const { admin } = client
    for (const name of ['former', 'present']) await admin.createTopic({ name })
    await admin.groups.reset({ group: 'g', to: 'end', topics: ['former'] })
    const consumer = client.consumer({ group: 'g', topics: ['present'] })
    await consumer.ready()
    await client.producer().send({ topic: 'former', value: 'v', timestampMs: Date.now() - 3_600_000 })
    const text = String((await new MetricsEndpoint(cluster.server(1)).scrape()).body)
    expect(text.match(/^\w+(?=\{.*group="g",topic="former")/gm)).toEqual([
      'kafka_consumergroup_current_offset',
      'kafka_consumergroup_current_offset_sum',
    ])
    expect(text.match(/(?<=^kafka_consumergroup_group_(sum|max)_\S+ ).*/gm)).toEqual(['0', '0', '0'])
    expect((await admin.surveys.lags())[0]!.answer!.groups).toMatchObject([
      { topics: [{ topic: 'present' }] },
    ])
    expect(await admin.groups.describe('g')).toMatchObject({
      ...{ verdict: 'ok', lag: 0, lagSeconds: 0 },
      partitions: [{ topic: 'former', lag: 1, isFormerTopic: true }, { isFormerTopic: false }],
    })
    await consumer.close()
    expect(await admin.groups.describe('g')).toMatchObject({ verdict: 'stopped', lag: 1 })
  })

  it('groups without end -> whole ones up to the limit, first the one with members', () => {
    function* views(): Iterable<GroupView> {
      for (let i = 0; ; i++) {
        const members = i === 7 ? [{ assignment: [] }] : []
        yield {
          groupId: `g${i}`,
          members,
          positions: [{ topic: 't', topicId: 'id' }],
        } as unknown as GroupView
      }
    }
    expect(selectGroupsToMeasure(views(), () => LAG_METRIC_PARTITIONS_MAX * 0.4)).toMatchObject({
      chosen: [{ groupId: 'g7' }, { groupId: 'g0' }],
      isTruncated: true,
    })
  })
})
