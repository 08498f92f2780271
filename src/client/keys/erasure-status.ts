// Asks a partition's leader how far the erasure of a key has come. An erasure appends a marker that hides the key's earlier records at
// once. The brokers remove the bytes from their files later, and the erasure is complete when all have done so.
import { describeErasure } from '../../formats/protocol/keys/erasure-apis.ts'
import { partitionForKey } from '../../formats/record/key-partition.ts'
import type { NodeId, Offset, PartitionIndex } from '../../model/ids.ts'
import { type Call, fetchTopic, toLeader } from '../cluster/call.ts'

/** A broker that may still have erased records. */
export interface PendingErasure {
  /** The id of the broker. */
  readonly brokerId: NodeId
  /**
   * `scheduled`: its replica has yet to remove them. `unreachable`: it is down, or could not check its files. `other-file`: they
   * may be in `path`, which is outside the topic's log.
   */
  readonly reason: 'scheduled' | 'unreachable' | 'other-file'
  /** With `other-file`: a file or directory, relative to the broker's data directory. Otherwise null. */
  readonly path: string | null
  /**
   * The topic that has a copy, such as a dead-letter topic or `__vltava_timers`. Absent for the erased topic itself, and for a topic
   * that the caller may not describe.
   */
  readonly topic?: string | undefined
}

/** How far the erasure of a key has come. */
export interface ErasureStatus {
  /** Whether every broker has confirmed that its files no longer have the erased records, or Vltava's copies of them. */
  readonly complete: boolean
  /** The partition of the key. */
  readonly partition: PartitionIndex
  /** The offset of the erasure marker. The key's records before it are erased. */
  readonly offset: Offset
  /** When the key was erased, in milliseconds since 1970; null if retention or compaction has removed the marker. */
  readonly erasedAtMs: number | null
  /** `erasedAtMs` plus the leader's `log.cleaner.erase.max.lag.ms`. */
  readonly dueAtMs: number | null
  /** Empty if the erasure is complete. */
  readonly pending: readonly PendingErasure[]
}

export async function fetchErasureStatus(
  call: Call,
  topic: string,
  query: { readonly key: Uint8Array; readonly offset: Offset | null },
): Promise<ErasureStatus | null> {
  const partition = partitionForKey(query.key, (await fetchTopic(call, topic)).topic.partitions.length)
  const { offset, erasedAtMs, maxLagMs, pending } = await call.exchange(
    toLeader(topic, partition),
    ({ target, send }) => send(describeErasure, { ...target, partition, ...query }),
  )
  if (offset === null) return null
  const times =
    erasedAtMs < 0 ? { erasedAtMs: null, dueAtMs: null } : { erasedAtMs, dueAtMs: erasedAtMs + maxLagMs }
  return { complete: pending.length === 0, partition, offset, ...times, pending }
}
