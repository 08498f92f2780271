import { describe, expect, it } from 'vitest'
import { deferred } from '../../../src/base/async/promises.ts'
import { EarlyCancellations } from '../../../src/client/queues/delivery.ts'
import { jobsCancelled } from '../../../src/formats/protocol/queues.ts'
import { SHARE_LOCKS_MAX } from '../../../src/model/limits.ts'
import { type ScriptedQueue, scriptedQueue } from './scripted-queue.ts'

/** The first response with records has the lock id 1. */
function cancel({ harness, topic, heartbeats }: ScriptedQueue, offset: number, other: object = {}): void {
  const { memberId } = heartbeats[0]!
  const jobs = {
    memberId,
    topicId: topic.id,
    partition: 0,
    lockId: 1,
    firstOffset: offset,
    lastOffset: offset,
  }
  harness.cluster.broker(1).notify(jobsCancelled, { ...jobs, ...other })
}

describe('a cancellation at a queue worker', () => {
  it('before its delivery -> the job is returned without a start, and its neighbours run', async () => {
    const queue = await scriptedQueue()
    await queue.start({ concurrency: 4 })
    cancel(queue, 1)
    cancel(queue, 3)
    await queue.run()
    await queue.respond({ records: [0, 4] })
    expect([[...queue.jobs.keys()], queue.requests]).toEqual([[0, 2], ['return 1-1, return 3-3']])
    expect([queue.abortReason(0), queue.abortReason(2), queue.failures]).toEqual([null, null, []])
  })

  it.each([{ lockId: 2 }, { partition: 1 }, { topicId: 'other'.padEnd(22, '0') }])(
    'of another delivery, %o -> the job runs',
    async (other) => {
      const queue = await scriptedQueue()
      await queue.start()
      cancel(queue, 0, other)
      await queue.run()
      await queue.respond({ records: [0, 1] })
      cancel(queue, 0, other)
      await queue.run()
      expect(queue.abortReason(0)).toBeNull()
    },
  )

  it('while the job waits for a renewal of its lock -> it never starts', async () => {
    const queue = await scriptedQueue()
    const renewal = deferred<null>()
    queue.onAcknowledge = () => renewal.promise
    await queue.start({ concurrency: 2 })
    await queue.run(2_000)
    await queue.respond({ records: [0, 2] })
    cancel(queue, 0)
    await queue.run()
    renewal.resolve(null)
    await queue.run()
    expect([...queue.jobs.keys()]).toEqual([1])
  })

  it.each(['cancelled', 'disconnected'])(
    '%s while the job is decoded -> its handler is not called',
    async (how) => {
      const queue = await scriptedQueue()
      const decoded = deferred<string>()
      const value = { encode: () => new Uint8Array(0), decode: () => decoded.promise }
      const started: number[] = []
      const topic = queue.harness.client.topic('jobs', { value })
      topic.work('senders', ({ offset }) => started.push(offset), { deadLetter: false, concurrency: 2 })
      await queue.run()
      await queue.respond({ records: [0, 2] })
      if (how === 'cancelled') cancel(queue, 0)
      else queue.harness.cluster.broker(1).breakConnections()
      await queue.run()
      decoded.resolve('')
      await queue.run()
      expect(started).toEqual(how === 'cancelled' ? [1] : [])
    },
  )

  it.each([
    ['INVALID_RECORD_STATE', []],
    [null, [0]],
  ] as const)(
    'a new leader epoch has overtaken the delivery, and a renewal gets %s -> the jobs %j start',
    async (error, started) => {
      const queue = await scriptedQueue()
      const { cluster } = queue.harness
      queue.onAcknowledge = () => error
      await queue.start()
      cluster.moveLeader(queue.topic, 0, 1)
      cluster.hintAll(queue.topic, [0])
      await queue.run()
      await queue.respond({ records: [0, 1] })
      expect([queue.requests[0], [...queue.jobs.keys()]]).toEqual(['renew 0-0', started])
    },
  )

  it('more than the limit wait for their deliveries -> only the oldest is forgotten', () => {
    const early = new EarlyCancellations()
    const partition = { topicId: 't', partition: 0 }
    for (let lockId = 0; lockId <= SHARE_LOCKS_MAX; lockId++)
      early.add({ ...partition, memberId: 'm', lockId, firstOffset: 0, lastOffset: 0 })
    const cancelled: number[] = []
    for (const lockId of [0, 1, 1, SHARE_LOCKS_MAX]) {
      const delivery = { record: { offset: 0 }, cancel: () => cancelled.push(lockId) }
      early.applyTo({ lockId, partition, deliveries: [delivery] } as never)
    }
    expect(cancelled).toEqual([1, SHARE_LOCKS_MAX])
  })
})
