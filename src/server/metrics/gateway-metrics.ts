// The metrics of `vltava gateway`. Each label has a fixed set of values, whatever the requests say, so the number of series is bounded.
import type { Counter, Gauge, Histogram, Registry } from 'prom-client'
import type { Budgets } from '../../http/common/budgets.ts'
import { failureReply, HttpError, type Reply, toFailure } from '../../http/common/reply.ts'
import type { StreamExpiry } from '../../http/streams/stream-expiry.ts'
import { loadPrometheus, type Sample } from './metric-definition.ts'

interface GatewayMetricsSource {
  readonly budgets: Budgets
  readonly tokens: { readonly size: number }
  readonly expiries: ReadonlyMap<string, StreamExpiry>
  readonly isReady: () => boolean
}

interface GatewayMetric {
  readonly name: string
  readonly help: string
  readonly type: 'gauge' | 'counter' | 'histogram'
  readonly labels: readonly string[]
  readonly samples?: (source: GatewayMetricsSource) => readonly Sample[]
}

const METHODS: ReadonlySet<string> = new Set(['GET', 'HEAD', 'POST', 'PUT', 'DELETE', 'OPTIONS'])
const RESOURCE_PATTERN = /^\/v1\/topics\/[^/?]+\/(records|keys|streams)\b/
const DURATION_BUCKETS: readonly number[] = [0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 1, 5, 30]

const REQUESTS: GatewayMetric = {
  name: 'vltava_gateway_requests_total',
  type: 'counter',
  labels: ['resource', 'method', 'status'],
  help: 'Responses of the gateway. The resource is records, keys, streams or other.',
}

const DURATION: GatewayMetric = {
  name: 'vltava_gateway_request_duration_seconds',
  type: 'histogram',
  labels: ['resource', 'method'],
  help: 'The time from the headers of a request to those of its response. Live reads are left out.',
}

export const GATEWAY_METRICS: readonly GatewayMetric[] = [
  REQUESTS,
  DURATION,
  {
    name: 'vltava_gateway_ready',
    type: 'gauge',
    labels: [],
    help: '1 if the gateway reaches the cluster and is not stopping, else 0.',
    samples: ({ isReady }) => [{ value: Number(isReady()) }],
  },
  {
    name: 'vltava_gateway_live_readers',
    type: 'gauge',
    labels: [],
    help: 'Open long polls and event streams. The limit is --max-live-readers.',
    samples: ({ budgets }) => [{ value: budgets.liveReaders.readers.size }],
  },
  {
    name: 'vltava_gateway_token_clients',
    type: 'gauge',
    labels: [],
    help: 'Clients that the gateway keeps: one for each token or password, and one for all requests without either. The limit is --max-tokens.',
    samples: ({ tokens }) => [{ value: tokens.size }],
  },
  {
    name: 'vltava_gateway_budget_used_bytes',
    type: 'gauge',
    labels: ['budget'],
    help: 'Memory for the bodies of writes, and for the pages of reads. Each budget has 32 MiB.',
    samples: ({ budgets }) =>
      (['bodies', 'pages'] as const).map((budget) => ({ labels: { budget }, value: budgets[budget].used })),
  },
  {
    name: 'vltava_gateway_erased_streams_total',
    type: 'counter',
    labels: ['topic'],
    help: 'Expired streams that this gateway has erased in the background.',
    samples: ({ expiries }) =>
      [...expiries].map(([topic, { erasedCount }]) => ({ labels: { topic }, value: erasedCount })),
  },
  {
    name: 'vltava_gateway_stream_expiry_failing',
    type: 'gauge',
    labels: ['topic'],
    help: '1 if this gateway cannot erase expired streams, else 0. Absent until that is known.',
    samples: ({ expiries }) =>
      [...expiries].flatMap(([topic, { problem }]) =>
        problem === undefined ? [] : [{ labels: { topic }, value: Number(problem !== null) }],
      ),
  },
]

export class GatewayMetrics {
  readonly #registry: Registry
  readonly #requests: Counter
  readonly #duration: Histogram

  constructor(source: GatewayMetricsSource) {
    const prometheus = loadPrometheus()
    const registry = new prometheus.Registry()
    const configOf = ({ name, help, labels }: GatewayMetric) => ({
      name,
      help,
      labelNames: labels,
      registers: [registry],
    })
    prometheus.collectDefaultMetrics({ register: registry })
    this.#registry = registry
    this.#requests = new prometheus.Counter(configOf(REQUESTS))
    this.#duration = new prometheus.Histogram({ ...configOf(DURATION), buckets: [...DURATION_BUCKETS] })
    for (const metric of GATEWAY_METRICS) {
      const { type, samples } = metric
      if (samples === undefined) continue
      new prometheus[type === 'counter' ? 'Counter' : 'Gauge']({
        ...configOf(metric),
        collect(this: Counter | Gauge) {
          this.reset()
          for (const { labels = {}, value } of samples(source)) this.inc(labels, value)
        },
      })
    }
  }

  observe(method: string, target: string, status: number, durationMs: number): void {
    const resource = RESOURCE_PATTERN.exec(target)?.[1] ?? 'other'
    const labels = { resource, method: METHODS.has(method) ? method : 'other' }
    this.#requests.inc({ ...labels, status })
    if (!/[?&]live=/.test(target)) this.#duration.observe(labels, durationMs / 1_000)
  }

  async reply(target: string): Promise<Reply> {
    if (!/^\/metrics(?:\?|$)/.test(target))
      return failureReply(
        toFailure(new HttpError('NOT_FOUND', 'This address has /metrics, /healthz and /readyz.'), false),
      )
    const registry = this.#registry
    return { status: 200, headers: { 'content-type': registry.contentType }, body: await registry.metrics() }
  }
}
