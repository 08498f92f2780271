// The changes of the metadata's format, in order of introduction. A node exits on an unknown record, so the controller uses a new
// form only once the upgrade is finalized, and writes the previous form until then (core/metadata/readable-records.ts).
//
// A release's metadata version is the number of entries here. Only append, and never change a released entry. A new field needs
// an entry if a node that ignores it would build a different metadata image.
import { integer } from '../base/schema.ts'

type MetadataFormatChange =
  /** A new value for the `cause` field of a metadata record; `before` is written instead until the upgrade is finalized. */
  | { readonly cause: string; readonly before: string }
  /** A new field of a record. Until the upgrade is finalized, the field must have the value `without`. */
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

/** The newest metadata version that this release reads. */
export const METADATA_VERSION = METADATA_FORMAT_CHANGES.length

/**
 * The version of 0.6.0. Every cluster is raised to it without an operator (src/migrations/), so the code takes its formats for granted.
 * Later ones wait for `vltava cluster finalize`.
 */
export const LAST_AUTOMATIC_METADATA_VERSION = 40

export const metadataVersionSchema = integer(0, 1_000)
