import type { MetricDefinition } from './metric-row.ts'

export const QUOTA_METRICS: readonly MetricDefinition[] = [
  {
    name: 'vltava_throttled_requests_total',
    help: 'Requests that waited for a quota. The log names the clients: client-throttled.',
    type: 'counter',
    labels: ['usage'],
    samples: ({ guard }) =>
      Object.entries(guard?.quotas.delayedRequests.delayStatsByUsage ?? {}).map(([usage, { count }]) => ({
        labels: { usage },
        value: count,
      })),
  },
  {
    name: 'vltava_throttled_seconds_total',
    help: 'The time that these requests waited.',
    type: 'counter',
    labels: ['usage'],
    samples: ({ guard }) =>
      Object.entries(guard?.quotas.delayedRequests.delayStatsByUsage ?? {}).map(([usage, { totalMs }]) => ({
        labels: { usage },
        value: totalMs / 1_000,
      })),
  },
  {
    name: 'vltava_refused_connections_total',
    help: 'Connections of clients beyond a limit.',
    type: 'counter',
    labels: ['limit'],
    samples: ({ guard }) =>
      Object.entries(guard?.quotas.connectionLimits.rejections ?? {}).map(([limit, value]) => ({
        labels: { limit },
        value,
      })),
  },
]
