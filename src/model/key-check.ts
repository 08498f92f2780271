// The state of the check that an existing topic must pass before it gets the key index (ADR 102). A read by key looks only in the partition
// that the key's murmur2 hash selects, so no key may be in any other partition. The leaders read their logs to verify that, in two phases,
// and the controller keeps their progress in the metadata. A single misplaced key ends the check as `refused`.
import { type Infer, list, nullable, oneOf, struct } from '../base/schema.ts'
import { metadataOffsetSchema, offsetSchema, partitionIndexSchema } from './id-schemas.ts'
import { PARTITIONS_PER_TOPIC_MAX } from './limits.ts'

export const misplacedKeySchema = struct({
  partition: partitionIndexSchema,
  /** The offset of the record. */
  offset: offsetSchema,
  /** The partition in which its key belongs. */
  expectedPartition: partitionIndexSchema,
})

export const keyCheckPhaseSchema = oneOf(['scanning', 'enforcing', 'refused'])

export const keyCheckSchema = struct({
  /** The metadata offset at which the check began. */
  checkId: metadataOffsetSchema,
  /** While `scanning`, leaders only read their logs. While `enforcing`, they refuse misplaced keys, and read what has arrived meanwhile. */
  phase: keyCheckPhaseSchema,
  /** The partitions whose leaders have not finished this phase. */
  partitionsLeft: list(partitionIndexSchema, PARTITIONS_PER_TOPIC_MAX),
  /** The reason for the phase `refused`; else null. */
  misplaced: nullable(misplacedKeySchema),
})

export type MisplacedKey = Infer<typeof misplacedKeySchema>
export type KeyCheck = Infer<typeof keyCheckSchema>

export function isKeyCheckRunning(check: KeyCheck | undefined): boolean {
  return check !== undefined && check.phase !== 'refused'
}

export function addKeyIndexCommand(topic: string): string {
  return `vltava config alter --topic ${topic} --set key.index=true`
}

export function describeKeyCheck(topic: string, { misplaced, partitionsLeft }: KeyCheck): string {
  if (misplaced === null)
    return `Topic ${topic} gets its key index once its keys are checked. Partitions left: ${partitionsLeft.length}. Each needs a leader and min.insync.replicas.`
  return (
    `Topic ${topic} cannot get a key index: the key at offset ${misplaced.offset} of partition ${misplaced.partition} belongs in partition ` +
    `${misplaced.expectedPartition}, as happens after adding partitions or with another partitioner than murmur2. Copy the records to a new indexed topic.`
  )
}
