// Queues as an operator sees them: Admin.queues, dead letters and the health check, on virtual time.

import { afterEach, describe, expect, it } from 'vitest'
import {
  type Client,
  PermanentError,
  type QueueDescription,
  type QueueWorker,
  type QueueWorkerOptions,
  text,
} from '../../../src/index.ts'
import { type Stage, startStage } from '../../support/stage.ts'

const DLQ = 'dlq.jobs.q'
const RETRY = 'retry.jobs.q'

let stage: Stage
let client: Client
let seen: string[]
const done = <T>(work: Promise<T>): Promise<T> => stage.done(work, 60_000)
const described = (queue = 'q'): Promise<QueueDescription> => done(client.admin.queues.describe(queue))
const jobs = (topic = 'jobs') => client.topic(topic, { value: text() })
const send = (values: readonly string[], topic?: string): Promise<unknown> =>
  done(jobs(topic).sendAll(values.map((value) => ({ value }))))

async function start(): Promise<void> {
  const settings = {
    'offsets.topic.num.partitions': 3,
    'transaction.state.log.num.partitions': 1,
  }
  stage = await startStage({ seed: 1, nodes: 3, settings })
  client = stage.newClient()
  seen = []
  await done(client.admin.createTopic({ name: 'jobs' }))
}

/** The value of a record says what its handler does. A replayed record succeeds. */
async function work(
  options: QueueWorkerOptions = {},
  { queue = 'q', topic = 'jobs' } = {},
): Promise<QueueWorker> {
  const worker = jobs(topic).work(
    queue,
    async ({ value, offset, attempt, isReplay }) => {
      seen.push(`${value}@${offset}#${attempt}`)
      if (value === 'hang') await new Promise(() => {})
      if (value === 'fail') throw new Error('later')
      if (value === 'bad' && !isReplay) throw new PermanentError('never')
    },
    { retry: { backoff: '1h' }, shutdownTimeout: 0, ...options },
  )
  await done(worker.ready())
  await stage.pass(3_000)
  return worker
}

afterEach(() => {
  expect(stage.failures).toEqual([])
})

describe('Admin.queues', () => {
  it('a record in each state -> each is counted once, until a replay moves the dead one', async () => {
    await start()
    await send(['ok', 'fail', 'bad', 'bad', 'hang', 'ok', 'ok', 'ok'])
    for (const value of ['a', 'b', 'c', 'd']) await done(jobs().send(value, { delay: '1d' }))
    const worker = await work()
    const counts = { waiting: 3, active: 1, backoff: 1, deadLettering: 0, delayed: 4, dead: 2 }
    expect(await described()).toMatchObject({
      ...counts,
      warnings: [],
      members: [{ topics: ['jobs', RETRY] }],
      topics: [
        {
          ...{ topic: 'jobs', retryOf: null, ...counts },
          policy: { deliveryCountLimit: 5, backoffMs: 3_600_000, deadLetterTopic: DLQ },
          partitions: [{ startOffset: 1, oldestUnfinishedOffset: 1, pauseReason: null }],
        },
        {
          topic: RETRY,
          retryOf: 'jobs',
          waiting: 0,
          dead: 0,
          partitions: [{ oldestUnfinishedOffset: null }],
        },
      ],
    })
    expect(await done(client.admin.queues.list())).toEqual([{ queue: 'q', members: 1 }])

    await done(worker.close())
    await done(client.deadLetters.replay({ topic: 'jobs', group: 'q', limit: 1 }))
    expect(await described()).toMatchObject({ active: 0, dead: 1, members: [] })
    await done(client.deadLetters.skip({ deadLetterTopic: DLQ }))
    seen = []
    await work({ concurrency: 5 })
    expect(seen.toSorted()).toEqual(['bad@2#1', 'hang@4#1', 'ok@5#1', 'ok@6#1', 'ok@7#1'])
    expect(await described()).toMatchObject({ waiting: 0, active: 1, backoff: 1, dead: 0 })
  })

  it('a shared dead-letter topic -> each queue and topic counts only its own letters', async () => {
    await start()
    await done(client.admin.createTopic({ name: 'mail' }))
    await send(['bad', 'bad'])
    await send(['bad'], 'mail')
    for (const names of [{}, { topic: 'mail' }, { queue: 'other' }])
      await work({ deadLetter: 'failed' }, names)
    const dead = async (queue: string): Promise<unknown> =>
      (await described(queue)).topics.filter(({ retryOf }) => retryOf === null).map((one) => one.dead)
    expect([await dead('q'), await dead('other')]).toEqual([[2, 1], [2]])
    await done(client.deadLetters.replay({ deadLetterTopic: 'failed', topic: 'jobs', group: 'q' }))
    expect([await dead('q'), await dead('other')]).toEqual([[0, 1], [2]])
  })

  it('Q-21: the dead-letter topic is deleted -> describe, the health check and a dry run report the stuck letter', async () => {
    await start()
    const worker = await work()
    await done(client.admin.deleteTopic(DLQ))
    await send(['bad'])
    await stage.pass(15_000)
    expect(await described()).toMatchObject({
      ...{ deadLettering: 1, dead: 0 },
      topics: [{ partitions: [{ deadLetterError: expect.stringContaining(DLQ) }] }, {}],
    })
    expect(await done(client.admin.cluster.health())).toMatchObject({
      status: 'healthy',
      problems: [{ code: 'dead-letters-stuck', command: 'vltava queue describe q' }],
    })
    await done(worker.close())
    expect(await done(client.admin.queues.reset({ queue: 'q', to: 'end', dryRun: true }))).toMatchObject([
      { deadLettering: 1 },
    ])
    await done(client.admin.createTopic({ name: DLQ }))
    await work()
    await stage.pass(30_000)
    expect(await described()).toMatchObject({ deadLettering: 0, dead: 1 })
    expect((await done(client.admin.cluster.health())).problems).toEqual([])
  })

  it('the dead-letter topic has no leader -> dead is unknown, and the other figures stand', async () => {
    await start()
    await done(client.admin.createTopic({ name: DLQ, replicationFactor: 1 }))
    await send(['fail'])
    await work()
    stage.node((await done(client.admin.describeTopic(DLQ))).partitions[0]!.leader!).kill()
    await stage.pass(15_000)
    expect(await described()).toMatchObject({
      ...{ backoff: 1, delayed: 0, dead: null },
      warnings: [`The dead letters in "${DLQ}" were not counted. It took over 5000 ms.`],
    })
  })

  it('reset -> refused with members; forgets acceptances and backoffs; a dry run and the retry topic are left alone', async () => {
    await start()
    const { queues } = client.admin
    await send(['ok', 'fail', 'ok'])
    const worker = await work()
    for (const dryRun of [true, false])
      await expect(done(queues.reset({ queue: 'q', to: 1, dryRun }))).rejects.toMatchObject({
        code: 'NON_EMPTY_GROUP',
      })
    await done(worker.close())
    const plan = { topic: 'jobs', partition: 0, before: 1, backoff: 1, deadLettering: 0 }
    expect(await done(queues.reset({ queue: 'q', to: 'end', dryRun: true }))).toEqual([
      { ...plan, startOffset: 3, waiting: 0 },
    ])
    await expect(done(queues.reset({ queue: 'q', to: 4 }))).rejects.toMatchObject({
      code: 'OFFSET_OUT_OF_RANGE',
    })
    expect(await done(queues.reset({ queue: 'q', to: { last: 2 } }))).toEqual([
      { ...plan, startOffset: 1, waiting: 2 },
    ])
    expect(await described()).toMatchObject({ waiting: 2, backoff: 0 })
    seen = []
    await work()
    expect(seen).toEqual(['fail@1#1', 'ok@2#1'])
  })

  it('reset of a new queue to a time -> its first worker starts there', async () => {
    await start()
    const startMs = Math.floor(stage.node(1).currentIncarnation!.clock.wallMs())
    const producer = client.producer()
    for (const age of [3_000, 2_000, 1_000])
      await done(producer.send({ topic: 'jobs', value: 'ok', timestampMs: startMs - age }))
    const reset = { queue: 'q', to: new Date(startMs - 2_500) }
    await expect(done(client.admin.queues.reset(reset))).rejects.toMatchObject({ code: 'GROUP_ID_NOT_FOUND' })
    await done(client.admin.queues.reset({ ...reset, topics: ['jobs'] }))
    await work()
    expect(seen).toEqual(['ok@1#1', 'ok@2#1'])
  })

  it('delete -> refused with members and for a foreign topic; afterwards the queue starts anew', async () => {
    await start()
    const { queues } = client.admin
    await send(['ok'])
    const worker = await work()
    await expect(done(queues.delete('q'))).rejects.toMatchObject({ code: 'NON_EMPTY_GROUP' })
    await done(worker.close())
    await expect(done(queues.delete('q', { topics: ['jobs', 'mail'] }))).rejects.toThrow(
      'does not read the topic "mail"',
    )
    await done(queues.delete('q', { topics: [RETRY] }))
    expect((await described()).topics).toMatchObject([{ topic: 'jobs', waiting: 0 }])
    await done(queues.delete('q'))
    expect(await done(queues.list())).toEqual([])
    await expect(done(queues.delete('q'))).rejects.toThrow('There is no queue "q"')
    await work()
    expect(seen).toEqual(['ok@0#1', 'ok@0#1'])
  })

  it('the name of the other kind of group -> every call names the right command, also in a dry run', async () => {
    await start()
    const { groups, queues } = client.admin
    const reset = { to: 'end', topics: ['jobs'] } as const
    await done(groups.reset({ group: 'g', ...reset }))
    await done(queues.reset({ queue: 'q', ...reset }))
    const calls = [
      ['vltava group', () => queues.describe('g')],
      ['vltava group', () => queues.reset({ queue: 'g', ...reset, dryRun: true })],
      ['vltava group', () => queues.delete('g')],
      ['vltava queue', () => groups.describe('q')],
      ['vltava queue', () => groups.reset({ group: 'q', ...reset, dryRun: true })],
      ['vltava queue', () => groups.delete('q')],
    ] as const
    for (const [command, call] of calls)
      await expect(done<unknown>(call()), String(call)).rejects.toMatchObject({
        code: 'INCONSISTENT_GROUP_PROTOCOL',
        message: expect.stringContaining(command),
      })
    expect(await done(groups.list())).toMatchObject([{ group: 'g' }])
    expect(await done(queues.list())).toMatchObject([{ queue: 'q' }])
  })
})
