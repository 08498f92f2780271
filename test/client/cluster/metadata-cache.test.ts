import { describe, expect, it } from 'vitest'
import { type RequestOf, wireError } from '../../../src/formats/protocol/api.ts'
import { clusterMetadata } from '../../../src/formats/protocol/cluster-metadata.ts'
import { produce } from '../../../src/formats/protocol/produce.ts'
import { VltavaError } from '../../../src/model/errors.ts'
import { expectCleanClose, type Harness, makeHarness, numbers, sendAll, watch } from '../harness.ts'

function questions(harness: Harness): readonly (readonly string[] | null)[] {
  return harness.cluster.calls
    .filter(({ api }) => api === clusterMetadata.name)
    .map(({ body }) => (body as RequestOf<typeof clusterMetadata>).topics)
}

describe('metadata cache', () => {
  it.each([
    [0, 1],
    [1, 2],
  ])(
    'a notification that is %i newer overtakes the first response of its topic -> %i requests',
    async (ahead, count) => {
      const harness = await makeHarness()
      const { clock, cluster, client } = harness
      const topic = cluster.addTopic('orders', [1])
      for (const broker of cluster.brokers.values())
        broker.onMetadata = (call) => {
          if (questions(harness).length > 1) return undefined
          const response = cluster.metadata(call)
          cluster.metadataOffset += ahead
          broker.hintOfConfigs(topic)
          return response
        }
      watch(client.producer().send({ topic: 'orders', value: 'a' }))
      await clock.run(1_000)
      expect(questions(harness)).toHaveLength(count)
      await expectCleanClose(harness)
    },
  )

  it('many records of many topics at once: few questions, which name all of them', async () => {
    const harness = await makeHarness()
    const { clock, cluster, client } = harness
    for (const name of numbers(0, 50)) cluster.addTopic(`t${name}`, [1])
    const sent = sendAll(
      client.producer(),
      numbers(0, 50).flatMap((name) => [
        { topic: `t${name}`, value: 'a' },
        { topic: `t${name}`, value: 'b' },
      ]),
    )
    await clock.rest()
    expect(sent.every(({ state }) => state === 'done')).toBe(true)
    expect(questions(harness).length).toBeLessThanOrEqual(2)
    expect(new Set(questions(harness).flat()).size).toBe(50)
    await expectCleanClose(harness)
  })

  it('100 topics, one after the other, and then a changed config -> each request names one topic', async () => {
    const harness = await makeHarness()
    const { clock, cluster, client } = harness
    const topics = numbers(0, 100).map((name) => cluster.addTopic(`t${name}`, [1]))
    const producer = client.producer()
    for (const { name } of topics) {
      watch(producer.send({ topic: name, value: 'a' }))
      await clock.run(10)
    }
    for (const broker of cluster.brokers.values()) broker.hintOfConfigs(topics[7]!)
    await clock.run(1_000)
    expect(questions(harness).slice(0, 100)).toEqual(topics.map(({ name }) => [name]))
    expect(new Set(questions(harness).slice(100).flat())).toEqual(new Set(['t7']))
    await expectCleanClose(harness)
  })

  it('more topics than one question may name: all are asked for', async () => {
    const harness = await makeHarness()
    const { clock, cluster, client } = harness
    for (const name of numbers(0, 1_002)) cluster.addTopic(`t${name}`, [1])
    const sent = sendAll(
      client.producer(),
      numbers(0, 1_002).map((name) => ({ topic: `t${name}`, value: 'a' })),
    )
    await clock.run(1_000)
    expect(sent.every(({ state }) => state === 'done')).toBe(true)
    expect(questions(harness)).toContain(null)
    await expectCleanClose(harness)
  })

  it('a topic that is asked for while a question is under way: another question follows', async () => {
    const harness = await makeHarness()
    const { clock, cluster, client } = harness
    cluster.addTopic('a', [1])
    cluster.addTopic('b', [1])
    const producer = client.producer()
    const first = watch(producer.send({ topic: 'a', value: '' }))
    await Promise.resolve()
    const second = watch(producer.send({ topic: 'b', value: '' }))
    await clock.rest()
    expect([first.state, second.state, questions(harness)]).toEqual(['done', 'done', [['a'], ['b']]])
    await expectCleanClose(harness)
  })

  it('metadata in use: asked for again after metadataMaxAgeMs, and not before', async () => {
    const harness = await makeHarness({ settings: { metadataMaxAgeMs: 10_000 } })
    const { clock, cluster, client } = harness
    cluster.addTopic('orders', [1])
    const producer = client.producer()
    const send = async (): Promise<number> => {
      watch(producer.send({ topic: 'orders', value: '' }))
      await clock.rest()
      return questions(harness).length
    }
    expect(await send()).toBe(1)
    await clock.run(9_000)
    expect(await send()).toBe(1)
    await clock.run(2_000)
    expect([await send(), await send()]).toEqual([2, 2])
    await expectCleanClose(harness)
  })

  it('partitions that find no leader: the questions for all of them grow rare', async () => {
    const harness = await makeHarness()
    const { clock, cluster, client } = harness
    cluster.addTopic('orders', Array(20).fill(null))
    sendAll(
      client.producer(),
      numbers(0, 20).map((partition) => ({ topic: 'orders', partition: Number(partition), value: '' })),
    )
    await clock.run(10_000)
    // Each of the 20 partitions would ask every half to whole second.
    expect(questions(harness).length).toBeLessThan(25)
    await expectCleanClose(harness)
  })

  it('a broker that answers with an error, one that hangs: the others are asked', async () => {
    const harness = await makeHarness()
    const { clock, cluster, client } = harness
    cluster.addTopic('orders', [1])
    cluster.broker(1).onMetadata = () => {
      throw new VltavaError('BROKER_FENCED')
    }
    cluster.broker(2).onMetadata = () => new Promise(() => {})
    const sent = watch(client.producer().send({ topic: 'orders', value: '' }))
    await clock.run(6_000)
    expect(sent.state).toBe('done')
    await expectCleanClose(harness)
  })

  it('a topic that the client no longer uses: not asked for', async () => {
    const harness = await makeHarness()
    const { clock, cluster, client } = harness
    cluster.addTopic('a', [1])
    cluster.addTopic('b', [1])
    const producer = client.producer()
    watch(producer.send({ topic: 'a', value: '' }))
    await clock.rest()
    watch(producer.close())
    await clock.rest()
    watch(client.producer().send({ topic: 'b', value: '' }))
    await clock.run(1_000)
    expect(questions(harness).at(-1)).toEqual(['b'])
    await expectCleanClose(harness)
  })
})

describe('a client that was told of a change', () => {
  /** Every broker, or the ones that are named, answers as if nothing had changed from now on, until the time is over. */
  function lag(harness: Harness, lagMs: number, brokers: readonly number[] = [1, 2, 3]): void {
    const { clock, cluster } = harness
    const untilMs = clock.monotonicMs() + lagMs
    const topics = new Map(cluster.topics)
    const { metadataOffset } = cluster
    for (const id of brokers) {
      cluster.broker(id).onMetadata = ({ body }) => {
        if (clock.monotonicMs() >= untilMs) return undefined
        const answer = cluster.metadataBody(body.topics)
        const older = answer.topics.map((topic) => {
          const before = topics.get(topic.name)
          if (before !== undefined) return { ...topic, topicId: before.id }
          const error = wireError('UNKNOWN_TOPIC_OR_PARTITION')
          return { ...topic, error, topicId: null, partitions: [] }
        })
        return { body: { ...answer, metadataOffset, topics: older } }
      }
    }
  }

  it('a topic of many partitions was created, and the brokers take long to open it -> send waits for them', async () => {
    const harness = await makeHarness()
    const { clock, cluster, client } = harness
    lag(harness, 20_000)
    const created = watch(client.admin.createTopic({ name: 'orders', partitions: 2_000 }))
    await clock.run(6_000)
    expect(created.state).toBe('done')
    const producer = client.producer()
    const sent = watch(producer.send({ topic: 'orders', partition: 1_999, value: 'a' }))
    const described = watch(client.admin.describeTopic('orders'))
    await clock.run(10_000)
    expect([sent.state, described.state]).toEqual(['pending', 'pending'])
    await clock.run(6_000)
    expect([sent.state, described.state]).toEqual(['done', 'done'])
    expect(cluster.topics.get('orders')!.partitions[1_999]!.values()).toEqual(['a'])
    await expectCleanClose(harness)
  })

  it('a topic was deleted and created again -> nothing goes to the old one, however brokers lag', async () => {
    const harness = await makeHarness()
    const { clock, cluster, client } = harness
    cluster.addTopic('orders', [1])
    const producer = client.producer()
    watch(producer.send({ topic: 'orders', value: 'old' }))
    await clock.rest()
    const before = cluster.topics.get('orders')!
    lag(harness, 8_000)
    const again = watch(
      client.admin.deleteTopic('orders').then(() => client.admin.createTopic({ name: 'orders' })),
    )
    await clock.run(12_000)
    expect(again.state).toBe('done')
    const earlier = cluster.calls.length
    const sent = watch(producer.send({ topic: 'orders', value: 'new' }))
    await clock.run(1_000)
    expect(sent.state).toBe('done')
    const sentTo = cluster.calls
      .slice(earlier)
      .filter(({ api }) => api === produce.name)
      .map(({ body }) => (body as RequestOf<typeof produce>).partitions[0]!.topicId)
    expect(before.id).not.toBe(cluster.topics.get('orders')!.id)
    expect(sentTo).toEqual([cluster.topics.get('orders')!.id])
    await expectCleanClose(harness)
  })

  it('partitions were added -> a record for the last of them waits until it is known', async () => {
    const harness = await makeHarness()
    const { clock, cluster, client } = harness
    cluster.addTopic('orders', [1])
    const producer = client.producer()
    watch(producer.send({ topic: 'orders', value: '' }))
    await clock.rest()
    const added = watch(client.admin.createPartitions('orders', 2))
    await clock.run(1_000)
    const sent = watch(producer.send({ topic: 'orders', partition: 1, value: 'a' }))
    await clock.rest()
    expect([added.state, sent.state]).toEqual(['done', 'done'])
    await expectCleanClose(harness)
  })

  it('listReassignments saw newer metadata than the brokers have -> later calls wait for it', async () => {
    const harness = await makeHarness()
    const { clock, cluster, client } = harness
    lag(harness, 2_000)
    cluster.addTopic('orders', [1])
    const listed = watch(client.admin.listReassignments().then(() => client.admin.listTopics()))
    await clock.run(10_000)
    expect(listed.value.map(({ name }) => name)).toEqual(['orders'])
    await expectCleanClose(harness)
  })

  it('one broker is behind what another has answered -> admin calls never go back to what it knows', async () => {
    const harness = await makeHarness()
    const { clock, cluster, client } = harness
    lag(harness, 100_000, [1, 2])
    watch(client.admin.createTopic({ name: 'orders' }))
    await clock.run(10_000)
    for (let i = 0; i < 5; i++) {
      // Brokers with an open connection are asked first.
      cluster.broker(3).breakConnections()
      const listed = watch(client.admin.listTopics())
      await clock.run(1_000)
      expect(listed.value.map(({ name }) => name)).toEqual(['orders'])
    }
    await expectCleanClose(harness)
  })
})
