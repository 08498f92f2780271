// The rules for the configs of tiered topics, and what turning tiering on or off does to the metadata.
import { operand } from '../../base/printable.ts'
import { VltavaError } from '../../model/errors.ts'
import { TIERING_METADATA_VERSION } from '../../model/metadata-format-changes.ts'
import { emptyRange } from '../../model/tiering/remote-log.ts'
import { isCoordinatorTopic } from '../../model/topic-name.ts'
import type { TopicImage } from '../cluster-image.ts'
import type { MetadataRecord } from '../metadata-records.ts'
import { type ConfigMap, isTiered, localRetentionOf, topicConfigOf } from '../settings/topic-configs.ts'
import type { DecisionContext } from './decision.ts'

/** A new topic has no configs and no partitions yet. */
type TopicBefore = Pick<TopicImage, 'topicId' | 'name' | 'configs' | 'partitions'>

/**
 * The records that must accompany a change of the topic's configs.
 * @param configs the new configs, including the cluster's defaults
 * @throws VltavaError INVALID_CONFIG, or UNSUPPORTED_VERSION while a node is too old for tiering
 */
export function tieringRecords(
  context: DecisionContext,
  topic: TopicBefore,
  configs: ConfigMap,
): MetadataRecord[] {
  const wasTiered = isTiered(topic.configs)
  if (wasTiered && !isTiered(configs)) return disablingRecords(topic, configs)
  if (isTiered(configs) && isCoordinatorTopic(topic.name))
    throw new VltavaError('INVALID_CONFIG', `${topic.name} is an internal topic, which cannot be tiered.`)
  const records = isTiered(configs) && !wasTiered ? enablingRecords(context) : []
  checkNotCompacted(topic, configs)
  if (isTiered(configs)) checkLocalRetention(wasTiered ? topic.configs : new Map(), configs)
  return records
}

/** Compaction would remove a tombstone from the disk while an object still has the deleted value (OBJ-18). */
export function checkNotCompacted({ name, partitions }: TopicBefore, configs: ConfigMap): void {
  if (!topicConfigOf(configs).cleanupCompacts) return
  if (isTiered(configs))
    throw new VltavaError(
      'INVALID_CONFIG',
      `Topic ${name} cannot be both tiered and compacted. Set cleanup.policy=delete or remote.storage.enable=false on it.`,
    )
  if (partitions.some(({ remoteLog }) => remoteLog?.range.manifest && !remoteLog.source?.download))
    throw new VltavaError(
      'INVALID_CONFIG',
      `Topic ${name} cannot be compacted while its restored records are in the object store. ` +
        `Download them first: vltava topic download ${operand(name)}`,
    )
}

/** Checks only a pair that changes. A new default can break the rule, which is harmless and must not block other changes. */
function checkLocalRetention(before: ConfigMap, configs: ConfigMap): void {
  const total = topicConfigOf(configs)
  const local = localRetentionOf(configs)
  for (const [name, totalLimit, localLimit] of [
    ['retention.ms', total.retentionMs, local.retentionMs],
    ['retention.bytes', total.retentionBytes, local.retentionBytes],
  ] as const) {
    const isChanged = [name, `local.${name}`].some((key) => before.get(key) !== configs.get(key))
    if (isChanged && totalLimit !== null && (localLimit === null || localLimit > totalLimit))
      throw new VltavaError(
        'INVALID_CONFIG',
        `local.${name} (${localLimit ?? 'no limit'}) must not exceed ${name} (${totalLimit}), which limits the whole log.`,
      )
  }
}

function enablingRecords({ image, nodesBelowVersion }: DecisionContext): MetadataRecord[] {
  const outdated = nodesBelowVersion(TIERING_METADATA_VERSION)
  if (outdated.length > 0)
    throw new VltavaError(
      'UNSUPPORTED_VERSION',
      `remote.storage.enable=true needs a newer release on every node. Upgrade these nodes first: ${outdated.join(', ')}.`,
    )
  if (image.objectStoreId === null)
    throw new VltavaError(
      'INVALID_CONFIG',
      'remote.storage.enable=true needs an object store, and the cluster has none. Set remote.storage.url on every broker.',
    )
  return image.metadataVersion >= TIERING_METADATA_VERSION ? [] : [{ type: 'tiering-enabled' }]
}

/** Drops the objects with the same batch, so that turning tiering on again cannot leave a gap after them (OBJ-21). */
function disablingRecords({ topicId, name, partitions }: TopicBefore, configs: ConfigMap): MetadataRecord[] {
  if (configs.get('remote.log.delete.on.disable') !== 'true')
    throw new VltavaError(
      'INVALID_CONFIG',
      `Turning tiering off deletes the records of topic ${name} that are only in the object store. ` +
        'Set remote.log.delete.on.disable=true to confirm that, or pause the uploads with remote.log.copy.disable=true.',
    )
  return partitions.flatMap(({ partition, remoteLog }): MetadataRecord[] => {
    if (remoteLog === undefined || remoteLog.range.manifest === null) return []
    if (remoteLog.source !== null)
      throw new VltavaError(
        'INVALID_CONFIG',
        `Topic ${name} is being restored. Turn tiering off after the restore.`,
      )
    const range = emptyRange(remoteLog.range.startOffset)
    const emptied = { version: remoteLog.version + 1, range, source: null }
    return [{ type: 'remote-log-changed', topicId, partition, remoteLog: emptied }]
  })
}
