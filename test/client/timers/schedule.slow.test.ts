import { describe, expect, it } from 'vitest'
import { text } from '../../../src/index.ts'
import { startCluster } from '../../../src/testing/index.ts'

describe('topic.schedule', () => {
  it('advanceTime, and a handler that always fails -> every run; with jump, one', async () => {
    const settings = { 'transaction.state.log.num.partitions': 1, 'timer.topic.num.partitions': 2 }
    await using cluster = await startCluster({ brokers: 1, settings })
    const topic = cluster.client().topic('reports', { value: text() })
    await topic.create()
    let runs = 0
    topic.work('writers', () => Promise.reject(new Error(`run ${++runs}`)), { retry: { attempts: 1 } })
    // Half a day away, so that the real time which passes adds no run.
    await topic.schedule('nightly', 'v', { cron: `0 ${(new Date().getUTCHours() + 12) % 24} * * *` })
    await cluster.advanceTime('7d')
    expect(runs).toBe(7)
    await cluster.advanceTime('7d', { jump: true })
    expect(runs).toBe(8)
  })
})
