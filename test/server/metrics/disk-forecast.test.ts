import { expect, it } from 'vitest'
import type { TopicId } from '../../../src/model/ids.ts'
import { DiskGrowth } from '../../../src/server/metrics/disk-forecast.ts'
import { forecastProblems } from '../../../src/server/problems/node-problems.ts'

const HOUR_MS = 3_600_000
const [A, B] = ['a', 'b'] as unknown as [TopicId, TopicId]
type Size = (hours: number) => number

/** Samples every ten minutes, and calls `onSample` after each. */
function observe(hours: number, sizes: readonly Size[], onSample?: (growth: DiskGrowth) => void): DiskGrowth {
  const growth = new DiskGrowth()
  for (let i = 0; i <= hours * 6; i++) {
    growth.sample((i * HOUR_MS) / 6, new Map(sizes.map((size, topic) => [[A, B][topic]!, size(i / 6)])))
    onSample?.(growth)
  }
  return growth
}

const steady: Size = (hours) => hours
const nightly: Size = (hours) => 24 * Math.floor(hours / 24)
const weekdays: Size = (hours) => 1.4 * (120 * Math.floor(hours / 168) + Math.min(hours % 168, 120))

it.each<[string, Size, number, number, number | null]>([
  ['a restart', steady, 1.9, 1, null],
  ['two hours of growth', steady, 2, 20, 20],
  ['two hours of growth', steady, 2, 30, null],
  ['half a day of growth', steady, 12, 150, 150],
  ['half a day of growth', steady, 12, 200, null],
  ['four days of growth', steady, 96, 300, 300],
  ['four days of growth', steady, 96, 400, null],
  ['a nightly batch', nightly, 110, 300, 300],
  ['no writes at weekends', weekdays, 5 * 168 - 1, 300, 300],
  ['growth that has stopped', (hours) => Math.min(hours, 12), 20, 10, null],
])('disk forecast: %s, %# -> the hours left', (_, size, hours, spareBytes, expected) => {
  const forecast = observe(hours, [size]).forecast(spareBytes, () => true)
  expect(forecast && Math.round(forecast.leftMs / HOUR_MS)).toBe(expected)
})

it.each<[string, Size]>([
  ['a burst', (hours) => (hours > 50.2 ? 1e6 : 0)],
  [
    'an import of an hour beside a trickle',
    (hours) => hours / 1e3 + 1e6 * Math.min(1, Math.max(0, hours - 50.2)),
  ],
  ['compaction every hour', (hours) => 1e6 * ((Math.round(hours * 6) % 6) + 1)],
])('disk forecast: %s -> never an alarm', (_, size) => {
  const alarms: unknown[] = []
  observe(200, [size], (growth) => alarms.push(...[growth.forecast(10, () => true) ?? []].flat()))
  expect(alarms).toEqual([])
})

it('disk forecast: a topic gets a limit -> its growth stops counting at once', () => {
  const growth = observe(3, [steady, (hours) => 9 * hours])
  expect(growth.forecast(100, () => true)?.topics).toEqual([B, A])
  expect(growth.forecast(100, (topicId) => topicId === A)).toBeNull()
})

it('disk forecast: a pause in the samples -> nothing is known', () => {
  const growth = observe(3, [steady])
  growth.sample(5 * HOUR_MS, new Map([[A, 5]]))
  expect(growth.forecast(1, () => true)).toBeNull()
})

it('disk-fills-soon: ACLs hide a topic -> it is counted, and the time left is still told', () => {
  const forecast = { leftMs: 72 * HOUR_MS, bytesPerDay: 2 ** 30, observedMs: 12 * HOUR_MS, topics: [B, A] }
  const [finding] = forecastProblems(1, forecast, (topicId) => (topicId === A ? 'orders' : null))
  expect(finding?.message).toMatch(/in about 3 d\..* 1 GiB a day: orders, 1 topic hidden by ACLs$/)
  expect(finding?.topics).toEqual(['orders'])
})
