import { describe, expect, it, vi } from 'vitest'
import { AssertionError } from '../../src/base/assert.ts'
import { deferred } from '../../src/base/async/promises.ts'
import type { BrokerNode } from '../../src/broker/broker-node.ts'
import { MEMORY_BUDGETS } from '../../src/model/memory-budgets.ts'
import type { MetricDefinition } from '../../src/server/metrics/metric-definition.ts'
import { MEMORY_READERS, TASK_METRICS } from '../../src/server/metrics/node-metrics.ts'
import { NO_SCRAPE } from '../server/metrics/no-scrape.ts'
import { WiredTimers } from './timers/wired-timers.ts'

async function start() {
  const wired = await new WiredTimers({ nodes: 1 }).start()
  const { server } = wired.leader
  const broker = server!.broker!
  const checkpoint = vi.spyOn(server!.directory, 'checkpoint')
  return {
    wired,
    stage: wired.stage,
    broker,
    checkpoint,
    intervalMs: broker.settings.checkpointIntervalMs,
  }
}

async function samplesOf(broker: BrokerNode, { samples }: MetricDefinition) {
  return [...(await samples({ broker, controller: null }, NO_SCRAPE))]
}

describe('the background work of a broker', () => {
  it('a checkpoint outlasts its interval -> no other begins, and a stop waits for it', async () => {
    const { wired, stage, checkpoint, intervalMs } = await start()
    const node = wired.leader
    const disk = deferred<void>()
    checkpoint.mockReturnValueOnce(disk.promise)
    await stage.pass(3 * intervalMs)
    node.stop()
    await stage.pass(5_000)
    expect([checkpoint.mock.calls.length, node.currentIncarnation === null]).toEqual([1, false])
    disk.resolve()
    await stage.pass(1_000)
    expect([checkpoint.mock.calls.length, node.currentIncarnation === null]).toEqual([2, true])
  })

  it('an assertion fails in a checkpoint -> the process ends', async () => {
    const { stage, broker, checkpoint, intervalMs } = await start()
    const fail = vi.spyOn(broker.environment.process, 'fail').mockReturnValue()
    const error = new AssertionError('broken')
    checkpoint.mockRejectedValue(error)
    await stage.pass(intervalMs)
    expect(fail.mock.calls).toEqual([['the background task log-checkpoint stopped', error]])
  })

  it('checkpoints fail, then succeed -> the metrics show both', async () => {
    const { stage, broker, checkpoint, intervalMs } = await start()
    const { log, clock } = broker.environment
    const read = () =>
      Promise.all(
        TASK_METRICS.map(
          async (metric) =>
            (await samplesOf(broker, metric)).find(({ labels }) => labels?.['task'] === 'log-checkpoint')
              ?.value,
        ),
      )
    vi.spyOn(log, 'error').mockReturnValue()
    checkpoint.mockRejectedValue(new Error('EIO'))
    await stage.pass(2 * intervalMs)
    const [failures, , retryingSeconds] = await read()
    expect([failures, Math.floor((1_000 * retryingSeconds!) / intervalMs)]).toEqual([2, 1])
    checkpoint.mockRestore()
    const repairedAtMs = clock.wallMs()
    await stage.pass(intervalMs + 100)
    expect(await read()).toEqual([
      2,
      expect.toSatisfy((seconds) => 1_000 * seconds > repairedAtMs),
      undefined,
    ])
  })

  it('a healthy broker -> no problem, no failing task, and each memory budget has one owner', async () => {
    const { broker } = await start()
    expect([broker.featureProblems, broker.tasks.monitor.failing.size]).toEqual([[], 0])
    expect([...Object.keys(MEMORY_READERS), ...Object.keys(broker.featureMemory)].sort()).toEqual(
      Object.keys(MEMORY_BUDGETS).sort(),
    )
  })
})
