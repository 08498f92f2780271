// Renders a node's /metrics in Prometheus's text format. It reads the value of every metric from the node at the time of the scrape.
import type { Counter, Gauge, Registry } from 'prom-client'
import type { HttpResponse } from '../../io/net/transport.ts'
import { BROKER_METRICS, PARTITION_METRICS } from './broker-metrics.ts'
import { CLUSTER_METRICS, CONTROLLER_METRICS, PROBLEM_METRICS, STANDBY_METRICS } from './cluster-metrics.ts'
import { KEY_METRICS, TIMER_METRICS, TRANSACTION_METRICS } from './feature-metrics.ts'
import { GROUP_METRICS } from './group-metrics.ts'
import { HealthMonitor } from './health-monitor.ts'
import { type GroupLagReport, measureGroupLag, measureQueues, type QueueReport } from './lag-survey.ts'
import {
  loadPrometheus,
  type MetricDefinition,
  type MetricsSource,
  type Prometheus,
  type Scrape,
} from './metric-definition.ts'
import {
  AUDIT_METRICS,
  DISK_METRICS,
  JOURNAL_METRICS,
  MEMORY_METRICS,
  QUOTA_METRICS,
  TASK_METRICS,
} from './node-metrics.ts'
import { QUEUE_METRICS } from './queue-metrics.ts'
import { REMOTE_STORAGE_METRICS } from './remote-storage-metrics.ts'

export const METRIC_DEFINITIONS: readonly MetricDefinition[] = [
  ...BROKER_METRICS,
  ...CLUSTER_METRICS,
  ...PROBLEM_METRICS,
  ...PARTITION_METRICS,
  ...GROUP_METRICS,
  ...QUEUE_METRICS,
  ...TRANSACTION_METRICS,
  ...TIMER_METRICS,
  ...KEY_METRICS,
  ...TASK_METRICS,
  ...REMOTE_STORAGE_METRICS,
  ...STANDBY_METRICS,
  ...AUDIT_METRICS,
  ...QUOTA_METRICS,
  ...DISK_METRICS,
  ...JOURNAL_METRICS,
  ...MEMORY_METRICS,
  ...CONTROLLER_METRICS,
]

export class MetricsEndpoint {
  readonly #node: MetricsSource
  readonly #loadPrometheus: () => Prometheus
  #registry: Registry | null = null
  #healthMonitor: HealthMonitor | null = null
  #reportsOfCurrentScrape: Promise<readonly [GroupLagReport, QueueReport]> | null = null
  #scrapeInProgress: Promise<string> | null = null

  /** `node` is read on each scrape, because its broker and controller are created later. */
  constructor(node: MetricsSource, load = loadPrometheus) {
    this.#node = node
    this.#loadPrometheus = load
  }

  async scrape(): Promise<HttpResponse> {
    this.#registry ??= this.#makeRegistry()
    const registry = this.#registry
    // Concurrent scrapes share one rendering, to bound memory.
    this.#scrapeInProgress ??= render(registry).finally(() => {
      this.#scrapeInProgress = null
      this.#reportsOfCurrentScrape = null
    })
    return { status: 200, body: await this.#scrapeInProgress, contentType: registry.contentType }
  }

  #makeRegistry(): Registry {
    const prometheus = this.#loadPrometheus()
    const registry = new prometheus.Registry()
    prometheus.collectDefaultMetrics({ register: registry })
    const node = this.#node
    // Groups and queues are measured once per scrape, and together, so that the timeouts for a silent leader do not add up.
    const reports = (): Promise<readonly [GroupLagReport, QueueReport]> => {
      this.#reportsOfCurrentScrape ??= Promise.all([measureGroupLag(node.broker), measureQueues(node.broker)])
      return this.#reportsOfCurrentScrape
    }
    const scrape: Scrape = {
      groups: async () => (await reports())[0],
      queues: async () => (await reports())[1],
      health: async () => {
        if (node.broker === null) return null
        this.#healthMonitor ??= new HealthMonitor(node.broker)
        return await this.#healthMonitor.read()
      },
    }
    for (const { name, help, type, labels, needsCurrentMetadata, samples } of METRIC_DEFINITIONS) {
      const metric = {
        name,
        help,
        labelNames: [...labels],
        registers: [registry],
        async collect(this: Counter | Gauge) {
          const isUnknown = needsCurrentMetadata === true && node.broker?.isMetadataStale === true
          const found = isUnknown ? [] : await samples(node, scrape)
          this.reset()
          // For a metric without labels, reset() leaves a sample of 0, even if this node has no value to report.
          if (labels.length === 0) this.remove()
          for (const sample of found) this.inc(sample.labels ?? {}, sample.value)
        },
      }
      if (type === 'counter') new prometheus.Counter(metric)
      else new prometheus.Gauge(metric)
    }
    return registry
  }
}

/** Renders and resets one metric at a time, because series objects take several times the memory of their text. */
async function render(registry: Registry): Promise<string> {
  const ownNames = new Set(METRIC_DEFINITIONS.map(({ name }) => name))
  const texts: string[] = []
  for (const { name } of registry.getMetricsAsArray()) {
    texts.push(await registry.getSingleMetricAsString(name))
    if (ownNames.has(name)) registry.getSingleMetric(name)!.reset()
  }
  return `${texts.join('\n\n')}\n`
}
