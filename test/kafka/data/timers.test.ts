import kafkajs from 'kafkajs'
import { afterAll, expect, it, onTestFinished } from 'vitest'
import { createClient } from '../../../src/client/node.ts'
import { Nodes } from '../nodes.ts'

const nodes = new Nodes()
afterAll(() => nodes.stop())

it('kafkajs schedules, replaces and cancels timers, compressed and in a transaction -> only the right ones are published', async () => {
  const node = await nodes.start({
    'transaction.state.log.num.partitions': 1,
    'timer.topic.num.partitions': 3,
  })
  const client = createClient({ bootstrap: node.url })
  onTestFinished(() => client.close())
  await client.admin.createTopic({ name: 'emails', partitions: 1, replicationFactor: 1 })
  const kafka = new kafkajs.Kafka({
    brokers: [node.kafka!],
    logLevel: kafkajs.logLevel.NOTHING,
  })
  const options = {
    createPartitioner: kafkajs.Partitioners.DefaultPartitioner,
    allowAutoTopicCreation: false,
  }
  const producers = [
    kafka.producer(options),
    kafka.producer({ ...options, transactionalId: 'billing', idempotent: true }),
  ] as const
  for (const producer of producers) {
    await producer.connect()
    onTestFinished(() => producer.disconnect())
  }
  const timer = (key: string, value: string | null, due: Record<string, string> = {}): kafkajs.Message => ({
    key,
    value,
    headers: { 'vltava-target-topic': 'emails', ...due },
  })
  const topic = '__vltava_timers'
  const later = { 'vltava-delay': '1h' }
  const now = { 'vltava-deliver-at': new Date().toISOString() }
  const messages = ['a', 'b', 'c'].map((id) => timer(id, `${id} later`, later))
  await producers[0].send({ topic, messages, compression: kafkajs.CompressionTypes.GZIP })
  await expect(
    producers[0].send({ topic, messages: [timer('d', 'd', { 'vltava-deliver-at': '1900000000' })] }),
  ).rejects.toMatchObject({ type: 'INVALID_RECORD' })
  const transaction = await producers[1].transaction()
  await transaction.send({ topic, messages: [timer('a', null), timer('b', 'b now', now)] })
  await transaction.commit()

  for await (const { value } of client.consumer({ topic: 'emails', from: 'beginning' })) {
    expect(new TextDecoder().decode(value!)).toBe('b now')
    break
  }
  await expect
    .poll(async () => (await client.admin.timers.list()).timers.map(({ timerId }) => timerId))
    .toEqual(['c'])

  const weekdays = { 'vltava-cron': '0 9 * * 1-5', 'vltava-time-zone': 'Europe/Prague' }
  const schedule = { topic, messages: [timer('c', 'digest', weekdays)] }
  await expect(producers[0].send(schedule)).rejects.toMatchObject({ type: 'INVALID_RECORD' })
  await producers[0].send({ topic, messages: [timer('c', null)] })
  await producers[0].send(schedule)
  expect((await client.admin.timers.list()).timers).toMatchObject([
    { timerId: 'c', schedule: { cron: '0 9 * * 1-5', timeZone: 'Europe/Prague' } },
  ])
})
