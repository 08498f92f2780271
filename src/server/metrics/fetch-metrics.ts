// The memory that serves reads: fetch responses, the tail cache and the indexes of segments.

import type { BrokerNode } from '../../broker/broker-node.ts'
import type { MetricRow } from './metric-row.ts'

function row(name: string, help: string, value: (broker: BrokerNode) => number): MetricRow {
  return {
    name,
    help,
    type: name.endsWith('_total') ? 'counter' : 'gauge',
    labels: [],
    samples: ({ broker }) => (broker === null ? [] : [{ value: value(broker) }]),
  }
}

export const FETCH_METRICS: readonly MetricRow[] = [
  row(
    'vltava_fetch_response_bytes',
    'Memory of fetch responses that are being read or sent, over both protocols.',
    ({ responseBudget }) => responseBudget.usedBytes,
  ),
  row(
    'vltava_fetch_response_limit_bytes',
    'The limit of that memory: queued.max.response.bytes.',
    ({ responseBudget }) => responseBudget.maxBytes,
  ),
  row(
    'vltava_fetch_response_waiting',
    'Fetches that wait for that memory now.',
    ({ responseBudget }) => responseBudget.waiting,
  ),
  row(
    'vltava_fetch_response_waits_total',
    'Fetches that had to wait for that memory.',
    ({ responseBudget }) => responseBudget.waits,
  ),
  row(
    'vltava_slow_readers_disconnected_total',
    'Consumers that were disconnected because they did not read their responses while others needed the memory.',
    ({ responseBudget }) => responseBudget.disconnects,
  ),
  row(
    'vltava_tail_cache_bytes',
    'Memory of the cache of recent batches.',
    ({ flows }) => flows.directory.memory.tailCache.usedBytes,
  ),
  row(
    'vltava_tail_cache_limit_bytes',
    'The limit of that cache: log.tail.cache.bytes.',
    ({ flows }) => flows.directory.memory.tailCache.maxBytes,
  ),
  row(
    'vltava_index_bytes',
    'Memory of the indexes of open segments.',
    ({ flows }) => flows.directory.memory.indexes.usedBytes,
  ),
  row(
    'vltava_index_limit_bytes',
    'The limit of that memory. Near it, segments with small batches are rolled early.',
    ({ flows }) => flows.directory.memory.indexes.maxBytes,
  ),
]
