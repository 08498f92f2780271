// Finds the broker that coordinates a group or a transaction, and describes the internal topics of groups, transactions and
// timers. A coordinator keeps its state in such a compacted topic. The leader of a partition coordinates the keys that hash to
// it.

import type { ClusterImage, TopicImage } from '../../core/metadata/cluster-image.ts'
import {
  createOffsetsTopic,
  createTimersTopic,
  createTransactionsTopic,
} from '../../formats/protocol/peer/metadata-changes.ts'
import { type ErrorName, VltavaError } from '../../model/errors.ts'
import { checkGroupId, OFFSETS_TOPIC } from '../../model/group-names.ts'
import type { LeaderEpoch, NodeId, TopicName, TopicPartition } from '../../model/ids.ts'
import { partitionForCoordinatorKey, TIMERS_TOPIC, TRANSACTIONS_TOPIC } from '../../model/topic-name.ts'
import { checkTransactionalId } from '../../model/transactions.ts'

export interface CoordinatorTopic {
  readonly name: TopicName
  readonly createApi: typeof createOffsetsTopic
  /** Returns the key, or throws if it is invalid. */
  readonly checkKey: (key: string) => string
  readonly keyNotFoundCode: ErrorName
  /** This field and the following ones supply the wording of error messages. */
  readonly contents: 'groups' | 'transactions' | 'timers'
  readonly keyNoun: string
  readonly settingsPrefix: string
}

export const GROUP_COORDINATOR_TOPIC: CoordinatorTopic = {
  name: OFFSETS_TOPIC,
  createApi: createOffsetsTopic,
  checkKey: checkGroupId,
  keyNotFoundCode: 'GROUP_ID_NOT_FOUND',
  contents: 'groups',
  keyNoun: 'group',
  settingsPrefix: 'offsets.topic',
}

export const TRANSACTION_COORDINATOR_TOPIC: CoordinatorTopic = {
  name: TRANSACTIONS_TOPIC,
  createApi: createTransactionsTopic,
  checkKey: checkTransactionalId,
  keyNotFoundCode: 'TRANSACTIONAL_ID_NOT_FOUND',
  contents: 'transactions',
  keyNoun: 'transactional id',
  settingsPrefix: 'transaction.state.log',
}

/** Clients choose the partition of a timer, so this topic has no keys to route. */
export const TIMER_COORDINATOR_TOPIC: CoordinatorTopic = {
  name: TIMERS_TOPIC,
  createApi: createTimersTopic,
  checkKey: (key) => key,
  keyNotFoundCode: 'UNKNOWN_TOPIC_OR_PARTITION',
  contents: 'timers',
  keyNoun: 'timer',
  settingsPrefix: 'timer.topic',
}

export function findCoordinatorTopic(
  { topics, topicIds }: ClusterImage,
  { name }: CoordinatorTopic,
): TopicImage | null {
  return topics.get(topicIds.get(name) ?? '') ?? null
}

export interface FoundCoordinator extends TopicPartition {
  readonly brokerId: NodeId
  readonly leaderEpoch: LeaderEpoch
}

/** @throws VltavaError COORDINATOR_NOT_AVAILABLE */
export function coordinatorIn(image: ClusterImage, topic: CoordinatorTopic, key: string): FoundCoordinator {
  const found = findCoordinatorTopic(image, topic)
  if (found === null) throw new VltavaError('COORDINATOR_NOT_AVAILABLE', `${topic.name} does not exist yet.`)
  const { topicId, partitions } = found
  const { partition, leader, leaderEpoch, replicas } =
    partitions[partitionForCoordinatorKey(key, partitions.length)]!
  if (leader !== null) return { brokerId: leader, topicId, partition, leaderEpoch }
  throw new VltavaError(
    'COORDINATOR_NOT_AVAILABLE',
    `Partition ${partition} of ${topic.name} stores ${topic.keyNoun} ${key} and has no leader. Start its brokers: ${replicas.join(', ')}.`,
  )
}
