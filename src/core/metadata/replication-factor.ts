// How many replicas a topic should have, and how many it has (ADR 66). Only *synchronous* replicas count, and not the *observers*, which
// never join the ISR.
//
// The *internal* topics are those of the coordinators: offsets, transactions and timers. Each has a factor of its own, which the brokers
// report from their configurations, and where 0 stands for the default.
import { OFFSETS_TOPIC } from '../../model/group-names.ts'
import type { NodeId } from '../../model/ids.ts'
import { BATCH_ABSOLUTE_MAX_BYTES } from '../../model/limits.ts'
import { hasWorkerTopicPrefix, isCoordinatorTopic, TRANSACTIONS_TOPIC } from '../../model/topic-name.ts'
import type { InternalTopicFactors } from '../../model/topic-replication.ts'
import {
  type ClusterImage,
  isCordonedByRecovery,
  mayTakeReplicas,
  nonObserverReplicas,
  ordinaryBrokers,
  type PartitionImage,
  type TopicImage,
} from './cluster-image.ts'
import {
  defaultReplicationFactor,
  REPLICATION_FACTOR_DEFAULT,
  topicDefaultsOf,
} from './settings/topic-defaults.ts'

/**
 * The highest replication factor that any broker's configuration asks for each internal topic. Without reports it is 1, so nothing grows.
 */
export function highestInternalFactors(reports: readonly InternalTopicFactors[]): InternalTopicFactors {
  const highest = (field: keyof InternalTopicFactors): number =>
    Math.max(1, ...reports.map((report) => report[field] || REPLICATION_FACTOR_DEFAULT))
  return { offsets: highest('offsets'), transactions: highest('transactions'), timers: highest('timers') }
}

/** The replication factor that the cluster's settings give a topic if there are enough brokers. */
export function configuredReplicationFactor(
  image: ClusterImage,
  name: string,
  internalFactors: InternalTopicFactors,
): number {
  if (!isCoordinatorTopic(name))
    return defaultReplicationFactor(topicDefaultsOf(image)) ?? REPLICATION_FACTOR_DEFAULT
  const { offsets, transactions, timers } = internalFactors
  const factor = name === OFFSETS_TOPIC ? offsets : name === TRANSACTIONS_TOPIC ? transactions : timers
  return factor === 0 ? REPLICATION_FACTOR_DEFAULT : factor
}

/**
 * The number of replicas for a new topic whose factor comes from a setting. After a forced recovery it is capped at the number of brokers,
 * because the cluster has the settings of a larger one, and its applications must go on. A broker that is down or that an operator cordoned
 * still counts.
 */
export function factorFromSetting(image: ClusterImage, configured: number, observersCount = 0): number {
  if (image.recovery === undefined) return configured
  const brokers = ordinaryBrokers(image).filter((broker) => !isCordonedByRecovery(image, broker))
  return Math.min(configured, Math.max(1, brokers.length - observersCount))
}

/**
 * The fewest replicas that a topic should have if there are enough brokers: the factor that was requested for it, or else the configured
 * one. For a user's topic, a configured default above 3 counts as 3. A topic with 3 replicas is usually older than that default, and
 * survives the loss of a broker.
 */
export function expectedReplicationFactor(
  image: ClusterImage,
  { name, replication }: TopicImage,
  internalFactors: InternalTopicFactors,
): number {
  const requested = replication?.requested ?? null
  if (requested !== null) return requested
  const configured = configuredReplicationFactor(image, name, internalFactors)
  return isCoordinatorTopic(name) ? configured : Math.min(configured, REPLICATION_FACTOR_DEFAULT)
}

/**
 * Whether the controller adds replicas to the topic by itself as brokers join. It does so for the topics that Vltava created, since they
 * have no owner who would: the internal topics, and the workers' dead-letter and retry topics. A user's topic can have a name like the
 * latter. So those are also recognized by their max.message.bytes, which workers set to BATCH_ABSOLUTE_MAX_BYTES.
 */
export function growsAutomatically({ name, overrides }: TopicImage): boolean {
  return (
    isCoordinatorTopic(name) ||
    (hasWorkerTopicPrefix(name) && overrides.get('max.message.bytes') === String(BATCH_ABSOLUTE_MAX_BYTES))
  )
}

/** The synchronous replicas that the partition has once its reassignment, if any, has ended. */
export function settledSynchronous({ reassignment, replicas, observers }: PartitionImage): readonly NodeId[] {
  return nonObserverReplicas({ replicas: reassignment?.target ?? replicas, observers })
}

/** The replication factor of a partition once its reassignment, if any, has ended. */
export function settledReplicationFactor(partition: PartitionImage): number {
  return settledSynchronous(partition).length
}

/** The replication factor of a partition once its reassignment and its topic's change of the factor, if any, have ended. */
export function intendedReplicationFactor({ replication }: TopicImage, partition: PartitionImage): number {
  return replication?.target ?? settledReplicationFactor(partition)
}

/** The replicas on which a partition can count both now and after its reassignment, if any. */
export function assuredReplicationFactor(partition: PartitionImage): number {
  const { reassignment, observers } = partition
  const settled = settledReplicationFactor(partition)
  if (reassignment === null) return settled
  return Math.min(settled, nonObserverReplicas({ replicas: reassignment.original, observers }).length)
}

/** The highest replication factor that a partition can get from the brokers that may take replicas, also those that are down. */
export function reachableReplicationFactor(image: ClusterImage, partition: PartitionImage): number {
  let factor = partition.replicas.length - partition.observers.length
  for (const broker of image.brokers.values())
    if (mayTakeReplicas(broker) && !partition.replicas.includes(broker.brokerId)) factor++
  return factor
}

/** Whether the partition is being reassigned, and only gains replicas. */
export function isOnlyGrowing({ reassignment }: PartitionImage): boolean {
  if (reassignment === null) return false
  const { original, target } = reassignment
  return target.length > original.length && original.every((brokerId, i) => target[i] === brokerId)
}

/** The min.insync.replicas that somebody has set, on the topic or for the cluster; null if the built-in default applies. */
export function explicitMinIsr({ configs }: TopicImage): number | null {
  const value = configs.get('min.insync.replicas')
  return value === undefined ? null : Number(value)
}
