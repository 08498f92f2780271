// Creates, grows and deletes topics, also the internal ones of the coordinators. A topic's random id and the placement of its replicas are
// stored in the records, so applying them is deterministic (RAFT-33).
import { toBase64Url } from '../../../base/bytes.ts'
import type { Random } from '../../../base/random.ts'
import { VltavaError } from '../../../model/errors.ts'
import type { MetadataOffset, NodeId, TopicId, TopicName } from '../../../model/ids.ts'
import { BATCH_ABSOLUTE_MAX_BYTES, PARTITIONS_PER_TOPIC_MAX, REPLICAS_MAX } from '../../../model/limits.ts'
import { checkNameNotBeingRestored } from '../../../model/object-storage/restore-state.ts'
import { checkTopicName, isCoordinatorTopic, TIMERS_TOPIC } from '../../../model/topic-name.ts'
import {
  type BrokerImage,
  type ClusterImage,
  isBrokerActive,
  mayTakeReplicas,
  type TopicImage,
  topicNamed,
} from '../cluster-image.ts'
import type { MetadataRecord, MetadataRecordOf } from '../metadata-records.ts'
import { type Assignments, chooseReplicas } from '../placement/place-new-partitions.ts'
import { factorFromSetting } from '../replication-factor.ts'
import {
  type ConfigEntry,
  checkTopicConfigs,
  effectiveMinInsyncReplicas,
  toConfigList,
  topicConfigOf,
} from '../settings/topic-configs.ts'
import {
  builtInReplicationFactor,
  configResolver,
  defaultReplicationFactor,
  defaultsForTopic,
  topicDefaultsOf,
  withDefaultRetention,
} from '../settings/topic-defaults.ts'
import { addedPartitionsRefusal, checkTopicRules } from '../settings/topic-rules.ts'
import {
  causeOf,
  type Decision,
  type DecisionContext,
  decisionOf,
  type MetadataChangeResponse,
} from './decision.ts'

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

interface TopicCreated extends MetadataChangeResponse {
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

/** Builds the records of any new topic. It checks neither the name nor the rules about configs, so it also serves the internal topics. */
function createWithoutNameCheck(context: PlacementContext, request: CreateTopic): Decision<TopicCreated> {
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
  const overrides = withDefaultRetention({ name, overrides: checkTopicConfigs(request.configs) }, defaults)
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
  const config = topicConfigOf(configResolver(defaults)({ name, overrides }))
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
    { type: 'topic-created', topicId, name, configs: toConfigList(overrides), ...chosen },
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

interface CreatePartitions {
  readonly topic: string
  readonly partitions: number
  readonly assignments?: Assignments | null
}

/**
 * The request's `partitions` is the new total, so a repeated request changes nothing. New partitions get as many replicas and observers as
 * partition 0.
 */
export function decideCreatePartitions(
  context: PlacementContext,
  request: CreatePartitions,
): Decision<MetadataChangeResponse & { readonly partitions: number }> {
  const { image } = context
  const { partitions: totalPartitionsCount, assignments } = request
  const topic = topicNamed(image, checkTopicName(request.topic))
  const existing = topic.partitions.length
  checkNewPartitionCount(topic, totalPartitionsCount)
  if (totalPartitionsCount === existing) {
    return {
      records: [],
      response: { partitions: totalPartitionsCount, metadataOffset: image.metadataOffset },
    }
  }
  const refusal = addedPartitionsRefusal(topic.name, topic.configs, topic.keyCheck)
  if (refusal !== null) throw new VltavaError('INVALID_PARTITIONS', refusal)
  const firstPartition = topic.partitions[0]!
  // During a reassignment, `replicas` has both the old and the new replicas, so count the target.
  const firstPartitionReplicas = firstPartition.reassignment?.target ?? firstPartition.replicas
  const observersCount = firstPartition.observers.filter((brokerId) =>
    firstPartitionReplicas.includes(brokerId),
  ).length
  const wanted = { replicationFactor: firstPartitionReplicas.length - observersCount, observersCount }
  const replicationFactor = checkedReplicationFactor(context, wanted)
  const config = topicConfigOf(topic.configs)
  const placed = chooseReplicas(context, assignments, {
    topic: topic.name,
    totalPartitionsCount,
    replicasCount: firstPartitionReplicas.length,
    replicationFactor,
    minIsr: effectiveMinInsyncReplicas(config, replicationFactor),
    existing: { count: existing, firstPartitionReplicas },
  })
  const cause = causeOf(
    context,
    'operator',
    `an operator raised the partitions of ${topic.name} from ${existing} to ${totalPartitionsCount}`,
  )
  // `synced` says that the partition's records are committed only once they are fsynced.
  const synced = config.flushMessages === 1
  const { topicId } = topic
  const records = placed.map((replicas, i) =>
    partitionCreatedRecord(
      { topicId, partition: existing + i, cause, synced },
      { image, replicas, replicationFactor },
    ),
  )
  return { records, response: { partitions: totalPartitionsCount, metadataOffset: context.nextOffset } }
}

function checkNewPartitionCount(
  { name, partitions: { length: existing } }: TopicImage,
  wanted: number,
): void {
  if (wanted < existing) {
    throw new VltavaError(
      'INVALID_PARTITIONS',
      `Topic ${name} has ${existing} partitions and cannot have fewer: their records would be lost. ` +
        `Ask for ${existing} to ${PARTITIONS_PER_TOPIC_MAX}, got ${wanted}.`,
    )
  }
  if (wanted > PARTITIONS_PER_TOPIC_MAX) {
    throw new VltavaError(
      'INVALID_PARTITIONS',
      `A topic can have up to ${PARTITIONS_PER_TOPIC_MAX} partitions, got ${wanted}.`,
    )
  }
}

/** Replicas remove a deleted topic's data when they apply the committed record, not before. */
export function decideDeleteTopic(
  context: DecisionContext,
  request: { readonly name: string },
): Decision<MetadataChangeResponse & { readonly topicId: TopicId }> {
  const { topicId } = topicNamed(context.image, checkTopicName(request.name))
  return {
    records: [{ type: 'topic-deleted', topicId }],
    response: { topicId, metadataOffset: context.nextOffset },
  }
}

type TopicChange =
  | ({ readonly type: 'create' } & CreateTopic)
  | ({ readonly type: 'grow' } & CreatePartitions)
  | { readonly type: 'delete'; readonly topicId: TopicId }

/** Topic operations with Kafka's semantics: validateOnly, deletion by topic id, and an error if the partition count does not grow. */
export function decideChangeTopic(
  context: PlacementContext,
  { change, validateOnly }: { readonly change: TopicChange; readonly validateOnly: boolean },
): Decision<{ readonly metadataOffset: MetadataOffset; readonly created: TopicCreated | null }> {
  const { records, response: created } = decideAsRequested(context, change)
  return validateOnly
    ? { records: [], response: { metadataOffset: context.image.metadataOffset, created } }
    : { records, response: { metadataOffset: context.nextOffset, created } }
}

function decideAsRequested(context: PlacementContext, change: TopicChange): Decision<TopicCreated | null> {
  if (change.type === 'create') return decideCreateTopic(context, change)
  if (change.type === 'grow') {
    const { records } = decideCreatePartitions(context, change)
    if (records.length > 0) return { records, response: null }
    throw new VltavaError(
      'INVALID_PARTITIONS',
      `Topic ${change.topic} has ${change.partitions} partitions already.`,
    )
  }
  const topic = context.image.topics.get(change.topicId)
  if (topic === undefined) throw new VltavaError('UNKNOWN_TOPIC_ID', `No topic has the id ${change.topicId}.`)
  return { records: decideDeleteTopic(context, topic).records, response: null }
}

/** Small segments, because a new coordinator must replay the whole active segment, which is never compacted. */
const SEGMENT_BYTES = 4 * 1024 * 1024
const COORDINATOR_CONFIGS = { 'segment.bytes': SEGMENT_BYTES } as const
const TIMER_CONFIGS = {
  // Ten million timers take gigabytes.
  'segment.bytes': 8 * SEGMENT_BYTES,
  // The active segment is never compacted, so a quiet partition must roll it to get rid of finished timers.
  'segment.ms': 3_600_000,
  // Every timer leaves a tombstone, which a new leader must read. A tombstone only has to last until a leader has loaded the partition.
  'delete.retention.ms': 3_600_000,
  // The limit of the target topic applies instead.
  'max.message.bytes': BATCH_ABSOLUTE_MAX_BYTES,
} as const

/**
 * Creates a compacted internal topic, in which coordinators store groups, transactions or timers, unless it exists. No cluster default
 * applies to the topic, so it is uncompressed and has no unclean elections.
 */
export function decideCoordinatorTopic(
  context: PlacementContext,
  name: TopicName,
  { partitions, replicationFactor }: Pick<CreateTopic, 'partitions' | 'replicationFactor'>,
): Decision<MetadataChangeResponse> {
  if (context.image.topicIds.has(name)) return decisionOf(context, [])
  const numericConfigs = name === TIMERS_TOPIC ? TIMER_CONFIGS : COORDINATOR_CONFIGS
  const configs = [
    { name: 'cleanup.policy', value: 'compact' },
    ...Object.entries(numericConfigs).map(([config, value]) => ({ name: config, value: String(value) })),
  ]
  // A coordinator cannot work without its topic, so it is exempt from the memory-based replica limit.
  const unlimited = { ...context, replicasMax: undefined }
  return createWithoutNameCheck(unlimited, { name, partitions, replicationFactor, configs })
}

/** How long after startup a controller expects more brokers to register. Loading many logs takes several seconds. */
export const BROKER_REGISTRATION_WAIT_MS = 30_000

/**
 * At cluster startup, controllers are up before brokers register. A topic created in that window must neither get too low a replication
 * factor nor fail permanently.
 */
export interface BrokersExpectedToRegister {
  readonly ids: readonly NodeId[]
  /** Whether the cluster is new, in which case brokers that have yet to register count toward the default replication factor. */
  readonly isNewCluster: boolean
}

const NO_BROKERS_EXPECTED: BrokersExpectedToRegister = { ids: [], isNewCluster: false }

/**
 * The quorum voters that have never registered as brokers. A node's roles are unknown until it registers, so controller-only
 * nodes are included, which also gives dedicated brokers time to register.
 */
export function brokersExpectedToRegister(
  { voters, brokers }: ClusterImage,
  start: { readonly uptimeMs: number; readonly isNewCluster: boolean },
): BrokersExpectedToRegister {
  if (start.uptimeMs >= BROKER_REGISTRATION_WAIT_MS) return NO_BROKERS_EXPECTED
  const ids = voters.map(({ nodeId }) => nodeId).filter((nodeId) => !brokers.has(nodeId))
  return { ids, isNewCluster: start.isNewCluster }
}
