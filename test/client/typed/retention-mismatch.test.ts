import { expect, it } from 'vitest'
import { createLog } from '../../../src/base/logger-adapter.ts'
import { type TopicCreateOptions, text } from '../../../src/index.ts'
import { startCluster } from '../../../src/testing/index.ts'

const CASES: readonly [existing: TopicCreateOptions | null, wanted: TopicCreateOptions, warns: boolean][] = [
  [{}, { compact: true }, true],
  [{}, { retention: '30d' }, true],
  [{}, { retention: 'forever' }, true],
  [{ compact: true, retention: '1d' }, { compact: true }, true],
  [{}, { retention: '7d' }, false],
  [{ retention: '1h' }, {}, false],
  [{ retention: 'forever' }, { compact: true }, false],
  [null, { compact: true }, false],
  [null, { compact: true, retentionSize: '1GiB', configs: { 'retention.ms': '1d' } }, false],
]

it('create with ifNotExists: warns only if the existing topic deletes records sooner', async () => {
  await using cluster = await startCluster({ brokers: 1 })
  const warned: unknown[] = []
  const log = createLog((_, event, { topic }) => {
    if (event === 'topic-retention-differs') warned.push(topic)
  })
  const client = cluster.client({ log })
  for (const [i, [existing, wanted]] of CASES.entries()) {
    const topic = client.topic(`case-${i}`, { value: text() })
    if (existing !== null) await topic.create(existing)
    await topic.create({ ...wanted, ifNotExists: true })
  }
  expect(warned).toEqual(CASES.flatMap(([, , warns], i) => (warns ? [`case-${i}`] : [])))
})
