// Single jobs, the pause and the pin, through Admin.queues on virtual time.

import { afterEach, describe, expect, it, vi } from 'vitest'
import { ShareGroupCoordinator } from '../../../src/broker/groups/share-group-coordinator.ts'
import {
  type Client,
  type JobAddress,
  type JobList,
  type ListJobsOptions,
  PermanentError,
  type QueueAdmin,
  type QueueWorker,
  type QueueWorkerOptions,
  text,
  VltavaError,
} from '../../../src/index.ts'
import { holdTransaction } from '../../client/admin/held-transaction.ts'
import { type Stage, startStage } from '../../support/stage.ts'

let stage: Stage
let client: Client
let queues: QueueAdmin
let seen: string[]
const done = <T>(work: Promise<T>): Promise<T> => stage.done(work, 60_000)
const topic = () => client.topic('jobs', { value: text() })
const send = (values: readonly string[], partition = 0) =>
  done(topic().sendAll(values.map((value) => ({ value, partition, key: 'k' }))))
const at = (offset: number, partition = 0): JobAddress => ({ topic: 'jobs', partition, offset })
const statesOf = (...offsets: readonly number[]): Promise<string[]> =>
  done(Promise.all(offsets.map(async (offset) => (await queues.status('q', at(offset))).state)))
const namesOf = ({ jobs }: JobList): string[] =>
  jobs.map((job) => `${job.partition}@${job.offset}#${job.attempt}`)
const listed = async (options: ListJobsOptions = {}): Promise<string[]> =>
  namesOf(await done(queues.jobs('q', options)))
const createQueue = (): Promise<unknown> =>
  done(queues.reset({ queue: 'q', topics: ['jobs'], to: 'beginning' }))
const problems = async (): Promise<string[]> => {
  const health = await done(client.admin.cluster.health())
  return [...health.problems, ...health.notices].map(({ code }) => code)
}
const leader = async () => stage.node((await done(client.admin.describeTopic('jobs'))).partitions[0]!.leader!)
const refusal = (call: Promise<unknown>): Promise<string> =>
  done(
    call.then(
      () => 'accepted',
      ({ code, message }: VltavaError) => `${code} ${message}`,
    ),
  )

async function start(options: { partitions?: number; replicationFactor?: number } = {}): Promise<void> {
  const settings = { 'offsets.topic.num.partitions': 1, 'transaction.state.log.num.partitions': 1 }
  stage = await startStage({ seed: 1, nodes: 3, settings })
  client = stage.newClient({ options: { clientId: 'mailer' } })
  queues = client.admin.queues
  seen = []
  await done(client.admin.createTopic({ name: 'jobs', ...options }))
}

/** The value of a record says what its handler does. */
async function work(options: QueueWorkerOptions = {}): Promise<QueueWorker> {
  const worker = topic().work(
    'q',
    async ({ value, partition, offset, attempt }) => {
      seen.push(`${partition}@${offset}#${attempt}`)
      if (value === 'hang') await new Promise(() => {})
      if (value === 'fail') throw new Error('later')
      if (value === 'bad') throw new PermanentError('never')
    },
    { retry: { backoff: '1h' }, shutdownTimeout: 0, ...options },
  )
  await done(worker.ready())
  await stage.pass(3_000)
  return worker
}

/** Also waits until the leaders have unloaded the queue. */
async function stop(worker: QueueWorker): Promise<void> {
  await done(worker.close())
  await stage.pass(5_000)
}

const failWrites = () =>
  vi
    .spyOn(ShareGroupCoordinator.prototype, 'writeState')
    .mockRejectedValue(new VltavaError('COORDINATOR_NOT_AVAILABLE'))

afterEach(() => {
  vi.restoreAllMocks()
  expect(stage.failures).toEqual([])
})

describe('queues.status and queues.jobs', () => {
  it('a job in each state -> its attempt, due time, worker and content; delivered jobs outlive their records', async () => {
    await start()
    await work()
    await done(client.admin.deleteTopic('dlq.jobs.q'))
    const receipts = await send(['ok', 'fail', 'bad', 'hang', 'ok'])
    await stage.pass(3_000)
    const found = await done(Promise.all(receipts.map((receipt) => queues.status('q', receipt))))
    expect(found).toMatchObject([
      { state: 'finished', attempt: null, timestampMs: receipts[0]!.timestampMs },
      { state: 'backoff', attempt: 2, dueMs: expect.closeTo(receipts[1]!.timestampMs + 3_600_000, -6) },
      { state: 'dead-lettering', attempt: 1 },
      { state: 'active', attempt: 1, dueMs: null, clientId: 'mailer' },
      { state: 'waiting', attempt: 1, memberId: null, preview: { keyBytes: 1, valueBytes: 2 } },
    ])
    for (const [i, state] of (['backoff', 'dead-lettering', 'active', 'waiting'] as const).entries())
      expect(await done(queues.jobs('q', { state }))).toMatchObject({
        jobs: [{ offset: i + 1, state, clientId: found[i + 1]!.clientId }],
        next: null,
        warnings: [],
      })
    await done(client.admin.deleteRecords({ topic: 'jobs', partition: 0, before: 'end' }))
    expect(await statesOf(0, 1, 2, 3, 4)).toEqual([
      'deleted',
      'deleted',
      'dead-lettering',
      'active',
      'deleted',
    ])
    expect([await listed(), await listed({ state: 'active' })]).toEqual([[], ['0@3#1']])
  })

  it('no worker -> the stored state, in which backoffs run out; nothing is loaded', async () => {
    await start()
    await send(['ok', 'fail'])
    await stop(await work({ retry: { backoff: '15s' } }))
    await send(['ok'])
    const load = vi.spyOn(ShareGroupCoordinator.prototype, 'loadState')
    expect(await statesOf(0, 1, 2)).toEqual(['finished', 'backoff', 'waiting'])
    await stage.pass(10_000)
    expect(await listed()).toEqual(['0@1#2', '0@2#1'])
    expect(await done(queues.retry('q'))).toEqual({ retried: 0, warnings: [] })
    expect(load).not.toHaveBeenCalled()
  })

  it('a reset while the leader still has the old state -> the new state', async () => {
    await start()
    await send(['ok', 'fail'])
    await done((await work()).close())
    await createQueue()
    expect(await listed()).toEqual(['0@0#1', '0@1#1'])
  })

  it('an acceptance that is not stored -> not reported as finished', async () => {
    await start()
    await send(['ok'])
    const worker = topic().work('q', () => {
      failWrites()
      seen.push('ran')
    })
    await stage.until(() => seen.length > 0)
    await stage.pass(500)
    expect(await refusal(queues.status('q', at(0), { timeoutMs: 2_000 }))).toContain('REQUEST_TIMED_OUT')
    vi.restoreAllMocks()
    expect(await statesOf(0)).toEqual(['finished'])
    await done(worker.close())
  })

  it('pages over several partitions, with compressed records beyond the budget of a request -> each job once, in order', async () => {
    await start({ partitions: 4 })
    await createQueue()
    const counts = [3, 0, 450, 12]
    for (const partition of [0, 2]) await send(Array(counts[partition]).fill('ok'), partition)
    const producer = client.producer({ compression: 'gzip' })
    for (let i = 0; i < 12; i++)
      await done(producer.send({ topic: 'jobs', partition: 3, value: 'x'.repeat(500_000) }))
    const all = counts.flatMap((length, partition) =>
      Array.from({ length }, (_, offset) => `${partition}@${offset}#1`),
    )
    for (const limit of [31, 453, 465]) {
      const pages = [await done(queues.jobs('q', { limit }))]
      while (pages.at(-1)!.next !== null && pages.length < 20)
        pages.push(await done(queues.jobs('q', { limit, from: pages.at(-1)!.next })))
      expect([pages.flatMap(namesOf), pages.length]).toEqual([all, Math.ceil(all.length / limit)])
    }
    const [large] = (await done(queues.jobs('q', { topic: 'jobs', partition: 3, limit: 1 }))).jobs
    expect([large!.preview!.value!.length, large!.preview!.valueBytes, large!.preview!.key]).toEqual([
      4_096,
      500_000,
      null,
    ])
  })

  it('more lookups at once than a broker admits -> all succeed', async () => {
    await start()
    await createQueue()
    const offsets = (await send(Array(200).fill('ok'))).map(({ offset }) => offset)
    expect(new Set(await statesOf(...offsets))).toEqual(new Set(['waiting']))
  })

  it('transactions -> markers are no jobs; aborted and open records are jobs only with read_uncommitted', async () => {
    await start()
    await createQueue()
    const record = { topic: 'jobs', value: 'ok' }
    const aborted = client.transaction(async (tx) => {
      await tx.send(record)
      throw new Error('abort')
    })
    await expect(done(aborted)).rejects.toThrow('abort')
    await stage.pass(500)
    const receipt = await done(client.transaction((tx) => tx.send(record)))
    await stage.pass(500)
    await done(holdTransaction(client, 'open', [record]))
    expect((await done(queues.status('q', receipt))).state).toBe('waiting')
    expect(await statesOf(0, 1, 3, 4)).toEqual(['no-record', 'no-record', 'no-record', 'uncommitted'])
    expect(await refusal(queues.jobs('q'))).toContain('jobs/0 is blocked by transaction "open"')
    await done(queues.pin('q', { isolation: 'read_uncommitted' }))
    expect(await listed()).toEqual(['0@0#1', '0@2#1', '0@4#1'])
  })

  it('a receipt that names no job, or another one -> an error with the cause', async () => {
    await start()
    const receipt = (await send(['ok']))[0]!
    expect(await refusal(queues.status('q', receipt))).toContain('There is no queue "q"')
    await createQueue()
    await done(client.admin.deleteTopic('jobs'))
    for (const name of ['jobs', 'mail']) await done(client.admin.createTopic({ name }))
    await done(stage.newClient().producer().send({ topic: 'jobs', value: 'new' }))
    for (const [address, expected] of [
      [receipt, /OFFSET_OUT_OF_RANGE .*recreated or restored/],
      [JSON.parse(JSON.stringify(receipt)), /OFFSET_OUT_OF_RANGE .*another timestamp/],
      [at(1), /OFFSET_OUT_OF_RANGE .*next offset is 1/],
      [at(-1), /INVALID_ARGUMENT .*acks: 0/],
      [at(0, 7), /partition/],
      [{ ...at(0), topic: 'mail' }, /does not read the topic "mail"/],
      ['reminder-42', /INVALID_ARGUMENT .*timers.list/],
    ] as const)
      expect(await refusal(queues.status('q', address))).toMatch(expected)
    expect(await refusal(queues.retry('q', { job: receipt }))).toContain('recreated')
    expect(await statesOf(0)).toEqual(['waiting'])
  })

  it('a partition without a leader -> errors that name it; the others are listed and retried', async () => {
    await start({ partitions: 2, replicationFactor: 1 })
    for (const partition of [0, 1]) await send(['fail'], partition)
    await stop(await work())
    const node = await leader()
    node.kill()
    await stage.pass(15_000)
    const scope = { topic: 'jobs', timeoutMs: 5_000 }
    expect(await refusal(queues.status('q', at(0), { timeoutMs: 5_000 }))).toContain('jobs/0: ')
    expect(await refusal(queues.jobs('q', scope))).toContain('jobs/0: ')
    await expect(done(queues.retry('q', scope))).rejects.toMatchObject({
      definite: false,
      message: expect.stringContaining('retried in the others: 1'),
    })
    expect(await listed({ ...scope, partition: 1 })).toEqual(['1@0#2'])
  })
})

describe('queues.retry', () => {
  it('one job with a worker; all without one, with a slow load and a failover -> they run as their next attempt', async () => {
    await start({ partitions: 2 })
    await send(['fail', 'fail', 'ok'])
    await send(['fail'], 1)
    const worker = await work()
    seen = []
    for (const [offset, retried] of [
      [1, 1],
      [2, 0],
    ] as const)
      expect(await done(queues.retry('q', { job: at(offset) }))).toMatchObject({ retried })
    await stage.pass(1_000)
    expect(seen.splice(0)).toEqual(['0@1#2'])
    await stop(worker)
    const node = await leader()
    const load = vi
      .spyOn(ShareGroupCoordinator.prototype, 'loadState')
      .mockRejectedValue(new VltavaError('COORDINATOR_LOAD_IN_PROGRESS'))
    const retry = queues.retry('q')
    await stage.pass(4_000)
    load.mockRestore()
    expect(await done(retry)).toMatchObject({ retried: 3 })
    node.kill()
    await stage.pass(15_000)
    await work()
    expect(seen.toSorted()).toEqual(['0@0#2', '0@1#3', '1@0#2'])
  })

  it('the state cannot be stored -> neither the call nor its repetition is confirmed', async () => {
    await start()
    await send(['fail'])
    await stop(await work())
    failWrites()
    await expect(done(queues.retry('q', { timeoutMs: 15_000 }))).rejects.toMatchObject({
      code: 'REQUEST_TIMED_OUT',
      definite: false,
    })
  })
})

describe('queues.pause and queues.pin', () => {
  it('JOB-15: pause has resolved -> no job goes out, and the queue is paused but not stalled, until it is resumed', async () => {
    await start({ partitions: 3 })
    await send(['fail'])
    await work()
    seen = []
    await done(queues.pause('q', { timeoutMs: 3_000 }))
    for (const partition of [1, 2]) await send(['ok'], partition)
    await done(queues.retry('q'))
    await stage.pass(40_000)
    expect([seen, await problems()]).toEqual([[], ['queue-paused']])
    expect(await done(queues.list())).toEqual([{ queue: 'q', members: 1, isPaused: true }])
    const { isPaused, topics } = await done(queues.describe('q'))
    expect([isPaused, ...topics[0]!.partitions.map((one) => one.blockedReason ?? one.hold?.reason)]).toEqual([
      true,
      'paused',
      'paused',
      'paused',
    ])
    await done(queues.resume('q'))
    await stage.pass(2_000)
    expect(seen.toSorted()).toEqual(['0@0#2', '1@0#1', '2@0#1'])
  })

  it('the only worker is busy, and so does not fetch -> pause resolves, and its job stays active', async () => {
    await start()
    await send(['hang', 'ok'])
    await work()
    await done(queues.pause('q', { timeoutMs: 3_000 }))
    expect(await statesOf(0, 1)).toEqual(['active', 'waiting'])
  })

  it('JOB-15: disks that are slower than the lease -> no delivery after pause has resolved; lookups and retries still end', async () => {
    await start()
    await work()
    await send(['fail'])
    for (const { disk } of stage.nodes) disk.extraDelayMs = () => 700
    await send(Array(500).fill('ok'))
    await done(queues.pause('q'))
    const { counts } = (await leader()).server!.broker!.shares
    const { delivered } = counts
    expect(await done(queues.retry('q'))).toMatchObject({ retried: 1 })
    await stage.pass(10_000)
    expect([counts.delivered, await statesOf(0)]).toEqual([delivered, ['waiting']])
  })

  it('a timeout within the lease -> the pause is stored but not confirmed; it can be removed after a deletion', async () => {
    await start()
    await createQueue()
    await expect(done(queues.pause('q', { timeoutMs: 1_000 }))).rejects.toMatchObject({
      definite: false,
      message: expect.stringContaining('is stored'),
    })
    await done(queues.delete('q'))
    await done(queues.resume('q'))
    await createQueue()
    expect(await done(queues.list())).toEqual([{ queue: 'q', members: 0 }])
  })

  it('workers disagree -> described, and a warning until the policy is pinned', async () => {
    await start()
    await work({ retry: { attempts: 50 } })
    await stop(await work({ retry: { attempts: 5 } }))
    const policy = async () => (await done(queues.describe('q'))).topics[0]!.policy
    expect((await done(queues.describe('q'))).conflicts).toContainEqual({
      topic: 'jobs',
      option: 'retry.attempts',
      requested: '50',
      effective: '5',
      workerCount: 1,
      clientId: 'mailer',
    })
    expect(await problems()).toEqual(['queue-policy-conflict'])
    await done(queues.pin('q', { attempts: 90 }))
    await work({ retry: { attempts: 3 } })
    await stage.pass(15_000)
    expect([await policy(), await problems()]).toMatchObject([{ deliveryCountLimit: 90, isPinned: true }, []])
    await done(queues.unpin('q'))
    await work({ retry: { attempts: 4 } })
    expect((await policy()).deliveryCountLimit).toBe(4)
  })

  it.each([
    ['rate-limit', { rateLimit: { max: 1, per: '1h' } }, ['ok', 2], []],
    ['concurrency-limit', { globalConcurrency: 1 }, ['hang', 2], []],
    ['key-order', { orderByKey: true }, ['fail', 2], []],
    ['key-order', { orderByKey: true }, ['fail', 10_100], ['queue-key-backlog']],
  ] as const)(
    'JOB-19: held by %s, %j, %j -> not stalled; problems %j',
    async (reason, policy, [first, count], expected) => {
      await start()
      await createQueue()
      await done(queues.pin('q', { backoff: '1h', ...policy }))
      await send([first, ...Array(count).fill('ok')])
      await work({ concurrency: 5 })
      await stage.pass(40_000)
      const [partition] = (await done(queues.describe('q'))).topics[0]!.partitions
      expect(partition).toMatchObject({ waiting: count, hold: { reason } })
      expect([partition!.blockedReason, await problems(), await listed({ limit: 2 })]).toEqual([
        undefined,
        expected,
        ['0@1#1', '0@2#1'],
      ])
    },
  )
})

describe('calls on jobs and on the policy', () => {
  const callsOf = (name: string): (() => Promise<unknown>)[] => [
    () => queues.status(name, at(0)),
    ...(['jobs', 'retry', 'pause', 'resume', 'pin', 'unpin'] as const).map(
      (method) => () => queues[method](name),
    ),
  ]

  it('a misspelt queue, a consumer group or a wrong option -> refused, and no config is stored', async () => {
    await start()
    await createQueue()
    await done(client.admin.groups.reset({ group: 'g', to: 'end', topics: ['jobs'] }))
    const invalid = [
      () => queues.jobs('q', { partition: 0 }),
      () => queues.jobs('q', { state: 'finished' as never }),
      () => queues.retry('q', { job: at(0), topic: 'jobs' }),
      () => queues.pin('q', { globalConcurrency: 0 }),
      () => queues.pin('q', { rateLimit: { max: 1 } as never }),
    ]
    for (const [name, calls, code] of [
      ['typo', callsOf('typo'), 'GROUP_ID_NOT_FOUND'],
      ['g', callsOf('g'), 'INCONSISTENT_GROUP_PROTOCOL'],
      ['q', invalid, 'INVALID_ARGUMENT'],
    ] as const) {
      for (const call of calls) expect(await refusal(call()), String(call)).toContain(code)
      expect(
        (await done(client.admin.groups.describeConfigs(name))).filter(({ isDefault }) => !isDefault),
      ).toEqual([])
    }
  })
})
