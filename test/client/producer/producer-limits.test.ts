// A topic allows other records than it did when the producer looked it up.
import { describe, expect, it } from 'vitest'
import { produce } from '../../../src/formats/protocol/produce.ts'
import { recordsCountOf } from '../../../src/formats/record/batch-format.ts'
import { readRecords } from '../../../src/formats/record/batch-reader.ts'
import { type FakeBroker, producedError } from '../fake-cluster.ts'
import { expectCleanClose, makeHarness, numbers, watch } from '../harness.ts'

/** Refuses batches as a broker does, whatever the producer knows of the topic. */
function refuse(
  broker: FakeBroker,
  rule: { readonly maxBytes?: number; readonly isCompacted?: boolean },
): void {
  const { maxBytes = Number.POSITIVE_INFINITY, isCompacted = false } = rule
  broker.onProduce = ({ payload }) => {
    if (payload.length > maxBytes) return { body: { partitions: [producedError('MESSAGE_TOO_LARGE')] } }
    const hasNoKey = readRecords(payload, { cpu: { decodeUtf8: () => '' } as never }).some(
      ({ key }) => key === null,
    )
    if (isCompacted && hasNoKey) return { body: { partitions: [producedError('INVALID_RECORD')] } }
    return undefined
  }
}

describe('producer: limits of a topic that changed', () => {
  it('a batch that is too large now -> its records are stored in smaller ones, in order and once', async () => {
    const harness = await makeHarness()
    const { clock, cluster, client } = harness
    const topic = cluster.addTopic('orders', [1])
    const producer = client.producer()
    watch(producer.send({ topic: 'orders', value: 'first' }))
    await clock.rest()
    refuse(cluster.broker(1), { maxBytes: 400 })
    const values = numbers(0, 40).map((i) => `value ${i}`)
    const sent = values.map((value, i) =>
      watch(producer.send({ topic: 'orders', value, timestampMs: 1_000 + i })),
    )
    const flushed = watch(producer.flush())
    await clock.run(1_000)
    expect(sent.map(({ value }) => [value?.offset, value?.timestampMs])).toEqual(
      values.map((_, i) => [i + 1, 1_000 + i]),
    )
    expect([flushed.state, producer.bufferedRecords, producer.bufferedBytes]).toEqual(['done', 0, 0])
    expect(topic.partitions[0]!.values()).toEqual(['first', ...values])
    await expectCleanClose(harness)
  })

  it('one record of many that is refused -> fails alone, though its batch was refused as a whole', async () => {
    const harness = await makeHarness()
    const { clock, cluster, client } = harness
    const topic = cluster.addTopic('prices', [1])
    const producer = client.producer()
    watch(producer.send({ topic: 'prices', key: 'first', value: '0' }))
    await clock.rest()
    refuse(cluster.broker(1), { isCompacted: true })
    const keys = ['a', 'b', 'c', 'd', null, 'f', 'g', 'h', 'i', 'j']
    const sent = keys.map((key) => watch(producer.send({ topic: 'prices', key, value: String(key) })))
    await clock.run(1_000)
    expect(sent.map(({ state }) => state)).toEqual(keys.map((key) => (key === null ? 'failed' : 'done')))
    expect(sent[4]!.error).toMatchObject({ code: 'INVALID_RECORD', definite: true })
    expect(topic.partitions[0]!.values()).toEqual(['0', ...keys.filter((key) => key !== null)])
    await expectCleanClose(harness)
  })

  it('a compacted topic -> a record without a key is refused here, and its neighbours travel together', async () => {
    const harness = await makeHarness()
    const { clock, cluster, client } = harness
    const topic = cluster.addTopic('prices', [1])
    topic.configs = [{ name: 'cleanup.policy', value: 'compact,delete' }]
    const producer = client.producer()
    const sent = ['a', null, 'c'].map((key) => watch(producer.send({ topic: 'prices', key, value: 'v' })))
    await clock.rest()
    expect(sent.map(({ state }) => state)).toEqual(['done', 'failed', 'done'])
    expect(sent[1]!.error.message).toContain('give the record a key')
    expect(
      cluster
        .broker(1)
        .callsOf(produce)
        .map(({ payload }) => recordsCountOf(payload, 0)),
    ).toEqual([2])
    await expectCleanClose(harness)
  })

  it('a topic is compacted no more, and no hint came -> records without a key are taken after the next look', async () => {
    const harness = await makeHarness()
    const { clock, cluster, client } = harness
    const topic = cluster.addTopic('prices', [1])
    topic.configs = [{ name: 'cleanup.policy', value: 'compact' }]
    const producer = client.producer()
    const withoutKey = { topic: 'prices', value: 'v' }
    const refused = watch(producer.send(withoutKey))
    await clock.rest()
    expect(refused.error).toMatchObject({ code: 'INVALID_RECORD' })
    topic.configs = []
    watch(producer.send(withoutKey))
    await clock.run(1_000)
    const sent = watch(producer.send(withoutKey))
    await clock.run(1_000)
    expect(sent.state).toBe('done')
    await expectCleanClose(harness)
  })

  it('a hint of other settings -> the new limit counts at once, without any error', async () => {
    const harness = await makeHarness()
    const { clock, cluster, client } = harness
    const topic = cluster.addTopic('orders', [1])
    topic.configs = [{ name: 'max.message.bytes', value: '1000' }]
    const producer = client.producer()
    const large = { topic: 'orders', value: new Uint8Array(2_000) }
    const refused = watch(producer.send(large))
    await clock.rest()
    expect(refused.error).toMatchObject({ code: 'RECORD_TOO_LARGE' })
    topic.configs = [{ name: 'max.message.bytes', value: '3000' }]
    cluster.metadataOffset++
    for (const id of [1, 2, 3]) cluster.broker(id).hintOfConfigs(topic)
    await clock.run(100)
    const sent = watch(producer.send(large))
    await clock.rest()
    expect(sent.state).toBe('done')
    await expectCleanClose(harness)
  })
})
