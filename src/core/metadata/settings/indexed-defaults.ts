// The defaults of a topic with `key.index`. Such a topic usually holds state that must not expire (see `holdsState`). It then does not take
// the cluster's defaults for retention and compaction as they are, so that no change of those defaults can delete its records (ADR 101).
import { hasKeyIndex, KEY_INDEX_COMPACTION_LAG_MIN_MS } from '../../../model/keys.ts'
import { waitsForQueues } from '../../../model/queues/queue-retention.ts'
import { COMPACTION_LAG } from './key-index-rules.ts'
import type { ConfigMap } from './topic-configs.ts'

export const RETENTION_CONFIGS = ['cleanup.policy', 'retention.ms', 'retention.bytes'] as const

/**
 * The default max.message.bytes of a topic that holds state. An append is atomic, so it is one batch and cannot be split. The producers of
 * Durable Streams (the HTTP streams) send once they have 1 MiB, so with their last message and the separators they need up to 3 MiB.
 */
const STATE_MAX_MESSAGE_BYTES_DEFAULT = 4 * 1024 * 1024

/**
 * Whether the topic holds state, so that only its own configs may delete its records. That is every indexed topic except one that waits for
 * queues: there the index only looks up ids, and finished jobs are meant to expire.
 */
export function holdsState(overrides: ConfigMap): boolean {
  return hasKeyIndex(overrides) && !waitsForQueues(overrides)
}

/** What a topic with these overrides takes of the cluster's defaults. */
export function inheritedConfigs(clusterDefaults: ConfigMap, overrides: ConfigMap): ConfigMap {
  if (!hasKeyIndex(overrides)) return clusterDefaults
  const lagMs = Math.max(Number(clusterDefaults.get(COMPACTION_LAG) ?? 0), KEY_INDEX_COMPACTION_LAG_MIN_MS)
  const inherited = new Map(clusterDefaults).set(COMPACTION_LAG, String(lagMs))
  if (!holdsState(overrides)) return inherited
  if (!inherited.has('max.message.bytes'))
    inherited.set('max.message.bytes', String(STATE_MAX_MESSAGE_BYTES_DEFAULT))
  const policy = inherited.get('cleanup.policy')
  // Drop `compact`, which would remove the history of each key and the ids of its appends. Never add `delete`, which would put a retention
  // limit into effect that has had none so far.
  if (policy !== undefined) inherited.set('cleanup.policy', policy.includes('delete') ? 'delete' : '')
  return inherited.set('retention.ms', '-1').set('retention.bytes', '-1')
}
