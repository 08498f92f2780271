import { expect, it, onTestFinished } from 'vitest'
import { createHandler } from '../../src/http/index.ts'
import { RecordingLog, startCluster } from '../../src/testing/index.ts'

it('events: the reader leaves, and its client is closed at once, as in a Worker -> no failure is logged', async () => {
  const cluster = await startCluster({ brokers: 1 })
  onTestFinished(() => cluster.stop())
  const log = new RecordingLog()
  const client = cluster.client({ log })
  await client.admin.createTopic({ name: 'chats', partitions: 1, keyIndex: true })
  const handler = createHandler({ client, streams: ['chats'], authorize: () => true, eraseExpired: false })
  const url = 'http://localhost/v1/topics/chats/streams/a'
  await handler(new Request(url, { method: 'PUT', body: 'a' }))
  const reader = (await handler(new Request(`${url}?offset=now&live=sse`))).body!.getReader()
  await reader.read()

  // The handler now reads the next page from the broker.
  await Promise.all([reader.read(), reader.cancel()])
  await handler.close()
  await client.close()
  await cluster.whenIdle()
  expect(log.events.filter(({ event }) => event === 'http-request-failed')).toEqual([])
})
