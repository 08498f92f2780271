import type { PartitionIndex } from './ids.ts'

/**
 * The partition of an internal topic that stores this key, such as a group id. That partition's leader is the key's coordinator. As in
 * Kafka, it is abs(key.hashCode()) % partitions, where abs(Integer.MIN_VALUE) is 0.
 */
export function partitionForCoordinatorKey(key: string, partitions: number): PartitionIndex {
  let hash = 0
  for (let i = 0; i < key.length; i++) hash = (Math.imul(hash, 31) + key.charCodeAt(i)) | 0
  return (Math.abs(hash) % 2 ** 31) % partitions
}
