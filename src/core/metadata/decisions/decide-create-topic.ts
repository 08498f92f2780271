// The active controller's decision to create a topic: it checks the request, places the replicas, and returns the metadata records. The
// topic's random id and its placement are stored in those records, so applying them is deterministic (RAFT-33).

import { toBase64Url } from '../../../base/bytes.ts'
import type { Random } from '../../../base/random.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { NodeId, TopicId } from '../../../model/ids.ts'
import { PARTITIONS_PER_TOPIC_MAX, REPLICAS_MAX } from '../../../model/limits.ts'
import { checkNameNotBeingRestored } from '../../../model/object-storage/restore-state.ts'
import { checkTopicName, isCoordinatorTopic } from '../../../model/topic-name.ts'
import { type BrokerImage, type ClusterImage, isBrokerActive, mayTakeReplicas } from '../cluster-image.ts'
import type { MetadataRecord, MetadataRecordOf } from '../metadata-records.ts'
import { type BrokersExpectedToRegister, NO_BROKERS_EXPECTED } from '../placement/awaited-brokers.ts'
import type { Assignments } from '../placement/manual-placement.ts'
import { chooseReplicas } from '../placement/place-new-partitions.ts'
import { factorFromSetting } from '../replication-factor.ts'
import { withDefaultRetention } from '../settings/default-retention.ts'
import {
  type ConfigEntry,
  checkTopicConfigs,
  effectiveMinInsyncReplicas,
  toConfigList,
  topicConfigOf,
} from '../settings/topic-configs.ts'
import { builtInReplicationFactor } from '../settings/topic-default-settings.ts'
import {
  configResolver,
  defaultReplicationFactor,
  defaultsForTopic,
  topicDefaultsOf,
} from '../settings/topic-defaults.ts'
import { checkTopicRules } from '../settings/topic-rules.ts'
import { causeOf, type Decision, type DecisionContext, type MetadataChangeResponse } from './decision.ts'

const TOPIC_ID_BYTES = 16

export interface CreateTopic {
  readonly name: string
  readonly partitions: number
  /**
   * Replicas per partition, excluding observers (asynchronous replicas). Null means default.replication.factor if it is set. Otherwise
   * it means 3, capped at the number of uncordoned brokers minus the observers. That number includes fenced brokers and, in a new
   * cluster, those expected to register.
   */
  readonly replicationFactor: number | null
  readonly configs: readonly ConfigEntry[]
  /** Asynchronous replicas of each partition, in addition to the replication factor. Default 0. */
  readonly observers?: number
  /** Manual replica assignment, which also sets the replication factor. By default the controller places the replicas. */
  readonly assignments?: Assignments | null
}

export interface TopicCreated extends MetadataChangeResponse {
  readonly topicId: TopicId
  readonly partitions: number
  readonly replicationFactor: number
}

export interface PlacementContext extends DecisionContext {
  readonly random: Random
  /** The brokers that have not registered, but may still be starting. */
  readonly expectedBrokers?: BrokersExpectedToRegister
}

export function decideCreateTopic(context: PlacementContext, request: CreateTopic): Decision<TopicCreated> {
  checkTopicName(request.name)
  const decision = createWithoutNameCheck(context, request)
  const { name } = request
  const defaults = topicDefaultsOf(context.image)
  const overrides = withDefaultRetention({ name, overrides: checkTopicConfigs(request.configs) }, defaults)
  const configs = configResolver(defaults)({ name, overrides })
  checkTopicRules(context.image, { name, before: null, after: { overrides, configs } })
  return decision
}

/** For internal topics, whose names `decideCreateTopic` rejects. */
export function createWithoutNameCheck(
  context: PlacementContext,
  request: CreateTopic,
): Decision<TopicCreated> {
  const { image, random } = context
  const { name, partitions: totalPartitionsCount, assignments } = request
  checkNameNotBeingRestored(image.restores, name)
  if (image.topicIds.has(name)) {
    throw new VltavaError('TOPIC_ALREADY_EXISTS', `A topic ${JSON.stringify(name)} exists already.`)
  }
  if (totalPartitionsCount < 1 || totalPartitionsCount > PARTITIONS_PER_TOPIC_MAX) {
    throw new VltavaError(
      'INVALID_PARTITIONS',
      `A topic must have 1 to ${PARTITIONS_PER_TOPIC_MAX} partitions, got ${totalPartitionsCount}.`,
    )
  }
  const observersCount = request.observers ?? 0
  const defaults = defaultsForTopic(topicDefaultsOf(image), name)
  const configs = withDefaultRetention({ name, overrides: checkTopicConfigs(request.configs) }, defaults)
  // A chosen factor is recorded as the owner's request. That of an internal topic is not: it comes from a broker setting, which stays in
  // force and may be raised later.
  const isChosen = (request.replicationFactor !== null || Boolean(assignments)) && !isCoordinatorTopic(name)
  const factor = request.replicationFactor ?? defaultReplicationFactor(defaults)
  // After a forced recovery, the cluster may have the settings of a larger one. So `factorFromSetting` then caps a factor that comes from a
  // setting at the number of brokers.
  const wanted = {
    replicationFactor:
      isChosen || factor === null ? factor : factorFromSetting(image, factor, observersCount),
    observersCount,
  }
  const replicationFactor = assignments?.[0]?.length ?? checkedReplicationFactor(context, wanted)
  const config = topicConfigOf(configResolver(defaults)({ name, overrides: configs }))
  const placed = chooseReplicas(context, assignments, {
    topic: name,
    totalPartitionsCount,
    replicasCount: replicationFactor + observersCount,
    replicationFactor,
    minIsr: effectiveMinInsyncReplicas(config, replicationFactor),
    existing: null,
  })
  const topicId = newTopicId(image, random)
  const cause = causeOf(context, 'topic-created', `topic ${name} was created`)
  const synced = config.flushMessages === 1
  const chosen = isChosen && { requestedReplicationFactor: replicationFactor }
  const records: MetadataRecord[] = [
    { type: 'topic-created', topicId, name, configs: toConfigList(configs), ...chosen },
  ]
  for (const [partition, replicas] of placed.entries()) {
    records.push(
      partitionCreatedRecord({ topicId, partition, cause, synced }, { image, replicas, replicationFactor }),
    )
  }
  return {
    records,
    response: {
      topicId,
      partitions: totalPartitionsCount,
      replicationFactor,
      metadataOffset: context.nextOffset,
    },
  }
}

/** Replicas beyond the replication factor become observers, and inactive brokers start outside the ISR. */
export function partitionCreatedRecord(
  created: Pick<MetadataRecordOf<'partition-created'>, 'topicId' | 'partition' | 'cause' | 'synced'>,
  placed: {
    readonly image: ClusterImage
    readonly replicas: readonly NodeId[]
    readonly replicationFactor: number
  },
): MetadataRecord {
  const { image, replicas, replicationFactor } = placed
  const isActive = (brokerId: NodeId): boolean => isBrokerActive(image.brokers.get(brokerId))
  const isr = replicas.slice(0, replicationFactor).filter(isActive)
  return {
    type: 'partition-created',
    ...created,
    replicas,
    isr,
    leader: isr[0]!,
    observers: replicas.slice(replicationFactor),
  }
}

/**
 * Returns the requested or default replication factor, if there are enough brokers for it. Throws the retriable BROKER_FENCED while the
 * required brokers may still be starting.
 */
export function checkedReplicationFactor(
  { image, expectedBrokers = NO_BROKERS_EXPECTED }: Pick<PlacementContext, 'image' | 'expectedBrokers'>,
  request: { readonly replicationFactor: number | null; readonly observersCount: number },
): number {
  const { observersCount } = request
  if (observersCount < 0 || observersCount > REPLICAS_MAX) {
    throw new VltavaError(
      'INVALID_REPLICATION_FACTOR',
      `There can be 0 to ${REPLICAS_MAX} observers, got ${observersCount}.`,
    )
  }
  const brokers = [...image.brokers.values()].filter(mayTakeReplicas)
  const expected = brokers.length + (expectedBrokers.isNewCluster ? expectedBrokers.ids.length : 0)
  const replicationFactor = request.replicationFactor ?? builtInReplicationFactor(expected - observersCount)
  if (replicationFactor < 1 || replicationFactor > REPLICAS_MAX) {
    throw new VltavaError(
      'INVALID_REPLICATION_FACTOR',
      `The replication factor must be 1 to ${REPLICAS_MAX}, got ${replicationFactor}.`,
    )
  }
  const needed = replicationFactor + observersCount
  const what = `Replication factor ${replicationFactor}${observersCount === 0 ? '' : ` and ${observersCount} observers`}`
  if (needed > Math.min(brokers.length, REPLICAS_MAX)) {
    const problem =
      `${what} needs ${needed} brokers that are not cordoned, but there are ${brokers.length}. ` +
      `Known brokers: ${registeredBrokersText(image)}.`
    if (expectedBrokers.ids.length === 0 || needed > REPLICAS_MAX)
      throw new VltavaError('INVALID_REPLICATION_FACTOR', problem)
    throw new VltavaError(
      'BROKER_FENCED',
      `${problem} Nodes ${expectedBrokers.ids.join(', ')} may still be starting.`,
    )
  }
  if (brokers.some(isBrokerActive)) return replicationFactor
  throw new VltavaError(
    'BROKER_FENCED',
    `${what} needs a broker that is alive, to lead. Known brokers: ${registeredBrokersText(image)}.`,
  )
}

function registeredBrokersText(image: ClusterImage): string {
  const known = [...image.brokers.values()]
    .toSorted((a, b) => a.brokerId - b.brokerId)
    .map((broker) => `${broker.brokerId} (${brokerStateText(broker)})`)
  return known.join(', ') || 'none'
}

function brokerStateText({ fenced, shuttingDown, cordoned, isStandby }: BrokerImage): string {
  if (isStandby) return 'standby'
  const state = fenced ? 'fenced' : shuttingDown ? 'stopping' : 'alive'
  return cordoned ? `${state}, cordoned` : state
}

export function newTopicId(image: ClusterImage, random: Random): TopicId {
  const id = new Uint8Array(TOPIC_ID_BYTES)
  for (;;) {
    random.fill(id)
    const topicId = toBase64Url(id)
    // An id that starts with '-' would look like an option in commands and directory listings.
    if (!topicId.startsWith('-') && !image.topics.has(topicId)) return topicId
  }
}
