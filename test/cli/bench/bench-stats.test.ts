import { expect, it } from 'vitest'
import { BenchStats, reportText } from '../../../src/cli/bench/bench-stats.ts'

it('the report of a benchmark: a few slow records -> in the percentiles and in the histogram', () => {
  const tally = new BenchStats()
  for (let i = 0; i < 980; i++) tally.latencies.add(1.5)
  for (let i = 0; i < 19; i++) tally.latencies.add(2)
  tally.latencies.add(12)
  expect(reportText(tally.result(), 'read').split('\n').slice(2)).toEqual([
    'latency: p50 1.50 ms, p90 1.50 ms, p99 2.00 ms, p99.9 2.00 ms, max 12.0 ms',
    '',
    `     < 2 ms  980  ${'#'.repeat(40)}`,
    '     < 4 ms   19  #',
    '     < 8 ms    0',
    '    < 16 ms    1  #',
  ])
})

it('the figures of a benchmark: no latency -> null; one of zero -> in the first bucket', () => {
  const tally = new BenchStats()
  expect(tally.result().latency).toBeNull()
  tally.latencies.add(0)
  expect(tally.result().latency?.histogram).toEqual([{ belowMs: 0.125, records: 1 }])
})
