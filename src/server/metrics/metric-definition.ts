// The definition of one Prometheus metric of a node, and helpers that make the common kinds. The files named `*-metrics.ts` list such
// definitions, and metrics-endpoint.ts calls the `samples` function of each at every scrape. `broker` is null on a node that is only a
// controller.
import { createRequire } from 'node:module'
import type { BrokerNode } from '../../broker/broker-node.ts'
import type { TopicCounters } from '../../broker/common/broker-counters.ts'
import type { ClusterHealth } from '../../client/admin/health/health-report.ts'
import type { ControllerNode } from '../../controller/controller-node.ts'
import type { ListenerCapacity } from '../../io/net/node/listening.ts'
import type { SecurityServices } from '../../security/guard.ts'
import type { DiskSampler } from './disk-forecast.ts'
import type { GroupLagReport, QueueReport } from './lag-survey.ts'
import type { TrafficSampler } from './traffic-history.ts'
import type { VitalsMonitor } from './vitals-monitor.ts'

export interface MetricsSource {
  readonly broker: BrokerNode | null
  readonly controller: ControllerNode | null
  /** Authentication, ACLs and quotas. */
  readonly guard?: SecurityServices
  readonly capacity?: ListenerCapacity | undefined
  readonly traffic?: TrafficSampler | null
  readonly diskSampler?: DiskSampler | null
  /** Watches the node's disk and event loop. */
  readonly vitals?: VitalsMonitor | null
}

type Labels = Readonly<Record<string, string | number>>

export type ValueOf<Source> = (source: Source) => number

export interface Sample {
  readonly value: number
  readonly labels?: Labels
}

/** The measurements that take requests to other nodes. The metrics of one scrape share them. */
export interface Scrape {
  readonly groups: () => Promise<GroupLagReport>
  readonly queues: () => Promise<QueueReport>
  readonly health: () => Promise<ClusterHealth | null>
}

export interface MetricDefinition {
  readonly name: string
  readonly help: string
  readonly type: 'gauge' | 'counter'
  readonly labels: readonly string[]
  /** The metric is derived from cluster metadata, and is omitted while that is stale, because a 0 would look healthy. */
  readonly needsCurrentMetadata?: boolean
  readonly samples: (node: MetricsSource, scrape: Scrape) => Iterable<Sample> | Promise<Iterable<Sample>>
}

/** A gauge without labels. It has no sample while `read` returns undefined, as on a node that lacks the measured role. */
export function optionalGauge(
  name: string,
  help: string,
  read: (node: MetricsSource) => number | undefined,
): MetricDefinition {
  return {
    name,
    help,
    type: 'gauge',
    labels: [],
    *samples(node) {
      const value = read(node)
      if (value !== undefined) yield { value }
    },
  }
}

/** Has no sample while the value is undefined, for the cases in which a 0 would mean something else. */
export function brokerGauge(
  name: string,
  help: string,
  value: (broker: BrokerNode) => number | undefined,
): MetricDefinition {
  return optionalGauge(name, help, ({ broker }) => (broker === null ? undefined : value(broker)))
}

export function brokerCounter(name: string, help: string, value: ValueOf<BrokerNode>): MetricDefinition {
  return { ...brokerGauge(name, help, value), type: 'counter' }
}

/** A gauge by topic. It adds up the values that `read` yields for the same topic. */
export function topicSumGauge(
  name: string,
  help: string,
  read: (broker: BrokerNode) => Iterable<readonly [topic: string, value: number]>,
): MetricDefinition {
  return {
    name,
    help,
    type: 'gauge',
    labels: ['topic'],
    samples({ broker }) {
      const sums = new Map<string, number>()
      for (const [topic, value] of broker === null ? [] : read(broker))
        sums.set(topic, (sums.get(topic) ?? 0) + value)
      return [...sums].map(([topic, value]) => ({ labels: { topic }, value }))
    },
  }
}

export function topicCounter(
  name: string,
  help: string,
  counter: keyof TopicCounters,
  reportsZero = true,
): MetricDefinition {
  return {
    name,
    help,
    type: 'counter',
    labels: ['topic'],
    *samples({ broker }) {
      if (broker === null) return
      for (const [topicId, counters] of broker.counters.topics) {
        const topic = broker.image.topics.get(topicId)
        const value = counters[counter]
        if (topic !== undefined && (reportsZero || value > 0)) yield { labels: { topic: topic.name }, value }
      }
    },
  }
}

export type Prometheus = typeof import('prom-client')

/**
 * prom-client is loaded on first use, to save 56 ms at startup, and with `require`, because Node caches a failed `import` forever,
 * even after a transient EMFILE.
 */
export function loadPrometheus(): Prometheus {
  return createRequire(import.meta.url)('prom-client')
}
