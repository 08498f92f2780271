// The settings of a cluster of three brokers, on the single node that a recovery leaves.

import { describe, expect, it } from 'vitest'
import { text } from '../../../src/client/browser.ts'
import type { Stage } from '../../support/stage.ts'
import { clientOf, createJsonTopic, failOver, startRegions } from './regions.ts'

const settings = {
  'default.replication.factor': 3,
  'min.insync.replicas': 2,
  'offsets.topic.replication.factor': 3,
  'transaction.state.log.replication.factor': 3,
}

async function shortages(stage: Stage): Promise<string[]> {
  const { problems } = await stage.done(stage.newClient().admin.cluster.health())
  return problems.filter(({ code }) => code === 'too-few-brokers').map(({ message }) => message)
}

describe('replication factors from settings', () => {
  it('on a recovered node -> new topics, queues and transactions work, and health names the setting', async () => {
    const stage = await startRegions({ settings })
    expect(await shortages(stage)).toEqual([])
    await failOver(stage)
    const client = clientOf(stage, 4)
    const topic = client.topic('emails', { value: text() })
    await stage.done(topic.create())
    const seen: string[] = []
    const worker = topic.work('mailers', ({ value }) => void seen.push(value))
    await stage.done(worker.ready())
    await stage.done(client.transaction((tx) => topic.send('a', { tx })))
    await stage.until(() => seen.length === 1)

    const { partitions } = await stage.done(client.admin.describeTopic('dlq.emails.mailers'))
    expect(partitions[0]!.replicas).toEqual([4])
    await expect(
      stage.done(client.admin.createTopic({ name: 'x', replicationFactor: 3 })),
    ).rejects.toMatchObject({
      code: 'INVALID_REPLICATION_FACTOR',
    })
    expect(await shortages(stage)).toEqual([
      'default.replication.factor is 3, but only 1 broker can take replicas, so new topics that take the default get only 1 replica',
    ])
  })

  it('on a small cluster that was never recovered -> a new topic is refused, and health names the settings', async () => {
    const stage = await startRegions({ settings, ordinary: 1 })
    await expect(createJsonTopic(stage, 't')).rejects.toMatchObject({ code: 'INVALID_REPLICATION_FACTOR' })
    expect((await shortages(stage)).sort()).toEqual([
      'default.replication.factor is 3, but only 1 broker can take replicas, so new topics that take the default are refused',
      'offsets.topic.replication.factor is 3, but only 1 broker can take replicas, so groups and queues are refused',
      'transaction.state.log.replication.factor is 3, but only 1 broker can take replicas, so transactions are refused',
    ])
  })
})
