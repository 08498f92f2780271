// A transaction saves two round trips between brokers if its coordinator also leads the partition that it writes to (ADR 106). The hash of
// the transactional id decides which broker coordinates. If the application names no id, the client generates a random one, and so it can
// try ids until one hashes to that leader.
import { isUint8Array } from '../../base/type-checks.ts'
import { partitionForKey } from '../../formats/record/key-partition.ts'
import { partitionForCoordinatorKey } from '../../model/coordinator-partition.ts'
import type { NodeId } from '../../model/ids.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import type { ProducerRecord } from '../common/records.ts'

/**
 * How many random ids are tried. If the broker leads one of the coordinators' 50 partitions, all tries fail less than once in 100 times.
 */
const TRIES_MAX = 256

/** The leader of the record's partition; null unless the cached metadata and the record determine it. The record is not validated yet. */
export function leaderOfRecord(
  { metadata, environment }: ClientContext,
  record: ProducerRecord,
): NodeId | null {
  const partitions = metadata.view.topic(record?.topic)?.partitions ?? []
  if (partitions.length <= 1) return partitions[0]?.leader ?? null
  const key = typeof record.key === 'string' ? environment.cpu.encodeUtf8(record.key) : record.key
  const index = record.partition ?? (isUint8Array(key) ? partitionForKey(key, partitions.length) : -1)
  return partitions[index]?.leader ?? null
}

export function generateIdAt(
  brokerId: NodeId,
  partitionLeaders: readonly (NodeId | null)[],
  generate: () => string,
): string | null {
  if (!partitionLeaders.includes(brokerId)) return null
  for (let i = 0; i < TRIES_MAX; i++) {
    const id = generate()
    if (partitionLeaders[partitionForCoordinatorKey(id, partitionLeaders.length)] === brokerId) return id
  }
  return null
}
