import type { PartitionIndex } from './ids.ts'

/** As in Kafka: abs(key.hashCode()) % partitions, where abs(Integer.MIN_VALUE) is 0. */
export function partitionForCoordinatorKey(key: string, partitions: number): PartitionIndex {
  let hash = 0
  for (let i = 0; i < key.length; i++) hash = (Math.imul(hash, 31) + key.charCodeAt(i)) | 0
  return (Math.abs(hash) % 2 ** 31) % partitions
}
