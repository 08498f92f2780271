// The rules for a topic whose retention waits for its queues.
import { VltavaError } from '../../model/errors.ts'
import { WAIT_FOR_QUEUES, waitsForQueues } from '../../model/queues/queue-retention.ts'
import type { MetadataRecord } from '../metadata-records.ts'
import { type ConfigMap, topicConfigOf } from '../settings/topic-configs.ts'
import { featureGateRecords } from './decide-feature-gate.ts'
import type { DecisionContext } from './decision.ts'

/**
 * The records that must precede a topic with these configs.
 * @param configs including the cluster's defaults
 * @throws VltavaError INVALID_CONFIG, or UNSUPPORTED_VERSION while a node would delete unfinished jobs
 */
export function queueRetentionRecords(
  context: DecisionContext,
  topic: string,
  configs: ConfigMap,
): MetadataRecord[] {
  checkQueueNotCompacted(topic, configs)
  return waitsForQueues(configs)
    ? featureGateRecords(context, 'job-controls-enabled', `${WAIT_FOR_QUEUES}=true`)
    : []
}

export function checkQueueNotCompacted(topic: string, configs: ConfigMap): void {
  if (!waitsForQueues(configs) || !topicConfigOf(configs).cleanupCompacts) return
  throw new VltavaError(
    'INVALID_CONFIG',
    `Topic ${topic} cannot both wait for queues and be compacted, because compaction deletes unfinished jobs. ` +
      `Set cleanup.policy=delete or ${WAIT_FOR_QUEUES}=false on it.`,
  )
}
