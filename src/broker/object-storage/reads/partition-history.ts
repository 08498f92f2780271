import type { EpochEntry } from '../../../core/log/epoch-history.ts'
import type { LocalStart } from '../../../io/storage/partition-log/log-truncation.ts'
import type { PartitionLog } from '../../../io/storage/partition-log/partition-log.ts'
import type { Offset } from '../../../model/ids.ts'
import type { RemoteRange } from '../../../model/object-storage/remote-log.ts'

/** What a replica takes from the objects of its partition. Calls fail with REMOTE_STORAGE_UNAVAILABLE or REMOTE_OBJECT_DAMAGED. */
export interface PartitionHistory {
  epochs(range: RemoteRange): Promise<readonly EpochEntry[]>
  /** The first end of an object at or after the offset, which must be above the start of the range and not above its end. */
  localStartFrom(range: RemoteRange, offset: Offset): Promise<LocalStart>
  /** Resolves once the log may be emptied, in order to start after the objects. */
  beforeDiscard(log: PartitionLog): Promise<void>
  /** Buffers of whole batches, from the one that contains the offset to the end of the range. The caller owns them. */
  download(range: RemoteRange, fromOffset: Offset): AsyncIterable<Uint8Array>
}
