// The defaults of a topic with `key.index`. They replace the cluster's, so that no change of those can break it (ADR 101).
import { hasKeyIndex, KEY_INDEX_COMPACTION_LAG_MIN_MS } from '../../../model/keys.ts'
import { waitsForQueues } from '../../../model/queues/queue-retention.ts'
import { COMPACTION_LAG } from './key-index-rules.ts'
import { type ConfigMap, TOPIC_SETTINGS } from './topic-configs.ts'

export const RETENTION_CONFIGS = ['cleanup.policy', 'retention.ms', 'retention.bytes'] as const

/**
 * An append is atomic, so it is one batch and cannot be split. The producers of Durable Streams send once they have 1 MiB, so with
 * their last message and the separators they need up to 3 MiB.
 */
const STATE_MAX_MESSAGE_BYTES_DEFAULT = 4 * 1024 * 1024

/** Such a topic loses records only to its own configs. A queue's index serves ids, and its finished jobs are meant to expire. */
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
  // Compaction would remove histories and ids. `delete` is never added: it would put a dormant limit into effect.
  if (policy !== undefined) inherited.set('cleanup.policy', policy.includes('delete') ? 'delete' : '')
  return inherited.set('retention.ms', '-1').set('retention.bytes', '-1')
}

/** Adds the overrides with which a broker of 0.4.0, which applies the cluster's defaults to every topic, keeps the same records. */
export function withExplicitRetention(clusterDefaults: ConfigMap, overrides: ConfigMap): ConfigMap {
  const inherited = inheritedConfigs(clusterDefaults, overrides)
  const explicit = new Map(overrides)
  for (const name of RETENTION_CONFIGS) {
    const value = inherited.get(name)
    const olderValue = clusterDefaults.get(name) ?? String(TOPIC_SETTINGS[name].default)
    if (value !== undefined && value !== olderValue && !overrides.has(name)) explicit.set(name, value)
  }
  return explicit
}
