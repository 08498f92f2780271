// Manifests say which objects in the store hold a range of a partition's offsets. They form an immutable tree whose leaves are data
// objects, which hold the record batches. The metadata names only the root.
//
// The root lists the newest data objects itself, after the manifests of the older ones. So an append usually writes one small manifest,
// however long the range is.
import { concatBytes } from '../../base/bytes.ts'
import { countWhile } from '../../base/collections.ts'
import type { ChecksumsAndCodecs } from '../../base/cpu.ts'
import type { Offset } from '../../model/ids.ts'
import type { RemoteRange } from '../../model/object-storage/remote-log.ts'
import type { EpochEntry } from '../log/epoch-history.ts'
import {
  damagedObjectError,
  encodeTable,
  type ObjectIdentity,
  seal,
  TableReader,
  unseal,
} from './object-encoding.ts'
import { parseObjectName } from './object-names.ts'

/** Describes a data object, or sums up the data objects below a manifest. */
export interface ManifestEntry {
  readonly name: string
  /** 0 for a data object; for a manifest, one more than the highest level of its entries. */
  readonly level: number
  readonly baseOffset: Offset
  readonly endOffset: Offset
  readonly sizeBytes: number
  readonly objectCount: number
  /** -1 if there are only empty batches. */
  readonly maxTimestampMs: number
  /** The wall time of the upload, for records whose timestamps cannot be trusted. */
  readonly writtenAtMs: number
  /** The size of the first section of the data object's `.index` object, which has its index; 0 for a manifest. */
  readonly indexBytes: number
  /** The size of the second section of the `.index` object, which has the producer state; 0 if there is none. */
  readonly producerStateBytes: number
}

export interface Manifest {
  /** Contiguous, oldest first, and never empty. */
  readonly entries: readonly ManifestEntry[]
  /** In a root, the leader epochs of all batches of the tree. Empty in other manifests. */
  readonly epochs: readonly EpochEntry[]
}

/** What the metadata or a parent says about a manifest. The metadata does not know the base offset and level of a root. */
export type ManifestReference = Pick<ManifestEntry, 'name' | 'endOffset' | 'sizeBytes' | 'objectCount'> &
  Partial<Pick<ManifestEntry, 'baseOffset' | 'level'>>

const EPOCH_COLUMNS = ['epoch', 'startOffset'] as const
const ENTRY_COLUMNS = [
  'level',
  'baseOffset',
  'endOffset',
  'sizeBytes',
  'objectCount',
  'maxTimestampMs',
  'writtenAtMs',
  'indexBytes',
  'producerStateBytes',
] as const
const REFERENCE_FIELDS = ['level', 'baseOffset', 'endOffset', 'sizeBytes', 'objectCount'] as const

export function rootOf({
  manifest,
  endOffset,
  sizeBytes,
  objectCount,
}: RemoteRange): ManifestReference | null {
  return manifest === null ? null : { name: manifest, endOffset, sizeBytes, objectCount }
}

/** The entry for a manifest of these entries. */
export function summarize(name: string, entries: readonly ManifestEntry[]): ManifestEntry {
  type Column = (typeof ENTRY_COLUMNS)[number]
  const sum = (column: Column): number => entries.reduce((total, entry) => total + entry[column], 0)
  const max = (column: Column): number => entries.reduce((most, entry) => Math.max(most, entry[column]), -1)
  return {
    name,
    level: max('level') + 1,
    baseOffset: entries[0]!.baseOffset,
    endOffset: entries.at(-1)!.endOffset,
    sizeBytes: sum('sizeBytes'),
    objectCount: sum('objectCount'),
    maxTimestampMs: max('maxTimestampMs'),
    writtenAtMs: max('writtenAtMs'),
    indexBytes: 0,
    producerStateBytes: 0,
  }
}

/** Whether the last `fanOut` entries of a root have one level, and so move into a manifest of their own. Levels never ascend. */
export function endsWithFullLevel(entries: readonly ManifestEntry[], fanOut: number): boolean {
  return entries.length >= fanOut && entries.at(-fanOut)!.level === entries.at(-1)!.level
}

/** Binary search in entries or blocks. Returns their number if none ends after the offset. */
export function firstEndingAfter(ranges: readonly { readonly endOffset: Offset }[], offset: Offset): number {
  return countWhile(ranges.length, (i) => ranges[i]!.endOffset <= offset)
}

export function encodeManifest(
  name: string,
  { entries, epochs }: Manifest,
  cpu: ChecksumsAndCodecs,
): Uint8Array {
  const names = cpu.encodeUtf8(entries.map((entry) => entry.name).join('\n'))
  return seal(
    name,
    concatBytes([encodeTable(EPOCH_COLUMNS, epochs), encodeTable(ENTRY_COLUMNS, entries), names]),
    cpu,
  )
}

/** @throws VltavaError REMOTE_OBJECT_DAMAGED */
export function decodeManifest(
  object: ObjectIdentity,
  bytes: Uint8Array,
  { expected, cpu }: { readonly expected: ManifestReference; readonly cpu: ChecksumsAndCodecs },
): Manifest {
  const reader = new TableReader(object, unseal(object, bytes, cpu))
  const epochs = reader.table(EPOCH_COLUMNS)
  const rows = reader.table(ENTRY_COLUMNS)
  const names = cpu.decodeUtf8(reader.rest).split('\n')
  // Names become keys, and a restore reads manifests that this cluster did not write.
  if (names.length !== rows.length || names.some((name) => parseObjectName(name) === null))
    throw damagedObjectError(object, 'has an invalid object name')
  const manifest = { epochs, entries: rows.map((row, i) => ({ name: names[i]!, ...row })) }
  const problem = findInconsistency(manifest, expected)
  if (problem !== null) throw damagedObjectError(object, problem)
  return manifest
}

function findInconsistency({ entries, epochs }: Manifest, expected: ManifestReference): string | null {
  let offset = entries[0]!.baseOffset
  for (const { name, level, baseOffset, endOffset, indexBytes } of entries) {
    if (baseOffset !== offset || endOffset <= offset) return `has a gap or an overlap at offset ${offset}`
    const isValid =
      level === 0 ? name.endsWith('.log') && indexBytes > 0 : level > 0 && name.endsWith('.manifest')
    if (!isValid) return `has an invalid entry for ${name}`
    offset = endOffset
  }
  let previous: EpochEntry = { epoch: -1, startOffset: -1 }
  for (const entry of epochs) {
    if (entry.epoch <= previous.epoch || entry.startOffset <= previous.startOffset)
      return 'has leader epochs that do not ascend'
    previous = entry
  }
  // Comparing the levels also rules out a cycle.
  const actual = summarize(expected.name, entries)
  const field = REFERENCE_FIELDS.find((key) => expected[key] !== undefined && expected[key] !== actual[key])
  return field === undefined ? null : `has the ${field} ${actual[field]} instead of ${expected[field]}`
}
