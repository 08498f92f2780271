// A transaction saves two round trips between brokers if its coordinator leads the partition that it writes to (ADR 106). An
// automatic id is random, so the client can choose one that hashes to that broker.
import { isUint8Array } from '../../base/type-checks.ts'
import { partitionForKey } from '../../formats/record/key-partition.ts'
import { partitionForCoordinatorKey } from '../../model/coordinator-partition.ts'
import type { NodeId } from '../../model/ids.ts'
import type { ClientContext } from '../cluster/client-context.ts'
import type { ProducerRecord } from '../common/records.ts'

/** For a broker that leads one partition of 50, all tries fail less than once in 100 times. */
const TRIES_MAX = 256

/** Returns null unless the cached metadata and the record determine it. The record is not validated yet. */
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
