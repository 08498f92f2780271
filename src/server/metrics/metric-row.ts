// The definition of one Prometheus metric of a node. The other files of this directory list such definitions, and metrics-endpoint.ts calls
// the `samples` function of each at every scrape.

import { createRequire } from 'node:module'
import type { BrokerNode } from '../../broker/broker-node.ts'
import type { ClusterHealth } from '../../client/admin/health/health-report.ts'
import type { ControllerNode } from '../../controller/controller-node.ts'
import type { ListenerCapacity } from '../../io/net/node/listening.ts'
import type { SecurityServices } from '../../security/guard.ts'
import type { VitalsMonitor } from '../vitals/vitals-monitor.ts'
import type { DiskSampler } from './disk-sampler.ts'
import type { GroupLagReport } from './group-survey.ts'
import type { QueueReport } from './queue-survey.ts'
import type { TrafficSampler } from './traffic-sampler.ts'

export interface MetricsSource {
  readonly broker: BrokerNode | null
  readonly controller: ControllerNode | null
  readonly guard?: SecurityServices
  readonly capacity?: ListenerCapacity | undefined
  readonly traffic?: TrafficSampler | null
  readonly diskSampler?: DiskSampler | null
  readonly vitals?: VitalsMonitor | null
}

type Labels = Readonly<Record<string, string | number>>

export type ValueOf<Source> = (source: Source) => number

export interface Sample {
  readonly value: number
  readonly labels?: Labels
}

export interface MetricDefinition {
  readonly name: string
  readonly help: string
  readonly type: 'gauge' | 'counter'
  readonly labels: readonly string[]
  /** The metric is derived from cluster metadata, and is omitted while that is stale, because a 0 would look healthy. */
  readonly needsCurrentMetadata?: boolean
  readonly samples: (
    node: MetricsSource,
    lagReport: () => Promise<GroupLagReport>,
    queueReport: () => Promise<QueueReport>,
    readHealth?: () => Promise<ClusterHealth | null>,
  ) => Iterable<Sample> | Promise<Iterable<Sample>>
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

export type Prometheus = typeof import('prom-client')

/**
 * prom-client is loaded on first use, to save 56 ms at startup, and with `require`, because Node caches a failed `import` forever,
 * even after a transient EMFILE.
 */
export function loadPrometheus(): Prometheus {
  return createRequire(import.meta.url)('prom-client')
}
