import prometheus from 'prom-client'
import { afterEach, expect, it, vi } from 'vitest'
import { MetricsEndpoint } from '../../../src/server/metrics/metrics-endpoint.ts'

const NO_ROLES = { broker: null, controller: null }

afterEach(() => void vi.restoreAllMocks())

it('GET /metrics: scrapes overlap -> they share one collection, and a later scrape collects again', async () => {
  const endpoint = new MetricsEndpoint(NO_ROLES)
  const collect = vi.spyOn(prometheus.Registry.prototype, 'getMetricsAsArray')
  const [first, second] = await Promise.all([endpoint.scrape(), endpoint.scrape()])
  expect([second.body, collect.mock.calls.length]).toEqual([first.body, 1])
  await endpoint.scrape()
  expect(collect).toHaveBeenCalledTimes(2)
})

it('GET /metrics: a metric is written -> its series are dropped before the next one is collected', async () => {
  const endpoint = new MetricsEndpoint(NO_ROLES)
  const written = vi.spyOn(prometheus.Registry.prototype, 'getSingleMetricAsString')
  await endpoint.scrape()
  const name = 'kafka_topic_partition_current_offset'
  const reset = vi.spyOn((written.mock.contexts[0] as prometheus.Registry).getSingleMetric(name)!, 'reset')
  written.mockClear()
  await endpoint.scrape()
  const next = written.mock.calls.findIndex(([metric]) => metric === name) + 1
  // The first reset belongs to the collection.
  expect(reset).toHaveBeenCalledTimes(2)
  expect(reset.mock.invocationCallOrder[1]).toBeLessThan(written.mock.invocationCallOrder[next]!)
})
