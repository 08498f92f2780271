import type { MetricDefinition } from './metric-row.ts'

export const AUDIT_METRICS: readonly MetricDefinition[] = [
  {
    name: 'vltava_refused_logins_total',
    help: 'Logins that this node refused. The log has some of them as login-refused.',
    type: 'counter',
    labels: [],
    samples: ({ guard }) => (guard === undefined ? [] : [{ value: guard.audit.failedLoginCount }]),
  },
  {
    name: 'vltava_refused_operations_total',
    help: 'Operations that this node refused to clients. The log has some of them as operation-refused.',
    type: 'counter',
    labels: [],
    samples: ({ guard }) => (guard === undefined ? [] : [{ value: guard.audit.deniedOperationCount }]),
  },
]
