// The files in a backup's directory: the *manifest* summarizes the backup, the *contents* have its metadata and each partition's objects,
// and a *checkpoint* lets another broker resume its uploads. A partition's *prefix* is the uploaded start of its log, up to the last
// stable offset at most. Further uploads can build on it. The files of erasure-journal.ts have the same format.
// A backup ends at its *cut*: one end offset for each partition, chosen so that no transaction is split.
//
// Each file is a magic number, a format version, entries and a CRC-32C of all that. An entry is its length and one msgpack value, so the
// size of a cluster is not bounded by the limits of a single value.
import { concatBytes, viewOf } from '../../../base/bytes.ts'
import type { ChecksumsAndCodecs } from '../../../base/cpu.ts'
import { bytes as byteField, type Infer, list, nullable, struct, text, union } from '../../../base/schema.ts'
import type { ClusterImage } from '../../../core/metadata/cluster-image.ts'
import {
  imageOfRecords,
  recordsOfImage,
  snapshotRecordSchema,
} from '../../../core/metadata/image-snapshot.ts'
import { decodeWire, encodeWire } from '../../../formats/protocol/wire/codec.ts'
import { VltavaError } from '../../../model/errors.ts'
import { offsetSchema, partitionIndexSchema, topicIdSchema } from '../../../model/id-schemas.ts'
import type { PartitionKey } from '../../../model/ids.ts'
import { ID_MAX_BYTES, LOOKUP_KEY_MAX_BYTES } from '../../../model/keys.ts'
import { PARTITIONS_PER_TOPIC_MAX, TOPIC_NAME_MAX_CHARACTERS } from '../../../model/limits.ts'
import {
  type BackupPartition,
  backupPartitionSchema,
  type StablePrefix,
  stablePrefixSchema,
} from '../../../model/object-storage/backup-partition.ts'
import {
  type BackupManifest,
  backupIdSchema,
  backupManifestSchema,
} from '../../../model/object-storage/backup-state.ts'
import type { RemoteRange } from '../../../model/object-storage/remote-log.ts'

/** `VLBK`. */
const MAGIC = 0x564c424b
const FORMAT_VERSION = 1
const HEADER_BYTES = 8

/** An erasure (the removal of all records of one key), and the offset of the marker that it has appended. */
const erasureSchema = struct({
  topic: text(TOPIC_NAME_MAX_CHARACTERS),
  topicId: topicIdSchema,
  partition: partitionIndexSchema,
  offset: offsetSchema,
  key: byteField(0, LOOKUP_KEY_MAX_BYTES),
  id: byteField(1, ID_MAX_BYTES),
})

export type JournaledErasure = Infer<typeof erasureSchema>

/** A restored topic, and the topic of the backup that it was restored from. */
const originSchema = struct({
  topic: text(TOPIC_NAME_MAX_CHARACTERS),
  topicId: topicIdSchema,
  source: text(TOPIC_NAME_MAX_CHARACTERS),
  sourceId: topicIdSchema,
  /** For each partition, the offset below which its records are those of the source. */
  endOffsets: list(offsetSchema, PARTITIONS_PER_TOPIC_MAX),
  /** The newest backup at the time when the topic was found to be deleted; null before. */
  lastBackupId: nullable(backupIdSchema),
})

export type TopicOrigin = Infer<typeof originSchema>

const entrySchema = union({
  manifest: struct({ manifest: backupManifestSchema }),
  metadata: struct({ record: snapshotRecordSchema }),
  partition: struct({ partition: backupPartitionSchema }),
  prefix: struct({ key: text<PartitionKey>(100), prefix: stablePrefixSchema }),
  erasure: struct({ erasure: erasureSchema }),
  origin: struct({ origin: originSchema }),
})

type Entry = Infer<typeof entrySchema>

export interface BackupContents {
  /**
   * The metadata at the cut, without `__transaction_state`. Its `remoteLog`s, which say what each partition had in the object store, are
   * not part of the backup.
   */
  readonly image: ClusterImage
  /** One for each partition of the image. */
  readonly partitions: readonly BackupPartition[]
}

/** The uploads of a backup in progress. */
type BackupCheckpoint = ReadonlyMap<PartitionKey, StablePrefix>

export interface BackupFile<T> {
  toEntries(value: T): Iterable<Entry>
  fromEntries(entries: readonly Entry[]): T
}

export const MANIFEST_FILE: BackupFile<BackupManifest> = {
  toEntries: (manifest) => [{ type: 'manifest', manifest }],
  fromEntries([entry]) {
    if (entry?.type !== 'manifest') throw new VltavaError('CORRUPT_MESSAGE', 'It is not a manifest.')
    return entry.manifest
  },
}

export const CONTENTS_FILE: BackupFile<BackupContents> = {
  *toEntries({ image, partitions }) {
    for (const record of recordsOfImage(image)) yield { type: 'metadata', record }
    for (const partition of partitions) yield { type: 'partition', partition }
  },
  fromEntries: (entries) => ({
    image: imageOfRecords(entries.flatMap((entry) => (entry.type === 'metadata' ? [entry.record] : []))),
    partitions: entries.flatMap((entry) => (entry.type === 'partition' ? [entry.partition] : [])),
  }),
}

export const CHECKPOINT_FILE: BackupFile<BackupCheckpoint> = {
  toEntries: (prefixes) => Array.from(prefixes, ([key, prefix]) => ({ type: 'prefix', key, prefix })),
  fromEntries: (entries) =>
    new Map(entries.flatMap((entry) => (entry.type === 'prefix' ? [[entry.key, entry.prefix]] : []))),
}

/** An object of the erasure journal, which lies outside the backups' directories. */
export const ERASURES_FILE: BackupFile<readonly JournaledErasure[]> = {
  toEntries: (erasures) => erasures.map((erasure) => ({ type: 'erasure', erasure })),
  fromEntries: (entries) => entries.flatMap((entry) => (entry.type === 'erasure' ? [entry.erasure] : [])),
}

export const ORIGIN_FILE: BackupFile<TopicOrigin> = {
  toEntries: (origin) => [{ type: 'origin', origin }],
  fromEntries([entry]) {
    if (entry?.type !== 'origin') throw new VltavaError('CORRUPT_MESSAGE', 'It is not the origin of a topic.')
    return entry.origin
  },
}

/**
 * The ranges (parts of the log in the store) whose manifests and objects must stay while the backup does. `range` is the partition's whole
 * log in the backup. A range's `manifest` is not that of the backup: it names the root of the list of that range's objects.
 */
export function rangesOfBackupPartition({ range, prefix }: BackupPartition): RemoteRange[] {
  return prefix === null || prefix.range.manifest === range.manifest ? [range] : [range, prefix.range]
}

export function encodeBackupFile<T>(file: BackupFile<T>, value: T, cpu: ChecksumsAndCodecs): Uint8Array {
  const parts = [uint32(MAGIC), uint32(FORMAT_VERSION)]
  for (const entry of file.toEntries(value)) {
    const encoded = encodeWire(entrySchema, entry)
    parts.push(uint32(encoded.length), encoded)
  }
  parts.push(uint32(0))
  const bytes = concatBytes(parts)
  viewOf(bytes).setUint32(bytes.length - 4, cpu.crc32c(bytes.subarray(0, -4)))
  return bytes
}

/** @throws VltavaError REMOTE_OBJECT_DAMAGED; UNSUPPORTED_VERSION for an intact file that this release cannot read. */
export function decodeBackupFile<T>(
  file: BackupFile<T>,
  { key, bytes }: { readonly key: string; readonly bytes: Uint8Array },
  cpu: ChecksumsAndCodecs,
): T {
  const view = viewOf(bytes)
  const end = bytes.length - 4
  if (
    end < HEADER_BYTES ||
    view.getUint32(0) !== MAGIC ||
    view.getUint32(end) !== cpu.crc32c(bytes.subarray(0, end))
  )
    throw new VltavaError('REMOTE_OBJECT_DAMAGED', `The object ${key} does not match its checksum.`)
  if (view.getUint32(4) !== FORMAT_VERSION) throw unreadableError(key, `It has format ${view.getUint32(4)}.`)
  try {
    const entries: Entry[] = []
    for (let position = HEADER_BYTES; position < end; ) {
      const start = position + 4
      position = start + view.getUint32(position)
      entries.push(decodeWire(entrySchema, bytes.subarray(start, position)))
    }
    return file.fromEntries(entries)
  } catch (error) {
    if (!(error instanceof VltavaError)) throw error
    throw unreadableError(key, error.message)
  }
}

function unreadableError(key: string, reason: string): VltavaError {
  return new VltavaError(
    'UNSUPPORTED_VERSION',
    `This release cannot read ${key}. Use the release that created the backup, or a newer one. ${reason}`,
  )
}

function uint32(value: number): Uint8Array {
  return Uint8Array.of(value >>> 24, value >>> 16, value >>> 8, value)
}
