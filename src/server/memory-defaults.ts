// Caps the default of each memory setting at its share of the node's memory. Explicit values are not changed.
import type { IntegerSettingName } from '../core/metadata/settings/node-settings.ts'
import { budgetBytes, METADATA_LOG_MEMORY_FACTOR } from '../model/memory-budgets.ts'
import type { NodeConfig } from './config.ts'

/** No default is lowered below this, the smallest value that these settings work with. */
const MEMORY_SETTING_MIN_BYTES = 1024 * 1024
/** A follower that catches up holds a few responses of each leader. At this size, the pool of receive buffers can reuse them. */
const REPLICA_FETCH_DIVISOR = 128

export function withMemoryDefaults(config: NodeConfig, memoryMaxBytes: number): NodeConfig {
  const budgets: readonly (readonly [IntegerSettingName, number])[] = [
    ['log.tail.cache.bytes', budgetBytes('tail_cache', memoryMaxBytes)],
    ['log.journal.buffer.bytes', budgetBytes('journal', memoryMaxBytes)],
    ['log.producer.state.bytes', budgetBytes('producer_state', memoryMaxBytes)],
    ['key.index.max.bytes', budgetBytes('key_indexes', memoryMaxBytes)],
    ['queued.max.response.bytes', budgetBytes('fetch_responses', memoryMaxBytes)],
    ['replica.fetch.response.max.bytes', memoryMaxBytes / REPLICA_FETCH_DIVISOR],
    ['remote.log.cache.bytes', budgetBytes('remote_reads', memoryMaxBytes)],
    ['log.cleaner.dedupe.buffer.size', budgetBytes('compaction', memoryMaxBytes)],
    [
      'metadata.log.max.record.bytes.between.snapshots',
      budgetBytes('metadata_log', memoryMaxBytes) / METADATA_LOG_MEMORY_FACTOR,
    ],
  ]
  const integers = { ...config.integers }
  for (const [name, bytes] of budgets) {
    if (!config.named.has(name))
      integers[name] = Math.min(integers[name], Math.max(MEMORY_SETTING_MIN_BYTES, Math.floor(bytes)))
  }
  return { ...config, integers }
}
