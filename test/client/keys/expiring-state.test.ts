import { afterAll, beforeAll, describe, expect, it } from 'vitest'
import { text } from '../../../src/client/typed/codecs/schema-codecs.ts'
import type { TopicCreateOptions } from '../../../src/client/typed/create-options.ts'
import type { Topic } from '../../../src/client/typed/topic.ts'
import { startCluster, type TestCluster } from '../../../src/testing/index.ts'

const BARE = { configs: { 'key.index': 'true' } }
let cluster: TestCluster
let topicCount = 0

beforeAll(async () => {
  cluster = await startCluster({ brokers: 1 })
})
afterAll(() => cluster.stop())

async function create(options: TopicCreateOptions) {
  const warnings: string[] = []
  const warn = (line: unknown) => warnings.push(...(/\w+-can-expire/.exec(String(line)) ?? []))
  const client = cluster.client({ log: { debug() {}, info() {}, warn, error: warn } })
  const topic = client.topic(`t${topicCount++}`, { value: text() })
  await topic.create(options)
  await topic.send('100', { key: 'ada' })
  return { topic, warnings }
}

describe('state-can-expire', () => {
  it.each<[string, (topic: Topic<string>) => Promise<unknown>, number]>([
    ['two gets', (topic) => topic.get('ada').then(() => topic.get('bob')), 1],
    ['update', (topic) => topic.update('ada', () => '1'), 1],
    ['ifVersion', (topic) => topic.append('bob', ['1'], { ifVersion: null }), 1],
    ['a table', async (topic) => (await topic.table()).close(), 1],
    ['a table of one key', async (topic) => (await topic.table({ keys: ['ada'] })).close(), 1],
    [
      'a history',
      async (topic) => {
        for await (const _ of topic.records({ keys: ['ada'], follow: false }));
      },
      1,
    ],
    ['a job with an id', (topic) => topic.send('1', { id: 'a' }), 0],
  ])('%s beside a queue -> warns only a reader of state, once', async (_, use, count) => {
    const { topic, warnings } = await create({ keyIndex: true, queue: true, retention: '7d' })
    await use(topic)
    expect(warnings).toEqual(Array(count).fill('state-can-expire'))
  })

  it.each<[TopicCreateOptions, number]>([
    [{ retention: '1d' }, 1],
    [{ retentionSize: '1GiB' }, 1],
    [{ compact: true }, 0],
    [{ queue: true }, 0],
  ])('get with %o -> %i warnings', async (options, count) => {
    const { topic, warnings } = await create({ keyIndex: true, ...options })
    await topic.get('ada')
    expect(warnings).toHaveLength(count)
  })

  it('the bare config, and a worker -> the state is kept, and nothing warns', async () => {
    const { topic, warnings } = await create(BARE)
    topic.work('statements', () => {})
    await cluster.whenIdle()
    await cluster.advanceTime('9d')
    expect([(await topic.get('ada'))?.value, warnings]).toEqual(['100', []])
  })
})
