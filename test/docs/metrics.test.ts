// Holds docs/reference/metrics.md to the table of metrics.
import { describe, it } from 'vitest'
import { METRIC_DEFINITIONS } from '../../src/server/metrics/metrics-endpoint.ts'
import { expectGenerated } from './documents.ts'
import { code, table } from './markdown.ts'

describe('docs/reference/metrics.md', () => {
  it('the metrics: as in the code', () => {
    const rows = METRIC_DEFINITIONS.map(({ name, type, labels, help }) => [
      code(name),
      type,
      labels.map(code).join(', '),
      help,
    ])
    expectGenerated({
      path: 'docs/reference/metrics.md',
      name: 'metrics',
      body: table(['Metric', 'Type', 'Labels', 'Meaning'], rows),
    })
  })
})
