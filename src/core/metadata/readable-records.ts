// Keeps the metadata readable for the release to which the operator may roll back. Decisions always produce the newest record format.
// Until an upgrade is finalized, this module rewrites their records in the previous format, or refuses the change. It also finds the nodes
// that are too old for a metadata version.
import { VltavaError } from '../../model/errors.ts'
import type { NodeId } from '../../model/ids.ts'
import {
  LAST_AUTOMATIC_METADATA_VERSION,
  METADATA_FORMAT_CHANGES,
} from '../../model/metadata-format-changes.ts'
import type { ClusterImage } from './cluster-image.ts'
import type { Cause, MetadataRecord } from './metadata-records.ts'

type RecordType = MetadataRecord['type']

/**
 * What one metadata version added, and what that means for a reader below that version:
 * - a kind of `cause`, the reason that is stored with a change. The reader gets the kind `before` instead.
 * - a field. The record needs the new version, unless the field's value is `without`.
 * - a record type. The record always needs the new version.
 */
type FormatChange =
  | { readonly cause: Cause['kind']; readonly before: Cause['kind'] }
  | { readonly record: RecordType; readonly field: string; readonly without: unknown }
  | { readonly record: RecordType }

/** Returns the ids of the nodes that do not support a metadata version; empty if it may be written. */
export type NodesBelowVersion = (version: number) => readonly NodeId[]

type AddedCauseKind = { readonly version: number; readonly fallbackKind: Cause['kind'] }
type AddedField = { readonly version: number; readonly field: string; readonly without: unknown }
type FormatVersionIndex = ReturnType<typeof buildFormatVersionIndex>

/** The metadata version that introduced each record type, each record field, and each kind of a record's `cause`. */
export function buildFormatVersionIndex(table: readonly FormatChange[]) {
  const addedCauseKinds = new Map<Cause['kind'], AddedCauseKind>()
  const versionByRecordType = new Map<RecordType, number>()
  const addedFieldsByRecordType = new Map<RecordType, readonly AddedField[]>()
  for (const [i, change] of table.entries()) {
    const version = i + 1
    if ('cause' in change) addedCauseKinds.set(change.cause, { version, fallbackKind: change.before })
    else if (!('field' in change)) versionByRecordType.set(change.record, version)
    else
      addedFieldsByRecordType.set(change.record, [
        ...(addedFieldsByRecordType.get(change.record) ?? []),
        { ...change, version },
      ])
  }
  return { addedCauseKinds, versionByRecordType, addedFieldsByRecordType }
}

const FORMAT_VERSION_INDEX: FormatVersionIndex = buildFormatVersionIndex(
  METADATA_FORMAT_CHANGES satisfies readonly FormatChange[],
)

export function metadataVersionNeeded(record: MetadataRecord, formats = FORMAT_VERSION_INDEX): number {
  const causeVersion = 'cause' in record ? (formats.addedCauseKinds.get(record.cause.kind)?.version ?? 0) : 0
  return Math.max(causeVersion, versionForTypeAndFields(record, formats))
}

function versionForTypeAndFields(
  record: MetadataRecord,
  { versionByRecordType, addedFieldsByRecordType }: FormatVersionIndex,
): number {
  if (record.type === 'upgrade-finalized') return record.metadataVersion
  let version = versionByRecordType.get(record.type) ?? 0
  for (const { field, without, version: since } of addedFieldsByRecordType.get(record.type) ?? []) {
    if ((record as unknown as Record<string, unknown>)[field] !== without) version = Math.max(version, since)
  }
  return version
}

/**
 * The newest metadata version that may be written without finalizing an upgrade. The versions up to LAST_AUTOMATIC_METADATA_VERSION need no
 * finalization. A later one does, and the image's version shows whether that has happened.
 */
export function finalizedVersion({ metadataVersion }: Pick<ClusterImage, 'metadataVersion'>): number {
  return Math.max(metadataVersion, LAST_AUTOMATIC_METADATA_VERSION)
}

/** Replaces the cause kinds that a rollback could not read. Throws UNSUPPORTED_VERSION if a record's type or field is too new. */
export function inFinalizedFormats(
  image: Pick<ClusterImage, 'metadataVersion'>,
  records: readonly MetadataRecord[],
  formats = FORMAT_VERSION_INDEX,
): readonly MetadataRecord[] {
  if (records.some(({ type }) => type === 'upgrade-finalized')) return records
  const version = finalizedVersion(image)
  const tooNew = records.find((record) => versionForTypeAndFields(record, formats) > version)
  if (tooNew !== undefined) throw notFinalizedError(`This change (${tooNew.type})`)
  return recordsForVersion(version, records, formats)
}

/** @param feature the subject of the message */
export function notFinalizedError(feature: string): VltavaError {
  return new VltavaError(
    'UNSUPPORTED_VERSION',
    `${feature} needs a format that the previous release cannot read. Once every node is upgraded and you need no rollback, ` +
      'run "vltava cluster finalize".',
  )
}

/** Downgrades records for a reader of the given version, omitting record types that it does not know. */
export function recordsForVersion(
  version: number,
  records: readonly MetadataRecord[],
  formats = FORMAT_VERSION_INDEX,
): readonly MetadataRecord[] {
  return records
    .filter(({ type }) => (formats.versionByRecordType.get(type) ?? 0) <= version)
    .map((record) => ('cause' in record ? downgradeCause(record, version, formats) : record))
}

function downgradeCause(
  record: Extract<MetadataRecord, { readonly cause: Cause }>,
  version: number,
  { addedCauseKinds }: FormatVersionIndex,
): MetadataRecord {
  let { kind } = record.cause
  for (let change = addedCauseKinds.get(kind); change !== undefined; change = addedCauseKinds.get(kind)) {
    if (change.version <= version) break
    kind = change.fallbackKind
  }
  if (kind === record.cause.kind) return record
  return { ...record, cause: { ...record.cause, kind } }
}

export interface QuorumMember {
  readonly nodeId: NodeId
  /** The metadata version negotiated on the last connection to the node; null if there has been none. */
  readonly metadataVersion: number | null
}

/** The brokers and controllers that cannot read `version`. Empty once the log contains it, since such a node is refused from then on. */
export function nodesBelowMetadataVersion(
  image: ClusterImage,
  version: number,
  members: readonly QuorumMember[],
): readonly NodeId[] {
  if (version <= image.metadataVersion) return []
  const known = new Map<NodeId, number>()
  for (const { brokerId, metadataVersion } of image.brokers.values()) known.set(brokerId, metadataVersion)
  for (const { nodeId, metadataVersion } of members) {
    known.set(nodeId, metadataVersion ?? known.get(nodeId) ?? 0)
  }
  return [...known]
    .filter(([, metadataVersion]) => metadataVersion < version)
    .map(([nodeId]) => nodeId)
    .toSorted((a, b) => a - b)
}

export function checkMetadataVersion(
  image: Pick<ClusterImage, 'metadataVersion'>,
  node: { readonly nodeId: NodeId; readonly metadataVersion: number },
): void {
  const { nodeId, metadataVersion } = node
  if (metadataVersion >= image.metadataVersion) return
  throw new VltavaError(
    'UNSUPPORTED_VERSION',
    `Node ${nodeId} runs a release that reads metadata up to version ${metadataVersion}; this cluster has written version ` +
      `${image.metadataVersion}. Start node ${nodeId} with the release of the other nodes.`,
  )
}
