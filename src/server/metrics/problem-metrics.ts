import { PROBLEMS } from '../../model/problems.ts'
import type { MetricDefinition } from './metric-row.ts'

export const PROBLEM_METRICS: readonly MetricDefinition[] = [
  {
    name: 'vltava_problems',
    help: 'The problems and notices that `vltava cluster health` lists now; 0 for the other codes. The unfenced broker with the lowest id reports it, and so does each broker without a controller. A standby never does.',
    type: 'gauge',
    labels: ['code', 'severity'],
    async samples(_node, _lagReport, _queueReport, readHealth) {
      const health = (await readHealth?.()) ?? null
      if (health === null) return []
      // Samples with the same labels are added up.
      return [
        ...Object.entries(PROBLEMS).map(([code, { severity }]) => ({ labels: { code, severity }, value: 0 })),
        ...[...health.problems, ...health.notices].map(({ code, severity }) => ({
          labels: { code, severity },
          value: 1,
        })),
      ]
    },
  },
]
