import { describe, expect, it } from 'vitest'
import { QueueControls } from '../../../src/broker/queues/queue-controls.ts'
import { ManualClock } from '../../../src/testing/process/manual-clock.ts'
import { Queue } from '../../core/queues/partitions.ts'

describe('JOB-21: a leader whose coordinator stops responding', () => {
  it.each([
    ['fast writes', [10, 10], 30_010],
    ['slow writes', [20_000, 20_000], 140_000],
    ['slow writes that became fast', [20_000, 10], 50_010],
  ])('after %s -> its locks end when its permits expire', (_, writesMs, expiresAtMs) => {
    const clock = new ManualClock()
    const queue = new Queue(1, { concurrencyLimit: 1 })
    const expiriesMs: number[] = []
    const controls = new QueueControls(
      {
        environment: { clock },
        image: () => ({ groupConfigs: new Map() }),
        id: { groupId: 'mail' },
        readableEndOffset: () => 1,
        hasSessions: () => true,
        turns: { freeSlots: () => ({ count: 1, untilMs: Number.POSITIVE_INFINITY }) },
        end: () => expiriesMs.push(clock.monotonicMs()),
      } as never,
      queue.core,
      { isIdle: false, requestWrite: () => {} } as never,
      false,
    )
    for (const writeMs of writesMs) {
      const { wantedCount } = controls.onWriteStarted()!
      clock.advance(writeMs)
      controls.onWriteConfirmed({ count: wantedCount, reportAfterMs: 5_000, rateWaitMs: 0 })
    }
    expect(queue.take('worker', 1)).toEqual([0])
    controls.onAcquired()
    controls.update()

    controls.onWriteStarted()
    clock.advance(200_000)

    expect(expiriesMs).toEqual([expiresAtMs])
  })
})
