// Metadata format changes since 0.1.0, in order of introduction. A node exits on an unknown record, so the controller uses a new
// form only once every node supports it, and writes the older form until then (core/metadata/readable-records.ts).
//
// A release's metadata version is the number of entries here. Only append, and never change a released entry. A new field needs
// an entry if a node that ignores it would build a different metadata image.
import { integer } from '../base/schema.ts'

export type MetadataFormatChange =
  /** A new value for the `cause` field of a metadata record; `before` is written instead until every node supports it. */
  | { readonly cause: string; readonly before: string }
  /** A new field of a record. Older nodes can read the record only if the field has the value `without`. */
  | { readonly record: string; readonly field: string; readonly without: null | boolean | number | string }
  /** A new record type. */
  | { readonly record: string }

export const METADATA_FORMAT_CHANGES = [
  { cause: 'leader-handed-over', before: 'controlled-shutdown' },
  { record: 'producer-ids-allocated' },
  { record: 'groups-enabled' },
  { record: 'kafka-address-changed' },
  { record: 'user-changed' },
  { record: 'acl-added' },
  { record: 'acl-removed' },
  { record: 'quota-changed' },
  { record: 'journal-enabled' },
  { record: 'listeners-changed' },
  { record: 'kafka-topics-enabled' },
  { record: 'group-configs-changed' },
  { record: 'acl-ranges-enabled' },
  { record: 'static-topic-defaults-changed' },
  { record: 'topic-defaults-enabled' },
  { record: 'transactions-enabled' },
  { record: 'share-groups-enabled' },
  { record: 'timers-enabled' },
  { record: 'remote-log-changed' },
  { record: 'partition-restored' },
  { record: 'backup-changed' },
  { record: 'backup-removed' },
  { record: 'restore-changed' },
  { record: 'restore-removed' },
  { record: 'producer-id-base-raised' },
  { record: 'object-store-changed' },
  { record: 'tiering-enabled' },
  { record: 'cluster-recovered' },
  { record: 'vote-changed' },
  { record: 'store-ownership-changed' },
  { record: 'replication-factor-changed' },
  { record: 'remote-damage-changed' },
  { record: 'store-check-changed' },
  { record: 'restores-extended' },
  { record: 'job-controls-enabled' },
  { record: 'key-index-enabled' },
  { record: 'upgrade-finalized' },
  { record: 'key-check-changed' },
  { record: 'standbys-changed' },
  { record: 'queue-patches-enabled' },
] as const satisfies readonly MetadataFormatChange[]

type AddedRecord = Extract<(typeof METADATA_FORMAT_CHANGES)[number], { readonly record: string }>['record']

/** A record without fields, which only raises the metadata version, and so locks out the releases that lack a feature. */
export type FeatureGate = Extract<AddedRecord, `${string}-enabled` | 'restores-extended'>

/** The newest metadata version that this release reads. 0.1.0 has version 0, and does not send it. */
export const METADATA_VERSION = METADATA_FORMAT_CHANGES.length

/** The version of 0.4.0. Formats up to it are used once every node can read them; later ones wait for `vltava cluster finalize`. */
export const LAST_AUTOMATIC_METADATA_VERSION = versionOfRecord('key-index-enabled')

/** Brokers use their journals once the cluster's metadata has reached this version. */
export const JOURNAL_METADATA_VERSION = versionOfRecord('journal-enabled')

/** From this version on, topics may have every name and config that Kafka allows. */
export const KAFKA_TOPICS_METADATA_VERSION = versionOfRecord('kafka-topics-enabled')

/** From this version on, the host of an ACL may be a CIDR range. */
export const ACL_RANGES_METADATA_VERSION = versionOfRecord('acl-ranges-enabled')

/** From this version on, coordinators may store share groups. */
export const SHARE_GROUPS_METADATA_VERSION = versionOfRecord('share-groups-enabled')

/** From this version on, topics may be tiered. */
export const TIERING_METADATA_VERSION = versionOfRecord('tiering-enabled')

/** From this version on, controllers join the voters by themselves. */
export const AUTO_JOIN_METADATA_VERSION = versionOfRecord('vote-changed')

/** From this version on, the controller changes the replication factor of topics. */
export const REPLICATION_FACTOR_METADATA_VERSION = versionOfRecord('replication-factor-changed')

/** From this version on, damaged objects are recorded and repaired. */
export const STORE_CHECK_METADATA_VERSION = versionOfRecord('store-check-changed')

/** From this version on, a restore downloads by default, and can bring back the progress of groups. */
export const EXTENDED_RESTORES_METADATA_VERSION = versionOfRecord('restores-extended')

/** From this version on, retention can wait for queues, timers can repeat, and queues can be paused, ordered and limited. */
export const JOB_CONTROLS_METADATA_VERSION = versionOfRecord('job-controls-enabled')

/** From this version on, logs may have erasure markers, which an older broker would take for ordinary tombstones. */
export const ERASURE_METADATA_VERSION = versionOfRecord('upgrade-finalized')

/** From this version on, every coordinator stores and returns the metadata that a replay commits with its offsets. */
export const REPLAY_MARKS_METADATA_VERSION = versionOfRecord('upgrade-finalized')

/** From this version on, topics may have a key index. */
export const KEY_INDEX_METADATA_VERSION = versionOfRecord('key-index-enabled')

/** A controller that reads this version elects a leader for a partition that awaits a comparison of its logs. */
export const LOG_COMPARISON_METADATA_VERSION = versionOfRecord('upgrade-finalized')

/** From this version on, an existing topic can get the key index. */
export const KEY_CHECK_METADATA_VERSION = versionOfRecord('key-check-changed')

/** From this version on, every coordinator keeps the permits of a leader with slow writes for longer. */
export const SLOW_PERMITS_METADATA_VERSION = versionOfRecord('upgrade-finalized')

/** From this version on, jobs can be cancelled, and their ids can be delayed and used again. */
export const JOB_IDS_METADATA_VERSION = versionOfRecord('upgrade-finalized')

/** From this version on, a rate limit may have a burst. */
export const RATE_BURST_METADATA_VERSION = versionOfRecord('upgrade-finalized')

/** From this version on, a cluster may have standbys. */
export const STANDBY_METADATA_VERSION = versionOfRecord('standbys-changed')

/** From this version on, the state of a share partition may be written and stored as patches. */
export const QUEUE_PATCHES_METADATA_VERSION = versionOfRecord('queue-patches-enabled')

function versionOfRecord(type: string): number {
  return METADATA_FORMAT_CHANGES.findIndex((change) => 'record' in change && change.record === type) + 1
}

export const metadataVersionSchema = integer(0, 1_000)
