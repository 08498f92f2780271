import { isTiered, topicConfigOf } from '../../core/metadata/settings/topic-configs.ts'
import type { Configs } from './actual-state.ts'
import { configText } from './value-text.ts'

/** Describes the records that a topic keeps with the configs `before`, and may lose with those `after`. */
export function recordLossWarnings(beforeConfigs: Configs, afterConfigs: Configs): readonly string[] {
  const before = topicConfigOf(beforeConfigs)
  const after = topicConfigOf(afterConfigs)
  const isTighter = (limit: 'retentionMs' | 'retentionBytes'): boolean =>
    after.cleanupDeletes &&
    after[limit] !== null &&
    (!before.cleanupDeletes || after[limit] < (before[limit] ?? Infinity))
  return [
    isTighter('retentionMs') &&
      `Records older than ${configText('retention.ms', String(after.retentionMs)).replace(/^\d+$/, '$& ms')} will be deleted.`,
    isTighter('retentionBytes') &&
      `The oldest records beyond ${configText('retention.bytes', String(after.retentionBytes)).replace(/^\d+$/, '$& bytes')} in a partition will be deleted.`,
    before.retentionWaitsForQueues &&
      !after.retentionWaitsForQueues &&
      'Retention will no longer wait for queues, and can delete unfinished jobs.',
    after.cleanupCompacts &&
      !before.cleanupCompacts &&
      'Compaction will delete all but the latest record of each key, and new records need a key.',
    after.cleanupCompacts &&
      before.cleanupCompacts &&
      after.minCompactionLagMs < before.minCompactionLagMs &&
      'Compaction will delete overwritten records sooner.',
    isTiered(beforeConfigs) &&
      !isTiered(afterConfigs) &&
      'Records that are only in the object store will be deleted.',
    after.uncleanLeaderElection &&
      !before.uncleanLeaderElection &&
      'An unclean leader election can lose acknowledged records.',
  ].filter((warning) => warning !== false)
}
