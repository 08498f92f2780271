// Compaction and erasure both rewrite segments batch by batch. The filters here decide what such a rewrite keeps of each batch.
// Two kinds of marker occur. The kind `marker` is the commit or abort marker of a transaction. An erasure marker is a record that asks for
// the removal of all older records of its key.
import type { ChecksumsAndCodecs } from '../../../base/cpu.ts'
import { type CompactionRecordFilter, hasCompactableKey, keySlice } from '../../../core/log/compaction.ts'
import type { KeyMap } from '../../../core/log/key-map.ts'
import { asNonTransactional, filterRecords } from '../../../formats/record/batch-compaction.ts'
import { baseOffsetOf, nextOffsetOf } from '../../../formats/record/batch-format.ts'
import { isErasureMarker } from '../../../formats/record/erasure-marker.ts'
import type { RecordCursor } from '../../../formats/record/record-cursor.ts'
import type { Offset } from '../../../model/ids.ts'
import type { LogDerivedState } from '../append/log-derived-state.ts'
import type { ScannedRecords } from './compaction-scan.ts'

/** Returns the batch itself if it stays as it is; null if none of its records stays. */
export type BatchFilter = (batch: Uint8Array, records: ScannedRecords) => Uint8Array | null

/** Keeps the records that `filter` accepts, drops aborted batches, and turns committed batches into plain ones. */
export function compactionFilter(
  filter: CompactionRecordFilter,
  producerState: Pick<LogDerivedState, 'dependsOn'>,
  cpu: ChecksumsAndCodecs,
): BatchFilter {
  return (batch, { kind, decompressed }) => {
    switch (kind) {
      case 'aborted':
        return null
      case 'marker':
        // Keep the marker until it has expired. Keep a producer's last marker even then: a replica that copies this log learns from it
        // which producer epochs are fenced.
        return filter.keepsExpiring(baseOffsetOf(batch, 0)) || producerState.dependsOn(batch) ? batch : null
      case 'unreadable':
        filter.markUnreadableBatch()
        return asNonTransactional(batch, cpu)
      case 'records': {
        // Keep an erasure marker until it has expired, even if its key has a newer value, because a replica may have yet to fetch it.
        if (isErasureMarker(batch, 0) && filter.keepsExpiring(baseOffsetOf(batch, 0))) return batch
        const kept = filterRecords(batch, { cpu, decompressed, keeps: (record) => filter.keeps(record) })
        return kept === null ? null : asNonTransactional(kept, cpu)
      }
    }
  }
}

/** Drops the records that `removes` selects. Transactions stay as they are. */
export function removalFilter(
  removes: (record: RecordCursor) => boolean,
  cpu: ChecksumsAndCodecs,
): BatchFilter {
  const keeps = (record: RecordCursor): boolean => !removes(record)
  return (batch, { kind, decompressed }) =>
    kind === 'records' ? filterRecords(batch, { cpu, decompressed, keeps }) : batch
}

/**
 * Drops the records below the log start offset, and those before an erasure marker of their key. Transactions stay as they are.
 * @param keys the offset of each erased key's last erasure marker
 */
export function erasureFilter(
  keys: KeyMap | null,
  logStartOffset: Offset,
  cpu: ChecksumsAndCodecs,
): BatchFilter {
  const keeps = (record: RecordCursor): boolean =>
    record.offset >= logStartOffset &&
    (keys === null || !hasCompactableKey(record) || keys.latestOffset(keySlice(record)) <= record.offset)
  return (batch, { kind, decompressed }) => {
    if (kind === 'marker') return batch
    if (kind === 'unreadable') return nextOffsetOf(batch, 0) <= logStartOffset ? null : batch
    return filterRecords(batch, { cpu, decompressed, keeps })
  }
}
