// The settings of a cluster of three brokers, on the single node that a recovery leaves.
import { describe, expect, it } from 'vitest'
import { text } from '../../../src/client/browser.ts'
import { Regions } from './regions.ts'

const settings = {
  'default.replication.factor': 3,
  'min.insync.replicas': 2,
  'offsets.topic.replication.factor': 3,
  'transaction.state.log.replication.factor': 3,
}

async function shortages(regions: Regions): Promise<string[]> {
  const { problems } = await regions.done(regions.stage.newClient().admin.cluster.health())
  return problems.filter(({ code }) => code === 'too-few-brokers').map(({ message }) => message)
}

describe('replication factors from settings', () => {
  it('on a recovered node -> new topics, queues and transactions work, and health names the setting', async () => {
    const regions = await Regions.start({ settings })
    expect(await shortages(regions)).toEqual([])
    await regions.failOver()
    const client = regions.clientOf(4)
    const topic = client.topic('emails', { value: text() })
    await regions.done(topic.create())
    const seen: string[] = []
    const worker = topic.work('mailers', ({ value }) => void seen.push(value))
    await regions.done(worker.ready())
    await regions.done(client.transaction((tx) => topic.send('a', { tx })))
    await regions.stage.until(() => seen.length === 1)

    const { partitions } = await regions.done(client.admin.describeTopic('dlq.emails.mailers'))
    expect(partitions[0]!.replicas).toEqual([4])
    await expect(
      regions.done(client.admin.createTopic({ name: 'x', replicationFactor: 3 })),
    ).rejects.toMatchObject({
      code: 'INVALID_REPLICATION_FACTOR',
    })
    expect(await shortages(regions)).toEqual([
      'default.replication.factor is 3, but only 1 broker can take replicas, so new topics that take the default get only 1 replica',
    ])
  })

  it('on a small cluster that was never recovered -> a new topic is refused, and health names the settings', async () => {
    const regions = await Regions.start({ settings, ordinary: 1 })
    await expect(regions.topic('t')).rejects.toMatchObject({ code: 'INVALID_REPLICATION_FACTOR' })
    expect((await shortages(regions)).sort()).toEqual([
      'default.replication.factor is 3, but only 1 broker can take replicas, so new topics that take the default are refused',
      'offsets.topic.replication.factor is 3, but only 1 broker can take replicas, so groups and queues are refused',
      'transaction.state.log.replication.factor is 3, but only 1 broker can take replicas, so transactions are refused',
    ])
  })
})
