// Pins the work of everyday operations, summed over three brokers and a client on virtual time. If a change lowers a count, lower
// it here. If it raises one, every record of every user pays for that, so look for another design first.
// benchmarks/work/ counts the same in real processes, with system calls and allocated bytes.

import { promiseHooks } from 'node:v8'
import { expect, it, onTestFinished, vi } from 'vitest'
import { json } from '../../src/client/node.ts'
import { HaltableClock } from '../../src/testing/process/memory-process.ts'
import { type Stage, startStage } from '../support/stage.ts'

/** Leaves room for changes of timing, which reorder simultaneous events. */
const TOLERANCE = 0.04

interface Load {
  readonly worker?: 'consume' | 'work'
  readonly operations: number
  /** 0: each send waits for the one before it. */
  readonly intervalMs: number
  readonly isIdle?: boolean
}

const LOADS: { title: string; load: Load; expected: Record<string, number> }[] = [
  {
    title: 'an awaited send',
    load: { operations: 600, intervalMs: 0 },
    expected: { messages: 6.11, fileOperations: 6.11, promises: 89.9, timers: 8.78 },
  },
  {
    title: 'a record to a group at 100 records/s',
    load: { worker: 'consume', operations: 500, intervalMs: 10 },
    expected: { messages: 8.61, fileOperations: 6.54, promises: 113, timers: 12.7 },
  },
  {
    title: 'a job at 100 jobs/s',
    load: { worker: 'work', operations: 500, intervalMs: 10 },
    expected: { messages: 11.2, fileOperations: 6.96, promises: 142, timers: 12.8 },
  },
  {
    title: 'a lone job and the 100 ms after it',
    load: { worker: 'work', operations: 200, intervalMs: 100 },
    expected: { messages: 20.6, fileOperations: 13.6, promises: 298, timers: 37.4 },
  },
  {
    title: 'an idle second with a group',
    load: { worker: 'consume', operations: 60, intervalMs: 1_000, isIdle: true },
    expected: { messages: 54.2, fileOperations: 7.2, promises: 472, timers: 156 },
  },
  {
    title: 'an idle second with a queue',
    load: { worker: 'work', operations: 60, intervalMs: 1_000, isIdle: true },
    expected: { messages: 55, fileOperations: 7.2, promises: 494, timers: 157 },
  },
]

it.each(LOADS)('work: $title -> as pinned', async ({ load, expected }) => {
  const counts = await countPerOperation(load)
  const changed = Object.entries(counts).filter(
    ([name, count]) => Math.abs(count - expected[name]!) > TOLERANCE * expected[name]!,
  )
  expect({ ...expected, ...Object.fromEntries(changed) }).toEqual(expected)
})

async function countPerOperation({ worker, operations, intervalMs, isIdle = false }: Load) {
  const stage = await startStage({ seed: 1, nodes: 3 })
  const topic = stage.newClient().topic('orders', { value: json() })
  await stage.done(topic.create({ partitions: 6 }))
  let [sent, acknowledged, handled] = [0, 0, 0]
  if (worker) topic[worker]('workers', () => void handled++, { from: 'beginning', concurrency: 10 })
  const send = () => topic.send(sent, { key: `k${sent++}` }).then(() => acknowledged++)
  const drain = () => stage.until(() => acknowledged === sent && (!worker || handled === sent))
  const run = async () => {
    for (let i = 0; i < operations; i++) {
      if (!isIdle) send().catch(expect.unreachable)
      await (intervalMs === 0 ? drain() : stage.pass(intervalMs))
    }
    await drain()
  }
  // Connections, fetch sessions, internal topics and the first checkpoints do not count.
  for (let i = 0; i < 60; i++) send().catch(expect.unreachable)
  await drain()
  await stage.pass(isIdle ? 90_000 : 15_000)

  const stopCounting = startCounting(stage)
  await run()
  const totals = stopCounting()
  expect(stage.failures).toEqual([])
  return Object.fromEntries(
    Object.entries(totals).map(([name, total]) => [name, Number((total / operations).toPrecision(3))]),
  )
}

function startCounting({ network, cluster }: Stage) {
  let [fileOperations, promises] = [0, 0]
  for (const { disk } of cluster.nodes)
    disk.extraDelayMs = () => {
      fileOperations++
      return 0
    }
  // Nodes and clients have this kind of clock, but the simulated network and disks do not.
  const spies = (['setTimer', 'afterPendingIo'] as const).map((method) =>
    vi.spyOn(HaltableClock.prototype, method),
  )
  const stopHook = promiseHooks.onInit(() => void promises++)
  onTestFinished(() => {
    stopHook()
    for (const spy of spies) spy.mockRestore()
  })
  const { messagesSent } = network.counts
  return () => ({
    messages: network.counts.messagesSent - messagesSent,
    fileOperations,
    promises,
    timers: spies.reduce((sum, spy) => sum + spy.mock.calls.length, 0),
  })
}
