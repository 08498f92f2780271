// Measures the time from `send` until `waitForGroup` resolves. The worker has a client of its own, and the default commit interval.
import { createClient, text } from '../../dist/client/node.js'
import type { BenchmarkOptions } from '../benchmark.js'
import { median, withReadyCluster } from '../cluster.js'

const round = (ms: number): number => Number(ms.toFixed(1))

export function benchmarkWait({
  small,
  print,
}: BenchmarkOptions): Promise<Readonly<Record<string, unknown>>> {
  const durationMs = small ? 200 : 5_000
  return withReadyCluster(small ? 1 : 3, async ({ bootstrap }) => {
    await using client = createClient({ bootstrap })
    await using workerClient = createClient({ bootstrap })
    const orders = client.topic('orders', { value: text() })
    await orders.create({ partitions: 6 })
    let commits = 0
    const options = { from: 'beginning', consumer: { onCommitted: () => commits++ } } as const
    await workerClient
      .topic('orders', { value: text() })
      .consume('projector', () => {}, options)
      .ready()

    const measure = async (callers: number): Promise<Record<string, number>> => {
      const sendMs: number[] = []
      const totalMs: number[] = []
      const startMs = performance.now()
      commits = 0
      const call = async (): Promise<void> => {
        while (performance.now() < startMs + durationMs) {
          const sentAtMs = performance.now()
          const receipt = await orders.send('order')
          sendMs.push(performance.now() - sentAtMs)
          await orders.waitForGroup('projector', receipt)
          totalMs.push(performance.now() - sentAtMs)
        }
      }
      await Promise.all(Array.from({ length: callers }, call))
      const seconds = (performance.now() - startMs) / 1_000
      return {
        sendMedianMs: round(median(sendMs)),
        medianMs: round(median(totalMs)),
        p99Ms: round(totalMs.toSorted((a, b) => a - b)[Math.floor(totalMs.length * 0.99)]!),
        waitsPerSecond: Math.round(totalMs.length / seconds),
        commitsPerSecond: Math.round(commits / seconds),
      }
    }

    // Warms up the brokers and the clients.
    await measure(10)
    const results: Record<string, unknown> = {}
    for (const callers of [1, 100, 5_000]) {
      const result = await measure(callers)
      const { medianMs, p99Ms, waitsPerSecond, commitsPerSecond } = result
      results[`callers-${callers}`] = result
      print(
        `groups-wait: ${callers} at once: median ${medianMs} ms, p99 ${p99Ms} ms; ${waitsPerSecond} waits/s with ${commitsPerSecond} commits/s`,
      )
    }
    return results
  })
}
