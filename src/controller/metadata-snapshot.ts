// The metadata snapshot format, on disk and on the wire: record batches with one snapshot record per value, and the Raft term as
// the leader epoch.
import type { ChecksumsAndCodecs } from '../base/cpu.ts'
import type { ClusterImage } from '../core/metadata/cluster-image.ts'
import {
  imageOfRecords,
  recordsOfImage,
  type SnapshotRecord,
  snapshotRecordSchema,
} from '../core/metadata/image-snapshot.ts'
import type { VoterKey } from '../core/raft/messages.ts'
import type { Snapshot } from '../core/raft/raft-log.ts'
import { decodeWire, encodeWire } from '../formats/protocol/wire/codec.ts'
import { packValues, unpackValues } from '../formats/record/batch-values.ts'
import { VltavaError } from '../model/errors.ts'
import type { Lineage } from '../model/metadata-lineage.ts'

export interface SnapshotState {
  readonly image: ClusterImage
  /** The term of the last applied entry. */
  readonly term: number
  readonly lineage?: Lineage
}

/** Yields the snapshot batch by batch, so that encoding does not block the event loop. */
export function encodeSnapshot(
  { image, term, lineage }: SnapshotState,
  { cpu, wallMs }: { readonly cpu: ChecksumsAndCodecs; readonly wallMs: number },
): Generator<Uint8Array> {
  return packValues(encodeRecords(recordsOfImage(image), lineage), {
    cpu,
    leaderEpoch: term,
    timestampMs: Math.max(0, wallMs),
  })
}

/** The image's voters as Raft identifies them (node id and directory id); undefined before the cluster is bootstrapped. */
export function voterKeysOf({ voters }: Pick<ClusterImage, 'voters'>): readonly VoterKey[] | undefined {
  return voters.length === 0
    ? undefined
    : voters.map(({ nodeId, directoryId }) => ({ id: nodeId, directoryId }))
}

/** Throws a VltavaError if the snapshot is corrupt or incomplete, or ends at a different offset. */
export function decodeSnapshot({ index, term, data }: Snapshot, cpu: ChecksumsAndCodecs): ClusterImage {
  const image = imageOfRecords(decodeRecords(unpackValues(data, { cpu, leaderEpoch: term })))
  if (image.metadataOffset !== index) {
    throw new VltavaError(
      'CORRUPT_MESSAGE',
      `The metadata snapshot ends at offset ${image.metadataOffset}, it should end at ${index}.`,
    )
  }
  return image
}

/**
 * The lineage in the snapshot's header. A snapshot without one gives a lineage that begins at its own last entry. The snapshot must have
 * passed `decodeSnapshot`.
 */
export function lineageOfSnapshot({ index, term, data }: Snapshot, cpu: ChecksumsAndCodecs): Lineage {
  const [header] = decodeRecords(unpackValues(data, { cpu, leaderEpoch: term }))
  const stored = header?.type === 'snapshot' ? header.lineage : undefined
  return stored ?? { base: { index, term }, termEnds: [] }
}

function* encodeRecords(
  records: Iterable<SnapshotRecord>,
  lineage: Lineage | undefined,
): Generator<Uint8Array> {
  for (const record of records)
    yield encodeWire(snapshotRecordSchema, record.type === 'snapshot' ? { ...record, lineage } : record)
}

function* decodeRecords(values: Iterable<Uint8Array>): Generator<SnapshotRecord> {
  for (const value of values) yield decodeWire(snapshotRecordSchema, value)
}
