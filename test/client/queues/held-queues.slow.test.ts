// A worker whose queue holds back its records on purpose.

import { describe, expect, it, onTestFinished, vi } from 'vitest'
import { FetchTurns } from '../../../src/broker/queues/fetch-turns.ts'
import { MemberSession } from '../../../src/broker/queues/member-session.ts'
import { ShareStateWriter } from '../../../src/broker/queues/share-state-writer.ts'
import { type QueueWorkerOptions, text } from '../../../src/index.ts'
import { QUEUE_PAUSED_CONFIG } from '../../../src/model/queues/queue-policy.ts'
import { ManualClock } from '../../../src/testing/process/manual-clock.ts'
import { never } from '../../support/promises.ts'
import { type Shop, withShop } from '../shop.ts'

const oneKey = (count: number) => Array<string>(count).fill('ada')

function work({ sim }: Shop, names: readonly string[], handler: () => unknown, options: QueueWorkerOptions) {
  const client = sim.client()
  const topics = names.map((name) => client.topic(name, { value: text() }))
  return client.work(topics, 'billing', handler, { shutdownTimeout: 0, ...options })
}

describe.each([[['orders']], [['refunds', 'orders']]])('a worker of %j', (names) => {
  it.each<[string, QueueWorkerOptions]>([
    ['a pause', {}],
    ['their key', { orderByKey: true }],
    ['the concurrency limit', { globalConcurrency: 1 }],
    ['the rate limit', { rateLimit: { max: 1, per: '1h' } }],
  ])('jobs wait for %s -> its fetches stay parked, and it reports no stall', (cause, options) =>
    withShop({}, async (shop, sim) => {
      const isPaused = cause === 'a pause'
      if (isPaused)
        await shop.client.admin.groups.alterConfigs({
          group: 'billing',
          set: { [QUEUE_PAUSED_CONFIG]: 'true' },
        })
      await shop.fill(oneKey(200))
      const onStalled = vi.fn()
      const worker = work(shop, names, never, { concurrency: 5, onStalled, ...options })
      await sim.sleep(3_000)
      const fetch = vi.spyOn(MemberSession.prototype, 'fetch')
      onTestFinished(() => fetch.mockRestore())
      await sim.sleep(20_000)
      // The broker itself fetches again for what is left of a push window.
      expect(fetch.mock.calls.filter(([request]) => !request.isPush)).toHaveLength(4 * names.length)
      expect(onStalled).not.toHaveBeenCalled()
      expect(worker.health()).toMatchObject({ lastError: null, runningRecords: isPaused ? 0 : 1 })
    })(),
  )
})

it.each<[QueueWorkerOptions, boolean]>([
  [{}, true],
  [{ orderByKey: true }, false],
  [{ globalConcurrency: 1 }, false],
])('%j -> the write of an accept may wait: %s', (options, mayWait) =>
  withShop({}, async (shop) => {
    const delayed = vi.spyOn(ShareStateWriter.prototype, 'whenStoredLater')
    onTestFinished(() => delayed.mockRestore())
    await shop.fill(oneKey(5))
    await work(shop, ['orders'], () => {}, { limit: 5, ...options }).done
    expect(delayed.mock.calls.length > 0).toBe(mayWait)
  })(),
)

it('a notified worker finds that the records wait for their key -> its next watch hears of the free key without a timer', () => {
  let deliverableCount = 1
  const turns = new FetchTurns(new ManualClock(), () => deliverableCount)
  const tryComplete = vi.fn(() => true)
  turns.add({ isWatching: true, slotCount: 1, yieldsToNotified: true, isExpired: false, tryComplete })
  turns.serve()
  deliverableCount = 0
  turns.onAcquired(0)
  deliverableCount = 1
  turns.serve()
  expect(tryComplete).toHaveBeenCalledTimes(2)
})
