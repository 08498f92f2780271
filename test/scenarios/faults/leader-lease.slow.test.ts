// Broker 2 leads everything, brokers 3 and 4 follow, and node 1 is the only controller. Clients reach all of them.

import { describe, expect, it } from 'vitest'
import { silentLog } from '../../../src/base/log.ts'
import { seededRandom } from '../../../src/base/random.ts'
import type { BrokerNode } from '../../../src/broker/broker-node.ts'
import type { Partition } from '../../../src/broker/partition/partition.ts'
import type { Client } from '../../../src/client/client.ts'
import { Reader } from '../../../src/client/reader/reader.ts'
import { text } from '../../../src/client/typed/codecs/schema-codecs.ts'
import type { Topic } from '../../../src/client/typed/topic.ts'
import { partitionOf } from '../../../src/core/metadata/cluster-image.ts'
import { createWebCpu } from '../../../src/io/platform/web/web-cpu.ts'
import { addMetadataHandler } from '../../../src/kafka/data/metadata.ts'
import { findCoordinator } from '../../../src/kafka/groups/find-coordinator.ts'
import { LeaderHints } from '../../../src/kafka/serving/cluster-view.ts'
import { KAFKA_ERRORS } from '../../../src/kafka/serving/kafka-errors.ts'
import { partitionKey } from '../../../src/model/ids.ts'
import { UNRESTRICTED } from '../../../src/security/acl/permissions.ts'
import { MetricsEndpoint } from '../../../src/server/metrics/metrics-endpoint.ts'
import { resolveClientSettings } from '../../client/client-settings.ts'
import { type Stage, startStage } from '../../support/stage.ts'

let stage: Stage
let admin: Client['admin']
const done = <T>(work: Promise<T>): Promise<T> => stage.done(work, 60_000)
const broker = (id: number): BrokerNode => stage.node(id).server!.broker!
const clientOf = (id: number): Client => stage.newClient({ bootstrapNodes: [id] })
/** In a new client, whose only connection is to that broker. */
const open = (name: string, id = 2): Topic<string> => clientOf(id).topic(name, { value: text() })
const replica = (id: number, name = 't'): Partition =>
  broker(id).registry.find(partitionKey(broker(id).image.topicIds.get(name)!, 0))!

function openReader(): Reader {
  const { clock } = stage.cluster.client()
  const transport = stage.network.endpoint({ name: 'reader', clock })
  return new Reader({
    bootstrap: ['ws://node-2:1'],
    environment: {
      clock,
      transport,
      log: silentLog,
      random: seededRandom(1),
      cpu: createWebCpu(),
      hashing: null,
    },
    settings: resolveClientSettings({}),
    loadCodec: () => null,
  })
}

async function place(topic: string, replicas: number[]): Promise<void> {
  await done(admin.reassignPartitions([{ topic, partition: 0, replicas }]))
  await stage.pass(1_500)
  await done(admin.electLeaders({ topic }))
  await stage.pass(500)
  expect(replica(2, topic).leader).not.toBeNull()
}

async function start(seed = 1): Promise<void> {
  const settings = { 'offsets.topic.num.partitions': 1, 'min.insync.replicas': 1 }
  stage = await startStage({ seed, nodes: 4, voters: 1, settings })
  admin = clientOf(1).admin
  await done(admin.createTopic({ name: 't', partitions: 1, keyIndex: true }))
  await done(admin.createTopic({ name: 'jobs', partitions: 1 }))
  await done(admin.groups.reset({ group: 'g', to: 'end', topics: ['t'] }))
  for (const topic of ['t', 'jobs', '__consumer_offsets']) await place(topic, [2, 3, 4])
  await done(open('t').send('old', { key: 'k' }))
}

function cut(side: number[], others = [1, 2, 3, 4].filter((id) => !side.includes(id))): void {
  stage.network.partition([side, others].map((ids) => ids.map((id) => stage.node(id).name)))
}

async function startJob(queue: string, lockDuration: '5s' | '60s'): Promise<AbortSignal> {
  return (await startJobs(queue, { lockDuration, concurrency: 1 }))[0]!
}

/** Sends one job. Each delivery adds its signal to the result, and runs until it is aborted. */
async function startJobs(
  queue: string,
  options: Parameters<Topic<string>['work']>[2],
): Promise<AbortSignal[]> {
  const signals: AbortSignal[] = []
  await done(admin.queues.reset({ queue, topics: ['jobs'], to: 'end' }))
  await done(open('jobs').send('job'))
  const handler = ({ signal }: { signal: AbortSignal }): Promise<void> => {
    signals.push(signal)
    return new Promise((resolve) => signal.addEventListener('abort', () => resolve()))
  }
  open('jobs').work(queue, handler, { ...options, deadLetter: false })
  await stage.until(() => signals.length > 0)
  return signals
}

describe('leader lease', () => {
  it.each([
    ['alone', [2], [1, 3, 4]],
    ['with a follower', [2, 3], [1, 4]],
    ['from the controller only', [2], [1]],
  ])('the leader is cut off %s -> every kind of client has left it after 10 s', async (_, side, others) => {
    await start()
    const seen: Record<string, unknown> = {}
    const follow = async (name: string, records: AsyncIterable<{ value: string }>): Promise<void> => {
      for await (const { value } of records) seen[name] = value
    }
    const onError = (error: unknown): unknown => Object.assign(seen, { error })
    follow('stream', open('t').records({ from: 'beginning' })).catch(onError)
    follow('filter', open('t').records({ from: 'beginning', keys: ['k'] })).catch(onError)
    follow('reader', openReader().topic('t', { value: text() }).records({ from: 'beginning' })).catch(onError)
    const table = await done(open('t').table())
    open('t').consume('g', ({ value }) => void Object.assign(seen, { group: value }))
    const [getter, offsets] = [open('t'), clientOf(2).admin]
    await done(getter.get('k'))
    await done(offsets.describeTopic('t'))
    const producers = ([0, 1, 'all'] as const).map((acks) => clientOf(2).producer({ acks }))
    const send = (i: number): Promise<unknown> => producers[i]!.send({ topic: 'jobs', value: 'v' })
    await done(Promise.all([0, 1, 2].map(send)))
    const signals = [await startJob('short', '5s'), await startJob('long', '60s')]
    await stage.until(() => Object.keys(seen).length === 4)

    cut(side, others)
    const endMs = stage.nowMs + 10_000
    await stage.until(() => [3, 4].some((id) => !side.includes(id) && replica(id).leader !== null))
    send(2).then(() => Object.assign(seen, { pending: 'acknowledged' }), onError)
    await done(open('t', 1).send('new', { key: 'k' }))
    await stage.pass(endMs - stage.nowMs)

    expect(seen).toEqual({
      stream: 'new',
      filter: 'new',
      reader: 'new',
      group: 'new',
      pending: 'acknowledged',
    })
    expect(table.get('k')).toBe('new')
    expect(signals.map(({ aborted }) => aborted)).toEqual([true, true])
    expect(side.map((id) => replica(id).readableReplica(true))).toEqual(side.map(() => null))
    expect(() => broker(2).groups.requireShard(0)).toThrow('may have a new leader')
    expect((await done(getter.get('k')))?.value).toBe('new')
    expect((await done(open('t').get('k')))?.value).toBe('new')
    expect((await done(offsets.describeTopic('t'))).partitions[0]!.highWatermark).toBe(2)
    const { logEndOffset } = replica(4, 'jobs').log
    await done(Promise.all([0, 1].map(send)))
    await stage.until(() => replica(4, 'jobs').log.logEndOffset === logEndOffset + 2)
  })

  it('the leader and coordinator is cut off while a job has the only permit -> the queue goes on', async () => {
    await start()
    const signals = await startJobs('q', { lockDuration: '60s', concurrency: 2, globalConcurrency: 1 })
    cut([2])
    await stage.until(() => signals.length === 2, 10_000)
    await done(open('jobs', 1).send('next'))
    await stage.pass(5_000)
    expect(signals.map(({ aborted }) => aborted)).toEqual([true, false])
  })

  it("the leader is cut off -> health and metrics say so, and Kafka's clients are sent to a successor", async () => {
    await start()
    cut([2, 3])
    await stage.pass(7_000)
    const { problems } = await done(admin.cluster.health())
    expect(problems.map(({ code }) => code)).toContain('replicas-cut-off')
    const { body } = await done(new MetricsEndpoint(stage.node(2).server!).scrape())
    expect(String(body)).toContain('\nvltava_replicas_cut_off 3\n')
    expect(broker(2).cutOffCheck.isOutOfService).toBe(true)

    // Simulated nodes have no Kafka listener.
    const { image } = broker(2)
    const brokers = new Map(
      [...image.brokers].map(([id, one]) => [id, { ...one, kafkaAddress: `n${id}:9092` }]),
    )
    const services = new Proxy(broker(2), {
      get: (real, name) => (name === 'image' ? { ...image, brokers } : Reflect.get(real, name)),
    })
    const connection = {
      listener: { name: null, protocol: 'kafka' },
      brokerAddress: { host: 'n2', port: 9092 },
    } as never
    const call = (request: object): never =>
      ({ broker: services, request, version: 3, connection, permissions: UNRESTRICTED }) as never
    let metadata: unknown
    addMetadataHandler(
      {
        handle: (_api, _policy, handler) => {
          metadata = handler(call({ topics: [{ name: 't' }] }))
        },
      },
      services,
    )
    expect(await done(Promise.resolve(metadata))).toMatchObject({
      topics: [{ partitions: [{ leaderId: 4 }] }],
    })
    expect(await done(findCoordinator(call({ keyType: 0, key: 'g' })))).toMatchObject({ nodeId: 4 })
    expect(
      new LeaderHints(services, connection).forError(KAFKA_ERRORS.NOT_LEADER_OR_FOLLOWER, replica(2)),
    ).toEqual({})

    stage.network.heal()
    await stage.until(() => [2, 3].every((id) => broker(id).cutOffCheck.cutOffCount === 0))
  })

  it('the controller is down, and only the followers have its last change -> nothing is interrupted', async () => {
    await start()
    const signal = await startJob('q', '5s')
    cut([2], [1])
    void clientOf(1)
      .admin.createTopic({ name: 'unrelated' })
      .catch(() => {})
    await stage.until(() => broker(3).image.metadataOffset > broker(2).image.metadataOffset)
    stage.node(1).kill()
    await expect(stage.until(() => replica(2).isCutOff || replica(3).isCutOff, 20_000)).rejects.toThrow(
      'not within',
    )
    await done(open('t').send('new', { key: 'k' }))
    expect((await done(open('t').get('k')))?.value).toBe('new')
    expect(signal.aborted).toBe(false)
    expect(replica(2, '__consumer_offsets').isCutOff).toBe(false)
  })

  it('the controller is down, and a follower is away for a while -> the same leader and coordinator resume', async () => {
    await start()
    stage.node(1).kill()
    cut([4])
    const reset = (): Promise<unknown> =>
      clientOf(2).admin.groups.reset({ group: 'g', to: 'end', topics: ['t'] })
    void reset().catch(() => {})
    const sent = open('t').send('new', { key: 'k' })
    await stage.until(() => replica(2).hasSteppedAside)
    stage.network.heal()
    await done(sent)
    await done(reset())
    expect(replica(2).highWatermark).toBe(2)
  })

  it('a follower has missed an ISR expansion -> it steps aside when the new member is elected', async () => {
    await start()
    const isr = (id: number) => partitionOf(broker(id).image, replica(2))!.isr
    cut([4], [2])
    await done(open('t').send('new', { key: 'k' }))
    await stage.until(() => !isr(3).includes(4))
    stage.network.heal()
    cut([3], [1])
    await stage.until(() => isr(2).includes(4))
    cut([2, 3])
    await stage.pass(10_000)
    expect(isr(3)).not.toContain(4)
    expect(replica(4).leader).not.toBeNull()
    expect(replica(3).isCutOff).toBe(true)
  })

  it('the topic of a replaced leader is deleted -> its former followers do not renew the lease', async () => {
    await start()
    cut([2], [1])
    await stage.until(() => replica(2).isCutOff)
    await done(admin.deleteTopic('t'))
    await stage.pass(10_000)
    expect(replica(2).isCutOff).toBe(true)
  })

  it('a partition has no other replica -> its cut-off leader serves on, and stays ready', async () => {
    await start()
    await place('t', [2])
    cut([2])
    await stage.pass(15_000)
    await done(open('t').send('new', { key: 'k' }))
    expect((await done(open('t').get('k')))?.value).toBe('new')
    expect(broker(2).cutOffCheck).toMatchObject({ cutOffCount: 2, isOutOfService: false })
  })

  it('a leader was replaced while it stalled -> it refuses the first request after the stall', async () => {
    await start()
    const getter = open('t')
    await done(getter.get('k'))
    stage.node(2).pause()
    await stage.pass(8_000)
    cut([2])
    await done(open('t', 1).send('new', { key: 'k' }))
    const got = getter.get('k')
    await stage.pass(50)
    stage.node(2).resume()
    expect((await done(got))?.value).toBe('new')
  })

  it('a leader stalls, and is not replaced -> its locks last', async () => {
    await start()
    const signal = await startJob('q', '60s')
    stage.node(1).kill()
    stage.node(2).pause()
    await stage.pass(6_000)
    stage.node(2).resume()
    await stage.pass(25_000)
    expect(signal.aborted).toBe(false)
  })
})
