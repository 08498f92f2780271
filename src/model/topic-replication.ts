// The schemas of a topic's replication factor, which the metadata log and the protocol share.
import { type Infer, integer, nullable, struct } from '../base/schema.ts'
import { REPLICAS_MAX } from './limits.ts'

export const replicationFactorSchema = integer(1, REPLICAS_MAX)

export const topicReplicationFields = {
  /** The replication factor that the owner asked for; null if the topic took the default, or if that is unknown. */
  requested: nullable(replicationFactorSchema),
  /** The replication factor to which the controller is changing the partitions; null if no change is in progress. */
  target: nullable(replicationFactorSchema),
} as const

export const topicReplicationSchema = struct(topicReplicationFields)

/** Marked as pure, so that the browser reader leaves it out. */
export const internalTopicFactorsSchema = /* @__PURE__ */ struct({
  /** offsets.topic.replication.factor; 0 if it is not set. */
  offsets: integer(0, REPLICAS_MAX),
  /** transaction.state.log.replication.factor; 0 if it is not set. */
  transactions: integer(0, REPLICAS_MAX),
  /** timer.topic.replication.factor; 0 if it is not set. */
  timers: integer(0, REPLICAS_MAX),
})

export type InternalTopicFactors = Infer<typeof internalTopicFactorsSchema>

export function internalTopicFactorsOf(
  settings: Readonly<
    Record<'groups' | 'transactions' | 'timers', { readonly topicReplicationFactor: number }>
  >,
): InternalTopicFactors {
  return {
    offsets: settings.groups.topicReplicationFactor,
    transactions: settings.transactions.topicReplicationFactor,
    timers: settings.timers.topicReplicationFactor,
  }
}
