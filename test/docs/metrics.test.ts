// Holds docs/reference/metrics.md to the table of metrics.
import { describe, it } from 'vitest'
import { GATEWAY_METRICS } from '../../src/server/metrics/gateway-metrics.ts'
import { METRIC_DEFINITIONS } from '../../src/server/metrics/metrics-endpoint.ts'
import { expectGenerated } from './documents.ts'
import { code, table } from './markdown.ts'

describe('docs/reference/metrics.md', () => {
  it.each([
    ['metrics', METRIC_DEFINITIONS],
    ['gateway-metrics', GATEWAY_METRICS],
  ])('the %s: as in the code', (section, metrics) => {
    const rows = metrics.map(({ name, type, labels, help }) => [
      code(name),
      type,
      labels.map(code).join(', '),
      help,
    ])
    expectGenerated({
      path: 'docs/reference/metrics.md',
      name: section,
      body: table(['Metric', 'Type', 'Labels', 'Meaning'], rows),
    })
  })
})
