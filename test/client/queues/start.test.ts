import { describe, expect, it } from 'vitest'
import { type QueueWorkerOptions, text } from '../../../src/index.ts'
import { TestShareGroup } from '../../core/groups/test-share-group.ts'
import { makeHarness, watch } from '../harness.ts'
import { scriptedQueue } from './scripted-queue.ts'

const LEFT_OUT = {
  deliveryCountLimit: null,
  lockDurationMs: null,
  backoffMs: null,
  backoffMaxMs: null,
  isolation: null,
}
const JOBS = { topic: 'jobs', from: null }
const RETRY_TOPIC = { topic: 'retry.jobs.senders', from: { type: 'beginning' } }

describe('the options of work()', () => {
  it.each<[QueueWorkerOptions, object]>([
    [
      { deadLetter: undefined },
      { topics: [JOBS, RETRY_TOPIC], options: { ...LEFT_OUT, deadLetterTopic: 'dlq.jobs.senders' } },
    ],
    [
      { retry: { attempts: 2 } },
      { topics: [JOBS], options: { ...LEFT_OUT, deliveryCountLimit: 2, deadLetterTopic: '' } },
    ],
    [
      { from: 'end', isolation: null, retry: { attempts: null, jitter: 0 } },
      {
        topics: [{ topic: 'jobs', from: { type: 'end' } }],
        options: LEFT_OUT,
        leftOut: ['lockDurationMs', 'backoffMs', 'backoffMaxMs'],
      },
    ],
    [
      {
        retry: { attempts: 9, backoff: 0, maxBackoff: '2h' },
        lockDuration: '2m',
        isolation: 'read_uncommitted',
        deadLetter: 'failed',
        from: new Date(5),
      },
      {
        topics: [{ topic: 'jobs', from: { type: 'timestamp', timestampMs: 5 } }, RETRY_TOPIC],
        options: {
          deliveryCountLimit: 9,
          lockDurationMs: 120_000,
          backoffMs: 0,
          backoffMaxMs: 7_200_000,
          deadLetterTopic: 'failed',
          isolation: 'read_uncommitted',
        },
      },
    ],
  ])('%j -> what the heartbeat states', async (options, heartbeat) => {
    const queue = await scriptedQueue()
    await queue.start(options)
    await queue.run(1_000)
    expect(queue.heartbeats).toMatchObject([heartbeat])
  })

  it('the queue exists -> what is left out has its value, for a coordinator that would store it', async () => {
    const queue = await scriptedQueue()
    const kept = { deliveryCountLimit: 8, lockDurationMs: 9_000, deadLetterTopic: 'failed' }
    const group = new TestShareGroup()
    group.work('a')
    queue.policy = { ...group.policy, ...kept }
    await queue.start({ deadLetter: undefined, retry: { backoff: '10m' } })
    await queue.run(1_000)
    expect(queue.heartbeats).toMatchObject([
      { topics: [JOBS, RETRY_TOPIC], options: { ...kept, backoffMs: 600_000, backoffMaxMs: 600_000 } },
    ])
    expect([...queue.harness.cluster.topics.keys()]).not.toContain('dlq.jobs.senders')
  })

  it.each<[unknown, unknown, RegExp]>([
    [5, {}, /first argument must be the name of a group/],
    ['', {}, /A group name has/],
    ['g', null, /needs an object/],
    ['g', { attempts: 3 }, /no option "attempts"/],
    ['g', { concurrency: 0 }, /"concurrency" must be an integer from 1 to 10000/],
    ['g', { retry: 3 }, /"retry" must be an object/],
    ['g', { retry: { attempts: 1_001 } }, /"attempts" must be an integer from 1 to 1000/],
    ['g', { retry: { backoff: '2d' } }, /"backoff" must be .* to 24h/],
    ['g', { lockDuration: 30 }, /"lockDuration" must be .* from 1s to 1h/],
    ['g', { from: 7 }, /"from" must be "beginning", "end" or a Date/],
    ['g', { from: new Date(Number.NaN) }, /an invalid Date/],
    ['g', { limit: 0 }, /"limit" must be/],
    ['g', { timeout: 'soon' }, /"timeout" must be/],
    ['g', { deadLetter: 'jobs' }, /would get its own dead letters/],
    ['g', { deadLetter: '__consumer_offsets' }, /__consumer_offsets/],
    ['g', { orderByKey: 1 }, /"orderByKey" must be true or false/],
    ['g', { globalConcurrency: 0 }, /"globalConcurrency" must be false or .* "vltava queue pause"/],
    ['g', { rateLimit: { max: 0, per: '1s' } }, /rateLimit: option "max" .* "vltava queue pause"/],
    ['g', { rateLimit: { max: 5 } }, /"per" must be .* got undefined/],
    ['g', { rateLimit: { max: 5, duration: 1_000 } }, /no option "duration"; there are max, per/],
    ['g', { rateLimit: 10 }, /"rateLimit" must be false or an object/],
    ['g', { retry: { jitter: 50 } }, /"jitter" must be a number from 0 to 1/],
  ])('group %j with %j -> throws at once', async (group, options, message) => {
    const { client, cluster, clock } = await makeHarness({ brokers: 1 })
    const jobs = client.topic('jobs', { value: text() })
    expect(() => jobs.work(group as never, () => {}, options as never)).toThrow(message)
    await clock.rest()
    expect(cluster.calls).toEqual([])
  })

  it('no handler -> throws at once', async () => {
    const { client } = await makeHarness({ brokers: 1 })
    expect(() => client.topic('jobs', { value: text() }).work('g', {} as never)).toThrow(
      /work: the handler must be a function/,
    )
  })
})

describe('the start of a queue worker', () => {
  it.each([true, false])(
    'a misspelled topic, deadLetter %s -> fails, and leaves no topic or group behind',
    async (deadLetter) => {
      const queue = await scriptedQueue()
      queue.harness.cluster.topics.clear()
      await queue.start({ deadLetter })
      await queue.run(2_000)
      expect(queue.done.error.message).toMatch(/Topic "jobs" does not exist/)
      expect([queue.heartbeats, queue.harness.cluster.topics.size]).toEqual([[], 0])
    },
  )

  it.each([true, false])('no broker was ever reached, deadLetter %s -> fails', async (deadLetter) => {
    const queue = await scriptedQueue()
    for (const broker of queue.harness.cluster.brokers.values()) broker.kill()
    await queue.start({ deadLetter })
    await queue.run(31_000)
    expect(queue.done.error.code).toBe('BOOTSTRAP_UNREACHABLE')
  })

  it.each(['UNSUPPORTED_VERSION', 'GROUP_MAX_SIZE_REACHED', 'INVALID_CONFIG'] as const)(
    'the coordinator responds with %s -> fails at once',
    async (code) => {
      const queue = await scriptedQueue()
      queue.heartbeatError = code
      await queue.start()
      expect([queue.done.error.code, queue.pending]).toEqual([code, []])
    },
  )

  it('a dead-letter topic that the coordinator does not know -> waited for briefly, then fatal', async () => {
    const queue = await scriptedQueue()
    queue.heartbeatError = 'UNKNOWN_TOPIC_OR_PARTITION'
    await queue.start()
    await queue.run(4_000)
    expect(queue.done.state).toBe('pending')
    await queue.run(2_000)
    expect(queue.done.error.code).toBe('UNKNOWN_TOPIC_OR_PARTITION')
  })

  it('no coordinator for a minute -> health, ready and the log say so, and then the worker starts', async () => {
    const queue = await scriptedQueue()
    queue.heartbeatError = 'COORDINATOR_NOT_AVAILABLE'
    await queue.start()
    const ready = watch(queue.worker.ready())
    expect(queue.worker.health().progressing).toBe(true)
    await queue.run(60_000)
    expect(ready.error.code).toBe('COORDINATOR_NOT_AVAILABLE')
    expect(queue.worker.health()).toMatchObject({
      live: true,
      progressing: false,
      lastError: { code: ready.error.code },
    })
    expect(queue.harness.log.named('queue-stalled').length).toBeGreaterThan(0)
    queue.heartbeatError = null
    await queue.run(1_000)
    expect(queue.worker.health()).toMatchObject({ progressing: true, lastError: null })
    expect(queue.pending).toEqual(['broker 1: 1 parked'])
  })
})
