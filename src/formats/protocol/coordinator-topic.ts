// What the requests that create the internal topics of groups, transactions and timers have in common.
import { integer, nullable, struct } from '../../base/schema.ts'
import { PARTITIONS_PER_TOPIC_MAX, REPLICAS_MAX } from '../../model/limits.ts'

export const createCoordinatorTopicRequest = struct({
  /** The number of partitions. */
  partitions: integer(1, PARTITIONS_PER_TOPIC_MAX),
  /** null: min(3, registered brokers). */
  replicationFactor: nullable(integer(1, REPLICAS_MAX)),
  timeoutMs: integer(0, 300_000),
})

export const CREATE_COORDINATOR_TOPIC_ERRORS = [
  'UNSUPPORTED_VERSION',
  'INVALID_PARTITIONS',
  'INVALID_REPLICATION_FACTOR',
  'BROKER_FENCED',
] as const
