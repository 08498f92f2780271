// The metrics of a node's memory budgets. A budget is the share of the node's memory limit that one kind of structure may use
// (model/memory-budgets.ts).
import {
  hostedReplicasMax,
  MEMORY_BYTES_PER_ITEM,
  type MemoryBudgetName,
  type MemoryUse,
} from '../../model/memory-budgets.ts'
import { brokerCounter, brokerGauge } from './broker-metrics.ts'
import { countWhere } from './hosted-partitions.ts'
import type { MetricDefinition, MetricsSource } from './metric-row.ts'

/** Reads the usage of one memory budget; undefined if this node lacks the component that uses it. */
type MemoryReader = (node: MetricsSource) => MemoryUse | undefined

/** The budgets that belong to no feature of the broker. */
export const MEMORY_READERS: Readonly<Partial<Record<MemoryBudgetName, MemoryReader>>> = {
  tail_cache: ({ broker }) => broker?.directory.memory.tailCache,
  journal: ({ broker }) => broker?.directory.memory.journal,
  segment_indexes: ({ broker }) => broker?.directory.memory.indexes,
  producer_state: ({ broker }) => broker?.directory.memory.producers,
  fetch_responses: ({ broker }) => broker?.responseBudget,
  requests: ({ capacity }) => capacity?.memoryPool.memory,
  throttled_requests: ({ guard }) =>
    guard && {
      usedBytes: guard.quotas.delayedRequests.bytes,
      limitBytes: guard.quotas.delayedRequestsMaxBytes,
    },
  receive_buffers: ({ capacity }) => capacity?.receiveBuffers.memory,
  output_buffers: ({ capacity }) => capacity?.outputBuffers.memory,
  metadata_log: ({ controller }) => controller?.logMemory,
  replicas: ({ broker }) =>
    broker === null
      ? undefined
      : {
          usedBytes: countWhere(broker.registry.hostedPartitions, () => true) * MEMORY_BYTES_PER_ITEM.replica,
          limitBytes:
            hostedReplicasMax(broker.environment.process.memoryMaxBytes) * MEMORY_BYTES_PER_ITEM.replica,
        },
  connections: ({ capacity }) => capacity?.slots.memory,
  fetch_sessions: ({ broker }) => broker?.fetch.sessions.memory,
  waiting_fetches: ({ broker }) => broker?.fetch.waitingFetches.memory,
  key_filters: ({ broker }) => broker?.fetch.filteredReads.watchedKeys.memory,
  traffic_history: ({ traffic }) => traffic?.memory,
}

export function memoryUses(node: MetricsSource): readonly (readonly [string, MemoryUse | undefined])[] {
  const uses = Object.entries(MEMORY_READERS).map(([budget, read]) => [budget, read(node)] as const)
  return [...uses, ...Object.entries(node.broker?.featureMemory ?? {})]
}

function memoryBudgetMetric(name: string, help: string, field: keyof MemoryUse): MetricDefinition {
  return {
    name,
    help,
    type: 'gauge',
    labels: ['budget'],
    *samples(node) {
      for (const [budget, use] of memoryUses(node)) {
        const value = use?.[field]
        // Skip infinite values: a node in a test process has no memory limit.
        if (value !== undefined && Number.isFinite(value)) yield { labels: { budget }, value }
      }
    },
  }
}

export const MEMORY_METRICS: readonly MetricDefinition[] = [
  memoryBudgetMetric(
    'vltava_memory_used_bytes',
    'Memory in use under a budget. Objects count at an estimated size.',
    'usedBytes',
  ),
  memoryBudgetMetric(
    'vltava_memory_limit_bytes',
    "The size of a budget, which follows the node's memory limit.",
    'limitBytes',
  ),
  brokerGauge(
    'vltava_log_segments',
    'Segments of all logs on this broker. Each takes memory outside of the budgets.',
    ({ registry }) => [...registry.hostedPartitions].reduce((sum, { log }) => sum + log.segmentCount, 0),
  ),
  brokerGauge(
    'vltava_fetch_response_waiting',
    'Fetches that wait for the budget fetch_responses now.',
    ({ responseBudget }) => responseBudget.waitingRequestCount,
  ),
  brokerCounter(
    'vltava_fetch_response_waits_total',
    'Fetches that had to wait for the budget fetch_responses.',
    ({ responseBudget }) => responseBudget.waitCount,
  ),
  brokerCounter(
    'vltava_slow_readers_disconnected_total',
    'Consumers that were disconnected because they did not read their responses while others needed the memory.',
    ({ responseBudget }) => responseBudget.disconnectCount,
  ),
  brokerCounter(
    'vltava_producers_evicted_total',
    'Producers whose state a partition has evicted before it expired. A retry of such a producer fails.',
    (broker) => broker.directory.memory.producers.evictedProducerCount,
  ),
]
