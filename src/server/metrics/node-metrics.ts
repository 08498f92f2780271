// The Prometheus metrics of a node's own resources: its disk, journal, memory and background tasks, and the requests and connections
// that it delays or refuses to protect them. It also counts the logins and operations that authentication and ACLs refuse.

import type { TaskTotals } from '../../base/async/task-scope.ts'
import type { JournalStats } from '../../io/storage/journal/journal.ts'
import type { LogDirectory } from '../../io/storage/log-directory.ts'
import {
  hostedReplicasMax,
  MEMORY_BYTES_PER_ITEM,
  type MemoryBudgetName,
  type MemoryUse,
} from '../../model/memory-budgets.ts'
import { countWhere } from './hosted-partitions.ts'
import {
  brokerCounter,
  brokerGauge,
  type MetricDefinition,
  type MetricsSource,
  optionalGauge,
} from './metric-definition.ts'

/** Has no sample while the space is unknown, because a 0 would look like a full disk. */
function spaceGauge(
  name: string,
  help: string,
  field: keyof NonNullable<LogDirectory['space']>,
): MetricDefinition {
  return brokerGauge(name, help, (broker) => broker.directory.space?.[field])
}

/** The disk's speed, its space, and what keeps retention and compaction from freeing more. */
export const DISK_METRICS: readonly MetricDefinition[] = [
  {
    ...optionalGauge(
      'vltava_disk_fsyncs_total',
      'Completed fsyncs of files in the data directory.',
      ({ vitals }) => vitals?.meter.syncTotals.count,
    ),
    type: 'counter',
  },
  {
    ...optionalGauge(
      'vltava_disk_fsync_seconds_total',
      'The time that those fsyncs took. Divide its rate by theirs to get the mean.',
      ({ vitals }) => (vitals ? vitals.meter.syncTotals.ms / 1_000 : undefined),
    ),
    type: 'counter',
  },
  optionalGauge(
    'vltava_disk_wait_seconds',
    'For how long the disk has made no progress with its oldest unfinished call.',
    ({ vitals }) => (vitals ? vitals.meter.waitingMs / 1_000 : undefined),
  ),
  optionalGauge(
    'vltava_node_sidelined',
    '1 while the node leaves its work to others because its disk is stalled or slow.',
    ({ vitals }) => (vitals ? Number(vitals.sidelined !== null) : undefined),
  ),
  spaceGauge(
    'vltava_disk_size_bytes',
    "The size of the file system with the broker's data directory.",
    'totalBytes',
  ),
  spaceGauge(
    'vltava_disk_free_bytes',
    'The space on that file system that the broker can still use.',
    'availableBytes',
  ),
  brokerGauge(
    'vltava_disk_space_low',
    '1 while free disk space is below the warning level, which log.disk.usage.warn.percent sets.',
    (broker) => Number(broker.directory.isDiskSpaceLow),
  ),
  optionalGauge(
    'vltava_disk_time_left_seconds',
    'The time until topics without a retention limit will have filled the disk. It exists only while the broker reports disk-fills-soon.',
    ({ diskSampler }) => {
      const forecast = diskSampler?.forecast
      return forecast ? Math.round(forecast.leftMs / 1_000) : undefined
    },
  ),
  brokerGauge('vltava_disk_full', '1 while the broker refuses records with DISK_FULL.', (broker) =>
    Number(broker.directory.readOnlyReason !== null),
  ),
  {
    name: 'vltava_retention_held_records',
    help: 'Records past their retention that this leader keeps because of retention.wait.for.queues. With the reason "unfinished", the group is the slowest queue. The other reasons are "no-queue", and "unknown" if a coordinator or the controller did not respond.',
    type: 'gauge',
    labels: ['topic', 'group', 'reason'],
    samples: ({ broker }) =>
      (broker?.queueRetention.holds ?? []).map(({ topic, groupId, reason, recordCount }) => ({
        labels: { topic, group: groupId ?? '', reason },
        value: recordCount,
      })),
  },
  {
    name: 'vltava_compaction_held_back_partitions',
    help: 'Partitions whose expired tombstones or transaction markers stay, because that replica has not compacted past them. The reason "behind" is routine; "unavailable" is a replica that is down or unreachable.',
    type: 'gauge',
    labels: ['replica', 'reason'],
    samples: ({ broker }) =>
      (broker?.compactionBlockers ?? []).map(({ brokerId, reason, partitions }) => ({
        labels: { replica: brokerId, reason },
        value: partitions,
      })),
  },
]

function journalGauge(name: string, help: string, field: keyof JournalStats): MetricDefinition {
  return brokerGauge(`vltava_journal_${name}`, help, (broker) =>
    Number(broker.directory.journal.stats[field]),
  )
}

function journalCounter(name: string, help: string, field: keyof JournalStats): MetricDefinition {
  return brokerCounter(`vltava_journal_${name}_total`, help, (broker) =>
    Number(broker.directory.journal.stats[field]),
  )
}

export const JOURNAL_METRICS: readonly MetricDefinition[] = [
  journalGauge(
    'active',
    '1 while small appends use the journal; 0 if it is off or lacks disk space.',
    'isActive',
  ),
  journalGauge('size_bytes', 'The capacity of the journal.', 'sizeBytes'),
  journalGauge('used_bytes', 'The part of the journal that no checkpoint has freed yet.', 'usedBytes'),
  journalCounter('writes', 'Writes to the journal, each shared by the small appends of one round.', 'rounds'),
  journalCounter('written_bytes', 'Bytes written to the journal.', 'writtenBytes'),
  journalCounter('syncs', 'Fsyncs of the journal.', 'syncs'),
  journalCounter('checkpoints', 'Checkpoints that have freed journal space.', 'checkpoints'),
  journalCounter(
    'overflow_appends',
    'Small appends that went to their segments, mostly because the journal or its memory was full.',
    'overflowAppends',
  ),
]

/**
 * Reads the usage of one memory budget, which is the share of the node's memory limit that one kind of structure may use
 * (model/memory-budgets.ts). undefined if this node lacks the component that uses it.
 */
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
  waiting_fetches: ({ broker }) => broker?.fetch.waitingFetchBudget.memory,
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

function taskMetric(
  name: string,
  type: MetricDefinition['type'],
  help: string,
  read: (totals: TaskTotals, failingMs: number) => number | null,
): MetricDefinition {
  return {
    name,
    type,
    help,
    labels: ['task'],
    *samples({ broker, controller }) {
      // The roles of a node share one monitor.
      const tasks = (broker ?? controller)?.tasks
      if (tasks === undefined) return
      const { totals, failing } = tasks.monitor
      const nowMs = tasks.clock.monotonicMs()
      const failingMs = new Map<string, number>()
      for (const { name, sinceMs } of failing.values())
        failingMs.set(name, Math.max(failingMs.get(name) ?? 0, nowMs - sinceMs))
      for (const [task, ofTask] of totals) {
        const value = read(ofTask, failingMs.get(task) ?? 0)
        if (value !== null) yield { labels: { task }, value }
      }
    },
  }
}

export const TASK_METRICS: readonly MetricDefinition[] = [
  taskMetric(
    'vltava_task_failures_total',
    'counter',
    'Failures of a background task of this node. A few are normal during a failover. A task appears with its first outcome.',
    ({ failures }) => failures,
  ),
  taskMetric(
    'vltava_task_last_success_timestamp_seconds',
    'gauge',
    'When a background task last ran without an error, as Unix time. Many tasks run only when they have work.',
    ({ lastSuccessAtMs }) => (lastSuccessAtMs === null ? null : lastSuccessAtMs / 1_000),
  ),
  taskMetric(
    'vltava_task_retrying_seconds',
    'gauge',
    'How long a task that repeats itself has failed without a success; the longest, if each partition has one. Absent otherwise.',
    (_, failingMs) => (failingMs === 0 ? null : failingMs / 1_000),
  ),
]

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
