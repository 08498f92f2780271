// The immutable cluster metadata, like Kafka's MetadataImage, and the questions that many modules ask of it. Only the active controller's
// image includes uncommitted records.
//
// A *forced recovery* rebuilds a cluster that has lost its controller quorum from one surviving node (ADR 68). A *move* hands the whole
// cluster over to other nodes, usually standbys in another region (ADR 116).

import type { Acl } from '../../model/acls.ts'
import type { AdvertisedListeners } from '../../model/broker-addresses.ts'
import { VltavaError } from '../../model/errors.ts'
import {
  type BrokerEpoch,
  type ClusterId,
  type DirectoryId,
  type IncarnationId,
  type LeaderEpoch,
  type MetadataOffset,
  type NodeId,
  type Offset,
  type PartitionEpoch,
  type PartitionIndex,
  partitionName,
  type TopicId,
  type TopicName,
  type TopicPartition,
} from '../../model/ids.ts'
import type { KeyCheck } from '../../model/key-check.ts'
import { NODES_MAX } from '../../model/limits.ts'
import type { BackupState } from '../../model/object-storage/backup-state.ts'
import type { RemoteLog } from '../../model/object-storage/remote-log.ts'
import type { RestoreState } from '../../model/object-storage/restore-state.ts'
import type { StoreCheckState } from '../../model/object-storage/store-check.ts'
import type { StoreOwnership } from '../../model/object-storage/store-ownership.ts'
import type { Quota } from '../../model/quotas.ts'
import type { Recovery } from '../../model/recovery.ts'
import type { User } from '../../model/users.ts'

export interface VoterImage {
  readonly nodeId: NodeId
  readonly directoryId: DirectoryId
  /** The voter's advertised URL; null for the initial voters, whose addresses are in every node's configuration. */
  readonly url: string | null
}

/**
 * The latest change of a controller's vote. An operator has `removed` or `added` it. Or the active controller has done so by itself:
 * `replaced` takes the vote from a lost data directory (`formerDirectoryId`), and `joined` gives a vote to a new one. A forced recovery
 * also records the former voters as `added`, and a move records the standbys that it promotes as `removed`.
 */
export interface VoteChange {
  readonly nodeId: NodeId
  readonly change: 'removed' | 'added' | 'replaced' | 'joined'
  readonly formerDirectoryId: DirectoryId | null
}

export interface BrokerImage {
  readonly brokerId: NodeId
  readonly brokerEpoch: BrokerEpoch
  /** Identifies one run of the broker's process. */
  readonly incarnationId: IncarnationId
  readonly directoryId: DirectoryId
  readonly url: string
  /** A fenced broker leads nothing, is in no ISR, and serves no client. */
  readonly fenced: boolean
  /** In controlled shutdown: the broker cannot be elected or join an ISR until it registers again. */
  readonly shuttingDown: boolean
  /** The last broker epoch in which the broker was unfenced, or -1. It acknowledged no records in later epochs. */
  readonly unfencedEpoch: BrokerEpoch
  /** The metadata offset of the last change to `fenced` or `shuttingDown`, and of the leader changes that it caused. */
  readonly stateOffset: MetadataOffset
  readonly rack: string | null
  /** The machine on which the broker runs; absent if it is unknown. */
  readonly host?: string | undefined
  /** A cordoned broker is assigned no new replicas. This outlasts a registration, unless a forced recovery has set it. */
  readonly cordoned: boolean
  /** The highest metadata version that the broker supports (model/metadata-format-changes.ts). */
  readonly metadataVersion: number
  /** host:port of the broker's Kafka listener; null if it has none. */
  readonly kafkaAddress: string | null
  /** The addresses of the broker's named listeners; null if it has none. */
  readonly listeners: AdvertisedListeners | null
  /** Derived from `ClusterImage.standbys`; absent for an ordinary broker. */
  readonly isStandby?: true | undefined
}

/** A standby has no vote, and copies every partition without being among its replicas (ADR 111). */
export interface StandbysImage {
  readonly nodeIds: readonly NodeId[]
  /** The data directories of removed standbys. decide-brokers.ts refuses to register a node with one of them. */
  readonly removedDirectoryIds: readonly DirectoryId[]
}

/** A partition reassignment in progress. Until it completes, the partition has both the original and the target replicas. */
export interface Reassignment {
  /** The replicas before the reassignment; cancelling restores them. */
  readonly original: readonly NodeId[]
  /** The replicas after the reassignment, preferred leader first. */
  readonly target: readonly NodeId[]
  /** The limit on its copying, which the reassignments with the same limit share on each broker (ADR 21). */
  readonly throttleBytesPerSecond?: number | undefined
}

/** The last decision that may have given up committed records: an unclean election or a forced recovery. */
export interface AcceptedLoss {
  /** The leader epoch that began with the decision. */
  readonly leaderEpoch: LeaderEpoch
  /**
   * The replicas that have been in the ISR since. The others may still have committed records of earlier leader epochs that the decision
   * gave up, and are allowed to truncate them.
   */
  readonly rejoined: readonly NodeId[]
}

/** Where a replica's log ends after crash recovery has truncated its tail. */
export interface TruncatedLogEnd {
  readonly brokerId: NodeId
  /** The leader epoch of the last remaining batch; -1 if the log is empty. */
  readonly leaderEpoch: LeaderEpoch
  readonly endOffset: Offset
}

export interface PartitionImage {
  readonly partition: PartitionIndex
  readonly replicas: readonly NodeId[]
  readonly isr: readonly NodeId[]
  readonly leader: NodeId | null
  readonly leaderEpoch: LeaderEpoch
  readonly partitionEpoch: PartitionEpoch
  /**
   * Eligible leader replicas (KIP-966): replicas that left the ISR while it was, or fell, below min.insync.replicas. Nothing was
   * committed since, so they have every committed record and can be elected once the ISR is empty.
   */
  readonly elr: readonly NodeId[]
  /** Replicas that left both the ISR and the ELR since the ISR fell below min.insync.replicas. Informational only. */
  readonly lastKnownElr: readonly NodeId[]
  /** Whether every committed record was fsynced before its commit. If so, replicas stay electable after an unclean shutdown. */
  readonly synced: boolean
  /** ELR members whose log tail was truncated by crash recovery. They are elected only as a last resort. */
  readonly droppedTails: readonly TruncatedLogEnd[]
  /**
   * Asynchronous replicas, which are never in the ISR or ELR and do not count toward min.insync.replicas. The other replicas are
   * called synchronous; a partition has at least one.
   */
  readonly observers: readonly NodeId[]
  readonly reassignment: Reassignment | null
  /** Absent until the first upload or a restore, and never afterwards. Its changes do not bump the partition epoch. */
  readonly remoteLog?: RemoteLog | undefined
  /**
   * Absent if no loss was ever accepted. Snapshots up to 0.4.0 do not record this, so loading one assumes an accepted loss in
   * the partition's leader epoch at that time.
   */
  readonly acceptedLoss?: AcceptedLoss | undefined
  /**
   * The last leader epoch whose leader was elected from outside the ISR without proof that its log was current; absent if there was none.
   * Such a leader may have restarted from an old copy of its disk, and so may lack committed records.
   */
  readonly suspectElectionEpoch?: LeaderEpoch | undefined
}

/** What the owner of a topic has said about its replication factor (ADR 66). */
export interface TopicReplication {
  /** The replication factor that the owner asked for; null if the topic took the default, or if that is unknown. */
  readonly requested: number | null
  /** The replication factor to which the controller is changing the partitions; null if no change is in progress. */
  readonly target: number | null
  /** The throttle of the reassignments toward `target`. */
  readonly throttleBytesPerSecond?: number | undefined
}

export interface TopicImage {
  readonly topicId: TopicId
  readonly name: TopicName
  /** The configs that are set on the topic itself. */
  readonly overrides: ReadonlyMap<string, string>
  /** The overrides, laid over the cluster-wide defaults. `topicConfigOf` adds the built-in defaults. */
  readonly configs: ReadonlyMap<string, string>
  /** Indexed by partition number. */
  readonly partitions: readonly PartitionImage[]
  /** Absent while both of its fields would be null. */
  readonly replication?: TopicReplication | undefined
  /** The check of the existing records that precedes a key index. Present while the check runs, and after it has refused the index. */
  readonly keyCheck?: KeyCheck | undefined
}

export interface TopicAndPartitionImage {
  readonly topic: TopicImage
  readonly partition: PartitionImage
}

/** Users, ACLs and quotas. Each Map object is reused until a record changes it, so it can serve as a cache key. */
export interface AccessImage {
  readonly users: ReadonlyMap<string, User>
  readonly acls: ReadonlyMap<string, Acl>
  readonly quotas: ReadonlyMap<string, Quota>
}

export interface RemoteStorageImage {
  /** By id, in the order of their creation. */
  readonly backups: ReadonlyMap<string, BackupState>
  /** The ids of the last BACKUPS_MAX removed backups. Their remains in the store may be deleted. */
  readonly removedBackups: readonly string[]
  /** When a check of all objects was requested, and how the last one ended. */
  readonly storeCheck: StoreCheckState
  readonly restores: ReadonlyMap<string, RestoreState>
  /** Added to the number of each block of producer ids, so that a restored cluster repeats no id of the original. */
  readonly producerIdBase: number
  /** Identifies the store that has this cluster's objects; null until a broker has reached one. */
  readonly objectStoreId: string | null
  /** The cluster's claims on its prefix in that store; absent before the first. */
  readonly storeOwnership?: StoreOwnership | undefined
}

export interface ClusterImage extends AccessImage, RemoteStorageImage {
  /** The offset of the last metadata batch applied; 0 before the first. */
  readonly metadataOffset: MetadataOffset
  readonly clusterId: ClusterId | null
  readonly voters: readonly VoterImage[]
  /**
   * The latest change of each controller's vote, oldest first, at most NODES_MAX. Releases up to 0.3.0 changed the voters without an entry
   * here.
   */
  readonly voteChanges: ReadonlyMap<NodeId, VoteChange>
  readonly brokers: ReadonlyMap<NodeId, BrokerImage>
  readonly topics: ReadonlyMap<TopicId, TopicImage>
  readonly topicIds: ReadonlyMap<TopicName, TopicId>
  /**
   * The metadata offset of each topic deletion, oldest first, at most DELETED_TOPICS_MAX. Brokers delete data only on a committed
   * deletion, and a returning broker may find its record compacted into a snapshot.
   */
  readonly deletedTopics: ReadonlyMap<TopicId, MetadataOffset>
  /** Dynamic broker configs by node id; the key null holds the cluster-wide defaults. Nodes without overrides are absent. */
  readonly brokerConfigs: ReadonlyMap<NodeId | null, ReadonlyMap<string, string>>
  /** Group configs by group id. Groups without configs are absent. */
  readonly groupConfigs: ReadonlyMap<string, ReadonlyMap<string, string>>
  /** The topic defaults on which the configurations of all brokers last agreed, by their broker names. */
  readonly staticTopicDefaults: ReadonlyMap<string, string>
  /** The highest metadata version required by any record so far. Nodes that do not support it are rejected. */
  readonly metadataVersion: number
  /** The last forced recovery; absent if there was none. */
  readonly recovery?: Recovery | undefined
  /** Absent if there never was a standby. */
  readonly standbys?: StandbysImage | undefined
}

export const EMPTY_IMAGE: ClusterImage = {
  metadataOffset: 0,
  clusterId: null,
  voters: [],
  voteChanges: new Map(),
  brokers: new Map(),
  topics: new Map(),
  topicIds: new Map(),
  deletedTopics: new Map(),
  brokerConfigs: new Map(),
  groupConfigs: new Map(),
  staticTopicDefaults: new Map(),
  users: new Map(),
  acls: new Map(),
  quotas: new Map(),
  backups: new Map(),
  removedBackups: [],
  storeCheck: { requestedAt: 0, lastPass: null },
  restores: new Map(),
  producerIdBase: 0,
  objectStoreId: null,
  metadataVersion: 0,
}

/** A vote belongs to a node together with its data directory. */
export function hasVote(
  { voters }: Pick<ClusterImage, 'voters'>,
  node: { readonly nodeId: NodeId; readonly directoryId: DirectoryId },
): boolean {
  return voters.some(({ nodeId, directoryId }) => nodeId === node.nodeId && directoryId === node.directoryId)
}

/** The only voter needs no checkpoint of the metadata that it has applied, because no other disk can contradict its own. */
export function isSoleVoter({ voters }: ClusterImage, nodeId: NodeId): boolean {
  return voters.length === 1 && voters[0]!.nodeId === nodeId
}

/** Keeps the latest change of the NODES_MAX nodes that changed last. */
export function withVoteChange(
  changes: ClusterImage['voteChanges'],
  { nodeId, change, formerDirectoryId }: VoteChange,
): ClusterImage['voteChanges'] {
  const others = [...changes].filter(([id]) => id !== nodeId).slice(1 - NODES_MAX)
  return new Map([...others, [nodeId, { nodeId, change, formerDirectoryId }]])
}

/** Whether a broker may be elected and may join an ISR. */
export function isBrokerActive(broker: BrokerImage | undefined): boolean {
  return broker !== undefined && !broker.fenced && !broker.shuttingDown
}

export function isBrokerUnfenced(broker: BrokerImage | undefined): boolean {
  return broker?.fenced === false
}

/** Whether new replicas may be placed on a broker. Fenced brokers qualify, but are used only if too few others are active. */
export function mayTakeReplicas(broker: BrokerImage): boolean {
  return !broker.cordoned && !broker.isStandby
}

export function isStandbyNode({ standbys }: Pick<ClusterImage, 'standbys'>, nodeId: NodeId): boolean {
  return standbys?.nodeIds.includes(nodeId) === true
}

/** The registered brokers that are no standbys. The cluster waits for no others. */
export function ordinaryBrokers({ brokers }: Pick<ClusterImage, 'brokers'>): BrokerImage[] {
  return [...brokers.values()].filter(({ isStandby }) => !isStandby)
}

/** Cluster-wide tasks run on the active ordinary broker with the lowest id. With stale metadata, two brokers can believe to be it. */
export function choreBrokerOf(image: ClusterImage): NodeId | null {
  const ids = ordinaryBrokers(image).flatMap((broker) => (isBrokerActive(broker) ? [broker.brokerId] : []))
  return ids.length === 0 ? null : Math.min(...ids)
}

/** Whether this node is the one that runs the cluster-wide tasks; see `choreBrokerOf`. */
export function isChoreBroker(image: ClusterImage, nodeId: NodeId): boolean {
  return choreBrokerOf(image) === nodeId
}

/** Whether the node keeps a log of the partition, as a replica or as a standby. */
export function hostsPartition(image: ClusterImage, { replicas }: PartitionImage, nodeId: NodeId): boolean {
  return replicas.includes(nodeId) || isStandbyNode(image, nodeId)
}

/** The replicas of the partition, and then the standbys that have registered. */
export function hostsOf(
  { standbys, brokers }: ClusterImage,
  { replicas }: Pick<PartitionImage, 'replicas'>,
): readonly NodeId[] {
  return standbys === undefined
    ? replicas
    : [...replicas, ...standbys.nodeIds.filter((id) => brokers.has(id))]
}

/** Makes the broker's `isStandby` agree with the image's list of standbys. Returns the same object if it agrees already. */
export function withStandbyRole(broker: BrokerImage, image: Pick<ClusterImage, 'standbys'>): BrokerImage {
  const { isStandby = false, ...ordinary } = broker
  if (isStandby === isStandbyNode(image, broker.brokerId)) return broker
  return isStandby ? ordinary : { ...broker, isStandby: true }
}

/** Whether the broker has not registered since the last forced recovery. A broker epoch is the metadata offset of the registration. */
export function isRegisteredBeforeRecovery(
  { recovery }: Pick<ClusterImage, 'recovery'>,
  broker: BrokerImage,
): boolean {
  return recovery !== undefined && (broker.brokerEpoch as number) < recovery.metadataOffset
}

/** Whether a forced recovery, and not an operator, has cordoned the broker. Such a cordon ends with the broker's next registration. */
export function isCordonedByRecovery(image: Pick<ClusterImage, 'recovery'>, broker: BrokerImage): boolean {
  return (
    isRegisteredBeforeRecovery(image, broker) && image.recovery!.cordonedBrokerIds.includes(broker.brokerId)
  )
}

export function nonObserverReplicas({
  replicas,
  observers,
}: Pick<PartitionImage, 'replicas' | 'observers'>): readonly NodeId[] {
  return observers.length === 0 ? replicas : replicas.filter((brokerId) => !observers.includes(brokerId))
}

/** Replicas in the ISR or ELR can be elected without losing committed records. */
export function isInIsrOrElr({ isr, elr }: PartitionImage, brokerId: NodeId): boolean {
  return isr.includes(brokerId) || elr.includes(brokerId)
}

export function sameOrder(a: readonly NodeId[], b: readonly NodeId[]): boolean {
  return a.length === b.length && a.every((brokerId, i) => brokerId === b[i])
}

/** Compares two broker lists, ignoring order. Neither may contain duplicates. */
export function sameMembers(a: readonly NodeId[], b: readonly NodeId[]): boolean {
  return a === b || (a.length === b.length && a.every((brokerId) => b.includes(brokerId)))
}

export function partitionOf(
  image: ClusterImage,
  { topicId, partition }: TopicPartition,
): PartitionImage | null {
  return image.topics.get(topicId)?.partitions[partition] ?? null
}

/** Yields every partition of the cluster, in the order in which the topics were created. */
export function* partitionsOf(image: ClusterImage): Iterable<TopicAndPartitionImage> {
  for (const topic of image.topics.values()) {
    for (const partition of topic.partitions) yield { topic, partition }
  }
}

export function partitionNameOf({ topic, partition }: TopicAndPartitionImage): string {
  return partitionName({ topic: topic.name, partition: partition.partition })
}

export function findTopic(image: ClusterImage, name: string): TopicImage | undefined {
  return image.topics.get(image.topicIds.get(name) ?? '')
}

export function topicNamed(image: ClusterImage, name: string): TopicImage {
  const topic = findTopic(image, name)
  if (topic !== undefined) return topic
  throw new VltavaError('UNKNOWN_TOPIC_OR_PARTITION', `There is no topic ${JSON.stringify(name)}.`)
}

export function noSuchPartitionMessage(topic: TopicImage, index: PartitionIndex): string {
  return `Topic ${topic.name} has ${topic.partitions.length} partitions, none with index ${index}.`
}

/**
 * Whether the image lists the backup, or remembers its removal. It is false for a backup that is newer than the image, as after the
 * controllers were started from old copies of their disks.
 */
export function hasKnownBackup({ backups, removedBackups }: RemoteStorageImage, backupId: string): boolean {
  return backups.has(backupId) || removedBackups.includes(backupId)
}
