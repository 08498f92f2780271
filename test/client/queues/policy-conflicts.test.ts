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
    expect.stringMatching(/"mailer" has requested 50 for retry.attempts.* uses 5\..*queue pin/),
    expect.stringMatching(/uses 3\./),
  ])
})
