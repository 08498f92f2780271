// Enforces value limits that the broker's handlers assume; Vltava's own request schemas check them, Kafka's do not.
import { VltavaError } from '../../model/errors.ts'
import { PARTITIONS_PER_REQUEST_MAX } from '../../model/limits.ts'

export function clamp(value: number, min: number, max: number): number {
  return Math.max(min, Math.min(value, max))
}

/** Throws INVALID_REQUEST for more partitions than any broker hosts. */
export function checkPartitionsCount(partitionsByTopic: readonly (readonly unknown[])[]): void {
  const count = partitionsByTopic.reduce((sum, partitions) => sum + partitions.length, 0)
  if (count <= PARTITIONS_PER_REQUEST_MAX) return
  throw new VltavaError(
    'INVALID_REQUEST',
    `The request names ${count} partitions; at most ${PARTITIONS_PER_REQUEST_MAX} are allowed.`,
  )
}
