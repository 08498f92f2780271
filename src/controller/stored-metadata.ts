// Reads the metadata from the files of a stopped controller, and can replace it. A forced recovery (`vltava cluster recover`) uses this to
// restart a cluster from one surviving node (ADR 68).
//
// The `metadata` directory holds a Raft snapshot, the log entries after it, and the hard state, which is the term and the vote. Its
// formation file says which cluster the node belongs to, and whether this directory takes part in the quorum.

import { concatBytes } from '../base/bytes.ts'
import { type ClusterImage, EMPTY_IMAGE } from '../core/metadata/cluster-image.ts'
import { applyBatch } from '../core/metadata/image-apply.ts'
import { type MetadataRecord, metadataBatchSchema } from '../core/metadata/metadata-records.ts'
import { standbyAddressesOf } from '../core/metadata/recovery/decide-rejoin.ts'
import type { RecoveredState } from '../core/metadata/recovery/recovered-image.ts'
import { decodeWire } from '../formats/protocol/wire/codec.ts'
import { maxTimestampOf } from '../formats/record/batch-format.ts'
import type { LogDirectory } from '../io/storage/log-directory.ts'
import type { DirectoryId } from '../model/ids.ts'
import { EMPTY_LINEAGE, extendLineage, type Lineage } from '../model/metadata-lineage.ts'
import type { NodeAddress } from '../model/recovery.ts'
import { type ControllerEnvironment, metadataPathOf } from './controller-context.ts'
import { FormationFile } from './formation.ts'
import { encodeSnapshot, lineageOfSnapshot } from './metadata-snapshots.ts'
import { HardStateFile, RaftLogStore, type StoredLog } from './raft-log-store.ts'

export interface StoredMetadata {
  /** The state after the last entry of the log, committed or not. */
  readonly image: ClusterImage
  /** The summary of the log, by which its history can be compared with that of another node. */
  readonly lineage: Lineage
  /** The term of the last entry of the log. */
  readonly lastTerm: number
  /** The highest term that the node has seen. */
  readonly term: number
  /**
   * When the metadata last changed, as far as is known: the time of the snapshot, or the latest time that a later entry gives for its
   * cause. null if there is neither.
   */
  readonly changedAtMs: number | null
  /**
   * The directory id under which the quorum knows this node. It differs from the directory's own id if the node has rejoined without its
   * Raft state.
   */
  readonly voterDirectoryId: DirectoryId
  /**
   * Stores the recovered image as the node's snapshot, in the given term, and drops the log. After a crash the files hold the old or the
   * new image.
   */
  readonly replace: (state: RecoveredState) => Promise<void>
}

/** The addresses of the standbys, from the snapshot and all entries of a log, without building the whole image. */
export function storedStandbysOf({ loadedSnapshot, entries }: StoredLog): NodeAddress[] {
  function* records(): Generator<MetadataRecord> {
    for (const { data } of entries) if (data !== null) yield* decodeWire(metadataBatchSchema, data)
  }
  return standbyAddressesOf(loadedSnapshot?.image ?? EMPTY_IMAGE, records())
}

/**
 * Applies all stored entries, committed or not, to the snapshot. Resolves to null if the directory has no metadata of a cluster, or takes
 * no part in the quorum. Throws as a start would if the metadata is damaged.
 */
export async function openStoredMetadata(
  environment: ControllerEnvironment,
  directory: LogDirectory,
): Promise<StoredMetadata | null> {
  const path = metadataPathOf(directory)
  const membership = await new FormationFile(environment, path).read()
  if (membership === null || !membership.takesPart) return null
  const store = new RaftLogStore(environment, directory, new HardStateFile(environment, path))
  const { hardState, loadedSnapshot, entries } = await store.open()
  let image = loadedSnapshot?.image ?? EMPTY_IMAGE
  let changedAtMs = loadedSnapshot === null ? null : maxTimestampOf(loadedSnapshot.snapshot.data, 0)
  for (const { index, data } of entries) {
    const records = data === null ? [] : decodeWire(metadataBatchSchema, data)
    image = applyBatch(image, records, index)
    for (const record of records)
      if ('cause' in record) changedAtMs = Math.max(changedAtMs ?? 0, record.cause.observedAtMs)
  }
  if (image.clusterId === null) return null
  const replace = async (state: RecoveredState): Promise<void> => {
    const { cpu, clock } = environment
    const { term, image: recovered } = state
    const data = concatBytes([...encodeSnapshot(state, { cpu, wallMs: clock.wallMs() })])
    const snapshot = { index: recovered.metadataOffset, term, data }
    await store.persist({ hardState: { term, votedFor: null }, snapshot, entries: [] })
  }
  const lastTerm = entries.at(-1)?.term ?? loadedSnapshot?.snapshot.term ?? 0
  const voterDirectoryId = membership.voterDirectoryId ?? directory.directoryId
  const ofSnapshot = loadedSnapshot && lineageOfSnapshot(loadedSnapshot.snapshot, environment.cpu)
  const lineage = extendLineage(ofSnapshot ?? EMPTY_LINEAGE, entries, environment.cpu)
  return { image, lineage, lastTerm, term: hardState.term, changedAtMs, voterDirectoryId, replace }
}
