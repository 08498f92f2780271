import { expect, it } from 'vitest'
import type { QueueWorkerOptions } from '../../../src/index.ts'
import { scriptedQueue } from './scripted-queue.ts'

const OFF = { orderByKey: false, globalConcurrency: false, rateLimit: false, retry: { jitter: 0 } } as const

it.each<[QueueWorkerOptions, object]>([
  [{}, {}],
  [
    OFF,
    { ordersByKey: false, concurrencyLimit: 0, rateLimit: { max: 0, perMs: 1_000 }, backoffJitterPercent: 0 },
  ],
  [
    { orderByKey: true, globalConcurrency: 7, rateLimit: { max: 10, per: '1m' }, retry: { jitter: 0.29 } },
    {
      ordersByKey: true,
      concurrencyLimit: 7,
      rateLimit: { max: 10, perMs: 60_000 },
      backoffJitterPercent: 29,
    },
  ],
])('JOB-20: %j -> the heartbeat has only the options that are given', async (options, expected) => {
  const queue = await scriptedQueue()
  await queue.start(options)
  const { ordersByKey, concurrencyLimit, rateLimit, backoffJitterPercent } = queue.heartbeats[0]!.options!
  expect({ ordersByKey, concurrencyLimit, rateLimit, backoffJitterPercent }).toEqual(expected)
})

it.each<[string, QueueWorkerOptions]>([
  ['orderByKey', { orderByKey: true }],
  ['globalConcurrency', { globalConcurrency: 1 }],
  ['rateLimit', { rateLimit: { max: 1, per: '1s' } }],
  ['retry.jitter', { retry: { jitter: 1 } }],
])('an older coordinator and %s -> the worker leaves before it fetches', async (name, options) => {
  const queue = await scriptedQueue()
  queue.isOlder = true
  await queue.start(options)
  expect(queue.done.error).toMatchObject({
    code: 'UNSUPPORTED_VERSION',
    message: expect.stringContaining(name),
  })
  expect([queue.pending, queue.requests]).toEqual([[], ['leave-queue']])
})

it('an older coordinator and options that are off -> the worker runs', async () => {
  const queue = await scriptedQueue()
  queue.isOlder = true
  await queue.startWith(1, OFF)
  expect(queue.jobs.size).toBe(1)
})

it('conflicts in every heartbeat -> one warning for each, with the remedy', async () => {
  const queue = await scriptedQueue()
  const conflict = {
    topic: 'jobs',
    option: 'retry.attempts',
    requested: '50',
    effective: '5',
    workerCount: 1,
    clientId: 'mailer',
  }
  queue.conflicts = [conflict, { ...conflict, topic: 'retry.jobs.senders' }]
  await queue.start()
  queue.conflicts = [
    { ...conflict, workerCount: 2 },
    { ...conflict, effective: '3' },
  ]
  await queue.run(11_000)
  expect(queue.harness.log.named('queue-options-conflict').map(({ fields }) => fields['detail'])).toEqual([
    expect.stringMatching(/"mailer" has requested 50 for retry.attempts.* uses 5\..*keepOptions.*queue pin/),
    expect.stringMatching(/uses 3\./),
  ])
})

it('a coordinator that ignores the burst -> the worker stops', async () => {
  const queue = await scriptedQueue()
  await queue.start({ rateLimit: { max: 1, per: '1s', burst: 5 } })
  expect(queue.done.error).toMatchObject({
    code: 'UNSUPPORTED_VERSION',
    message: expect.stringContaining('rateLimit.burst'),
  })
})
