// The client's cached cluster metadata; no I/O.
//
// Brokers can lag, so a response may be older than the cache. Each topic and the broker list remember their metadata offset and
// ignore older responses. Pushed notifications cover only some partitions, so they are compared by leader epoch. A partition's
// leader epoch never decreases.
import { operand } from '../../base/display.ts'
import { fromWireError, type RequestOf, type ResponseOf } from '../../formats/protocol/api.ts'
import type { clusterMetadata, metadataChanged } from '../../formats/protocol/cluster-metadata.ts'
import { VltavaError } from '../../model/errors.ts'
import type {
  ClusterId,
  LeaderEpoch,
  MetadataOffset,
  NodeId,
  PartitionEpoch,
  PartitionIndex,
  TopicId,
} from '../../model/ids.ts'
import type { KeyCheck } from '../../model/key-check.ts'
import { MAX_MESSAGE_BYTES_DEFAULT } from '../../model/limits.ts'
import { electionCommand, offlineCause, offlineRemedy } from '../../model/offline-cause.ts'

export type MetadataResponse = ResponseOf<typeof clusterMetadata>
export type MetadataChange = RequestOf<typeof metadataChanged>
type TopicMetadata = MetadataResponse['topics'][number]

/** A broker, as the metadata of the cluster describes it. */
export interface BrokerView {
  /** The node id of the broker. */
  readonly brokerId: NodeId
  /** The address at which clients reach the broker. */
  readonly url: string
  /** Whether the broker may neither lead nor serve clients, usually because the controller has lost contact with it. */
  readonly fenced: boolean
  /** Whether the node is a voter of the controller quorum. */
  readonly isController: boolean
  /** The broker's `broker.rack`; null if it has none. */
  readonly rack: string | null
  /** The broker's `broker.host`, which is by default the name of its machine. Absent if it is unknown. */
  readonly host?: string | undefined
  /** A cordoned broker is assigned no new replicas. Also true for a standby, which is assigned none. */
  readonly cordoned: boolean
  /** True for a standby, which has a copy of every partition without being among its replicas. Otherwise absent. */
  readonly isStandby?: boolean | undefined
}

/** The leader and the replicas of a partition. */
export interface PartitionView {
  /** The number of the partition, from 0. */
  readonly partition: PartitionIndex
  /** null while no eligible replica is alive. */
  readonly leader: NodeId | null
  /** Increases with each change of the leader. */
  readonly leaderEpoch: LeaderEpoch
  /** Increases with each change of the leader or the ISR. */
  readonly partitionEpoch: PartitionEpoch
  /** The brokers that host a replica. The first is the preferred leader. */
  readonly replicas: readonly NodeId[]
  /** The in-sync replicas. */
  readonly isr: readonly NodeId[]
  /** Eligible leader replicas: outside of the ISR, but with every acknowledged record. */
  readonly elr: readonly NodeId[]
  /** Replicas that left the ISR or ELR while the ISR was below its minimum size. They may lack records. */
  readonly lastKnownElr: readonly NodeId[]
  /** ELR members whose log was truncated after an unclean shutdown. One is elected only if every ELR member was truncated. */
  readonly cutOff: readonly NodeId[]
  /** The replicas that are observers: they replicate asynchronously and never join the ISR. */
  readonly observers: readonly NodeId[]
  /** The replication factor once the replicas have moved. Absent if it equals the number of replicas that are no observers. */
  readonly targetReplicationFactor?: number | undefined
}

/** A partition that moves has both its old and its new replicas, so their number is not its replication factor. */
export function replicationFactorOf({ replicas, observers, targetReplicationFactor }: PartitionView): number {
  return targetReplicationFactor ?? replicas.length - observers.length
}

export interface TopicView {
  readonly name: string
  readonly topicId: TopicId
  /** Indexed by partition number. */
  readonly partitions: readonly PartitionView[]
  /** The partitions that have a leader, in order. */
  readonly available: readonly PartitionIndex[]
  /** The overrides, without the cluster-wide defaults. */
  readonly configs: ReadonlyMap<string, string>
  /** With the cluster-wide defaults of PRODUCER_CONFIGS. */
  readonly allConfigs: ReadonlyMap<string, string>
  readonly replication?: TopicMetadata['replication']
  /** Whether retention deletes records of the topic. */
  readonly expiresRecords?: boolean | undefined
  /** The state of the check of its keys that an existing topic must pass before it gets a key index. */
  readonly keyCheck?: KeyCheck | undefined
  readonly maxMessageBytes: number
  /** Whether the topic is compacted, so that every record needs a key. */
  readonly isCompacted: boolean
  readonly metadataOffset: MetadataOffset
  readonly refreshedAtMs: number
}

/** A topic whose metadata request returned an error, usually because it does not exist. */
interface UnknownTopic {
  readonly error: VltavaError
  /** When metadata requests for this topic began to fail. */
  readonly sinceMs: number
}

/** An unknown topic counts as missing only after this wait: a new one reaches brokers in milliseconds, or after a failover. */
export const UNKNOWN_TOPIC_WAIT_MS = 1_000

/** The error to report for an unknown topic; null while the topic may still appear. */
export function unknownTopicError(
  name: string,
  state: { readonly unknown: UnknownTopic; readonly nowMs: number; readonly waitMs: number },
): VltavaError | null {
  const { unknown, nowMs, waitMs } = state
  const { error, sinceMs } = unknown
  if (error.code !== 'UNKNOWN_TOPIC_OR_PARTITION') return error.retriable ? null : error
  if (nowMs - sinceMs < waitMs) return null
  return new VltavaError(
    'UNKNOWN_TOPIC_OR_PARTITION',
    `Topic "${name}" does not exist. Check the name, or create it with: vltava topic create ${operand(name)}`,
  )
}

export class ClusterView {
  /** The brokers that are standbys, including fenced ones. */
  standbys: readonly BrokerView[] = []
  #clusterId: ClusterId | null = null
  #controllerId: NodeId | null = null
  #brokersMetadataOffset: MetadataOffset = -1
  #highestSeenMetadataOffset: MetadataOffset = -1
  readonly #brokers = new Map<NodeId, BrokerView>()
  readonly #topics = new Map<string, TopicView>()
  readonly #unknownTopics = new Map<string, UnknownTopic>()
  readonly #namesById = new Map<TopicId, string>()

  get clusterId(): ClusterId | null {
    return this.#clusterId
  }

  get controllerId(): NodeId | null {
    return this.#controllerId
  }

  /** Records a metadata offset that the application has observed; older metadata is rejected from now on. */
  observeMetadataOffset(metadataOffset: MetadataOffset): void {
    this.#highestSeenMetadataOffset = Math.max(this.#highestSeenMetadataOffset, metadataOffset)
  }

  /** @throws VltavaError BROKER_FENCED (retriable) if the response is older than what the application has observed */
  rejectStaleMetadata({ metadataOffset }: { readonly metadataOffset: MetadataOffset }): void {
    if (metadataOffset >= this.#highestSeenMetadataOffset) return
    throw new VltavaError(
      'BROKER_FENCED',
      `The broker has applied the metadata up to ${metadataOffset} only, and this client knows what changed at ${this.#highestSeenMetadataOffset}.`,
    )
  }

  brokers(): readonly BrokerView[] {
    return [...this.#brokers.values()]
  }

  broker(brokerId: NodeId): BrokerView | null {
    return this.#brokers.get(brokerId) ?? null
  }

  topic(name: string): TopicView | null {
    return this.#topics.get(name) ?? null
  }

  unknownTopic(name: string): UnknownTopic | null {
    return this.#unknownTopics.get(name) ?? null
  }

  invalidate(name: string): void {
    const topic = this.#topics.get(name)
    if (topic !== undefined) this.#namesById.delete(topic.topicId)
    this.#topics.delete(name)
    this.#unknownTopics.delete(name)
  }

  /**
   * Applies the parts of the response that are not older than the cache.
   * @param isWanted selects the topics to cache
   * @returns whether a wanted topic has new leaders, has appeared or has disappeared
   * @throws VltavaError INCONSISTENT_CLUSTER_ID for another cluster, PROTOCOL_VIOLATION for an inconsistent response; the cache
   * is then unchanged
   */
  applyResponse(response: MetadataResponse, nowMs: number, isWanted: (name: string) => boolean): boolean {
    if (this.#clusterId !== null && response.clusterId !== this.#clusterId) {
      throw new VltavaError(
        'INCONSISTENT_CLUSTER_ID',
        `The cluster ${response.clusterId} answered, but this client was connected to ${this.#clusterId}; ` +
          'offsets mean other records there. Make a new client to use that cluster.',
      )
    }
    for (const topic of response.topics) checkTopicMetadata(topic)
    this.applyClusterAndBrokers(response)
    let hasChanged = false
    for (const topic of response.topics) {
      if (!isWanted(topic.name)) continue
      const before = this.#topics.get(topic.name)
      this.#applyTopic(topic, response.metadataOffset, nowMs)
      if (!hasSameLeaders(before, this.#topics.get(topic.name))) hasChanged = true
    }
    return hasChanged
  }

  /** Caches the cluster id, controller and brokers of a response, which must be the first one or come from the known cluster. */
  applyClusterAndBrokers(response: MetadataResponse): void {
    this.#clusterId = response.clusterId
    this.observeMetadataOffset(response.metadataOffset)
    if (response.metadataOffset >= this.#brokersMetadataOffset) {
      this.#brokersMetadataOffset = response.metadataOffset
      this.#controllerId = response.controllerId
      this.#brokers.clear()
      for (const broker of response.brokers) this.#brokers.set(broker.brokerId, broker)
      this.standbys = response.brokers.filter(({ isStandby }) => isStandby)
    }
  }

  /** @returns the names of the topics in which a partition has a new leader. */
  applyMetadataChange(change: MetadataChange): ReadonlySet<string> {
    const changed = new Set<string>()
    for (const { topicId, partition, leader, leaderEpoch } of change.partitions) {
      const topic = this.topicById(topicId)
      const known = topic?.partitions[partition]
      if (topic === undefined || known === undefined || leaderEpoch <= known.leaderEpoch) continue
      const partitions = topic.partitions.with(partition, { ...known, leader, leaderEpoch })
      this.#topics.set(topic.name, { ...topic, partitions, available: availablePartitions(partitions) })
      changed.add(topic.name)
    }
    return changed
  }

  /** The topics for which a broker's notification announces added partitions or changed configs, which require a metadata refresh. */
  topicsOutdatedBy({ configuredTopics, partitions }: MetadataChange): readonly string[] {
    const added = partitions.filter((one) => !this.topicById(one.topicId)?.partitions[one.partition])
    return [...configuredTopics, ...added.map(({ topicId }) => topicId)].flatMap(
      (id) => this.#namesById.get(id) ?? [],
    )
  }

  topicById(topicId: TopicId): TopicView | undefined {
    return this.#topics.get(this.#namesById.get(topicId) ?? '')
  }

  #applyTopic(response: TopicMetadata, metadataOffset: MetadataOffset, nowMs: number): void {
    const known = this.#topics.get(response.name)
    if (known !== undefined && metadataOffset < known.metadataOffset) return
    if (response.error !== null) {
      const sinceMs = this.#unknownTopics.get(response.name)?.sinceMs ?? nowMs
      this.invalidate(response.name)
      this.#unknownTopics.set(response.name, { error: fromWireError(response.error), sinceMs })
      return
    }
    if (known !== undefined) this.#namesById.delete(known.topicId)
    const topic = toTopicView(response, known, metadataOffset, nowMs)
    this.#unknownTopics.delete(topic.name)
    this.#topics.set(topic.name, topic)
    this.#namesById.set(topic.topicId, topic.name)
  }
}

/** The partition's leader; null if there is none or it is not among the known brokers. */
export function leaderOf(view: ClusterView, topic: TopicView, partition: PartitionIndex): BrokerView | null {
  const leader = topic.partitions[partition]?.leader ?? null
  return leader === null ? null : view.broker(leader)
}

/** The cache may know that the leader has gone before it knows why. The error then names no cause. */
export function noLeaderError(view: ClusterView, name: string, partition: PartitionIndex): VltavaError {
  const state = view.topic(name)?.partitions[partition]
  const isAlive = (brokerId: NodeId): boolean => view.broker(brokerId)?.fenced === false
  const cause = state?.leader === null && state.isr.length === 0 ? offlineCause(state, isAlive) : null
  const remedy = cause === null ? '' : ` ${offlineRemedy(cause, electionCommand(name, partition))}`
  const detail = `Partition ${partition} of topic "${name}" has no leader at the moment.${remedy}`
  return new VltavaError('LEADER_NOT_AVAILABLE', detail)
}

function hasSameLeaders(a: TopicView | undefined, b: TopicView | undefined): boolean {
  if (a === undefined || b === undefined) return a === b
  if (a.topicId !== b.topicId || a.partitions.length !== b.partitions.length) return false
  return a.partitions.every(
    ({ leader, leaderEpoch }, i) =>
      leader === b.partitions[i]!.leader && leaderEpoch === b.partitions[i]!.leaderEpoch,
  )
}

/** Partitions are looked up by index, so the response must list them from 0 without gaps. */
function checkTopicMetadata(topic: TopicMetadata): void {
  if (topic.error !== null) return
  const numbers = new Set(topic.partitions.map(({ partition }) => partition))
  const count = topic.partitions.length
  const isComplete = numbers.size === count && topic.partitions.every(({ partition }) => partition < count)
  if (topic.topicId !== null && count > 0 && isComplete) return
  throw new VltavaError(
    'PROTOCOL_VIOLATION',
    `The metadata of topic "${topic.name}" must have an id and every partition; got the id ${topic.topicId} and ${count} partitions.`,
  )
}

/** A partition keeps its cached leader if that has the later epoch, as after a notification that has overtaken the response. */
function toTopicView(
  response: TopicMetadata,
  known: TopicView | undefined,
  metadataOffset: MetadataOffset,
  nowMs: number,
): TopicView {
  const sameTopic = known !== undefined && known.topicId === response.topicId ? known : null
  const partitions = response.partitions
    .toSorted((a, b) => a.partition - b.partition)
    .map((partition) => {
      const before = sameTopic?.partitions[partition.partition]
      return before !== undefined && before.leaderEpoch > partition.leaderEpoch
        ? { ...partition, leader: before.leader, leaderEpoch: before.leaderEpoch }
        : partition
    })
  const configs = new Map(response.configs.map(({ name, value }) => [name, value]))
  return {
    name: response.name,
    topicId: response.topicId!,
    partitions,
    available: availablePartitions(partitions),
    configs: overridesOf(response),
    allConfigs: configs,
    replication: response.replication,
    expiresRecords: response.expiresRecords,
    keyCheck: response.keyCheck,
    maxMessageBytes: parseMaxMessageBytes(configs.get('max.message.bytes')),
    isCompacted: configs.get('cleanup.policy')?.includes('compact') ?? false,
    metadataOffset,
    refreshedAtMs: nowMs,
  }
}

/**
 * The configs that are set on the topic itself, without the inherited defaults. `configured` is the value as it was set, where a lower
 * `value` is in effect, as for a `max.message.bytes` above 8 MiB.
 */
export function overridesOf({ configs }: TopicMetadata): ReadonlyMap<string, string> {
  return new Map(
    configs
      .filter(({ isInherited }) => !isInherited)
      .map(({ name, value, configured }) => [name, configured ?? value]),
  )
}

function availablePartitions(partitions: readonly PartitionView[]): readonly PartitionIndex[] {
  return partitions.filter(({ leader }) => leader !== null).map(({ partition }) => partition)
}

/** Brokers do not send built-in defaults. An invalid value can be ignored, because the broker checks each batch anyway. */
function parseMaxMessageBytes(text: string | undefined): number {
  const value = Number(text)
  return Number.isSafeInteger(value) && value > 0 ? value : MAX_MESSAGE_BYTES_DEFAULT
}
